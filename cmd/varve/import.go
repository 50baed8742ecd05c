package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer"
)

const importHelp = `Copy history into a server.

  varve import prometheus-tsdb /var/lib/prometheus/data
  varve import prometheus-tsdb s3://thanos --replica-label=prometheus_replica --downsampled
  varve import remote-read http://prometheus:9090/api/v1/read --start=-90d --drop-label=replica
  varve import victoria-metrics http://victoria:8428 --start=2025-01-01 --match='{job="node"}'
  varve import jsonl history.jsonl.zst
  varve import text metrics.txt              Prometheus's text format; openmetrics for OpenMetrics
  varve import influx lines.gz --precision=s --db=telegraf
  varve import csv readings.csv              tables; varve import csv --help has the flags
  varve import redis dump.rdb --to=n1:6379   keys; varve import redis --help has the flags
  varve import grafana dashboards/           dashboards; varve import grafana --help has the flags

The file name - stands for standard input.

With --state=FILE, running the same command again resumes an interrupted import.
Samples that are stored already do no harm. If any data of the source is missing afterwards, the
command says what and why, and exits with 1. The report warns of a
label that all imported series share and stored ones lack, such as an external label.
It prints the varve correct that joins a history with live series that have other labels.
A series keeps the greatest value for each millisecond, so a sample that is less than
a stored one is lost as a duplicate. --keep-greatest accepts that loss, and varve correct
replaces stored values.
If the server is near its retention.size, the command waits for compaction at its
end, and reports the samples that do not fit as lost.

While it copies history, the metrics and times that it has seen are a gap. Queries of
them warn, and recording rules that read them may wait. No alert waits. See varve gaps.

`

// importKinds are the sources that importer.run knows.
var importKinds = []string{"prometheus-tsdb", "remote-read", "victoria-metrics", "jsonl", "text", "openmetrics", "influx"}

// allImportKinds adds those that have subcommands.
var allImportKinds = slices.Concat(importKinds, []string{"csv", "redis", "grafana"})

// importer is one invocation of varve import.
type importer struct {
	stdout, progress io.Writer // progress is nil for none
	stdin            io.Reader
	now              time.Time // its zone is the user's

	url           string
	reach         connect.Options
	match         []string
	labels        struct{ drop, ofRows []string } // ofRows differ in every row of the table that is being sent
	blocks        blockFlags
	start, end    string
	sourceHeaders []string
	precision, db string
	null          string // what null means in lines of JSON
	retries       int
	json          bool
	onlyCompare   bool
	keep1970      bool
	options       transfer.Options
}

// errLost means that an import came to its end and something is missing.
var errLost = errors.New("not everything was imported")

// importCommand copies history into a server.
func (p *program) importCommand() *cobra.Command {
	i := importer{stdout: p.stdout, stdin: os.Stdin, now: time.Now()}
	if terminal.SizeOf(os.Stderr, os.Getenv).Terminal {
		i.progress = p.stderr
	}
	cmd := i.command()
	cmd.AddCommand(importCSVCommand(i), p.importRedisCommand(), importGrafanaCommand(i.stdin, p.stdout))
	return cmd
}

func (i *importer) command() *cobra.Command {
	cmd := newCommand("import KIND SOURCE", "copy history into a server", importHelp, i.run)
	cmd.ValidArgsFunction = completeImport
	set := cmd.Flags()
	bindAddress(set, &i.url, "address of the server")
	set.StringArrayVar(&i.match, "match", nil, "series selector; several are alternatives (default: everything)")
	set.StringVar(&i.start, "start", "", "start of the time range")
	set.StringVar(&i.end, "end", "", "end of the time range; a day, month or year is included")
	set.StringArrayVar(&i.sourceHeaders, "source-header", nil, "HTTP header for the source, as 'Name: value'")
	i.bindLines(set)
	i.blocks.bind(set)
	set.BoolVar(&i.onlyCompare, "compare-labels", false, "compare the labels of the source with those of the live series, and import nothing")
	i.bindKeepGreatest(set)
	i.bindGap(set)
	i.bindSending(set)
	return cmd
}

// completeImport offers kinds for the first argument and files for the second.
func completeImport(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	kinds := slices.DeleteFunc(slices.Clone(importKinds), func(kind string) bool { return !strings.HasPrefix(kind, begun) })
	return kinds, cobra.ShellCompDirectiveNoFileComp
}

// bindLines binds the flags that say how lines are read.
func (i *importer) bindLines(set *pflag.FlagSet) {
	set.StringVar(&i.precision, "precision", "", "unit of times in the line protocol (default: ns, or the unit that gives a date since 2000)")
	i.bindKeep1970(set)
	set.StringVar(&i.db, "db", "", "label db of series in the line protocol (default: the database that an export names)")
	set.StringVar(&i.null, "null", "stale", "what null means in JSON lines: stale, the marker of a series' end, or nan")
}

func (i *importer) bindKeep1970(set *pflag.FlagSet) {
	set.BoolVar(&i.keep1970, "keep-1970", false, "store a file's times of early 1970, although they look like dates in a coarser unit")
}

