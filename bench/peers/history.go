package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/bench"
)

const (
	day = 24 * hour
	// tick divides every time of a history. A target is scraped less than a tick early.
	tick = 30 * time.Second
	// historyBodyBytes is the plain size at which a request ends.
	historyBodyBytes = 1 << 20
)

// history is a set of series that begin and end. Its times count from its end, so they are
// negative. A request carries many samples of each series, which loads far faster than scrapes.
type history struct {
	targets []target
	span    time.Duration
	slice   time.Duration // of time that is sent for all series before the next; 0 is the span
	stale   bool          // a series ends with a stale marker
}

// target is a page of series that is scraped after from and until to.
type target struct {
	page     []bench.Member    // with sorted labels; targets share pages
	names    map[string]string // replace label values of the page
	from, to time.Duration
	paces    []pace // the oldest first
	scraper  int    // targets with the same one are scraped at the same times; 0: at times of its own
	goesOn   bool   // in another target, so it needs no stale markers
}

// pace is the interval of scrapes after since, until the next pace begins.
type pace struct{ since, every time.Duration }

// historyEnd is 19:00 UTC of yesterday. A fixed time of day gives every run the same partitions.
func historyEnd() time.Time { return time.Now().Truncate(day).Add(19*hour - day) }

// pageOf returns a series for each of the metrics, with labels such as "job=a code=200".
func pageOf(kind bench.Kind, start float64, metrics, pairs string) (page []bench.Member) {
	for metric := range strings.FieldsSeq(metrics) {
		page = append(page, withLabels(bench.Member{Kind: kind, Start: start}, pairs+" __name__="+metric))
	}
	return page
}

// withLabels adds labels such as "job=a code=200", and sorts all labels.
func withLabels(m bench.Member, pairs string) bench.Member {
	m.Labels = slices.Clone(m.Labels)
	for pair := range strings.FieldsSeq(pairs) {
		name, text, _ := strings.Cut(pair, "=")
		m.Labels = append(m.Labels, bench.Label{Name: name, Value: text})
	}
	slices.SortFunc(m.Labels, func(a, b bench.Label) int { return cmp.Compare(a.Name, b.Name) })
	return m
}

func labelOf(m bench.Member, name string) string {
	for _, l := range m.Labels {
		if l.Name == name {
			return l.Value
		}
	}
	return ""
}

// steadyHistory returns n targets that live for the whole span.
func steadyHistory(n int, span, every time.Duration, page func(i int) []bench.Member) history {
	h := history{span: span}
	for i := range n {
		h.targets = append(h.targets, target{page: page(i), from: -span, paces: []pace{{-span, every}}})
	}
	return h
}

// scrapes appends the times of the scrapes after from and until to.
func (t target) scrapes(times []time.Duration, from, to time.Duration) []time.Duration {
	for i, p := range t.paces {
		after, until := max(from, t.from, p.since), min(to, t.to)
		if i+1 < len(t.paces) {
			until = min(until, t.paces[i+1].since)
		}
		for at := after.Truncate(p.every); at <= until; at += p.every {
			if at > after {
				times = append(times, at)
			}
		}
	}
	return times
}

// size counts all series, the series at the end, and the samples without stale markers.
func (h history) size() (series, active, samples int) {
	var times []time.Duration
	for _, t := range h.targets {
		times = t.scrapes(times[:0], -h.span, 0)
		if len(times) == 0 {
			continue
		}
		series += len(t.page)
		samples += len(t.page) * len(times)
		if times[len(times)-1] == 0 {
			active += len(t.page)
		}
	}
	return series, active, samples
}

// flags returns what the server needs to accept the history. Prometheus refuses samples that
// are half a block older than its newest, so its blocks are two slices wide.
func (h history) flags(s *running) []string {
	if s.isVarve() {
		return []string{"--retention.time=10y"}
	}
	if s.name != "prometheus" {
		return nil
	}
	width := fmt.Sprintf("-block-duration=%dh", 2*max(1, cmp.Or(h.slice, h.span)/hour))
	return []string{"--storage.tsdb.min" + width, "--storage.tsdb.max" + width, "--storage.tsdb.retention.time=10y",
		"--enable-feature=promql-experimental-functions"}
}

