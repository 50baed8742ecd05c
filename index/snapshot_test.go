package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// wideSets returns series with a path of their own.
func wideSets(r *rand.Rand, n int) (sets []labels.Labels) {
	words := []string{"users", "carts", "orders", "items", "search"}
	for i := range n {
		path := fmt.Sprintf("/api/v%d/%s/%012x", 1+r.IntN(3), words[r.IntN(len(words))], r.Uint64()>>16)
		if n < 1000 && i%20 == 0 { // around the length that takes a second byte
			path = strings.Repeat("/", 95+r.IntN(8)) + path
		}
		sets = append(sets, labels.FromStrings("__name__", "requests", "instance", fmt.Sprint("host", i%50), "job", "api", "path", path))
	}
	return sets
}

func selector(kind labels.MatchType, name, value string) []*labels.Matcher {
	return []*labels.Matcher{labels.MustNewMatcher(kind, name, value)}
}

// longReads are the methods that read all of refs, the series of tenant 0.
func longReads(table *Table, refs []Ref) map[string]func() any {
	// Series that come during a read must not get past matchers that were evaluated before.
	all := append(selector(labels.MatchNotRegexp, "path", ".*new.*"), selector(labels.MatchEqual, "job", "api")...)
	some := selector(labels.MatchRegexp, "path", "(?i).*A.*")
	return map[string]func() any{
		"match all":  func() any { return table.Match(0, all, 2, nil) },
		"match some": func() any { return table.Match(0, some, 2, nil) },
		"names":      func() any { return table.SearchNames(LabelQuery{Matchers: all, Since: 2}) },
		"all names":  func() any { return table.SearchNames(LabelQuery{Since: 2}) },
		"values":     func() any { return table.SearchValues(LabelQuery{Matchers: all, Since: 2}, "path") },
		"all values": func() any { return table.SearchValues(LabelQuery{Since: 2}, "path") },
		"stats":      func() any { return table.Stats(0, 5) },
		"pairs":      func() any { return pairsIn(new(Order), table, refs) },
		"first": func() any {
			first, _ := table.First(LabelQuery{Matchers: all, Since: 2, Limit: 10})
			return first
		},
		"sort": func() any {
			sorted := slices.Clone(refs)
			table.SortByLabels(sorted)
			return sorted
		},
		"fingerprints": func() any {
			var prints []Fingerprint
			err := table.Fingerprints(0, func(_ []Ref, more []Fingerprint) error {
				prints = append(prints, more...)
				return nil
			})
			return []any{prints, err}
		},
		"census": func() any {
			groups, err := table.Census(Census{
				Matchers: all, Names: []string{"instance"},
				Run: func(_ int, work func(int)) error {
					work(0)
					return nil
				},
				Present: func(_ int, _ []Ref, present []bool) error {
					if tell := table.reads.unlocked; tell != nil {
						tell()
					}
					for i := range present {
						present[i] = true
					}
					return nil
				},
			})
			return []any{groups, err}
		},
	}
}

// TestWritesCompleteDuringReads creates a series wherever a read pauses. The write would never
// return if the read held the table's lock, and the read must not see it.
func TestWritesCompleteDuringReads(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	table := New(Options{Seed: 1})
	resolveSets(table, 0, 1, wideSets(r, 300))
	refs := resolveSets(table, 0, 2, wideSets(r, 2000))
	table.Sweep(2, func([]Ref) {}) // new series get free references at first
	written := 0
	for name, read := range longReads(table, refs) {
		want, before := read(), written
		table.reads.unlocked = func() {
			written++
			text := fmt.Sprint("a new one ", written)
			resolveSets(table, 0, 2, []labels.Labels{
				labels.FromStrings("__name__", "requests", "instance", "0", "job", "api", "path", text, text, "x"),
				labels.FromStrings("__name__", "requests", "other", text),
			})
		}
		got := read()
		table.reads.unlocked = nil
		if written == before || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: no write completed (%d), or the answer changed", name, written-before)
		}
	}
}

// TestReadsHoldTheLockBriefly counts the holds of the lock: they must grow with the values.
// A sort finishes although a writer holds the lock from its start on.
func TestReadsHoldTheLockBriefly(t *testing.T) {
	const n = 2*lockedSteps + 1
	table := New(Options{})
	refs := resolveSets(table, 0, 2, wideSets(rand.New(rand.NewPCG(1, 2)), n))
	s := table.snapshot()
	pairs, holds := s.pairsOf("path"), 0
	table.reads.unlocked = func() { holds++ }
	if s.countPostings(pairs); holds < n/lockedSteps+1 {
		t.Errorf("%d lists were counted in %d holds", n, holds)
	}
	s.close()
	holds = 0
	if longReads(table, refs)["pairs"](); holds > 10 {
		t.Errorf("the postings of %d series took the lock %d times", n, holds)
	}
	table.reads.unlocked = table.mu.Lock
	longReads(table, refs)["sort"]()
	table.mu.Unlock()
}

