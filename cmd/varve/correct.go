package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer"
)

const correctHelp = `Correct stored history: rename series, or replace a range with the values of a file.

  varve correct --match=http_reqs --set=__name__=http_requests_total
  varve correct --match='{env="prd"}' --set=env=prod --start=2026-01-01
  varve correct --match='{job="node"}' --relabel=rules.yml
  varve correct --replace=fixed.jsonl
  varve correct --replace=fixed.csv --kind=csv --start=2026-03-01 --end=2026-03-02

The command shows a preview, and asks before it changes anything. The server needs
--web.enable-admin-api. If the command is interrupted, run the same command again.
Rules and alerts that read the changing samples wait while the command runs.
The server uploads archived days again, and their old objects stay in the bucket.

A rename copies samples, native histograms and exemplars, compares the samples, and then
deletes the old series. It refuses series that would overlap under one name.

A replacement changes only the series that the file has. Their samples from --start to
--end are deleted for good. The range defaults to the file's first and last time.

`

// replacingKinds are the kinds of files that can replace a range.
var replacingKinds = []string{"jsonl", "text", "openmetrics", "influx", "csv"}

// corrector is one invocation of varve correct.
type corrector struct {
	in                     tableImporter // has the flags that imports have too
	set                    []string
	relabel, replace, kind string
}

// correctCommand changes stored history.
func (p *program) correctCommand() *cobra.Command {
	c := corrector{in: tableImporter{importer: importer{stdout: p.stdout, now: time.Now()}}}
	if terminal.SizeOf(os.Stderr, os.Getenv).Terminal {
		c.in.options.Progress = p.stderr
		if terminal.SizeOf(os.Stdin, os.Getenv).Terminal {
			c.in.ask = askAtTerminal
		}
	}
	cmd := newCommand("correct", "rename stored series, or replace their values", correctHelp, c.run)
	cmd.PreRunE = refuseEmptyBounds
	set := cmd.Flags()
	bindAddress(set, &c.in.url, "address of the server")
	set.StringArrayVar(&c.in.match, "match", nil, "selector of the series to rename")
	set.StringArrayVar(&c.set, "set", nil, "label to set, as NAME=VALUE; __name__ is the metric, and NAME= removes the label")
	set.StringVar(&c.relabel, "relabel", "", "file with a list of relabeling rules, which apply before --set")
	set.StringVar(&c.replace, "replace", "", "file whose samples replace the stored ones")
	set.StringVar(&c.kind, "kind", "jsonl", "kind of that file: "+strings.Join(replacingKinds, ", "))
	set.StringVar(&c.in.start, "start", "", "start of the time range")
	set.StringVar(&c.in.end, "end", "", "end of the time range; a day, month or year is included")
	set.BoolVar(&c.in.yes, "yes", false, "correct without asking for confirmation")
	set.BoolVar(&c.in.dryRun, "dry-run", false, "show the preview and change nothing")
	c.in.bindLines(set)
	c.in.bindTable(set)
	bindReach(set, &c.in.reach)
	return cmd
}

func (c *corrector) run(ctx context.Context, _ []string) error {
	correction, err := c.plan(ctx)
	if err != nil {
		return err
	}
	preview := correction.Preview()
	if err := writeAsText(c.in.stdout, preview.WriteText); err != nil || c.in.dryRun {
		return err
	}
	if preview.Series == 0 {
		if _, err = correction.Apply(ctx); err == nil {
			_, err = fmt.Fprintln(c.in.stdout, "nothing to correct")
		}
		return err
	}
	yes := c.in.yes
	if !yes && c.in.ask != nil {
		yes, err = c.in.ask("Correct the history as shown?")
	}
	if !yes {
		return errors.Join(err, fmt.Errorf("%w: nothing was changed: check the preview, then add --yes", errUsage))
	}
	warnings, err := correction.Apply(ctx)
	for _, warning := range warnings {
		fmt.Fprintf(c.in.stdout, "  warning     %s\n", terminal.Text(warning))
	}
	if err == nil {
		_, err = fmt.Fprintf(c.in.stdout, "corrected %d series\n", correction.Preview().Series)
	}
	return err
}

func (c *corrector) plan(ctx context.Context) (transfer.Correction, error) {
	f, err := filterOf(c.in.match, c.in.start, c.in.end, c.in.now)
	if err != nil {
		return nil, err
	}
	// With a later start, another run would leave out samples that this run has begun to change.
	if later, err := filterOf(nil, c.in.start, "", c.in.now.Add(time.Millisecond)); err == nil && !later.Start.Equal(f.Start) {
		return nil, fmt.Errorf("%w: a repeated command must have the same start: write --start=%s",
			errUsage, f.Start.UTC().Format(time.RFC3339))
	}
	const connections = 3 // One reads while two write.
	client, err := c.in.reach.Client(connections)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	server := &transfer.Target{URL: c.in.url, HTTP: client}
	switch renames := c.relabel != "" || len(c.set) > 0; {
	case renames && c.replace == "" && len(c.in.match) == 1:
		rules, err := c.rules()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		if f.End.IsZero() || f.End.After(c.in.now) {
			f.End = c.in.now
		}
		return transfer.PlanRename(ctx, f, rules, server, c.in.options)
	case !renames && c.replace != "" && len(c.in.match) == 0:
		file, err := c.file()
		if err != nil {
			return nil, err
		}
		return transfer.PlanReplacement(ctx, f, file, server, c.in.options)
	}
	return nil, fmt.Errorf("%w: varve correct needs either one --match with --set or --relabel, or --replace without them", errUsage)
}

func (c *corrector) rules() (rules transfer.RenameRules, err error) {
	if c.relabel != "" {
		text, err := os.ReadFile(c.relabel)
		if err == nil {
			rules, err = transfer.ParseRenameRules(text)
		}
		if err != nil {
			return nil, fmt.Errorf("--relabel: %w", err)
		}
	}
	for _, text := range c.set {
		if rules, err = rules.Set(text); err != nil {
			return nil, fmt.Errorf("--set: %w", err)
		}
	}
	return rules, nil
}

// file returns the file of --replace, which holds nothing open.
func (c *corrector) file() (transfer.Source, error) {
	if info, err := os.Stat(c.replace); c.replace == "-" || err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: --replace needs a regular file, which an interrupted command can read again", errUsage)
	}
	if !slices.Contains(replacingKinds, c.kind) {
		return nil, fmt.Errorf("%w: --kind is %q: use %s", errUsage, c.kind, strings.Join(replacingKinds, ", "))
	}
	if c.kind != "csv" {
		whole := c.in.importer
		whole.start = ""
		whole.end = ""
		return whole.open(c.kind, c.replace)
	}
	hints, page, err := c.in.hints()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	c.in.table.command = "varve correct --kind=csv --replace="
	tables, _, err := c.in.tables([]string{c.replace}, page, hints) // A regular file has no copy to remove.
	if err != nil {
		return nil, err
	}
	return tables[0].open()
}