// sendHistory sends all samples to a running server, through two connections.
func (s *running) sendHistory(ctx context.Context, h history, end time.Time) error {
	began, slice := time.Now(), cmp.Or(h.slice, h.span)
	for from := -h.span; from < 0; from += slice {
		even := historySource{history: h, end: end, from: from, to: min(0, from+slice), stride: 2}
		odd := even
		odd.target = 1
		_, err := bench.Ingest(ctx, []bench.Source{&even, &odd}, bench.IngestOptions{
			URL: s.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, Timeout: 5 * minute, Retries: 100,
		})
		if err != nil {
			return fmt.Errorf("load %s: %w", s.name, err)
		}
		if time.Since(began) > minute {
			fmt.Fprintf(os.Stderr, "%s: %v are left to load\n", s.name, -even.to)
		}
	}
	s.memory.Load.Seconds = time.Since(began).Seconds()
	return s.endLoading(ctx)
}

// seal has Varve seal its data, and VictoriaMetrics begin to merge. Prometheus has no such request.
func (s *running) seal(ctx context.Context) (err error) {
	if s.name != "prometheus" {
		_, err = s.flush(ctx, s.process.base, s.dir)
	}
	return err
}

// historySource yields one slice of every stride-th target.
type historySource struct {
	history  history
	end      time.Time
	from, to time.Duration
	stride   int

	target, line      int // the next series
	times             []time.Duration
	ends              bool // the last of times is that of a stale marker
	body, series, one protoMessage
	packed            []byte
}

// FirstPass implements bench.Source.
func (s *historySource) FirstPass() int { return 0 }

// Next implements bench.Source.
func (s *historySource) Next(ctx context.Context) (body bench.Body, ok bool) {
	s.body = s.body[:0]
	for s.target < len(s.history.targets) && len(s.body) < historyBodyBytes {
		t := &s.history.targets[s.target]
		if s.line == 0 {
			marker := t.to + tick
			s.ends = s.history.stale && !t.goesOn && s.from < marker && marker <= s.to && len(t.scrapes(s.times[:0], t.from, t.to)) > 0
			s.times = t.scrapes(s.times[:0], s.from, s.to)
			if s.ends {
				s.times = append(s.times, marker)
			}
		}
		if len(s.times) == 0 || s.line == len(t.page) {
			s.target += s.stride
			s.line = 0
			continue
		}
		s.appendSeries(t)
		body.Samples += len(s.times)
		s.line++
	}
	s.packed = snappy.Encode(s.packed[:cap(s.packed)], s.body)
	body.Bytes = s.packed
	return body, body.Samples > 0 && ctx.Err() == nil
}

func (s *historySource) appendSeries(t *target) {
	m, series, one := t.page[s.line], s.series[:0], s.one
	for _, l := range m.Labels {
		one = one[:0].text(1, l.Name).text(2, cmp.Or(t.names[l.Value], l.Value))
		series = series.bytes(1, one)
	}
	seed := scramble(uint64(s.target))
	early := scramble(uint64(cmp.Or(t.scraper, s.target)))
	endMillis := s.end.UnixMilli() - int64(early%uint64(tick.Milliseconds()))
	if m.Kind != bench.Bucket { // the buckets of a target rise together
		seed = scramble(seed + uint64(s.line))
	}
	for i, at := range s.times {
		bits := math.Float64bits(valueAt(m.Kind, m.Start, seed, uint64((at-t.from)/tick)))
		if s.ends && i == len(s.times)-1 {
			bits = value.StaleNaN
		}
		one = one[:0].fixed(1, bits).varint(2, uint64(endMillis+at.Milliseconds()))
		series = series.bytes(2, one)
	}
	s.body = s.body.bytes(1, series)
	s.series = series
	s.one = one
}

// valueAt returns the value of a series at an age in ticks. It needs no earlier value, so a
// history keeps no state for its series. The start of a bucket is its share of all observations.
func valueAt(kind bench.Kind, start float64, seed, age uint64) float64 {
	if kind == bench.Constant {
		return start
	}
	rate := 16 + seed%512
	noise := scramble(seed+age) >> 32 * rate >> 32 // less than rate, so counters never fall
	switch kind {
	case bench.Counter:
		return float64(age*rate + noise)
	case bench.RestartingCounter:
		return float64(age%(10_000+seed%20_000)*rate + noise)
	case bench.SlowCounter:
		return float64(age / rate)
	case bench.FloatCounter, bench.BucketSum:
		return float64(age*rate+noise) / 100
	case bench.Bucket:
		return math.Floor(start * float64(age*rate+noise))
	case bench.ByteGauge:
		return start + float64(4096*noise)
	case bench.FloatGauge:
		return start + float64(noise)/float64(rate)
	}
	return start + float64(noise)
}

// scramble is the output function of SplitMix64.
func scramble(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
