package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/agree"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
)

const clusterSettingsHelp = `Show the settings that all nodes of a cluster obey, whatever their own flags and files
say, and the other settings in which nodes differ.

  varve cluster settings
  varve cluster settings --url=http://n2:7480 --apply

To change retention or downsampling, change the flags or the file of one node, restart
or reload it, and apply its settings. That node needs --web.enable-admin-api.
Data that only the earlier settings keep stays on disk for retention.grace.

The settings for keys change when all nodes have been given the same new value.

`

// clusterSettings are the flags of varve cluster settings.
type clusterSettings struct {
	url         string
	apply, json bool
	reach       connect.Options
}

func (p *program) clusterSettingsCommand() *cobra.Command {
	var c clusterSettings
	cmd := newCommand("settings", "show the settings that all nodes obey", clusterSettingsHelp, func(ctx context.Context, _ []string) error {
		return p.clusterSettings(ctx, &c)
	})
	set := cmd.Flags()
	bindAddress(set, &c.url, "address of a node")
	set.BoolVar(&c.apply, "apply", false, "make this node's retention and downsampling those of all")
	set.BoolVar(&c.json, "json", false, "report in JSON")
	bindReach(set, &c.reach)
	return cmd
}

func (p *program) clusterSettings(ctx context.Context, c *clusterSettings) error {
	const path = "/api/v1/admin/cluster/settings"
	if c.apply {
		if _, err := callNode(ctx, &c.reach, http.MethodPost, c.url, path); err != nil {
			return err
		}
		fmt.Fprintln(p.stdout, "all nodes obey the settings of this one now")
		p.tellWaiting(ctx, c)
		return nil
	}
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, path)
	if err != nil {
		return err
	}
	if c.json {
		_, err := fmt.Fprintf(p.stdout, "%s\n", data)
		return err
	}
	fmt.Fprintln(p.stderr, "varve: note: only this node's retention and downsampling are compared; ask each node for its own")
	return writeAsText(p.stdout, func(w io.Writer) error { return writeSettings(w, data) })
}

// tellWaiting says what the applied settings give up. They count whether or not it can.
func (p *program) tellWaiting(ctx context.Context, c *clusterSettings) {
	var status struct {
		Grace    []retain.Waiting
		Warnings []string
	}
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/retention")
	if err == nil {
		err = json.Unmarshal(data, &status)
	}
	if err != nil {
		fmt.Fprintf(p.stderr, "the node did not report what these settings would remove: %s\n", terminal.Text(err.Error()))
	}
	for _, waiting := range status.Grace {
		fmt.Fprintln(p.stdout, terminal.Text(waiting.Text))
	}
	for _, warning := range status.Warnings {
		fmt.Fprintln(p.stdout, "warning:", terminal.Text(warning))
	}
}

// writeSettings writes what all nodes obey, and what the one that was asked says otherwise.
func writeSettings(w io.Writer, data json.RawMessage) error {
	var shown struct {
		Alone    bool
		Node     string
		Settings map[string]string
		Differ   []config.Difference
		Shared   map[string]string
		Nodes    []agree.Difference
	}
	if err := json.Unmarshal(data, &shown); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	if shown.Alone {
		fmt.Fprintln(w, "this node is of no cluster; its own settings count")
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, name := range slices.Sorted(maps.Keys(shown.Settings)) {
		fmt.Fprintf(t, "%s\t%s", name, onLine(shown.Settings[name]))
		for _, d := range shown.Differ {
			if d.Setting == name {
				fmt.Fprintf(t, "\tnot counted: %s on %s", onLine(d.Node), terminal.Text(shown.Node))
			}
		}
		fmt.Fprintln(t)
	}
	for _, name := range slices.Sorted(maps.Keys(shown.Shared)) {
		fmt.Fprintf(t, "%s\t%s\n", terminal.Text(name), onLine(shown.Shared[name]))
	}
	if len(shown.Nodes) > 0 {
		fmt.Fprintln(t, "\nDIFFERS\tNODE\tITS VALUE")
	}
	for _, d := range shown.Nodes {
		counts := ""
		if _, taken := shown.Shared[d.Setting]; taken && d.Setting != config.KeyMemorySetting {
			counts = " (not counted)"
		}
		for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
			value := onLine(d.Nodes[node])
			if slices.Contains(d.Odd, node) {
				value += counts
			}
			fmt.Fprintf(t, "%s\t%s\t%s\n", terminal.Text(d.Setting), terminal.Text(node), value)
		}
	}
	return t.Flush()
}

// onLine writes a setting on one line; a list of policies has several.
func onLine(value string) string {
	if value == "" {
		return "none"
	}
	return terminal.Text(strings.Join(strings.Fields(value), " "))
}
