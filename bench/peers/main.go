// Command peers puts the same load on Varve, VictoriaMetrics and Prometheus on
// this machine, and prints Markdown tables of what each spent: the writes of
// -what=ingest in turn, the queries of -what=queries side by side.
//
// It is a module of its own, so that the product does not depend on its peers;
// `go build` of the tools in go.mod builds them. The load itself comes from
// `varve bench ingest`, which treats all alike.
//
// Read main.go first, then servers.go and measure.go; for the queries
// queries.go, questions.go and ask.go; for -what=rules rules.go; for several nodes cluster.go;
// for series that begin and end history.go, then edges.go and week.go; for -what=flood flood.go;
// for -what=layout layout.go, then traffic.go; for the bytes of real senders replayloads.go, then replay.go;
// for many people at one dashboard morning.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// options are the flags.
type options struct {
	what     string
	varve    string
	baseline string
	binaries string
	scratch  string
	only     string
	series   int
	passes   int
	rounds   int
	perBody  int
	clients  int
	loads    string
	captures string
	copies   int
	start    string
	follower bool
	queries  queryOptions
	rules    ruleOptions
	flood    floodOptions
	replay   replayOptions
}

func main() {
	var o options
	flag.StringVar(&o.what, "what", "ingest", "what to measure: ingest, queries, rules, flood or layout")
	flag.StringVar(&o.varve, "varve", "bin/varve", "Varve's binary; it also makes the load")
	flag.StringVar(&o.baseline, "baseline", "", "another binary of Varve, which -only can name as baseline: what has a change cost?")
	flag.StringVar(&o.binaries, "binaries", "bin/peers", "folder of the peers' binaries; missing ones are built")
	flag.StringVar(&o.scratch, "scratch", "", "folder for the servers' data (default: a temporary one)")
	flag.StringVar(&o.only, "only", "varve,victoria-metrics,prometheus",
		"servers to measure, in this order; varve-cluster and baseline-cluster are three nodes, varve-shards six, whose use is summed up")
	flag.BoolVar(&o.follower, "follower", false, "a follower of a cluster's first shard gets the requests, and not its leader")
	flag.IntVar(&o.series, "series", 100_000, "series of the fleet")
	flag.IntVar(&o.passes, "passes", 40, "scrapes of the fleet")
	flag.IntVar(&o.rounds, "rounds", 1, "times that everything is measured; the table shows medians")
	flag.IntVar(&o.perBody, "samples-per-request", 2000, "samples in a request")
	flag.IntVar(&o.clients, "connections", 2, "connections of the load")
	flag.StringVar(&o.loads, "loads", "fleet",
		"made-up loads to send, separated by commas: fleet, pods, cpu, devops, lines, late, or a scenario of sets.go")
	flag.StringVar(&o.captures, "captures", "", "captures to send besides, separated by commas")
	flag.IntVar(&o.copies, "copies", 4, "targets that send each capture")
	flag.StringVar(&o.start, "start", "-4h", "when captures begin, before now: so early that they have ended")
	o.queries.register(flag.CommandLine)
	o.rules.register(flag.CommandLine)
	o.flood.register(flag.CommandLine)
	o.replay.register(flag.CommandLine)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if o.replay.floorAddress != "" {
		return serveFloor(o.scratch, o.replay.floorAddress, o.perBody)
	}
	if o.what == "layout" {
		o.only = "varve,varve-by-pod"
		if o.baseline != "" {
			o.only += ",baseline-by-pod"
		}
	}
	servers, err := choose(o)
	if err != nil {
		return err
	}
	for _, s := range servers {
		if err := s.build(ctx); err != nil {
			return err
		}
	}
	scratch, err := os.MkdirTemp(o.scratch, "varve-peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	switch o.what {
	case "ingest":
		return measureLoads(ctx, o, servers, scratch)
	case "rules":
		if slices.ContainsFunc(servers, server.isCluster) {
			return errCluster
		}
		return measureRules(ctx, o, servers, scratch)
	case "flood":
		return measureFlood(ctx, o, servers, scratch)
	case "layout":
		return measureLayout(ctx, o, servers, scratch)
	case "queries":
		return measureQueries(ctx, o, servers, scratch)
	}
	return fmt.Errorf("-what is %q, it must be ingest, queries, rules, flood or layout", o.what)
}

