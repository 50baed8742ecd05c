package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
)

const benchHelp = `Benchmark Varve or another server.

  varve bench ingest --series=100000 --pid=$(pgrep -x varve)
  varve bench ingest --url=http://127.0.0.1:8428/api/v1/write --rate=500000
  varve bench query --step=60s 'sum(rate(http_requests_total[5m]))'
`

const benchIngestHelp = `Send samples to a server and report what it accepted.

  varve bench ingest --series=100000 --duration=1m
  varve bench ingest --hosts=kubernetes --series=100000 --speed=1
  varve bench ingest --flood=10000000 --rate=20000
  varve bench ingest --file=node.tsd --copies=50 --protocol=2 --json

`

const benchQueryHelp = `Send queries to a server repeatedly and report their latency.

  varve bench query up --concurrency=4 --count=100
  varve bench query --file=queries.txt --start=-6h --step=60s

`

// benchCommand runs one of the load generators.
func benchCommand(stdout io.Writer) *cobra.Command {
	return newGroup("bench", "measure a running server", benchHelp, benchIngestCommand(stdout), benchQueryCommand(stdout))
}

// ingestFlags are those of bench ingest.
type ingestFlags struct {
	fleet    bench.FleetOptions
	to       bench.IngestOptions
	file     string
	copies   int
	flood    int
	span     time.Duration
	protocol string
	start    string
	interval time.Duration
	labels   []string
	headers  []string
	reach    connect.Options
	json     bool
}

func benchIngestCommand(stdout io.Writer) *cobra.Command {
	var f ingestFlags
	var cmd *cobra.Command
	cmd = newCommand("ingest", "benchmark a server by sending samples", benchIngestHelp, func(ctx context.Context, _ []string) error {
		if f.fleet.Hosts == bench.KubernetesNodes && !cmd.Flags().Changed("churn") {
			f.fleet.ChurnPerMinute = f.fleet.Series / bench.PodLifeMinutes
		}
		return benchIngest(ctx, &f, stdout)
	})
	set := cmd.Flags()
	f.to.URL = "http://127.0.0.1:7480/api/v1/write"
	set.Var(&address{to: &f.to.URL, path: "/api/v1/write"}, "url", "remote write address of the server")
	set.StringVar(&f.protocol, "protocol", "1", "version of remote write, 1 or 2, or influx for lines (with --hosts)")
	set.StringArrayVar(&f.headers, "header", nil, "HTTP header of every request, as 'Name: value'")

	set.IntVar(&f.fleet.Series, "series", 100_000, "series of the made-up fleet")
	set.Uint64Var(&f.fleet.Seed, "seed", 1, "another seed is another fleet, so all its series are new")
	set.StringArrayVar(&f.labels, "label", nil, "label of every series, as name=value")
	bindDuration(set, &f.interval, "interval", 15*time.Second, "time between two scrapes, in sample time")
	set.StringVar((*string)(&f.fleet.Hosts), "hosts", "",
		"kubernetes for nodes of 5,000 series with labels of real size; cpu or devops for machines of the Time Series Benchmark Suite")
	set.IntVar(&f.fleet.Late, "late", 0, "percent of the samples that come after later ones of their series")
	set.IntVar(&f.fleet.ChurnPerMinute, "churn", 0,
		"series replaced by new ones per minute of sample time (with --hosts=kubernetes, a pod lives 12h by default)")
	set.IntVar(&f.flood, "flood", 0, "send so many new series of one metric instead of a fleet, each once and at the clock's time")
	bindDuration(set, &f.span, "flood-span", 0, "spread the flood over this much sample time, which begins at --start or else ends now")
	set.StringVar(&f.file, "file", "", "send this capture (TSD1) instead of a fleet")
	set.IntVar(&f.copies, "copies", 1, "send the capture as so many targets")
	set.StringVar(&f.start, "start", "", "sample time of the first scrape: -6h unless --speed is set; a capture ends now")

	set.IntVar(&f.fleet.SamplesPerRequest, "samples-per-request", 2000, "samples in a request")
	set.IntVar(&f.fleet.Connections, "connections", 2, "connections; the series of a target stay on one")
	set.Float64Var(&f.to.Rate, "rate", 0, "samples per second; 0 for as many as the server accepts")
	set.Float64Var(&f.to.Speed, "speed", 0, "sample time over wall time: 1 is real time, 0 no limit")
	set.IntVar(&f.to.Samples, "samples", 0, "stop after so many samples")
	bindDuration(set, &f.to.Duration, "duration", 0, "stop after this time (default 30s unless --samples, --file or --flood is set)")
	bindDuration(set, &f.to.Timeout, "timeout", 30*time.Second, "timeout of a request")
	set.IntVar(&f.to.Retries, "retries", 10, "attempts to send a request again after 429, 5xx or no response")

	set.IntVar(&f.to.PID, "pid", 0, "the server's process: its CPU time, memory and writes are reported")
	set.IntSliceVar(&f.to.Beside, "beside-pid", nil, "further processes of the server, such as other nodes of its cluster: what they use is added")
	bindDuration(set, &f.to.Settle, "settle", 0, "go on watching the process so long after the last reply")
	set.BoolVar(&f.json, "json", false, "report in JSON")
	bindReach(set, &f.reach)
	return cmd
}

