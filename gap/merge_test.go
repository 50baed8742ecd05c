package gap

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func randomGap(r *rand.Rand, n int) Gap {
	job := func(value string) Matchers { return Matchers{labels.MustNewMatcher(labels.MatchEqual, "job", value)} }
	g := Gap{
		Tenant: oneOf(r, "a", "a", "a", ""), Cause: oneOf(r, Import, Cut, Refill, Recording), State: oneOf(r, Lost, Lost, Lost, Lost, Away),
		Source: fmt.Sprint("p", r.IntN(40), "-", r.IntN(2)), Opened: time.UnixMilli(int64(n)), Min: r.Int64N(1000),
		Names: oneOf(r, nil, []string{"x"}, []string{"y"}, []string{"x", "z"}), Matchers: oneOf(r, nil, job("x"), job("y")),
	}
	g.Max = g.Min + r.Int64N(50)
	g.Marks.Spared = oneOf(r, nil, &Spared{"b", func(tenant string) bool { return tenant == "b" }})
	if g.Cause == Recording {
		g.Marks.Input = oneOf(r, Import, Cut, Takeover)
		g.Quiet = r.IntN(5) == 0
	}
	g.ID = LostID(g.Key(), g.Opened)
	return g
}

// covers reports whether each read that meets old also meets g, and for as long.
func covers(g, old Gap) bool {
	for _, v := range []string{"a", "b", "x", "y", "z"} {
		if old.Of(v) && !g.Of(v) || old.Allows("__name__", v) && !g.Allows("__name__", v) || old.Allows("job", v) && !g.Allows("job", v) {
			return false
		}
	}
	return g.Min <= old.Min && old.Max <= g.Max && g.Cause == old.Cause && g.State == old.State && g.Quiet == old.Quiet
}

func TestAMergeNeverCoversLess(t *testing.T) {
	joinLast := func(all []Gap) []Merge {
		last := all[len(all)-1]
		joined := JoinStopped(all[:len(all)-1], last)
		if joined = joined.Identified(); joined.ID == last.ID {
			return nil
		}
		return []Merge{{joined, last.ID}}
	}
	overlapping := func(all []Gap) []Merge { return MergeOverlapping(all, Cut, Refill) }
	for name, decide := range map[string]func([]Gap) []Merge{
		"closest": MergeClosest, "recordings": MergeRecordings, "overlapping": overlapping, "stopped": joinLast,
	} {
		merges := 0
		for seed := range uint64(40) {
			r := rand.New(rand.NewPCG(seed, 0))
			var all []Gap
			for n := range r.IntN(3 * LostMax) {
				all = append(all, randomGap(r, n))
			}
			stopped := Gap{Tenant: "a", Cause: Import, State: Lost, Source: "p1-0", Min: 500, Max: 501, Names: []string{"z"}}
			all = append(all, stopped.Identified())
			before, heirs := map[string]Gap{}, map[string]string{}
			for _, g := range all {
				before[g.ID] = g
			}
			after := maps.Clone(before)
			for _, m := range decide(all) {
				after[m.Into.ID] = m.Into
				heirs[m.Gone] = m.Into.ID
				delete(after, m.Gone)
				merges++
			}
			for id, old := range before {
				for heirs[id] != "" {
					id = heirs[id]
				}
				if !covers(after[id], old) {
					t.Fatalf("%s, seed %d: %+v has become %+v", name, seed, old, after[id])
				}
			}
			if name != "stopped" && len(decide(slices.Collect(maps.Values(after)))) > 0 {
				t.Errorf("%s, seed %d: further merges are due", name, seed)
			}
		}
		if merges == 0 {
			t.Errorf("%s merges nothing", name)
		}
	}
}