func measureLoads(ctx context.Context, o options, servers []server, scratch string) error {
	loads, err := o.chosenLoads()
	if err != nil {
		return err
	}
	for _, l := range loads {
		if scenarioNamed(l.name) != nil {
			o.queries.sets = l.name
			if err := measureQueries(ctx, o, servers, scratch); err != nil {
				return err
			}
			continue
		}
		servers := slices.DeleteFunc(slices.Clone(servers), func(s server) bool { return l.notPrometheus && s.name == "prometheus" })
		results := make([][]result, len(servers)) // by server and round
		for round := range o.rounds {
			for i, s := range servers {
				fmt.Fprintf(os.Stderr, "round %d: %s on %s\n", round+1, l.name, s.name)
				r, err := measure(ctx, s, l, o.varve, filepath.Join(scratch, s.name))
				if err != nil {
					return fmt.Errorf("measure %s with %s: %w", s.name, l.name, err)
				}
				results[i] = append(results[i], r)
			}
		}
		fmt.Printf("%s\n\n", l.describe)
		var columns []result
		for i := range servers {
			columns = append(columns, median(results[i]))
		}
		fmt.Println(table(servers, columns))
	}
	return nil
}

// choose returns the servers in the order asked for.
func choose(o options) ([]server, error) {
	var chosen []server
	for name := range strings.SplitSeq(o.only, ",") {
		if strings.HasPrefix(name, "baseline") && o.baseline == "" {
			return nil, errors.New("-baseline has to name the other binary")
		}
		all := known(o)
		i := slices.IndexFunc(all, func(s server) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("no server is called %q", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// load is what is sent: arguments of varve bench ingest.
type load struct {
	name, describe string
	args           []string
	path           string // of the door
	notPrometheus  bool   // which knows no lines, and takes late samples only when told to
}

// madeUp are the loads that need no file.
var madeUp = map[string]load{
	"fleet":  {describe: "A fleet of %d series scraped %d times: remote write 1.0"},
	"cpu":    {describe: "Hosts with TSBS's processor metrics, %d series scraped %d times: remote write 1.0", args: []string{"--hosts=cpu", "--interval=10s"}},
	"devops": {describe: "Hosts with TSBS's devops metrics, %d series scraped %d times: remote write 1.0", args: []string{"--hosts=devops", "--interval=10s"}},
	"lines": {
		describe: "Hosts with TSBS's processor metrics, %d series scraped %d times: lines of Influx",
		args:     []string{"--hosts=cpu", "--interval=10s", "--protocol=influx"}, path: "/write", notPrometheus: true,
	},
	"pods": {
		describe: "Kubernetes pods that come and go, with labels of real size, %d series scraped %d times: remote write 1.0",
		args:     []string{"--hosts=kubernetes"},
	},
	"late": {describe: "A fleet of %d series scraped %d times, a tenth of the samples late: remote write 1.0", args: []string{"--late=10"}, notPrometheus: true},
}

// chosenLoads returns the loads that were asked for.
func (o options) chosenLoads() ([]load, error) {
	common := []string{fmt.Sprintf("--samples-per-request=%d", o.perBody), fmt.Sprintf("--connections=%d", o.clients), "--retries=1000"}
	var all []load
	for name := range strings.SplitSeq(o.loads, ",") {
		if scenarioNamed(name) != nil {
			all = append(all, load{name: name})
			continue
		}
		l, known := madeUp[name]
		if !known {
			return nil, fmt.Errorf("no load is called %q", name)
		}
		l.name = name
		l.describe = fmt.Sprintf(l.describe+", %d samples a request, %d connections.", o.series, o.passes, o.perBody, o.clients)
		l.args = append(slices.Concat(common, l.args), fmt.Sprintf("--series=%d", o.series), fmt.Sprintf("--samples=%d", o.series*o.passes))
		all = append(all, l)
	}
	if o.captures == "" {
		return all, nil
	}
	for file := range strings.SplitSeq(o.captures, ",") {
		all = append(all, load{
			name: filepath.Base(file),
			describe: fmt.Sprintf("%s, sent as %d targets: remote write 1.0, %d samples a request, %d connections.",
				filepath.Base(file), o.copies, o.perBody, o.clients),
			args: append(slices.Clone(common), "--file="+file, fmt.Sprintf("--copies=%d", o.copies), "--start="+o.start),
		})
	}
	return all, nil
}

// build makes the server's binary if it is not there.
func (s server) build(ctx context.Context) error {
	_, err := os.Stat(s.binary)
	if err == nil || !errors.Is(err, os.ErrNotExist) || s.source == "" {
		return err
	}
	fmt.Fprintf(os.Stderr, "building %s\n", s.name)
	args := append([]string{"build", "-trimpath", "-o", s.binary}, s.buildFlags...)
	command := exec.CommandContext(ctx, "go", append(args, s.source)...)
	command.Env = append(os.Environ(), s.buildEnv...)
	command.Stdout, command.Stderr = os.Stderr, os.Stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("build %s: %w", s.name, err)
	}
	return nil
}
