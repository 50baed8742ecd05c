package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/varve-db/varve/bench"
)

// fleet is a load of pods that are replaced at a steady rate.
type fleet struct {
	active, churn, scrapes int // churn is in series a minute
	interval               time.Duration
	start                  time.Time
}

func (f fleet) span() time.Duration { return time.Duration(f.scrapes-1) * f.interval }

func (f fleet) report(set string) setReport {
	return setReport{Set: set, Series: f.active + f.churn*int(f.span()/minute), Samples: f.active * f.scrapes}
}

// sendFleet loads a running server, and returns when the last scrape interval ends.
func (s *running) sendFleet(ctx context.Context, o options, f fleet) (time.Time, error) {
	r, err := s.process.send(ctx, load{args: []string{
		fmt.Sprintf("--series=%d", f.active), fmt.Sprintf("--churn=%d", f.churn), fmt.Sprintf("--samples=%d", f.active*f.scrapes),
		"--interval=" + f.interval.String(), "--start=" + f.start.UTC().Format(time.RFC3339),
		"--samples-per-request=5000", "--connections=1", "--retries=1000", "--timeout=5m",
	}}, o.varve)
	if err != nil {
		return time.Time{}, fmt.Errorf("load %s: %w", s.name, err)
	}
	fmt.Fprintf(os.Stderr, "%s: %d samples loaded\n", s.name, r.Samples)
	s.memory.Load.Samples += r.Samples
	s.memory.Load.Seconds += r.First.Seconds + r.Steady.Seconds
	s.memory.Load.Server.CPUSeconds += r.First.Server.CPUSeconds + r.Steady.Server.CPUSeconds
	if s.name == "victoria-metrics" { // else the newest are invisible for a moment
		err = send(ctx, http.MethodPost, s.process.base+"/internal/force_flush", nil)
	}
	return time.UnixMilli(r.LastTime).Add(f.interval), err
}

// recordLoadingPeak records the peak memory so far, and begins a new peak.
func (s *running) recordLoadingPeak() (err error) {
	if s.memory.Loading, err = bench.PeakMemory(s.process.pid()); err != nil {
		return err
	}
	return bench.ForgetPeakMemory(s.process.pid())
}

// measureVariables asks what Grafana's variables ask, of 550,000 series of which 50,000
// are active.
func measureVariables(ctx context.Context, o options, servers []*running) (setReport, error) {
	f := fleet{active: o.queries.scaled(50_000), churn: o.queries.scaled(25_000), scrapes: 21, interval: minute, start: time.Now().Add(-25 * minute)}
	r := f.report("variables")
	var end time.Time
	for _, s := range servers {
		err := s.open(ctx)
		if err == nil {
			end, err = s.sendFleet(ctx, o, f)
		}
		if err == nil {
			err = s.recordLoadingPeak()
		}
		if err != nil {
			return r, err
		}
	}
	const metric, all = "http_requests_total", `{__name__=~".+"}`
	questions := []question{
		{title: "names of a metric", query: metric},
		{title: "names of all series", query: all},
		{title: "names of a namespace", query: `{namespace="team-01"}`},
		{title: "instances of a metric", query: metric, label: "instance"},
		{title: "instances ten minutes ago", query: metric, label: "instance", ago: 10 * minute},
		{title: "codes of a metric", query: metric, label: "code"},
		{title: "pods of a metric", query: metric, label: "pod"},
		{title: "pods of a namespace", query: `up{namespace="team-01"}`, label: "pod"},
		{title: "metrics of a job", query: `{job="service-007"}`, label: "__name__"},
	}
	for i := range questions {
		q := &questions[i]
		if q.set, q.kind, q.span, q.target = r.Set, labelValues, hour, 1; q.label == "" {
			q.kind = labelNames
		}
	}
	err := askAndSeal(ctx, o.queries, &r, o.queries.chosen(questions), servers, end)
	return r, err
}

// measureChurn imports two days of 10,000 active series: one without churn, and one whose
// pods live ten minutes. It asks at noon of each. The memory of loading includes the seal.
func measureChurn(ctx context.Context, o options, servers []*running) (setReport, error) {
	// Prometheus would be measured while it cuts two days into blocks.
	servers = slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return s.name == "prometheus" })
	steady := fleet{active: o.queries.scaled(10_000), scrapes: 287, interval: 5 * minute, start: time.Now().Truncate(day).Add(-3 * day)}
	churned := steady
	churned.churn, churned.start = steady.active/10, steady.start.Add(day)
	r := churned.report("churn")
	r.Samples *= 2
	for _, s := range servers {
		if err := s.open(ctx); err != nil {
			return r, err
		}
		for _, f := range []fleet{steady, churned} {
			if _, err := s.sendFleet(ctx, o, f); err != nil {
				return r, err
			}
			if _, err := s.flush(ctx, s.process.base, s.dir); err != nil {
				return r, err
			}
		}
		if err := s.recordLoadingPeak(); err != nil {
			return r, err
		}
	}
	var questions []question
	for _, query := range []string{`sum(rate(http_requests_total[15m]))`, `sum by (namespace) (go_goroutines)`, `count({__name__=~".+"})`} {
		questions = append(questions,
			question{set: r.Set, title: "without churn", kind: instantQuery, query: query, ago: day, target: 1},
			question{set: r.Set, title: "with churn", kind: instantQuery, query: query, target: 1})
	}
	if err := askEvery(ctx, o.queries, &r, sealed, o.queries.chosen(questions), servers, churned.start.Add(day/2)); err != nil {
		return r, err
	}
	err := r.addMemory(servers)
	return r, err
}
