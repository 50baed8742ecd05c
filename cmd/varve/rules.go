package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/transfer"
)

const rulesHelp = `Work with files of recording and alerting rules.

  varve rules check rules.yml
  varve rules test rules_test.yml
  varve rules backfill --start=-30d rules.yml
  varve rules replay --start=-30d rules.yml

`

const rulesCheckHelp = `Check rule files, as one set. It needs no server.

  varve rules check rules.yml
  varve rules check --strict 'rules/*.yml'
  varve rules check --dialect=metricsql rules.yml

Exits with 1 if a file is invalid. Warnings are about valid rules that may surprise.

`

const rulesTestHelp = `Run unit tests of rules, in promtool's format, on Varve's engine. It needs no server.

  varve rules test rules_test.yml
  varve rules test --run=disk 'tests/*.yml'

Exits with 1 if a test fails.

`

const rulesBackfillHelp = `Evaluate recording rules over past data on a server, and store their results there.

  varve rules backfill --start=-30d rules.yml
  varve rules backfill --start=2026-01 --end=2026-03 --tenant=shop rules.yml

It stores only the results that are missing, at the times of the server's own evaluations.
So running it again changes nothing. Alerting rules are skipped.

`

func (p *program) rulesCommand() *cobra.Command {
	return newGroup("rules", "check, test, backfill and replay rules", rulesHelp,
		p.rulesCheckCommand(), p.rulesTestCommand(), p.rulesBackfillCommand(), p.rulesReplayCommand())
}

// withFiles expands the patterns that a shell has left alone, and runs a command on the files.
func withFiles(run func(ctx context.Context, paths []string) error) func(context.Context, []string) error {
	return func(ctx context.Context, patterns []string) error {
		if len(patterns) == 0 {
			return fmt.Errorf("%w: name at least one file", errUsage)
		}
		var paths []string
		for _, pattern := range patterns {
			matches, err := filepath.Glob(pattern)
			if err != nil || len(matches) == 0 {
				return fmt.Errorf("no file matches %s", pattern)
			}
			paths = append(paths, matches...)
		}
		return run(ctx, paths)
	}
}

func (p *program) rulesCheckCommand() *cobra.Command {
	var strict bool
	var files offline.RuleFiles
	cmd := newCommand("check FILE...", "check rule files", rulesCheckHelp, withFiles(func(_ context.Context, paths []string) error {
		otherKinds := checkKinds(paths, kindRules)
		if otherKinds != nil {
			files.UnknownFieldAdvice = ""
		}
		warnings, err := files.Check(p.stdout, paths)
		if err != nil {
			return errors.Join(err, otherKinds)
		}
		if strict && warnings > 0 {
			err = fmt.Errorf("--strict allows no warnings, and the check found %d", warnings)
		}
		return err
	}))
	cmd.Flags().BoolVar(&strict, "strict", false, "exit with 1 on warnings too")
	bindUnknownFields(cmd, &files)
	bindFeatures(cmd, &files)
	return cmd
}

func (p *program) rulesTestCommand() *cobra.Command {
	var names []string
	var files offline.RuleFiles
	cmd := newCommand("test FILE...", "run unit tests of rules", rulesTestHelp, withFiles(func(ctx context.Context, paths []string) error {
		only, err := regexp.Compile(strings.Join(names, "|"))
		if err != nil {
			return fmt.Errorf("%w: --run: %w", errUsage, err)
		}
		if err := files.Test(ctx, p.stdout, paths, only); err != nil {
			return errors.Join(err, checkKinds(paths, kindRuleTests))
		}
		return nil
	}))
	cmd.Flags().StringArrayVar(&names, "run", nil, "regular expression for the names of tests; several are alternatives (default: all)")
	bindUnknownFields(cmd, &files)
	bindFeatures(cmd, &files)
	return cmd
}

func bindFeatures(cmd *cobra.Command, files *offline.RuleFiles) {
	cmd.Flags().Func("enable-feature", "PromQL `features` as in promtool, such as promql-binop-fill-modifiers", func(list string) error {
		return files.Enable(strings.Split(list, ","))
	})
	cmd.Flags().Func("dialect", "`language` of the rules, as in rules.dialect: promql or metricsql (default: promql)", files.SetDialect)
}

func bindUnknownFields(cmd *cobra.Command, files *offline.RuleFiles) {
	files.UnknownFieldAdvice = "If the field is no typo, --ignore-unknown-fields accepts it. A server refuses it."
	cmd.Flags().BoolVar(&files.IgnoreUnknownFields, "ignore-unknown-fields", false, "accept unknown fields in rule files; a server refuses them")
}

func (p *program) rulesBackfillCommand() *cobra.Command {
	i := importer{stdout: p.stdout, now: time.Now()}
	if terminal.SizeOf(os.Stderr, os.Getenv).Terminal {
		i.progress = p.stderr
	}
	var interval time.Duration
	var cmd *cobra.Command
	run := func(ctx context.Context, paths []string) error {
		if i.start == "" || cmd.Flags().Changed("interval") && interval < time.Millisecond {
			return fmt.Errorf("%w: backfill needs --start, as in --start=-30d, and an --interval above 0", errUsage)
		}
		return i.backfill(ctx, paths, interval)
	}
	cmd = newCommand("backfill FILE...", "evaluate recording rules over past data", rulesBackfillHelp, withFiles(run))
	set := cmd.Flags()
	bindAddress(set, &i.url, "address of the server")
	set.StringVar(&i.start, "start", "", "start of the time range (required)")
	set.StringVar(&i.end, "end", "now", "end of the time range; a day, month or year is included")
	bindDuration(set, &interval, "interval", 0, "interval of groups that name none (default: the server's)")
	i.bindSending(set)
	return cmd
}

func (i *importer) backfill(ctx context.Context, paths []string, interval time.Duration) error {
	f, err := filterOf(nil, i.start, i.end, i.now)
	if err != nil {
		return err
	}
	if f.End.After(i.now) {
		f.End = i.now // a query in the future would repeat the newest samples
	}
	client, err := i.reach.Client(1)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	from, err := transfer.OpenRules(paths, &transfer.Target{URL: strings.TrimSuffix(i.url, "/"), HTTP: client}, f, interval)
	if err != nil {
		return err
	}
	return i.send(ctx, from, true)
}
