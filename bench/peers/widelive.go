package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"

	"github.com/varve-db/varve/bench"
)

// This file is the benchmark "Wide queries" of BENCHMARKS.md. It sends the scrapes of a large Kubernetes cluster to Varve
// and to VictoriaMetrics, and measures queries over all buckets of a histogram. Nothing forces a compaction, so the samples
// lie as on a running server: the oldest are compacted, newer ones are flushed to disk, and the newest are in memory.
//
// An epoch is the ten minutes between two flushes: costScrapes scrapes, costInterval apart. Varve compacts by itself after
// costEpochs of them. A question is a query to measure, a trial is the run with its report, and running is one server.

const (
	// 88,000 of the active series are buckets. Each pod is replaced once in two hours, so a query selects about 180,000.
	wideLiveSeries     = 500_000
	wideLivePodMinutes = 120
	// Three epochs after the compacted ones are flushed, and the fourth stays in memory.
	wideLiveEpochs = costEpochs + 4
	bucketRates    = `rate(http_request_duration_seconds_bucket[5m])`
	// wideLiveGoal is the share of VictoriaMetrics's CPU time that Varve may take.
	wideLiveGoal = 0.35
	// profileSeconds is how long a server is profiled, and profiledQueries how many queries it answers meanwhile.
	profileSeconds  = 12
	profiledQueries = 5
	// profiledCores stands for a large machine. A server then divides all the work that it can divide.
	profiledCores = "GOMAXPROCS=32"
)

// wideLiveQuestions returns the queries that a large team runs in an incident. The first one is also profiled.
func wideLiveQuestions() []question {
	quantile := `histogram_quantile(0.99, sum by (le, namespace) (` + bucketRates + `))`
	byPod := `sum by (pod, route) (` + bucketRates + `)`
	all := []question{
		{title: "quantile by namespace, 2 h", kind: rangeQuery, query: quantile, span: 2 * hour},
		{title: "quantile by namespace, 1 h", kind: rangeQuery, query: quantile, span: hour},
		{title: "quantile by namespace, instant", kind: instantQuery, query: quantile},
		{title: "topk by pod and route, 2 h", kind: rangeQuery, query: `topk(10, ` + byPod + `)`, span: 2 * hour, ties: true},
		{title: "sum by pod and route, 2 h, gzip", kind: rangeQuery, query: byPod, span: 2 * hour, gzip: true},
	}
	for i := range all {
		all[i].step, all[i].state, all[i].target = costInterval, asItLies, wideLiveGoal
	}
	return all
}

// tryWideLive runs the benchmark.
// Varve is loaded and asked once for each of two memory limits. At last both servers are profiled as on a large machine.
func tryWideLive(ctx context.Context, t *trial) {
	t.end = time.Now().Truncate(minute)
	f := podFleet(t.options, t.scaled(wideLiveSeries), t.end.Add(-wideLiveEpochs*costScrapes*costInterval), costInterval)
	f.ChurnPerMinute = f.Series / wideLivePodMinutes
	t.report.Series, t.report.Samples = f.Series, f.Series*wideLiveEpochs*costScrapes
	// The peer is loaded first. Otherwise Varve would flush its memory while it waits for the peer.
	t.each(func(s *running) error {
		if s.isVarve() {
			return nil
		}
		return s.loadAsLive(ctx, f)
	})
	loadVarve := func(limit string) {
		t.each(func(s *running) error {
			if !s.isVarve() {
				return nil
			}
			discard([]*running{s})
			return s.loadAsLive(ctx, f, "--web.enable-pprof", "--storage.memory-limit="+limit)
		})
		t.settle(ctx, 2)
	}
	for _, limit := range []string{"4GiB", "16GiB"} {
		loadVarve(limit)
		for _, q := range wideLiveQuestions() {
			q.title += ", " + limit
			if len(t.options.queries.chosen([]question{q})) > 0 {
				t.measure(ctx, q, func(s *running) (asked, error) { return s.askRepeatedly(ctx, q, t.end, t.options.queries.repeatsMin) })
			}
		}
	}
	// The servers need a new start for GOMAXPROCS. That would flush Varve's memory, so Varve is loaded anew instead.
	t.each(func(s *running) error {
		s.env = append(s.env, profiledCores)
		if s.isVarve() {
			return nil
		}
		s.process.kill()
		return s.open(ctx)
	})
	loadVarve("4GiB")
	t.each(func(s *running) error { return t.noteSerialTime(ctx, s) })
}

