package remotewrite

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"

	"github.com/varve-db/varve/series"
)

// divideAgrees compares the groups of a body with its decoded series. It returns how many have a replica.
func divideAgrees(t *testing.T, d *Divider, version int, body []byte) (paired int) {
	t.Helper()
	decode := []func(*series.Batch, []byte, series.LabelRules) error{DecodeV1, DecodeV2}[version-1]
	groups, err := d.Divide(version, body, math.MaxInt)
	var whole series.Batch
	if err != nil {
		t.Fatal(err)
	}
	if decode(&whole, body, series.LabelRules{}) != nil {
		for i := range groups {
			d.Extract(nil, i) // It must not panic.
		}
		return 0
	}
	var want, got []string
	for i, text := range strings.Split("\n"+rowsText(whole), "\nseries ")[1:] {
		ls, _ := whole.Labels(i).Decode(new(labels.ScratchBuilder))
		pair, replica := ls.MatchLabels(true, "A", "job"), ls.Get("a")
		_, contents, _ := strings.Cut(text, "\n")
		if replica == "" || pair.IsEmpty() {
			want = append(want, fmt.Sprint("  ", ls, strings.TrimSpace(contents)))
		} else {
			want = append(want, fmt.Sprint(pair, " ", replica, " ", ls.MatchLabels(false, "a"), ls.Get(series.MetricName), strings.TrimSpace(contents)))
		}
	}
	for n, g := range groups {
		var part series.Batch
		if err := decode(&part, d.Extract(nil, n), series.LabelRules{}); errors.Is(err, ErrTooLarge) {
			return 0
		} else if err != nil {
			t.Fatalf("%x: group %d: %v", body, n, err)
		}
		if !whole.Refused.Empty() {
			continue // The replica label may be the cause.
		}
		counted := Group{g.Pair, g.Replica, len(part.Timestamps), len(part.Histograms), len(part.Exemplars), math.MaxInt64, math.MinInt64}
		for _, at := range part.Timestamps {
			counted.cover(at, at)
		}
		for _, h := range part.Histograms {
			counted.cover(h.Timestamp, h.Timestamp)
		}
		if counted != g {
			t.Fatalf("%x: got %+v, want %+v", body, g, counted)
		}
		for i, text := range strings.Split("\n"+rowsText(part), "\nseries ")[1:] {
			ls, _ := part.Labels(i).Decode(new(labels.ScratchBuilder))
			_, contents, _ := strings.Cut(text, "\n")
			if g.Replica == "" {
				got = append(got, fmt.Sprint("  ", ls, strings.TrimSpace(contents)))
				continue
			}
			paired++
			got = append(got, fmt.Sprint(g.Pair, " ", g.Replica, " ", ls.MatchLabels(false), ls.Get(series.MetricName), strings.TrimSpace(contents)))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if whole.Refused.Empty() && !slices.Equal(got, want) {
		t.Fatalf("%x:\n got %q\nwant %q", body, got, want)
	}
	return paired
}

func testDivider() *Divider { return NewDivider("a", []string{"A", "job"}) }

func TestDividerAgreesWithTheDecoder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	d, paired := testDivider(), 0
	for range 500 {
		v1, v2 := neighbours(random)
		paired += divideAgrees(t, d, 1, v1) + divideAgrees(t, d, 2, v2)
	}
	if paired < 1000 {
		t.Errorf("only %d series had a replica", paired)
	}
}

// unusualV2 has references of three bytes, references that are not packed, and a symbol after the series.
func unusualV2() []byte {
	r := writev2.Request{Symbols: append(make([]string, 1<<14), series.MetricName, "m", "a", "1", "job")}
	const n = 1 << 14
	r.Timeseries = []writev2.TimeSeries{{LabelsRefs: []uint32{n, n + 1, n + 2, n + 3, n + 4, n + 5}, Samples: []writev2.Sample{{Timestamp: 1}}}}
	body, _ := r.Marshal()
	var e encoder
	at := e.open()
	e.sample(2, 1, 2, 0)
	for _, ref := range []uint64{n, n + 1, n + 2, n + 3, n + 4, n + 5} {
		e.uint(1, ref)
	}
	e.close(5, at)
	e.bytes(4, "j")
	return append(body, e.buf...)
}

func TestDividerReadsUnusualReferences(t *testing.T) {
	if n := divideAgrees(t, testDivider(), 2, unusualV2()); n != 2 {
		t.Errorf("%d series had a replica, want 2", n)
	}
}

func TestDividerBoundsItsGroups(t *testing.T) {
	var b series.Batch
	for i := range 4 {
		b.AddSeries(labels.FromStrings(series.MetricName, "m", "a", fmt.Sprint(i), "job", "j"))
		b.AddSample(1, 0, 1)
	}
	if _, err := testDivider().Divide(1, AppendV1(nil, &b), 3); !errors.Is(err, ErrTooManyGroups) {
		t.Error(err)
	}
}

func FuzzDivide(f *testing.F) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 8 {
		v1, v2 := neighbours(random)
		f.Add(v1)
		f.Add(v2)
	}
	var b series.Batch
	b.AddSeries(labels.FromStrings(series.MetricName, "m", "a", "1", "job", "j"))
	b.AddHistogram(series.Histogram{Timestamp: 7, Int: intHistogram()})
	b.BeginLabelsFrom(labels.FromStrings("a", "trace"))
	b.AddExemplar(6, 1, series.LabelRules{})
	b.Metadata = []series.Metadata{{Metric: "m", Type: "histogram", Help: "h"}}
	f.Add(AppendV1(nil, &b))
	f.Add(AppendV2(nil, &b))
	f.Fuzz(func(t *testing.T, body []byte) {
		divideAgrees(t, testDivider(), 1, body)
		divideAgrees(t, testDivider(), 2, body)
	})
}