// TestReadsBesideWritesAndSweeps is for the race detector.
func TestReadsBesideWritesAndSweeps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	table := New(Options{})
	refs := resolveSets(table, 0, 2, wideSets(r, 1000))
	var wg sync.WaitGroup
	for name, read := range longReads(table, refs) {
		want := read()
		wg.Go(func() {
			for range 5 {
				if !reflect.DeepEqual(read(), want) {
					t.Errorf("%s: the answer changed", name)
				}
			}
		})
	}
	for range 10 {
		resolveSets(table, 1, 1, wideSets(r, 400))
		table.Sweep(2, func([]Ref) {})
	}
	wg.Wait()
}

// TestExtentKnowsReusedReferences hands out free references, and those of pages that were given back.
//
//test:unraced
func TestExtentKnowsReusedReferences(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	table := New(Options{})
	resolveSets(table, 0, 1, wideSets(r, trimMin))
	table.Sweep(2, func([]Ref) {})
	if len(table.vacant) < 3 {
		t.Fatalf("%d pages were given back", len(table.vacant))
	}
	s := table.snapshot()
	defer s.close()
	var want []Ref
	for _, n := range []int{1, 700, 2500, 10, 0, 1024} {
		want = append(want, resolveSets(table, 0, 2, wideSets(r, n))...)
		if s.seriesOf(0); !slices.ContainsFunc(want, func(ref Ref) bool { return !s.isNew(ref) }) {
			var got []Ref
			s.start.eachReused(s.now, func(ref Ref) { got = append(got, ref) })
			if slices.Sort(got); slices.Equal(got, slices.Sorted(slices.Values(want))) {
				continue
			}
		}
		t.Fatalf("after %d series, not exactly these count as new", len(want))
	}
}

// TestSortByLabels has names and values that are prefixes of others, of all lengths around those of keys.
func TestSortByLabels(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 5))
	text := func() string {
		return "a" + strings.Repeat("\x00", []int{0, 4, 5, 6, 12, 13, 200}[r.IntN(7)]) + []string{"", "\x00", "\x08", "b", "é", "ba"}[r.IntN(6)]
	}
	table, sets := New(Options{}), map[Ref]labels.Labels{}
	for range 3000 {
		m := map[string]string{"__name__": "m"}
		for i := range r.IntN(2) * 20 {
			m[fmt.Sprint("_a", i)] = fmt.Sprint(i / 19 * r.IntN(2))
		}
		for range r.IntN(4) {
			m[text()] = text()
		}
		sets[resolveSets(table, 0, 1, []labels.Labels{labels.FromMap(m)})[0]] = labels.FromMap(m)
	}
	refs := slices.Sorted(maps.Keys(sets))
	want := slices.SortedFunc(maps.Keys(sets), func(a, b Ref) int { return labels.Compare(sets[a], sets[b]) })
	if table.SortByLabels(refs); len(refs) < 1000 || refs[0] == 0 || !slices.Equal(refs, want) {
		t.Errorf("%d series are not in label order", len(refs))
	}
	if !slices.IsSortedFunc(pairsIn(new(Order), table, refs), func(a, b postedPair) int { return series.Compare(a.Segment, b.Segment) }) {
		t.Error("the pairs are not in order")
	}
}