// askRepeatedly runs a query once to fill the caches, and then measures it the given number of times.
func (s *running) askRepeatedly(ctx context.Context, q question, end time.Time, times int) (asked, error) {
	first := asked{Server: s.name}
	err := s.measure(ctx, q, end, 1, &first)
	first.sum()
	r := asked{Server: s.name, FirstCPU: first.CPU}
	for i := 0; i < times && err == nil; i++ {
		err = s.measure(ctx, q, end, 1, &r)
	}
	r.sum()
	return r, err
}

// noteSerialTime profiles the first question, and adds to the report how much of it ran on one goroutine.
func (t *trial) noteSerialTime(ctx context.Context, s *running) error {
	q := wideLiveQuestions()[0]
	for range profiledQueries { // They fill the caches.
		if _, err := s.ask(ctx, q, t.end); err != nil {
			return err
		}
	}
	all, serial, err := s.profileQuery(ctx, q, t.end)
	t.report.Notes = append(t.report.Notes, fmt.Sprintf("%s, by a profile of %q with %s: %d ms of CPU time, and %d ms on one goroutine.",
		s.name, q.title, profiledCores, all.Milliseconds(), serial.Milliseconds()))
	return err
}

// loadAsLive starts an empty server, and sends it the fleet's scrapes. Varve flushes as often as it would in real time.
func (s *running) loadAsLive(ctx context.Context, f bench.FleetOptions, flags ...string) error {
	fleet, err := bench.NewFleet(f)
	err = errors.Join(err, s.open(ctx, flags...))
	for epoch := 1; epoch <= wideLiveEpochs && err == nil; epoch++ {
		if _, err = s.sendScrapes(ctx, fleet, costScrapes, 0); err == nil && epoch < wideLiveEpochs {
			err = s.flushEpoch(ctx)
		}
		if err == nil && epoch == costEpochs && s.isVarve() {
			err = settle(ctx, []*running{s}, sealNotice)
		}
	}
	if err != nil {
		return fmt.Errorf("load %s: %w", s.name, err)
	}
	return s.endLoading(ctx)
}

// profileQuery returns the CPU time of a query, and the part of it that no further core can shorten.
func (s *running) profileQuery(ctx context.Context, q question, end time.Time) (all, serial time.Duration, err error) {
	var asking error
	asked := make(chan struct{})
	go func() {
		defer close(asked)
		time.Sleep(time.Second / 2) // The profile begins meanwhile.
		for range profiledQueries {
			_, failed := s.ask(ctx, q, end)
			asking = errors.Join(asking, failed)
		}
	}()
	p, err := fetchProfile(ctx, fmt.Sprint(s.process.base, "/debug/pprof/profile?seconds=", profileSeconds))
	select {
	case <-asked:
	default:
		err = errors.Join(err, errors.New("the queries have outlasted the profile"))
		<-asked
	}
	if err := errors.Join(err, asking); err != nil {
		return 0, 0, err
	}
	for _, sample := range p.Sample {
		took := time.Duration(sample.Value[len(sample.Value)-1]) / profiledQueries
		all += took
		// In Varve the request's goroutine also works as one of the parallel readers, and that part does not count.
		// VictoriaMetrics finds and loads all blocks before its workers start.
		inRequest := isInFunction(sample, "varve/query/api.") && !isInFunction(sample, "exec.(*run).work")
		if inRequest || isInFunction(sample, "netstorage.ProcessSearchQuery") {
			serial += took
		}
	}
	return all, serial, nil
}

func fetchProfile(ctx context.Context, address string) (*profile.Profile, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	return profile.Parse(bytes.NewReader(body))
}

// isInFunction reports whether a sample's stack has a function whose name contains a text.
func isInFunction(sample *profile.Sample, text string) bool {
	return slices.ContainsFunc(sample.Location, func(l *profile.Location) bool {
		return slices.ContainsFunc(l.Line, func(line profile.Line) bool { return strings.Contains(line.Function.Name, text) })
	})
}
