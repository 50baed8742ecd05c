package index

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func tableOfRandomSets(r *rand.Rand) (*Table, map[Ref]labels.Labels) {
	table, sets := New(Options{}), map[Ref]labels.Labels{}
	for range 3000 {
		ls := randomSet(r)
		sets[resolveSets(table, 0, 1, []labels.Labels{ls})[0]] = ls
	}
	return table, sets
}

func TestManyMatchersBecomeOneConditionALabel(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	table, sets := tableOfRandomSets(r)
	for range 60 {
		witness := randomSet(r)
		var ms []*labels.Matcher
		for len(Prepare(ms)) <= matchersFew {
			ms = append(ms, slices.DeleteFunc(randomMatchers(r), func(m *labels.Matcher) bool { return !m.Matches(witness.Get(m.Name)) })...)
		}
		var want []Ref
		for ref, ls := range sets {
			if !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) }) {
				want = append(want, ref)
			}
		}
		got := table.Match(0, ms, 0, nil)
		if slices.Sort(want); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			t.Fatalf("%v: %d series, want %d", ms, len(got), len(want))
		}
		s := table.snapshot()
		found, _ := s.search(0, Prepare(ms))
		if s.close(); len(found.conditions) > 4 {
			t.Fatalf("%v: %d conditions", ms, len(found.conditions))
		}
	}
}

func TestManyMatchersEndWithTheirRequest(t *testing.T) {
	table, _ := tableOfRandomSets(rand.New(rand.NewPCG(5, 6)))
	q := LabelQuery{Limit: 5}
	for i := range 100 {
		q.Matchers = append(q.Matchers, labels.MustNewMatcher(labels.MatchNotRegexp, "pod", fmt.Sprint(".*x", i)))
	}
	asked := 0
	q.Ended = func() error {
		if asked++; asked > 3 {
			return context.Canceled
		}
		return nil
	}
	if refs := table.MatchPrepared(0, PrepareUntil(q.Ended, q.Matchers), 0, nil); len(refs) > 0 || asked != 4 {
		t.Errorf("%d series after %d looks", len(refs), asked)
	}
	if refs, _ := table.First(q); len(refs)+len(table.SearchNames(q))+len(table.SearchValues(q, "job")) > 0 {
		t.Error("a search has gone on")
	}
	if _, err := table.CensusUntil(q.Ended, Census{Matchers: q.Matchers}); err == nil {
		t.Error("a census that has ended counts as empty")
	}
	q.Ended = nil
	if refs, _ := table.First(q); len(refs) != q.Limit {
		t.Errorf("the next request finds %d series", len(refs))
	}
}
