package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
)

const clusterCompareHelp = `Compare the samples and keys that the nodes of a cluster have. The nodes also
compare samples hourly, and keys daily. Comparing keys reads all of them.

  varve cluster compare
  varve cluster compare --url=http://n2:7480 --json

Exits with 1 if nodes differ, if one cannot read its keys, or if one knows of damage.
A node that is left out does not change the exit code: the last line reports it.
varve scrub looks for damage of samples.

`

func (p *program) clusterCompareCommand() *cobra.Command {
	return newReportCommand("compare", "report whether all nodes have the same data", clusterCompareHelp, p.clusterCompare)
}

// comparison is what a node has found.
type comparison struct {
	Nodes, Missing    []string
	Compared, Waiting int
	Differences       []struct {
		TenantName string
		Start      int64
		Digests    map[string]string
		Outvoted   []string
	}
	Differing map[string]int
	Damaged   map[string]string
	Keys      keysComparison
}

// keysComparison is what the leader has found of keys, documents and memory keyspaces.
type keysComparison struct {
	Skipped     string
	Nodes       []string
	Absent      map[string]string
	Spans       int
	Unread      map[string]int
	Differences []struct {
		Holds    string
		Lower    []byte
		Outvoted []string
	}
}

func (p *program) clusterCompare(ctx context.Context, c *clusterStatus) error {
	data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/cluster/compare")
	if err != nil {
		return err
	}
	var found comparison
	if err := json.Unmarshal(data, &found); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	if c.json {
		_, err = fmt.Fprintf(p.stdout, "%s\n", data)
	} else {
		err = writeAsText(p.stdout, found.write)
	}
	switch keys := found.Keys; {
	case err != nil:
		return err
	case len(found.Differences) > 0:
		return errors.New("nodes have different samples")
	case len(keys.Differences) > 0:
		return errors.New("nodes have different keys")
	case len(keys.Unread) > 0:
		return errors.New("nodes cannot read all their keys")
	case len(found.Damaged) > 0:
		return errors.New("nodes have damaged data")
	}
	return nil
}

func (c *comparison) write(w io.Writer) error {
	fmt.Fprintf(w, "compared with %s: %s, %d more cannot be compared yet\n",
		orDash(strings.Join(c.Nodes, ", ")), readable.Plural(c.Compared, "partition"), c.Waiting)
	if len(c.Missing) > 0 {
		fmt.Fprintf(w, "no response from %s\n", strings.Join(c.Missing, ", "))
	}
	for _, d := range c.Differences {
		who := "and no majority has the same samples"
		if len(d.Outvoted) > 0 {
			who = strings.Join(d.Outvoted, ", ") + " has other samples than the others"
		}
		fmt.Fprintf(w, "tenant %s, partition of %s: nodes differ, %s\n", terminal.Text(d.TenantName), time.UnixMilli(d.Start).UTC().Format(time.RFC3339), who)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Damaged)) {
		fmt.Fprintf(w, "%s: %s\n", name, terminal.Text(c.Damaged[name]))
	}
	c.Keys.write(w)
	if len(c.Missing) > 0 || c.Keys.Skipped != "" || len(c.Keys.Absent) > 0 {
		fmt.Fprintln(w, "the comparison is incomplete: not all nodes were compared. Remove the cause above, and compare again")
	}
	return nil
}

func (c *keysComparison) write(w io.Writer) {
	if c.Skipped != "" {
		fmt.Fprintf(w, "keys not compared: %s\n", terminal.Text(c.Skipped))
		return
	}
	fmt.Fprintf(w, "keys compared on %s: %s\n", orDash(strings.Join(c.Nodes, ", ")), readable.Plural(c.Spans, "span"))
	for _, name := range slices.Sorted(maps.Keys(c.Absent)) {
		fmt.Fprintf(w, "keys of %s not compared: %s\n", name, terminal.Text(c.Absent[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Unread)) {
		fmt.Fprintf(w, "%s cannot read %s: its log says why\n", name, readable.Plural(c.Unread[name], "span"))
	}
	for _, d := range c.Differences {
		who := "and no majority agrees, so nothing is changed"
		if len(d.Outvoted) > 0 {
			who = strings.Join(d.Outvoted, ", ") + " is outvoted and repairs them"
		}
		fmt.Fprintf(w, "%s, from %.48q: nodes differ, %s\n", d.Holds, d.Lower, who)
	}
}
