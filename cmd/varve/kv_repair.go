package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/transfer/keys"
)

const kvRepairHelp = `Compare the copies of a keyspace now, and repair what differs. The nodes also do so daily.
They go on if the command is interrupted. With regions, it repairs the copy of the region that you ask.

  varve kv repair users

`

// The command looks at a repair after repairLookMin, and then ever less often.
const repairLookMin, repairLookMax = 50 * time.Millisecond, 2 * time.Second

func (p *program) kvRepairCommand() *cobra.Command {
	return newKVCommand("repair KEYSPACE", "repair copies", kvRepairHelp, func(ctx context.Context, c *keys.Client, _ []string) error {
		method := http.MethodPost
		started := map[string]bool{}
		for pause := repairLookMin; ; pause = min(2*pause, repairLookMax) {
			var response struct{ Data server.Copies }
			if err := c.Call(ctx, method, "/kv/repair/"+url.PathEscape(c.Space), nil, &response); err != nil {
				return err
			}
			for _, n := range response.Data.Nodes {
				started[n.Node] = started[n.Node] || method == http.MethodPost && n.Error == ""
			}
			if !response.Data.Repairing {
				return writeRepair(p.stdout, response.Data, started)
			}
			if pause == repairLookMax {
				writeRepairProgress(p.stderr, response.Data)
			}
			if !sleep.For(ctx, pause) {
				return ctx.Err()
			}
			method = http.MethodGet
		}
	})
}

func writeRepairProgress(w io.Writer, k server.Copies) {
	for _, n := range k.Nodes {
		for _, peer := range n.Peers {
			if peer.Phase != "" {
				fmt.Fprintln(w, terminal.Text(fmt.Sprintf("%s with %s: %s, %.0f %%", n.Node, peer.Name, peer.Phase, 100*peer.Progress)))
			}
		}
	}
}

// writeRepair returns an error unless each node has been compared with each other.
func writeRepair(w io.Writer, k server.Copies, started map[string]bool) error {
	if len(k.Nodes) == 1 && len(k.Nodes[0].Peers) == 0 && started[k.Nodes[0].Node] {
		_, err := fmt.Fprintln(w, "there is one copy, so nothing can differ")
		return err
	}
	var failures []error
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	site := "NODE"
	if k.ID == "" { // Only a keyspace with copies has one.
		site = "REGION"
	}
	fmt.Fprintln(table, site+"\tFROM\tROWS\tRECEIVED\tREPAIRED")
	for _, n := range k.Nodes {
		if !started[n.Node] || n.Error != "" {
			failures = append(failures, fmt.Errorf("%s was not compared: %s", n.Node, orDash(n.Error)))
			continue
		}
		for _, peer := range n.Peers {
			if peer.RepairError != "" {
				failures = append(failures, fmt.Errorf("%s: %s", n.Node, peer.RepairError))
				continue
			}
			c := peer.Comparison
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d", terminal.Text(n.Node), terminal.Text(peer.Name), c.Rows, c.Received, c.Changed)
			if c.Lost {
				fmt.Fprint(table, "\tit had lost rows")
			}
			fmt.Fprintln(table)
		}
	}
	return errors.Join(table.Flush(), errors.Join(failures...))
}