func (i *importer) bindKeepGreatest(set *pflag.FlagSet) {
	set.BoolVar(&i.options.KeepGreatest, "keep-greatest", false,
		"accept that a series keeps the greatest of several values for one millisecond; the report counts the others")
}

func (i *importer) bindGap(set *pflag.FlagSet) {
	set.BoolVar(&i.options.Gap, "gap", true, "list the times that are left as a gap; with --gap=false no recording waits and no query warns")
}

// bindSending binds the flags that say how samples are sent.
func (i *importer) bindSending(set *pflag.FlagSet) {
	set.StringSliceVar(&i.labels.drop, "drop-label", nil, "label to remove from every series, as NAME or NAME=VALUE; several with commas")
	set.StringVar(&i.options.State, "state", "", "file that records the progress, so that the import can resume")
	set.IntVar(&i.options.Connections, "connections", 2, "concurrent requests")
	set.IntVar(&i.retries, "retries", 10, "attempts to send a request again after 429, 5xx or no response")
	set.BoolVar(&i.options.Pace, "pace", true, "pause while the server frees disk space, and stop before its disk is full")
	set.BoolVar(&i.json, "json", false, "report in JSON")
	bindReach(set, &i.reach)
}

func (i *importer) run(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("%w: varve import needs a kind and a source, as in varve import jsonl history.jsonl; the kinds are %s",
			errUsage, strings.Join(allImportKinds, " "))
	}
	if err := i.blocks.check(args[0]); err != nil {
		return err
	}
	if args[0] == blocksKind {
		return i.runBlocks(ctx, args[1])
	}
	from, err := i.open(args[0], args[1])
	if err != nil {
		return err
	}
	return i.send(ctx, from, args[0] != "influx")
}

// send sends all of a source and reports what came of it.
func (i *importer) send(ctx context.Context, from transfer.Source, mayHaveExternalLabels bool) error {
	defer from.Close()
	client, err := i.reach.Client(i.options.Connections)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	i.options.Progress = i.progress
	i.options.Fit = true
	to := &transfer.Target{URL: strings.TrimSuffix(i.url, "/"), HTTP: client, Retries: i.retries, OfRules: transfer.IsBackfill(from)}
	to.RefusesDuplicates = !i.options.KeepGreatest
	relabelled, err := transfer.DropLabels(from, i.labels.drop)
	if err != nil {
		return fmt.Errorf("%w: --drop-label: %w", errUsage, err)
	}
	relabelled.NoExternalLabels = !mayHaveExternalLabels
	relabelled.NoteRowLabels(i.labels.ofRows)
	stored := to.StoredLabels(ctx)
	relabelled.NoteStored(ctx, to)
	if i.onlyCompare {
		return i.compare(ctx, relabelled, to)
	}
	relabelled.NoteRules(ctx, to, i.now)
	var report importReport
	i.options.Warn = func(text string) { report.Warnings = append(report.Warnings, text) }
	report.Report, err = transfer.Import(ctx, relabelled, to, i.options)
	report.Stopped = err != nil
	if report.Samples+report.Histograms > 0 {
		report.Warnings = append(report.Warnings, relabelled.Warnings(ctx, to, stored)...)
		if !to.OfRules { // A backfill has looked at the stored samples.
			report.Unchecked = relabelled.Unchecked()
		}
		if !to.OfRules && !report.Stopped {
			report.Warnings = append(report.Warnings, relabelled.Splits(ctx, to, i.correctCommand())...)
		}
	}
	if name := report.ReplicaLabel; name != "" {
		report.Warnings = append(report.Warnings, fmt.Sprintf("the series were stored with the replica label %[1]s, which the server "+
			"removes from what HA pairs write, so they do not continue those series: delete them, and import one replica with "+
			"--drop-label=%[1]s, or a bucket with --replica-label=%[1]s", terminal.ShellWord(name)))
	}
	if skipper, ok := from.(transfer.Skipper); ok {
		report.Omitted = skipper.Skipped()
	}
	if noter, ok := from.(transfer.Noter); ok {
		report.Notes = noter.Notes()
	}
	if warner, ok := from.(transfer.Warner); ok {
		report.Warnings = append(report.Warnings, warner.Warnings()...)
	}
	write := func(w io.Writer) error { return writeAsText(w, report.WriteText) }
	if i.json {
		write = func(w io.Writer) error { return writeJSON(w, report) }
	}
	if err := errors.Join(err, write(i.stdout)); err != nil {
		return err
	}
	accepted := 0
	if i.options.KeepGreatest {
		accepted = report.Conflicts()
	}
	if n := report.LostTotal(); n > accepted {
		return fmt.Errorf("%w: the report counts %d as lost", errLost, n)
	}
	return nil
}

