package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/transfer"
)

const rulesReplayHelp = `List when alerting rules would have fired on a server's past data, and what differs
from its stored ALERTS. It stores and sends nothing.

  varve rules replay --start=-30d rules.yml
  varve rules replay --start=-7d --alert=DiskFull --json 'rules/*.yml'

Recording rules of the files are computed where an alert reads them.
Exits with 1 if a rule cannot be replayed.

`

// replayer is the command rules replay.
type replayer struct {
	stdout          io.Writer
	url, start, end string
	alerts          []string
	json            bool
	reach           connect.Options
}

func (p *program) rulesReplayCommand() *cobra.Command {
	r := &replayer{stdout: p.stdout}
	cmd := newCommand("replay FILE...", "list when alerts would have fired", rulesReplayHelp, withFiles(r.run))
	set := cmd.Flags()
	bindAddress(set, &r.url, "address of the server")
	set.StringVar(&r.start, "start", "", "start of the time range (required)")
	set.StringVar(&r.end, "end", "now", "end of the time range; a day, month or year is included")
	set.StringArrayVar(&r.alerts, "alert", nil, "name of an alert to replay; may be repeated (default: all)")
	set.BoolVar(&r.json, "json", false, "report in JSON")
	bindReach(set, &r.reach)
	return cmd
}

func (r *replayer) run(ctx context.Context, paths []string) error {
	if r.start == "" {
		return fmt.Errorf("%w: replay needs --start, as in --start=-30d", errUsage)
	}
	f, err := filterOf(nil, r.start, r.end, time.Now())
	if err != nil {
		return err
	}
	client, err := r.reach.Client(1)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	result, err := transfer.ReplayRules(ctx, paths, r.alerts, &transfer.Target{URL: strings.TrimSuffix(r.url, "/"), HTTP: client}, f)
	switch {
	case len(result.Rules) == 0:
		return err
	case r.json:
		return errors.Join(err, result.Err(), writeJSON(r.stdout, result))
	}
	return errors.Join(err, result.Err(), writeAsText(r.stdout, result.WriteText))
}
