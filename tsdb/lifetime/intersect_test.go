package lifetime

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

func randomRules(random *rand.Rand, n int) (list []Rule) {
	for range n {
		r := Rule{Keep: time.Duration(random.IntN(6)) * time.Hour}
		for range 1 + random.IntN(2) {
			var ms []*labels.Matcher
			for range 1 + random.IntN(2) {
				ms = append(ms, labels.MustNewMatcher(labels.MatchType(random.IntN(4)), string(rune('a'+random.IntN(2))), strconv.Itoa(random.IntN(3))))
			}
			r.Selectors = append(r.Selectors, ms)
		}
		list = append(list, r)
	}
	return append(list, Rule{Keep: time.Duration(random.IntN(6)) * time.Hour})
}

// Each series gets the oldest cutoff of all lists. Lists too long to pair up may keep more.
func TestRemovableIsWhatAllListsGaveUp(t *testing.T) {
	now := time.Unix(1e9, 0)
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 1))
		long := seed%50 == 0
		var lists [][]Rule
		for range 1 + random.IntN(3) {
			n := random.IntN(4)
			if long {
				n = 40
			}
			lists = append(lists, randomRules(random, n))
		}
		f := NewInForce(time.Now)
		f.Set(lists[0], lists[1:]...)
		removable, later := f.RemovableAt(0, 0, now), f.RemovableAt(0, 0, now.Add(time.Hour))
		if len(later.Cutoffs) != len(removable.Cutoffs) || len(removable.Cutoffs) > pairsMax {
			t.Fatalf("seed %d: %d cutoffs, and %d later", seed, len(removable.Cutoffs), len(later.Cutoffs))
		}
		for i := range 9 {
			values := map[string]string{"a": strconv.Itoa(i / 3), "b": strconv.Itoa(i % 3)}
			oldest := func(e Expiry) int64 {
				return e.Cutoffs[e.Find(func(m *labels.Matcher) bool { return m.Matches(values[m.Name]) })].Oldest
			}
			want := oldest(f.ExpiryAt(0, 0, now))
			for _, list := range lists {
				want = min(want, oldest(ExpiryAt(list, 0, 0, now)))
			}
			if got := oldest(removable); got > want || got < want && !long || got < removable.First || got > removable.Last {
				t.Fatalf("seed %d, series %v: removable before %d, want %d", seed, values, got, want)
			}
		}
	}
}

func TestPresumedTimeRemovesNothing(t *testing.T) {
	clock := time.Unix(2e9, 0)
	f := NewInForce(func() time.Time { return clock })
	f.Presume(time.Unix(1e9, 0))
	if _, believed := f.Believed(); believed || f.Now().Unix() != 1e9 {
		t.Errorf("believed: %v; reads go by %s", believed, f.Now())
	}
}