func benchIngest(ctx context.Context, f *ingestFlags, stdout io.Writer) error {
	sources, err := f.sources(time.Now())
	if err != nil {
		return err
	}
	if f.to.Samples == 0 && f.to.Duration == 0 && f.file == "" && f.flood == 0 {
		f.to.Duration = 30 * time.Second
	}
	report, err := bench.Ingest(ctx, sources, f.to)
	if report.URL == "" {
		return err
	}
	if f.json {
		if writeErr := writeJSON(stdout, report); writeErr != nil {
			return writeErr
		}
		return err
	}
	if writeErr := writeAsText(stdout, report.WriteText); writeErr != nil {
		return writeErr
	}
	return err
}

// connect says how the server is reached. A header given as such wins.
func (f *ingestFlags) connect() error {
	given, err := cutAll(f.headers, ":")
	if err != nil {
		return err
	}
	headers, err := f.reach.Headers()
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	for name := range headers {
		f.to.Headers = append(f.to.Headers, bench.Label{Name: name, Value: headers.Get(name)})
	}
	f.to.Headers = append(f.to.Headers, given...)
	if f.to.TLS, err = f.reach.TLS(); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	return nil
}

// sources builds what is sent: a flood, a capture or a fleet.
func (f *ingestFlags) sources(now time.Time) ([]bench.Source, error) {
	switch f.protocol {
	case "1":
		f.to.Protocol = bench.RemoteWrite1
	case "2":
		f.to.Protocol = bench.RemoteWrite2
	case "influx":
		f.to.Protocol = bench.InfluxLines
	default:
		return nil, fmt.Errorf("%w: --protocol is %s, it must be 1, 2 or influx", errUsage, f.protocol)
	}
	var err error
	if f.fleet.Labels, err = cutAll(f.labels, "="); err != nil {
		return nil, err
	}
	if err = f.connect(); err != nil {
		return nil, err
	}
	if f.flood != 0 || f.span != 0 {
		return f.floodSources(now)
	}
	if f.file != "" {
		return f.replay(now)
	}
	f.fleet.Protocol, f.fleet.Interval = f.to.Protocol, f.interval.Milliseconds()
	start := now.Add(-6 * time.Hour)
	if f.to.Speed > 0 {
		start = now
	} else {
		f.fleet.End = now.UnixMilli() // the load overtakes the clock: stop there
	}
	if f.start != "" {
		if start, err = terminal.ParseTime(f.start, now); err != nil {
			return nil, fmt.Errorf("%w: --start: %w", errUsage, err)
		}
	}
	f.fleet.Start = start.UnixMilli()
	sources, err := bench.NewFleet(f.fleet)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	return sources, nil
}

func (f *ingestFlags) floodSources(now time.Time) (sources []bench.Source, err error) {
	if f.flood <= 0 || f.file != "" || f.fleet.Hosts != bench.Pods {
		return nil, fmt.Errorf("%w: a flood needs --flood above 0, and neither --file nor --hosts", errUsage)
	}
	f.to.Overload = true
	o := bench.FloodOptions{
		Series: f.flood, Seed: f.fleet.Seed, Labels: f.fleet.Labels, Span: f.span,
		Protocol: f.to.Protocol, SamplesPerRequest: f.fleet.SamplesPerRequest, Connections: f.fleet.Connections,
	}
	if f.start != "" {
		if o.Start, err = terminal.ParseTime(f.start, now); err != nil {
			return nil, fmt.Errorf("%w: --start: %w", errUsage, err)
		}
	} else if f.span > 0 {
		o.Start = now.Add(-f.span)
	}
	if sources, err = bench.NewFlood(o); err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	return sources, nil
}

func (f *ingestFlags) replay(now time.Time) ([]bench.Source, error) {
	file, err := os.Open(f.file)
	if err != nil {
		return nil, fmt.Errorf("open capture: %w", err)
	}
	defer file.Close()
	capture, err := bench.ReadCapture(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.file, err)
	}
	first, last, _ := bench.CaptureRange(capture)
	start := now.Add(time.Duration(first-last) * time.Millisecond)
	if f.to.Speed > 0 {
		start = now
	}
	if f.start != "" {
		if start, err = terminal.ParseTime(f.start, now); err != nil {
			return nil, fmt.Errorf("%w: --start: %w", errUsage, err)
		}
	}
	return bench.NewReplay(capture, bench.ReplayOptions{
		Protocol:          f.to.Protocol,
		SamplesPerRequest: f.fleet.SamplesPerRequest,
		Connections:       f.fleet.Connections,
		Start:             start.UnixMilli(),
		Copies:            f.copies,
		Labels:            f.fleet.Labels,
	})
}

