package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/varve-db/varve/bench"
)

// monthsQuiet is for how many seconds Varve must be idle to have looked for months to write.
const monthsQuiet = 12

// measureYear asks about a year of hourly samples. Prometheus is left out: it would write
// and compact 4,380 blocks first.
func measureYear(ctx context.Context, o options, servers []*running) (setReport, error) {
	const year = 365 * day
	servers = slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return s.name == "prometheus" })
	set := countersAndBuckets("year", o.queries.scaled(1000))
	set.Interval, set.Span = hour, year
	questions := []question{
		{title: "count of counters", query: `count by (dc) (last_over_time(c[1h]))`},
		{title: "count of buckets", query: `count by (dc) (last_over_time(b_bucket[1h]))`},
		{title: "daily increase", query: `sum by (dc) (increase(c[1d]))`},
		{title: "daily quantile", query: `histogram_quantile(0.9, sum by (le) (rate(b_bucket[1d])))`},
	}
	for i := range questions {
		q := &questions[i]
		q.set, q.kind, q.span, q.step, q.target = set.Name, rangeQuery, year, day, 0.5
	}
	questions = append(questions, question{set: set.Name, title: "series of a metric", kind: seriesList, query: "c", span: year, target: 1})
	r := setReport{Set: set.Name, Series: set.Series, Samples: set.Samples()}
	end := time.Now().Truncate(day)
	for _, s := range servers {
		if err := s.loadYear(ctx, set, end); err != nil {
			return r, fmt.Errorf("load %s: %w", s.name, err)
		}
	}
	o.queries.quiet = max(o.queries.quiet, monthsQuiet)
	if err := askEvery(ctx, o.queries, &r, sealed, o.queries.chosen(questions), servers, end); err != nil {
		return r, err
	}
	err := r.addMemory(servers)
	return r, err
}

// countersAndBuckets returns about so many series. A host has four counters c and twelve
// buckets b_bucket.
func countersAndBuckets(name string, series int) bench.DataSet {
	const counters, buckets = 4, 12
	hosts := max(1, series/(counters+buckets))
	counter, bucket := bench.NewCounterSet(hosts, 0), bench.NewBucketSet(hosts, 0)
	return bench.DataSet{Name: name, Series: hosts * (counters + buckets), Member: func(i int) bench.Member {
		host, k := i/(counters+buckets), i%(counters+buckets)
		if k >= counters {
			return bucket.Member(host*buckets + k - counters)
		}
		m := counter.Member(host * counter.Series / hosts)
		m.Labels = append(m.Labels, bench.Label{Name: "code", Value: fmt.Sprint(200 + 100*k)})
		return m
	}}
}

func (s *running) loadYear(ctx context.Context, set bench.DataSet, end time.Time) error {
	var flags []string
	if s.isVarve() {
		flags = []string{"--retention.time=0"}
	}
	if err := s.open(ctx, flags...); err != nil {
		return err
	}
	sources, err := set.Sources(bench.DataOptions{Protocol: bench.RemoteWrite1, SamplesPerRequest: set.Series, End: end})
	if err != nil {
		return err
	}
	if err := s.sendBodies(ctx, sources[0]); err != nil {
		return err
	}
	if _, err := s.flush(ctx, s.process.base, s.dir); err != nil {
		return err
	}
	return s.endLoading(ctx)
}

// sendBodies sends all that a source yields, through one connection.
func (s *running) sendBodies(ctx context.Context, source bench.Source) error {
	began := time.Now()
	sent, err := bench.Ingest(ctx, []bench.Source{source}, bench.IngestOptions{
		URL: s.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, Timeout: 5 * minute, Retries: 1000,
	})
	s.memory.Load.Samples += sent.Samples
	s.memory.Load.Seconds += time.Since(began).Seconds()
	return err
}

// endLoading makes all samples visible, and records what loading them cost.
func (s *running) endLoading(ctx context.Context) error {
	if s.name == "victoria-metrics" {
		if err := send(ctx, http.MethodPost, s.process.base+"/internal/force_flush", nil); err != nil {
			return err
		}
	}
	used, err := bench.CPUTime(s.process.pid())
	if err != nil {
		return err
	}
	s.memory.Load.Server.CPUSeconds = used.Seconds()
	if s.memory.Loading, err = bench.PeakMemory(s.process.pid()); err != nil {
		return err
	}
	return bench.ForgetPeakMemory(s.process.pid())
}
