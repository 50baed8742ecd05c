package usage

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func TestLimitKeepsTheLargestChanges(t *testing.T) {
	const pods = 500
	tally := NewTally(func(int64) error { return nil })
	for _, pod := range rand.New(rand.NewPCG(1, 2)).Perm(pods) {
		// A pod changes by its number: even ones grow, odd ones shrink. Small numbers are largest.
		ls, base := labels.FromStrings("__name__", "up", "pod", strconv.Itoa(pod)), float64(10*(pods-pod))
		larger := Period(pod % 2)
		err := errors.Join(tally.Counter(larger).AddSeries(ls, series.Usage{DiskBytes: base + float64(pod)}),
			tally.Counter(1-larger).AddSeries(ls, series.Usage{DiskBytes: base}))
		if err != nil {
			t.Fatal(err)
		}
	}
	by, _ := ParseMeasure("")
	for _, limit := range []int{1, 2, 7, pods / 2, pods, pods + 1} {
		var got, want []string
		for _, row := range tally.Report(by, limit, "").Pairs {
			got = append(got, row.Value)
		}
		for i := range min(limit, pods) {
			want = append(want, strconv.Itoa(pods-1-i))
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d: got %v", limit, got)
		}
	}
}

func TestTallyStopsAtItsMemoryLimit(t *testing.T) {
	full := errors.New("full")
	visit := NewTally(func(int64) error { return full }).Counter(Current).AddSeries
	for i := range holdBytes / valueBytes {
		if errors.Is(visit(labels.FromStrings("id", strconv.Itoa(i)), series.Usage{}), full) {
			return
		}
	}
	t.Error("the tally grew without charging its memory")
}
