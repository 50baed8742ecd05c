package twin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// rewrittenMax is how far back a sample or a stale marker may still be written.
const rewrittenMax = 6 * time.Minute

// compare ends the seed if the sides differ in what they have sent since the last call, or in
// their samples since a time.
func (w *twins) compare(since time.Time) {
	for _, n := range w.varve.regions() {
		w.compareSamples(n, since)
	}
	w.comparePair()
	w.varve.checkGaps()
	sent, notified := w.varve.outside.take()
	wantSent, wantNotified := w.prometheus.outside.take()
	w.compareLines("sent alerts", sent, wantSent)
	w.compareLines("notifications", notified, wantNotified)
	if w.t.Failed() {
		w.t.FailNow()
	}
	w.compared = time.Now()
}

// compareLines reports the first line that each side has and the other has not. Lines begin with a time.
func (w *twins) compareLines(what string, got, want []string) {
	counts := map[string]int{}
	for _, line := range got {
		counts[line]++
	}
	for _, line := range want {
		counts[line]--
	}
	onlyVarve, onlyPrometheus := "nothing", "nothing"
	for _, line := range slices.Backward(slices.Sorted(maps.Keys(counts))) {
		if counts[line] > 0 {
			onlyVarve = line
		} else if counts[line] < 0 {
			onlyPrometheus = line
		}
	}
	if onlyVarve != onlyPrometheus {
		w.t.Errorf("%s differ\n\tonly Varve:      %s\n\tonly Prometheus: %s", what, onlyVarve, onlyPrometheus)
	}
}

// point is a sample. A histogram is its text.
type point struct {
	ms        int64
	value     float64
	histogram string
}

func (p point) String() string {
	text := p.histogram
	if value.IsStaleNaN(p.value) {
		text = "stale"
	} else if text == "" {
		text = fmt.Sprint(p.value)
	}
	return text + " at " + stamp(time.UnixMilli(p.ms))
}

func (p point) equals(other point, rounded bool) bool {
	same := math.Float64bits(p.value) == math.Float64bits(other.value) || rounded && differsByRounding(p.value, other.value)
	return p.ms == other.ms && p.histogram == other.histogram && same
}

// pointsBySeries are keyed by the text of their labels.
type pointsBySeries map[string][]point

// firstDifferences describes the earliest difference in each kind of series.
func firstDifferences(got, want pointsBySeries, kind func(series string) (name string, rounded bool)) (found []string) {
	first, texts := map[string]int64{}, map[string]string{}
	all := maps.Clone(got)
	maps.Copy(all, want)
	for _, series := range slices.Sorted(maps.Keys(all)) {
		name, rounded := kind(series)
		a, b := got[series], want[series]
		for len(a) > 0 && len(b) > 0 && a[0].equals(b[0], rounded) {
			a, b = a[1:], b[1:]
		}
		at, sides := int64(math.MaxInt64), []string{"nothing more", "nothing more"}
		for i, rest := range [][]point{a, b} {
			if len(rest) > 0 {
				at, sides[i] = min(at, rest[0].ms), rest[0].String()
			}
		}
		if before, ok := first[name]; len(a)+len(b) > 0 && (!ok || at < before) {
			first[name] = at
			texts[name] = fmt.Sprintf("%s differ: %s\n\tVarve:      %s\n\tPrometheus: %s", name, series, sides[0], sides[1])
		}
	}
	return slices.Sorted(maps.Values(texts))
}

// compareSamples reads Varve by remote read, which has histograms and stale markers.
func (w *twins) compareSamples(n *node, since time.Time) {
	from, to := since.Truncate(beat).UnixMilli(), time.Now().Add(time.Hour).UnixMilli()
	request, err := (&prompb.ReadRequest{Queries: []*prompb.Query{{
		StartTimestampMs: from, EndTimestampMs: to, Matchers: []*prompb.LabelMatcher{{Type: prompb.LabelMatcher_RE, Name: "__name__", Value: ".+"}},
	}}}).Marshal()
	w.must(err)
	answer, err := snappy.Decode(nil, w.varve.call(n, "POST", "/api/v1/read", snappy.Encode(nil, request),
		"Content-Type", "application/x-protobuf", "Content-Encoding", "snappy"))
	w.must(err)
	var got prompb.ReadResponse
	w.must(got.Unmarshal(answer))

	want := w.points(w.readPrometheus(from, to))
	if n.host == farHost {
		want = w.withoutResults(want)
		for _, s := range got.Results[0].Timeseries {
			s.Labels = append(s.Labels, prompb.Label{Name: siteLabel, Value: w.files.site})
		}
	}
	for _, text := range firstDifferences(w.points(got.Results[0].Timeseries), want, w.kindOfSeries) {
		w.t.Errorf("at %s %s", n.name, text)
	}
}

// readPrometheus adds the external label, as its handler of remote read does.
func (w *twins) readPrometheus(from, to int64) (all []*prompb.TimeSeries) {
	q, err := w.prometheus.db.Querier(from, to)
	w.must(err)
	defer q.Close()
	set := q.Select(context.Background(), false, nil, labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".+"))
	for set.Next() {
		s := &prompb.TimeSeries{Labels: append(prompb.FromLabels(set.At().Labels(), nil), prompb.Label{Name: siteLabel, Value: w.files.site})}
		it := set.At().Iterator(nil)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			if kind == chunkenc.ValFloat {
				ms, v := it.At()
				s.Samples = append(s.Samples, prompb.Sample{Timestamp: ms, Value: v})
			} else {
				s.Histograms = append(s.Histograms, prompb.FromFloatHistogram(it.AtFloatHistogram(nil)))
			}
		}
		w.must(it.Err())
		all = append(all, s)
	}
	w.must(set.Err())
	return all
}

const scrapedSamples = "scraped samples"

func (w *twins) kindOfSeries(series string) (name string, rounded bool) {
	switch {
	case strings.HasPrefix(series, `{__name__="ALERTS`):
		return "ALERTS", false
	case strings.Contains(strings.SplitN(series, ",", 2)[0], ":"):
		return "recorded samples", w.settings.windows && strings.HasPrefix(series, `{__name__="`+roundedPrefix)
	}
	return scrapedSamples, false
}

func (w *twins) points(result []*prompb.TimeSeries) pointsBySeries {
	all, scratch := pointsBySeries{}, labels.NewScratchBuilder(0)
	for _, s := range result {
		var list []point
		var times []int64
		own := s.ToLabels(&scratch, nil)
		name := own.Get("__name__")
		for _, sample := range s.Samples {
			list, times = append(list, point{ms: sample.Timestamp, value: sample.Value}), append(times, sample.Timestamp)
		}
		list = list[w.expiredCount(name, times):]
		for _, h := range s.Histograms {
			list = append(list, histogramPoint(h.Timestamp, h.ToFloatHistogram()))
		}
		for i, p := range list {
			if value.IsStaleNaN(p.value) {
				list[i].ms = settled(time.UnixMilli(p.ms)).UnixMilli()
			}
		}
		slices.SortStableFunc(list, func(a, b point) int { return int(a.ms - b.ms) })
		all[own.String()] = list
	}
	return all
}

func histogramPoint(ms int64, h *histogram.FloatHistogram) point {
	if value.IsStaleNaN(h.Sum) {
		return point{ms: ms, value: h.Sum}
	}
	return point{ms: ms, histogram: fmt.Sprint("schema ", h.Schema, " ", h)}
}
