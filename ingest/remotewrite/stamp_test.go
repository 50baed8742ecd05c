package remotewrite

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// stampsAgree compares the stamps of each group of a body with its decoded series, and returns how many it has compared.
func stampsAgree(t *testing.T, s *Stamper, version int, body []byte) (compared int) {
	t.Helper()
	d := testDivider()
	groups, _ := d.Divide(version, body, math.MaxInt)
	for i := range groups {
		d.Carrying("m") // It must not panic.
		compared += groupAgrees(t, s, version, d.Extract(nil, i), d.Stamps(nil, i, s))
	}
	return compared
}

func groupAgrees(t *testing.T, s *Stamper, version int, body []byte, got []Stamp) int {
	t.Helper()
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

// usualSeries has runs of series that differ in few bytes, or only in which label has which value.
func usualSeries(count int) *series.Batch {
	b := new(series.Batch)
	for i := range count {
		name := map[bool]string{false: "m", true: "up"}[i == count-1]
		b.AddSeries(labels.FromStrings(series.MetricName, name, "a", "1", "job", "j", "x", strconv.Itoa(i%100), "y", strconv.Itoa(i/100%50),
			"z", strings.Repeat("z", 1+i/5000)))
		b.AddSample(int64(i), 0, math.Float64frombits(value.StaleNaN*uint64(i%2)))
	}
	return b
}

func TestUsualSeriesGetStampsOfTheirOwn(t *testing.T) {
	const count = 10_000
	b, s, hashes := usualSeries(count), new(Stamper), map[uint64]bool{}
	for i, body := range [][]byte{AppendV1(nil, b), AppendV2(nil, b)} {
		d := testDivider()
		if _, err := d.Divide(i+1, body, 1); err != nil || stampsAgree(t, s, i+1, body) != count {
			t.Fatalf("version %d: not all stamps were compared: %v", i+1, err)
		}
		if !d.Carrying("up")[0] || d.Carrying("u")[0] || d.Carrying("j")[0] {
			t.Errorf("version %d: the metrics are mistaken", i+1)
		}
		for _, one := range d.Stamps(nil, 0, s) {
			hashes[one.Series] = true
		}
	}
	if len(hashes) != count {
		t.Errorf("%d series have %d hashes", count, len(hashes))
	}
}

func TestSeriesOfNoReplicaAreNotHashed(t *testing.T) {
	b := usualSeries(100)
	for i, body := range [][]byte{AppendV1(nil, b), AppendV2(nil, b)} {
		d := NewDivider("replica", []string{"job"})
		if groups, err := d.Divide(i+1, body, 1); err != nil || len(groups) != 1 || d.hashes.memoryBytes() != 0 {
			t.Errorf("version %d: %v, %v, and %d bytes for hashes", i+1, groups, err, d.hashes.memoryBytes())
		}
	}
}

func FuzzStamps(f *testing.F) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 4 {
		v1, v2 := neighbours(random)
		f.Add(v1)
		f.Add(v2)
	}
	f.Add(AppendV1(nil, usualSeries(3)))
	f.Add(AppendV2(nil, usualSeries(3)))
	f.Add(AppendV1(nil, staleMarkers()))
	f.Add(AppendV2(nil, staleMarkers()))
	f.Fuzz(func(t *testing.T, body []byte) {
		stampsAgree(t, new(Stamper), 1, body)
		stampsAgree(t, new(Stamper), 2, body)
	})
}
