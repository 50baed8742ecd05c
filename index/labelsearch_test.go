package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func resolveSets(table *Table, tenant series.TenantID, epoch uint32, sets []labels.Labels) []Ref {
	var batch series.Batch
	for _, ls := range sets {
		batch.AddSeries(ls)
	}
	return table.Restore(tenant, &batch, epoch, nil)
}

func searchSets(r *rand.Rand, prefix string, n int) (sets []labels.Labels) {
	for i := range n {
		pairs := []string{"__name__", fmt.Sprint("m", r.IntN(4)), "n", fmt.Sprint(prefix, i), "pod", fmt.Sprint(prefix, i/20)}
		if r.IntN(7) > 0 {
			pairs = append(pairs, "job", fmt.Sprint("job", r.IntN(5)))
		}
		if r.IntN(200) == 0 {
			pairs = append(pairs, fmt.Sprint("rare", r.IntN(9)), "x")
		}
		sets = append(sets, labels.FromStrings(pairs...))
	}
	return sets
}

// TestLabelSearch compares searches with a look at every series. Between the rounds of a
// search other series come, and take the references that sweeps have freed.
func TestLabelSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(24, 1))
	table := New(Options{Seed: 5})
	resolveSets(table, 0, 1, searchSets(r, "old", 500))
	sets := searchSets(r, "p", 2000)
	refs := resolveSets(table, 0, 2, sets)
	resolveSets(table, 1, 2, searchSets(r, "foreign", 500))
	pool := []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchEqual, "__name__", "m1"), labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".+"),
		labels.MustNewMatcher(labels.MatchNotEqual, "job", "job3"), labels.MustNewMatcher(labels.MatchRegexp, "job", "job[1-3]"),
		labels.MustNewMatcher(labels.MatchEqual, "job", ""), labels.MustNewMatcher(labels.MatchEqual, "pod", "p7"),
		labels.MustNewMatcher(labels.MatchNotRegexp, "pod", "p.*1"), labels.MustNewMatcher(labels.MatchEqual, "job", "none"),
	}
	newcomers := 0
	for round := range 200 {
		ms := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "newcomer", "")}
		for range r.IntN(3) {
			ms = append(ms, pool[r.IntN(len(pool))])
		}
		label, oneIn := []string{"job", "pod", "n", "__name__", "rare1", "none"}[r.IntN(6)], []int{1, 3, 50, 700}[r.IntN(4)]
		outside, names, values := map[Ref]bool{}, map[string]bool{}, map[string]bool{}
		for i, ls := range sets {
			if outside[refs[i]] = r.IntN(oneIn) > 0; !outside[refs[i]] && labels.Selector(ms).Matches(ls) {
				ls.Range(func(l labels.Label) { names[l.Name] = true })
				values[ls.Get(label)] = true
			}
		}
		delete(values, "")
		q := LabelQuery{Matchers: ms, Since: 2, InRange: func(refs []Ref, marked []bool) {
			for i, ref := range refs {
				marked[i] = !outside[ref]
			}
			newcomers++
			resolveSets(table, 0, 2, []labels.Labels{labels.FromStrings("__name__", "m1", "job", "job1", "newcomer", fmt.Sprint(newcomers))})
		}}
		if r.IntN(10) == 0 {
			resolveSets(table, 0, 1, searchSets(r, "old", 300))
			table.Sweep(2, func([]Ref) {})
		}
		if got, want := table.SearchNames(q), slices.Sorted(maps.Keys(names)); !slices.Equal(got, want) {
			t.Fatalf("round %d: names of %v are %v, want %v", round, ms, got, want)
		}
		if got, want := table.SearchValues(q, label), slices.Sorted(maps.Keys(values)); !slices.Equal(got, want) {
			t.Fatalf("round %d: values of %s in %v are %v, want %v", round, label, ms, got, want)
		}
	}
	if table.Freed() == 0 {
		t.Error("no sweep freed references")
	}
}

func TestLabelSearchVisitsFewSeries(t *testing.T) {
	table := New(Options{})
	resolveSets(table, 0, 1, searchSets(rand.New(rand.NewPCG(1, 1)), "p", 5000))
	visited := 0
	q := LabelQuery{Since: 1, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m1")}, InRange: func(_ []Ref, marked []bool) {
		visited += len(marked)
		for i := range marked {
			marked[i] = true
		}
	}}
	if found := len(table.SearchNames(q)) + len(table.SearchValues(q, "job")); found < 9 || visited > found {
		t.Errorf("%d series were visited for %d names and values", visited, found)
	}
}

