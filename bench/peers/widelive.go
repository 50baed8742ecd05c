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

const (
	wideLiveSeries = 400_000
	// Varve compacts the first costEpochs by itself. The last epoch stays in memory, and those between are flushes.
	wideLiveEpochs = costEpochs + 4
	bucketRates    = `rate(http_request_duration_seconds_bucket[5m])`
	// profileSeconds is how long a server is profiled, and profiledQueries how many queries it answers meanwhile.
	profileSeconds  = 20
	profiledQueries = 3
)

// wideLiveQuestions returns the panels that a large team opens in an incident. The first one is also profiled.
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
		all[i].step, all[i].state, all[i].target = costInterval, asItLies, 0.35
	}
	return all
}

// tryWideLive asks wide queries of a Kubernetes fleet whose samples lie as they do after live writes.
func tryWideLive(ctx context.Context, t *trial) {
	t.end = time.Now().Truncate(minute)
	f := podFleet(t.options, t.scaled(wideLiveSeries), t.end.Add(-wideLiveEpochs*costScrapes*costInterval), costInterval)
	t.report.Series, t.report.Samples = f.Series, f.Series*wideLiveEpochs*costScrapes
	// Varve comes last, because it flushes its memory after ten minutes.
	for _, s := range slices.Backward(t.servers) {
		if t.err == nil {
			t.err = s.loadAsLive(ctx, f)
		}
	}
	t.settle(ctx, 2)
	questions := wideLiveQuestions()
	for _, q := range questions {
		t.ask(ctx, q)
	}
	t.each(func(s *running) error {
		all, serial, err := s.profileQuery(ctx, questions[0], t.end)
		t.report.Notes = append(t.report.Notes, fmt.Sprintf("%s, by a profile of %q: %d ms of CPU time, and %d ms on one goroutine.",
			s.name, questions[0].title, all.Milliseconds(), serial.Milliseconds()))
		return err
	})
}

func (s *running) loadAsLive(ctx context.Context, f bench.FleetOptions) error {
	var flags []string
	if s.isVarve() {
		flags = []string{"--web.enable-pprof"}
	}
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
		// Varve's request is one of the workers that read samples. VictoriaMetrics finds and loads all blocks before its workers start.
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
