package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/region"
)

const regionHelp = `See and change how a region exchanges samples and keys with others.

  varve region status
  varve region copy --from=us --start=30d
  varve region promote flags
`

const regionStatusHelp = `Show the other regions with their lags, and the replicated keyspaces.

  varve region status
  varve region status --url=http://n2:7480 --json

A lag says how far this region is behind the peer. QUEUED is the samples that wait here
for the peer, and CLOCK is how far its clock is ahead. The exit code is 3 if a peer is
not up, shares a keyspace that is not declared here, or has yet to agree to the regions
of a keyspace or a tenant.

`

var (
	errPeerDown   = errors.New("a region is not up")
	errUndeclared = errors.New("a keyspace that a peer shares is not declared here")
	errAwaited    = errors.New("the regions have yet to agree")
)

func (p *program) regionCommand() *cobra.Command {
	return newGroup("region", "see and change the exchange with other regions", regionHelp,
		p.regionStatusCommand(),
		p.regionCopyCommand(),
		p.regionPromoteCommand(),
		p.regionOverruleCommand(),
	)
}

func (p *program) regionStatusCommand() *cobra.Command {
	return newReportCommand("status", "show the other regions and their lags", regionStatusHelp, p.regionStatus)
}

func (p *program) regionStatus(ctx context.Context, c *clusterStatus) error {
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/regions")
	if err != nil {
		return err
	}
	var s region.Status
	if err := json.Unmarshal(data, &s); err != nil {
		return fmt.Errorf("read what the node says of regions: %w", err)
	}
	if c.json {
		_, err = fmt.Fprintf(p.stdout, "%s\n", data)
	} else {
		err = writeAsText(p.stdout, func(w io.Writer) error { return writeRegions(w, &s, time.Now()) })
	}
	return cmp.Or(err, regionTrouble(&s))
}

// regionTrouble returns the reason for the exit code 3, or nil.
func regionTrouble(s *region.Status) error {
	for _, peer := range s.Peers {
		if peer.State != region.StateUp {
			return fmt.Errorf("%w: %s", errPeerDown, terminal.Text(peer.Name))
		}
	}
	if len(s.Details[region.DetailUndeclared]) > 0 {
		return errUndeclared
	}
	if len(s.Details[region.DetailAwaited]) > 0 {
		return errAwaited
	}
	return nil
}

// errorShownFor is how long the tables show the last error of a peer that is up.
const errorShownFor = 10 * time.Second

func writeRegions(w io.Writer, s *region.Status, now time.Time) error {
	var notes []string
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	switch {
	case s.Name == "":
		fmt.Fprintln(w, "this node is in no region: it was started without --region.name")
	case len(s.Peers) == 0:
		fmt.Fprintf(w, "region %s has no peers: name them in region.peers\n", s.Name)
	default:
		fmt.Fprintln(table, "PEER\tSTATE\tRTT\tSAMPLE LAG\tQUEUED\tKEY LAG\tCLOCK")
	}
	for _, p := range s.Peers {
		rtt, clock := "-", "-"
		if p.State == region.StateUp {
			rtt = fmt.Sprintf("%.0f ms", p.RTTSeconds*1000)
			clock = fmt.Sprintf("%+d ms", int64(math.Round(p.ClockOffsetSeconds*1000)))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			p.Name, p.State, rtt, lagText(p.SampleLagSeconds), terminal.Bytes(uint64(p.QueuedBytes)), lagText(p.KeyLagSeconds), clock)
		if p.LastError != "" && (p.State != region.StateUp || now.Sub(p.LastErrorTime) < errorShownFor) {
			notes = append(notes, p.Name+": "+p.LastError)
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if len(s.Keyspaces) > 0 {
		fmt.Fprintln(table, "KEYSPACE\tRULE\tREGIONS\tHOME\tUNSENT\tCONFLICTS\tSTATE")
	}
	for _, k := range s.Keyspaces {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%d\t%s\n",
			k.Keyspace, orDash(k.Rule), strings.Join(k.Sites, ", "), orDash(k.Home), k.Unsent, k.Conflicts, k.State)
		if k.LastError != "" {
			notes = append(notes, k.Keyspace+": "+k.LastError)
		}
	}
	err := table.Flush()
	for _, note := range append(notes, s.Warnings...) {
		fmt.Fprintln(w, "warning:", note)
	}
	return err
}

func lagText(seconds *float64) string {
	switch {
	case seconds == nil:
		return "-"
	case *seconds < 60:
		return fmt.Sprintf("%.1f s", *seconds)
	}
	return (time.Duration(*seconds) * time.Second).String()
}
