package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

type postedPair struct {
	Segment   series.Labels
	Positions []uint32
}

// pairsIn sorts a copy of refs and returns its postings.
func pairsIn(o *Order, table *Table, refs []Ref) (all []postedPair) {
	o.Sort(table, slices.Clone(refs))
	_ = o.EachPair(func(pair series.Labels, positions []uint32) error {
		all = append(all, postedPair{pair, slices.Clone(positions)})
		return nil
	})
	return all
}

// TestOrderInPieces uses one Order for a list whose positions take several pieces, for one whose
// pairs do, and for short ones.
//
//test:unraced
func TestOrderInPieces(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	table := New(Options{})
	var o Order
	for _, c := range []struct{ series, values int }{{2000, 3}, {pairsAtOnceMin / 12, 1 << 20}, {0, 1}, {1, 3}, {50, 3}} {
		sets := make([]labels.Labels, c.series)
		for i := range sets {
			m := map[string]string{"__name__": "m", "z": fmt.Sprint(i)}
			for range 40 {
				m[fmt.Sprint("l", r.IntN(50))] = fmt.Sprint("a/long/common/beginning/", r.IntN(c.values))
			}
			sets[i] = labels.FromMap(m)
		}
		got := pairsIn(&o, table, resolveSets(table, 0, 1, sets))
		slices.SortFunc(sets, labels.Compare)
		want := map[labels.Label][]uint32{}
		for i, ls := range sets {
			ls.Range(func(l labels.Label) { want[l] = append(want[l], uint32(i)) })
		}
		if len(got) != len(want) {
			t.Fatalf("%v: %d pairs, want %d", c, len(got), len(want))
		}
		for i, p := range got {
			name, value, _, _ := p.Segment.CutPair()
			if !slices.Equal(p.Positions, want[labels.Label{Name: string(name), Value: string(value)}]) {
				t.Fatalf("%v: %s=%s has the series %v", c, name, value, p.Positions)
			}
			if i > 0 && series.Compare(got[i-1].Segment, p.Segment) >= 0 {
				t.Fatalf("%v: %s=%s is out of order", c, name, value)
			}
		}
	}
}