// TestLimitsGiveTheFirst compares limited answers with unlimited ones while series come and go.
//
//test:unraced
func TestLimitsGiveTheFirst(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 7))
	table := New(Options{})
	resolveSets(table, 0, 2, wideSets(r, 3000))
	pool := [][]*labels.Matcher{
		nil, selector(labels.MatchEqual, "job", "api"), selector(labels.MatchRegexp, "instance", "host[2-4].*"),
		selector(labels.MatchNotRegexp, "path", "(?i).*CARTS.*"), selector(labels.MatchEqual, "job", "none"),
	}
	for round := range 100 {
		resolveSets(table, series.TenantID(r.IntN(2)), 1+r.Uint32N(2), wideSets(r, r.IntN(2)*r.IntN(60)))
		if round%25 == 0 {
			table.Sweep(2, func([]Ref) {})
		}
		oneIn, visited := Ref([]int{1, 1, 3, 200}[r.IntN(4)]), 0
		q := LabelQuery{Tenant: series.TenantID(r.IntN(5) / 4), Matchers: pool[r.IntN(len(pool))], Since: 1 + r.Uint32N(2)}
		q.InRange = func(refs []Ref, marked []bool) {
			visited += len(refs)
			for i, ref := range refs {
				marked[i] = ref%oneIn == 0
			}
		}
		refs, values, names := q.inRange(table.Match(q.Tenant, q.Matchers, q.Since, nil)), table.SearchValues(q, "path"), table.SearchNames(q)
		table.SortByLabels(refs)
		q.Limit, visited = []int{1, 3, 20, 200}[r.IntN(4)], 0
		if got, ok := table.First(q); ok && !slices.Equal(got, refs[:q.cut(len(refs))]) || !ok && q.Tenant == 0 {
			t.Fatalf("round %d: the first %d of %v are %v (%v)", round, q.Limit, q.Matchers, got, ok)
		}
		if got := table.SearchValues(q, "path"); !slices.Equal(got, values[:q.cut(len(values))]) {
			t.Fatalf("round %d: the first %d values of %v are %v", round, q.Limit, q.Matchers, got)
		}
		if q.Tenant == 0 && oneIn == 1 && visited > 5*q.Limit {
			t.Fatalf("round %d: %d series were visited for a limit of %d", round, visited, q.Limit)
		}
		if got := table.SearchNames(q); !slices.Equal(got, names[:q.cut(len(names))]) {
			t.Fatalf("round %d: the first %d names of %v are %v", round, q.Limit, q.Matchers, got)
		}
	}
}

// TestKeptMatchesFollowTheTable repeats expressions while values come, and others take the places of swept ones.
func TestKeptMatchesFollowTheTable(t *testing.T) {
	r := rand.New(rand.NewPCG(8, 8))
	table, sets := New(Options{}), map[Ref]labels.Labels{}
	for round := range uint32(12) {
		added := wideSets(r, 300)
		for i, ref := range resolveSets(table, 0, 2-round%2, added) {
			sets[ref] = added[i]
		}
		if round%4 == 3 {
			table.Sweep(2, func(gone []Ref) {
				maps.DeleteFunc(sets, func(ref Ref, _ labels.Labels) bool { return slices.Contains(gone, ref) })
			})
		}
		for _, kind := range []labels.MatchType{labels.MatchRegexp, labels.MatchNotRegexp} {
			ms, want := selector(kind, "path", "(?i).*A1.*"), maps.Clone(sets)
			maps.DeleteFunc(want, func(_ Ref, ls labels.Labels) bool { return !labels.Selector(ms).Matches(ls) })
			if got := table.Match(0, ms, 1, nil); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(maps.Keys(want))) {
				t.Fatalf("round %d: %v matches %d series, want %d", round, ms, len(got), len(want))
			}
		}
	}
	if table.reads.memo.results() != 2 {
		t.Errorf("%d results are kept", table.reads.memo.results())
	}
}

func (m memo) results() int {
	n, _ := m.Size()
	return n
}

func (m memo) bytes() int {
	_, bytes := m.Size()
	return bytes
}

func TestMemoIsBounded(t *testing.T) {
	m := newMemo()
	for i := range uint32(100) {
		m.put(memoKey{number: i % 50}, i, memoBytesMax/10)
	}
	if m.put(memoKey{name: "large"}, 0, memoBytesMax); m.bytes() > memoBytesMax || m.results() != 9 || m.Get(memoKey{number: 49}) != uint32(99) {
		t.Errorf("%d results of %d bytes are kept", m.results(), m.bytes())
	}
}

func TestMemoIsCharged(t *testing.T) {
	const limit, size = 64 << 20, 600 << 10
	budget, table := memory.New(limit, memory.Options{}), New(Options{})
	table.ChargeTo(budget.Use("index"))
	m, held := &table.reads.memo, func() int { return int(budget.Held()[0].Bytes) }
	for i := range uint32(20) {
		m.put(memoKey{number: i}, i, size)
	}
	if m.bytes() > limit/16 || m.bytes() < size || held() < m.bytes() || held() > m.bytes()+2<<20 {
		t.Errorf("%d bytes are kept, and %d are charged", m.bytes(), held())
	}
	if m.Clear(); held() != 0 {
		t.Errorf("%d bytes are charged for nothing", held())
	}
	request := budget.Use("queries").Open(nil)
	defer request.Close()
	request.Add(limit)
	if m.put(memoKey{}, 0, size); m.bytes() != 0 || held() != 0 {
		t.Errorf("%d bytes are kept beside a spent budget", m.bytes())
	}
}