func TestMatchIntersectsLargePostings(t *testing.T) {
	table, sets := New(Options{}), searchSets(rand.New(rand.NewPCG(2, 2)), "p", 6000)
	ms := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m1"), labels.MustNewMatcher(labels.MatchRegexp, "job", "job[12]")}
	var want []Ref
	for i, ref := range resolveSets(table, 0, 1, sets) {
		if labels.Selector(ms).Matches(sets[i]) {
			want = append(want, ref)
		}
	}
	snapshot := table.snapshot()
	if s, _ := snapshot.search(0, Prepare(ms)); s.prefilter() == nil {
		t.Error("the postings are not intersected")
	}
	snapshot.close()
	if got := table.Match(0, ms, 1, nil); !slices.Equal(got, want) {
		t.Errorf("%d series, want %d", len(got), len(want))
	}
}

// TestNameHintsFollowTheTable asks for the names of a metric whose series come and go. After
// the sweep another metric has the number of its pair.
func TestNameHintsFollowTheTable(t *testing.T) {
	table := New(Options{})
	resolveSets(table, 0, 9, searchSets(rand.New(rand.NewPCG(3, 3)), "p", 3000))
	add := func(metric, name string, epoch uint32, n int) {
		for i := range n {
			resolveSets(table, 0, epoch, []labels.Labels{labels.FromStrings("__name__", metric, name, "x", "n", fmt.Sprint("p", i))})
		}
	}
	expect := func(metric string, want ...string) {
		t.Helper()
		got := table.SearchNames(LabelQuery{
			Since: 1, Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", metric)},
			InRange: func(refs []Ref, marked []bool) {
				for i, ref := range refs {
					marked[i] = table.AppendLabels(nil, ref).Get("outside") == nil
				}
			},
		})
		if !slices.Equal(got, want) || table.reads.memo.results() != 1 {
			t.Errorf("names of %s are %v, want %v; %d hints", metric, got, want, table.reads.memo.results())
		}
	}
	add("first", "a", 1, 300)
	expect("first", "__name__", "a", "n")
	add("first", "b", 1, 1)
	add("first", "outside", 1, 1)
	expect("first", "__name__", "a", "b", "n")
	table.Sweep(2, func([]Ref) {})
	add("second", "c", 2, 200)
	expect("second", "__name__", "c", "n")
}

// TestHintedSearches compares searches within one job with a look at every series, while two
// tenants add series and sweeps remove them.
func TestHintedSearches(t *testing.T) {
	r, table := rand.New(rand.NewPCG(8, 1)), New(Options{})
	resolveSets(table, 0, 99, searchSets(r, "p", 5000))
	for epoch := uint32(3); epoch < 40; epoch++ {
		for i := range 60 {
			ls := labels.FromStrings("__name__", fmt.Sprint("m", epoch/8+r.Uint32N(3)), "job", "j", fmt.Sprint("l", i%2, epoch/6), fmt.Sprint(epoch, i), "half", fmt.Sprint(r.IntN(2)))
			resolveSets(table, series.TenantID(i%2), epoch, []labels.Labels{ls})
		}
		table.Sweep(epoch-3, func([]Ref) {})
		for range 8 {
			ms := append(selector(labels.MatchEqual, "job", "j"), selector(labels.MatchNotEqual, "half", fmt.Sprint(r.IntN(6)))...)
			oneIn := Ref(1 + 20*(r.IntN(3)/2))
			q := LabelQuery{Tenant: series.TenantID(r.IntN(2)), Matchers: ms, Since: epoch - r.Uint32N(3), Limit: 2 * r.IntN(2)}
			q.InRange = func(refs []Ref, marked []bool) {
				for i, ref := range refs {
					marked[i] = ref%oneIn == 0
				}
			}
			names, metrics := map[string]bool{}, map[string]bool{}
			for _, ref := range q.inRange(table.Match(q.Tenant, ms, q.Since, nil)) {
				ls, _ := table.AppendLabels(nil, ref).Decode(new(labels.ScratchBuilder))
				ls.Range(func(l labels.Label) { names[l.Name] = true })
				metrics[ls.Get("__name__")] = true
			}
			if got, want := table.SearchNames(q), slices.Sorted(maps.Keys(names)); !slices.Equal(got, want[:q.cut(len(want))]) {
				t.Fatalf("epoch %d: label names %v, want %v", epoch, got, want)
			}
			if got, want := table.SearchValues(q, "__name__"), slices.Sorted(maps.Keys(metrics)); !slices.Equal(got, want[:q.cut(len(want))]) {
				t.Fatalf("epoch %d: metric names %v, want %v", epoch, got, want)
			}
		}
	}
}
