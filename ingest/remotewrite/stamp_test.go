package remotewrite

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// stampsAgree compares the stamps of a body with its decoded series, and returns how many it has compared.
func stampsAgree(t *testing.T, s *Stamper, version int, body []byte) int {
	t.Helper()
	got := s.Append(nil, version, body)
	d := testDivider()
	if groups, _ := d.Divide(version, body, math.MaxInt); len(groups) > 0 {
		d.Carrying("m") // It must not panic.
	}
	var b series.Batch
	decode := []func(*series.Batch, []byte, series.LabelRules) error{DecodeV1, DecodeV2}[version-1]
	if decode(&b, body, series.LabelRules{}) != nil || !b.Refused.Empty() {
		return 0
	}
	var want []Stamp
	for i, row := range b.Rows {
		hash := s.Hash(b.Labels(i))
		for k := row.Samples.Start; k < row.Samples.End; k++ {
			want = append(want, Stamp{hash, b.Timestamps[k], value.IsStaleNaN(b.Values[k])})
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			stale := h.Int != nil && value.IsStaleNaN(h.Int.Sum) || h.Float != nil && value.IsStaleNaN(h.Float.Sum)
			want = append(want, Stamp{hash, h.Timestamp, stale})
		}
	}
	rank := map[bool]int{true: 1}
	order := func(a, b Stamp) int {
		return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(a.At, b.At), cmp.Compare(rank[a.Stale], rank[b.Stale]))
	}
	slices.SortFunc(got, order)
	slices.SortFunc(want, order)
	if !slices.Equal(got, want) {
		t.Fatalf("%x:\n got %v\nwant %v", body, got, want)
	}
	return len(got)
}

func staleMarkers() *series.Batch {
	b, stale := new(series.Batch), math.Float64frombits(value.StaleNaN)
	b.AddSeries(labels.FromStrings(series.MetricName, "m", "job", "j"))
	b.AddSample(1, 0, stale)
	b.AddHistogram(series.Histogram{Timestamp: 2, Int: &histogram.Histogram{Sum: stale}})
	return b
}

func TestStamperAgreesWithTheDecoder(t *testing.T) {
	random, s := rand.New(rand.NewPCG(1, 2)), new(Stamper)
	compared := stampsAgree(t, s, 2, unusualV2()) + stampsAgree(t, s, 1, AppendV1(nil, staleMarkers())) +
		stampsAgree(t, s, 2, AppendV2(nil, staleMarkers()))
	if compared != 6 {
		t.Errorf("%d stamps of unusual requests, want 6", compared)
	}
	for range 300 {
		v1, v2 := neighbours(random)
		compared += stampsAgree(t, s, 1, v1) + stampsAgree(t, s, 2, v2)
	}
	if compared < 500 {
		t.Errorf("only %d stamps were compared", compared)
	}
}

func FuzzStamps(f *testing.F) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 4 {
		v1, v2 := neighbours(random)
		f.Add(v1)
		f.Add(v2)
	}
	f.Add(AppendV1(nil, staleMarkers()))
	f.Add(AppendV2(nil, staleMarkers()))
	f.Fuzz(func(t *testing.T, body []byte) {
		stampsAgree(t, new(Stamper), 1, body)
		stampsAgree(t, new(Stamper), 2, body)
	})
}