// cutAll splits name-separator-value texts.
func cutAll(texts []string, separator string) ([]bench.Label, error) {
	var all []bench.Label
	for _, text := range texts {
		name, value, ok := strings.Cut(text, separator)
		if !ok || name == "" {
			return nil, fmt.Errorf("%w: %q must have the form name%svalue", errUsage, text, separator)
		}
		all = append(all, bench.Label{Name: name, Value: strings.TrimSpace(value)})
	}
	return all, nil
}

// queryBenchFlags are those of bench query.
type queryBenchFlags struct {
	options    bench.QueryOptions
	file       string
	start, end string
	step       string
	headers    []string
	reach      connect.Options
	params     []string
	json       bool
}

func benchQueryCommand(stdout io.Writer) *cobra.Command {
	var f queryBenchFlags
	cmd := newCommand("query [QUERY...]", "benchmark a server by sending queries", benchQueryHelp, func(ctx context.Context, args []string) error {
		return benchQuery(ctx, &f, args, stdout)
	})
	set := cmd.Flags()
	bindAddress(set, &f.options.Server, "address of the server")
	set.StringVar(&f.file, "file", "", "file with one query per line, besides those given as arguments")
	set.StringVar(&f.start, "start", "-1h", "start of range queries")
	set.StringVar(&f.end, "end", "now", "end of range queries, time of instant ones")
	set.StringVar(&f.step, "step", "0", "step of range queries; 0 sends instant queries")
	set.IntVar(&f.options.Concurrency, "concurrency", 1, "requests under way at once")
	set.IntVar(&f.options.Count, "count", 20, "requests a query; 0 for as many as --duration allows")
	bindDuration(set, &f.options.Duration, "duration", 0, "longest time for which a query is repeated")
	set.IntVar(&f.options.Warmup, "warmup", 2, "requests a query that are not measured")
	set.IntVar(&f.options.PID, "pid", 0, "the server's process: its CPU time and memory are reported")
	set.StringArrayVar(&f.headers, "header", nil, "HTTP header of every request, as 'Name: value'")
	set.StringArrayVar(&f.params, "param", nil, "further parameter of every request, as name=value")
	set.BoolVar(&f.json, "json", false, "report in JSON")
	bindReach(set, &f.reach)
	return cmd
}

func benchQuery(ctx context.Context, f *queryBenchFlags, args []string, stdout io.Writer) error {
	if err := f.fill(args, time.Now()); err != nil {
		return err
	}
	results, err := bench.Query(ctx, f.options)
	write := func(w io.Writer, r []bench.QueryResult) error {
		return writeAsText(w, func(w io.Writer) error { return bench.WriteQueryText(w, r) })
	}
	if f.json {
		write = func(w io.Writer, r []bench.QueryResult) error { return writeJSON(w, r) }
	}
	if writeErr := write(stdout, results); writeErr != nil {
		return writeErr
	}
	for _, r := range results {
		if err == nil && r.Failed > 0 {
			err = fmt.Errorf("%s for %q failed: %s", readable.Plural(r.Failed, "request"), r.Query, r.Error)
		}
	}
	return err
}

// fill turns the flags' texts into options.
func (f *queryBenchFlags) fill(queries []string, now time.Time) error {
	var err error
	if f.options.Queries = queries; f.file != "" {
		file, err := os.Open(f.file)
		if err != nil {
			return fmt.Errorf("open queries: %w", err)
		}
		defer file.Close()
		more, err := bench.ReadQueries(file)
		if err != nil {
			return fmt.Errorf("read %s: %w", f.file, err)
		}
		f.options.Queries = append(f.options.Queries, more...)
	}
	if len(f.options.Queries) == 0 {
		return fmt.Errorf("%w: no query: give some as arguments or with --file", errUsage)
	}
	if f.options.Count == 0 && f.options.Duration == 0 {
		return fmt.Errorf("%w: --count=0 needs a --duration", errUsage)
	}
	if f.options.Start, f.options.End, f.options.Step, err = parseRange(f.start, f.end, f.step, now); err != nil {
		return err
	}
	if f.options.Headers, err = cutAll(f.headers, ":"); err != nil {
		return err
	}
	if f.options.Params, err = cutAll(f.params, "="); err != nil {
		return err
	}
	if f.options.Client, err = f.reach.Client(f.options.Concurrency); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	return nil
}

// parseRange reads --start, --end and --step.
func parseRange(startText, endText, stepText string, now time.Time) (start, end time.Time, step time.Duration, err error) {
	if start, err = terminal.ParseTime(startText, now); err != nil {
		return start, end, step, fmt.Errorf("%w: --start: %w", errUsage, err)
	}
	if end, err = terminal.ParseEnd(endText, now); err != nil {
		return start, end, step, fmt.Errorf("%w: --end: %w", errUsage, err)
	}
	if step, err = terminal.ParseDuration(stepText); err != nil {
		return start, end, step, fmt.Errorf("%w: --step: %w", errUsage, err)
	}
	if step > 0 && end.Before(start) {
		return start, end, step, fmt.Errorf("%w: --end is before --start", errUsage)
	}
	return start, end, step, nil
}

func writeJSON(w io.Writer, v any) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	if err := out.Encode(v); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}
