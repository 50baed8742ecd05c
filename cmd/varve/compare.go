package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
)

const clusterCompareHelp = `Compare the samples that the nodes of a cluster have. They do so hourly by themselves.

  varve cluster compare
  varve cluster compare --url=http://n2:7480 --json

Exits with 1 if some have different ones.

`

// clusterCompare are the flags of varve cluster compare.
type clusterCompare struct {
	url   string
	json  bool
	reach connect.Options
}

func (p *program) clusterCompareCommand() *cobra.Command {
	var c clusterCompare
	cmd := newCommand("compare", "tell whether all nodes have the same samples", clusterCompareHelp, func(ctx context.Context, _ []string) error {
		return p.clusterCompare(ctx, &c)
	})
	set := cmd.Flags()
	bindAddress(set, &c.url, "address of a node")
	set.BoolVar(&c.json, "json", false, "report in JSON")
	bindReach(set, &c.reach)
	return cmd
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
}

func (p *program) clusterCompare(ctx context.Context, c *clusterCompare) error {
	data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/cluster/compare")
	if err != nil {
		return err
	}
	var found comparison
	if err := json.Unmarshal(data, &found); err != nil {
		return fmt.Errorf("read the answer: %w", err)
	}
	if c.json {
		_, err = fmt.Fprintf(p.stdout, "%s\n", data)
	} else {
		err = writeAsText(p.stdout, found.write)
	}
	if err == nil && len(found.Differences) > 0 {
		err = errors.New("nodes have different samples")
	}
	return err
}

func (c *comparison) write(w io.Writer) error {
	fmt.Fprintf(w, "compared with %s: %d partitions, %d more cannot be compared yet\n", orDash(strings.Join(c.Nodes, ", ")), c.Compared, c.Waiting)
	if len(c.Missing) > 0 {
		fmt.Fprintf(w, "no answer from %s\n", strings.Join(c.Missing, ", "))
	}
	for _, d := range c.Differences {
		who := "and no majority has the same samples"
		if len(d.Outvoted) > 0 {
			who = strings.Join(d.Outvoted, ", ") + " has other samples than the others"
		}
		fmt.Fprintf(w, "tenant %s, partition of %s: nodes differ, %s\n", terminal.Text(d.TenantName), time.UnixMilli(d.Start).UTC().Format(time.RFC3339), who)
	}
	return nil
}