// compare reports on the labels of a source, and sends nothing.
func (i *importer) compare(ctx context.Context, from *transfer.Relabelled, to *transfer.Target) error {
	samples, err := from.Survey(ctx)
	if err != nil {
		return err
	}
	warnings := from.Splits(ctx, to, i.correctCommand())
	if warner, ok := from.Source.(transfer.Warner); ok {
		warnings = append(warnings, warner.Warnings()...)
	}
	if i.json {
		return writeJSON(i.stdout, map[string]any{"Source": from.Name(), "Read": samples, "Warnings": warnings})
	}
	return writeAsText(i.stdout, func(w io.Writer) error {
		fmt.Fprintf(w, "%s\n  samples     %d read, and none imported\n", from.Name(), samples)
		return writeWarnings(w, warnings)
	})
}

// correctCommand begins a correction of the same server and tenant.
func (i *importer) correctCommand() string {
	command := "varve correct --url=" + terminal.ShellWord(i.url)
	if i.reach.Tenant != "" {
		command += " --tenant=" + terminal.ShellWord(i.reach.Tenant)
	}
	return command
}

// importReport is what an import did, and what looks wrong about its labels.
type importReport struct {
	transfer.Report
	Omitted  []string `json:",omitempty"` // without a loss
	Notes    []string `json:",omitempty"`
	Warnings []string `json:",omitempty"`
}

// WriteText writes the report for a reader.
func (r importReport) WriteText(w io.Writer) error {
	err := r.Report.WriteText(w)
	for _, text := range r.Omitted {
		_, failed := fmt.Fprintf(w, "  skipped     %s\n", text)
		err = errors.Join(err, failed)
	}
	for _, text := range r.Notes {
		_, failed := fmt.Fprintf(w, "  note        %s\n", text)
		err = errors.Join(err, failed)
	}
	return errors.Join(err, writeWarnings(w, r.Warnings))
}

func writeWarnings(w io.Writer, warnings []string) (err error) {
	for _, warning := range warnings {
		_, failed := fmt.Fprintf(w, "  warning     %s\n", strings.ReplaceAll(warning, "\n", "\n              "))
		err = errors.Join(err, failed)
	}
	return err
}

// open opens a source of the given kind.
func (i *importer) open(kind, source string) (transfer.Source, error) {
	f, err := filterOf(i.match, i.start, i.end, i.now)
	if err != nil {
		return nil, err
	}
	if i.null != "stale" && i.null != "nan" {
		return nil, fmt.Errorf("%w: --null is %q, write stale or nan", errUsage, i.null)
	}
	nullIsNaN := i.null == "nan"
	switch kind {
	case "remote-read", "victoria-metrics":
		if f.Start.IsZero() {
			return nil, fmt.Errorf("%w: %s needs --start", errUsage, kind)
		}
		if f.End.IsZero() {
			f.End = i.now
		}
		header, err := headersOf(i.sourceHeaders)
		if err != nil {
			return nil, err
		}
		client, err := new(connect.Options).Client(1)
		if err != nil {
			return nil, err
		}
		if source, err = sourceAddress(source, kind, header); err != nil {
			return nil, err
		}
		if kind == "remote-read" {
			return transfer.OpenRemoteRead(source, client, header, f)
		}
		return transfer.OpenVictoria(source, client, header, f, nullIsNaN)
	case "jsonl", "text", "openmetrics", "influx":
		if len(i.match)+len(i.start)+len(i.end) > 0 {
			return nil, fmt.Errorf("%w: files are imported whole: --match, --start and --end are for other kinds", errUsage)
		}
		o := transfer.LineOptions{Now: i.now, Precision: i.precision, Database: i.db, NullIsNaN: nullIsNaN, Keep1970: i.keep1970}
		from, err := transfer.OpenLines(source, i.stdin, transfer.Format(kind), o)
		if errors.Is(err, transfer.ErrPrecision) {
			err = fmt.Errorf("%w: --precision: %w", errUsage, err)
		}
		return from, err
	}
	return nil, fmt.Errorf("%w: import knows %s, not %q%s",
		errUsage, strings.Join(allImportKinds, ", "), kind, config.Suggest(kind, allImportKinds))
}

// filterOf reads what says which samples are wanted.
func filterOf(match []string, start, end string, now time.Time) (f transfer.Filter, err error) {
	if len(match) > 0 {
		if f.Selectors, err = transfer.ParseSelectors(match); err != nil {
			return f, fmt.Errorf("%w: --match: %w", errUsage, err)
		}
	}
	for _, bound := range []struct {
		flag, text string
		to         *time.Time
		parse      func(string, time.Time) (time.Time, error)
	}{{"start", start, &f.Start, terminal.ParseTime}, {"end", end, &f.End, terminal.ParseEnd}} {
		if bound.text == "" {
			continue
		}
		if *bound.to, err = bound.parse(bound.text, now); err != nil {
			return f, fmt.Errorf("%w: --%s: %w", errUsage, bound.flag, err)
		}
	}
	if !f.Start.IsZero() && !f.End.IsZero() && f.End.Before(f.Start) {
		return f, fmt.Errorf("%w: --end is before --start", errUsage)
	}
	return f, nil
}

func headersOf(texts []string) (http.Header, error) {
	all, err := cutAll(texts, ":")
	if err != nil {
		return nil, err
	}
	h := http.Header{}
	for _, one := range all {
		h.Add(one.Name, one.Value)
	}
	return h, nil
}
