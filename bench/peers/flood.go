package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/bench"
)

// floodOptions are the flags of -what=flood.
type floodOptions struct {
	series   int
	rate     float64
	limitMiB int64
}

func (o *floodOptions) register(f *flag.FlagSet) {
	f.IntVar(&o.series, "flood-series", 10_000_000, "new series of the flood, which follows one scrape of -series")
	f.Float64Var(&o.rate, "flood-rate", 20_000, "new series per second; 0 for as many as a server accepts")
	f.Int64Var(&o.limitMiB, "flood-limit", 1024, "MiB of anonymous resident memory above which a server is killed")
}

// floodResult is what a flood did to one server. The figures after a kill are missing.
type floodResult struct {
	sent             bench.IngestReport
	phase            string // the last one that began
	cpuFlood, cpuAll time.Duration
	diskBytes        int64
}

// measureFlood floods one server after the other, and prints a row for each.
func measureFlood(ctx context.Context, o options, servers []server, scratch string) error {
	fmt.Printf("%d steady series, then %d new ones at up to %.0f per second, on %d MiB.\n\n",
		o.series, o.flood.series, o.flood.rate, o.flood.limitMiB)
	fmt.Println("| server | end | acknowledged | refused | seconds | peak MiB | CPU-s of the flood | with seals | disk MB | stored series |")
	fmt.Println("|---|---|---:|---:|---:|---:|---:|---:|---:|---:|")
	for _, s := range servers {
		if s.isCluster() {
			return errCluster
		}
		r := &running{server: s, dir: filepath.Join(scratch, s.name)}
		if err := r.floodRow(ctx, o); err != nil {
			return fmt.Errorf("flood %s: %w", s.name, err)
		}
	}
	return nil
}

func (s *running) floodRow(ctx context.Context, o options) error {
	defer discard([]*running{s})
	limit := o.flood.limitMiB << 20
	if err := s.openWithin(ctx, limit); err != nil {
		return err
	}
	watchdog := bench.Watch(s.process.command.Process, limit, s.process.done)
	r, err := s.flood(ctx, o)
	s.process.kill()
	end := "alive"
	costs := fmt.Sprintf("%.0f | %.0f | %.0f", r.cpuFlood.Seconds(), r.cpuAll.Seconds(), float64(r.diskBytes)/1e6)
	if watchdog.Killed() {
		end = "killed in " + r.phase
		costs = "- | - | -"
	} else if err != nil {
		return fmt.Errorf("%s: %w: %s", r.phase, err, tail(s.process.output.Bytes()))
	}
	fmt.Printf("| %s | %s | %d | %d | %.0f | %d | %s | ",
		s.name, end, r.sent.Samples, r.sent.Refused, r.sent.Steady.Seconds, watchdog.PeakBytes()>>20, costs)

	// The count is no part of the trial, so it has no limit.
	s.env = nil
	if err := s.open(ctx); err != nil {
		return err
	}
	stored, err := s.countFlood(ctx, o.series, r.sent)
	if err == nil {
		fmt.Printf("%d |\n", stored)
	}
	return err
}

// openWithin starts the server with the settings that it would choose in a container of that size.
func (s *running) openWithin(ctx context.Context, limit int64) error {
	switch s.name {
	case "victoria-metrics":
		return s.open(ctx, fmt.Sprint("-memory.allowedBytes=", limit*60/100))
	case "prometheus":
		s.env = []string{fmt.Sprint("GOMEMLIMIT=", limit*90/100)}
		return s.open(ctx)
	case "baseline": // Older releases have no other setting.
		return s.open(ctx, fmt.Sprintf("--storage.memory=%dMiB", limit>>20))
	}
	// A day of the flood would fill most disks, so Varve would refuse it without a limit of its tenant.
	config := s.dir + ".yml"
	if err := os.WriteFile(config, []byte("limits: {default: {series-per-metric: 1000000000}}"), 0o600); err != nil {
		return err
	}
	return s.open(ctx, fmt.Sprintf("--storage.memory-limit=%dMiB", limit>>20), "--config.file="+config)
}

// flood sends the steady series and the flood, seals them, and waits for all merges.
func (s *running) flood(ctx context.Context, o options) (r floodResult, err error) {
	now := time.Now().Add(-minute).UnixMilli()
	steady, steadyErr := bench.NewFleet(bench.FleetOptions{
		Fleet: bench.Fleet{Hosts: bench.KubernetesNodes, Series: o.series}, Protocol: bench.RemoteWrite1,
		SamplesPerRequest: o.perBody, Connections: o.clients, Start: now, End: now, Interval: 15_000,
	})
	flood, err := bench.NewFlood(bench.FloodOptions{
		Series: o.flood.series, Protocol: bench.RemoteWrite1, SamplesPerRequest: o.perBody, Connections: o.clients,
	})
	r.phase = "the steady series"
	if err := errors.Join(steadyErr, err); err != nil {
		return r, err
	}
	to := bench.IngestOptions{URL: s.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, Overload: true, Timeout: 5 * minute}
	if _, err = bench.Ingest(ctx, steady, to); err != nil {
		return r, err
	}

	r.phase = "the flood"
	to.Rate = o.flood.rate
	r.sent, err = bench.Ingest(ctx, flood, to)
	if r.sent.Samples+r.sent.Refused < o.flood.series {
		return r, err
	}
	if r.sent.FirstError != "" {
		fmt.Fprintf(os.Stderr, "%s: replies %v, first error: %s\n", s.name, r.sent.Statuses, r.sent.FirstError)
	}
	if r.cpuFlood, err = bench.CPUTime(s.process.pid()); err != nil {
		return r, err
	}

	r.phase = "the seal"
	data, err := s.flush(ctx, s.process.base, s.dir)
	for busy := true; busy && err == nil; { // The merges can outlast settleLimit.
		began := time.Now()
		err = settle(ctx, []*running{s}, 10)
		busy = time.Since(began) >= settleLimit
	}
	if err != nil {
		return r, err
	}
	var cpuErr error
	r.cpuAll, cpuErr = bench.CPUTime(s.process.pid())
	r.diskBytes, err = diskUsage(data)
	return r, cmp.Or(cpuErr, err)
}

// countFlood returns how many series of the flood the server has.
func (s *running) countFlood(ctx context.Context, steady int, sent bench.IngestReport) (total int, err error) {
	if s.name == "victoria-metrics" { // Its index counts in seconds what its queries count in minutes.
		var reply struct{ Data [1]int }
		err := send(ctx, http.MethodGet, s.process.base+"/api/v1/series/count", &reply)
		return max(0, reply.Data[0]-steady), err
	}
	for _, pod := range bench.FloodPods() {
		query := fmt.Sprintf("count(last_over_time(%s{pod=%q}[%dms]))",
			bench.FloodMetric, labelOf(bench.Member{Labels: pod}, "pod"), sent.LastTime-sent.FirstTime+2000)
		n, err := askNumber(ctx, s.server, s.process.base, url.Values{"query": {query}, "time": {fmt.Sprint(sent.LastTime/1000 + 1)}})
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}
