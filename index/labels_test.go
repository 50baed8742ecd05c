package index

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// TestEachLabels reads more label sets than are read at once.
func TestEachLabels(t *testing.T) {
	table := New(Options{Seed: 3})
	var batch series.Batch
	const n = 2*labelsAtOnce + 7
	for i := range n {
		ls := labels.FromStrings("__name__", "m", "i", fmt.Sprint(i), "same", fmt.Sprint(i%10))
		if i%3 == 0 {
			ls = labels.FromStrings("__name__", "m", "i", fmt.Sprint(i))
		}
		if reason, detail := batch.AddSeries(ls); reason != "" {
			t.Fatal(detail)
		}
	}
	refs, _ := table.Resolve(0, &batch, 1, nil)
	slices.Reverse(refs)
	seen := 0
	err := table.EachLabels(refs, func(i int, ls series.Labels) error {
		if want := batch.Labels(n - 1 - i); i != seen || string(ls) != string(want) {
			return fmt.Errorf("set %d (%d) is %s, want %s", i, seen, ls, want)
		}
		seen++
		return nil
	})
	if err != nil || seen != n {
		t.Fatalf("%d of %d sets: %v", seen, n, err)
	}
	stop := errors.New("stop")
	if err := table.EachLabels(refs, func(int, series.Labels) error { return stop }); err != stop {
		t.Fatalf("the visitor's error is lost: %v", err)
	}
}

// TestSearchValues holds the values that it finds against those of all that
// match, while some have left.
func TestSearchValues(t *testing.T) {
	table := New(Options{Seed: 5})
	var batch series.Batch
	for i := range 3000 {
		b := labels.NewScratchBuilder(4)
		b.Add("__name__", fmt.Sprint("m", i%5))
		if i%7 != 0 {
			b.Add("job", fmt.Sprint("job", i/100%11))
		}
		b.Add("n", fmt.Sprint(i))
		if i%3 != 0 {
			b.Add("pod", fmt.Sprint("pod", i/20))
		}
		if reason, detail := batch.AddSeries(b.Labels()); reason != "" {
			t.Fatal(detail)
		}
	}
	table.Resolve(0, &batch, 1, nil)
	var late series.Batch
	for i := 0; i < 3000; i += 2 {
		var b labels.ScratchBuilder
		ls, err := batch.Labels(i).Decode(&b)
		if err != nil {
			t.Fatal(err)
		}
		late.AddSeries(ls)
	}
	table.Resolve(0, &late, 2, nil)
	table.Resolve(1, &late, 2, nil)
	matchers := [][]*labels.Matcher{
		nil,
		{labels.MustNewMatcher(labels.MatchEqual, "job", "job3")},
		{labels.MustNewMatcher(labels.MatchNotEqual, "job", "job3")},
		{labels.MustNewMatcher(labels.MatchRegexp, "job", "job[3-9]"), labels.MustNewMatcher(labels.MatchEqual, "__name__", "m1")},
		{labels.MustNewMatcher(labels.MatchEqual, "pod", "")},
		{labels.MustNewMatcher(labels.MatchEqual, "job", "none")},
	}
	for _, ms := range matchers {
		for _, name := range []string{"job", "pod", "__name__", "none"} {
			for since := range uint32(4) {
				want := map[string]struct{}{}
				for _, ref := range table.Match(0, ms, since, nil) {
					want[string(table.AppendLabels(nil, ref).Get(name))] = struct{}{}
				}
				delete(want, "")
				if got := table.SearchValues(LabelQuery{Matchers: ms, Since: since}, name); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
					t.Errorf("%s of %v since %d: values %v, want %v", name, ms, since, got, want)
				}
			}
		}
	}
}
