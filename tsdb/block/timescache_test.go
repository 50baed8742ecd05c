package block

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/varve-db/varve/chunks/column"
)

func steadyTimes(first, every int64, n int) []int64 {
	times := make([]int64, n)
	for k := range times {
		times[k] = first + int64(k)*every
	}
	return times
}

// entriesOf puts columns into the table, and returns a run of each.
func entriesOf(t *testing.T, table *timesTable, columns ...[]int64) (runs []*SealedEntry) {
	t.Helper()
	for number, all := range columns {
		c := &timesColumn{Times: newTimes(all)}
		if table.put(uint32(number), c) != c {
			t.Fatal("no room for a column")
		}
		runs = append(runs, &SealedEntry{Times: c.Times, column: c, table: table})
	}
	return runs
}

// presentRuns returns runs as the table's columns have them now.
func presentRuns(runs ...*SealedEntry) (present []*SealedEntry) {
	for _, run := range runs {
		c := run.table.column(run.column.number)
		present = append(present, &SealedEntry{Times: c.Times, column: c, table: run.table})
	}
	return present
}

// joined asks for a join until the cache takes it for worth keeping. Without one it joins the runs as a reader does.
func joined(runs []*SealedEntry) Times {
	for range 2 * replaceEvery {
		if whole, shared := Join(runs); shared {
			return whole
		}
	}
	var all []int64
	for _, run := range runs {
		all = run.AppendTo(all)
	}
	return newTimes(all)
}

func TestJoinKeepsTheRhythm(t *testing.T) {
	for _, c := range []struct {
		name    string
		columns [][]int64
		rhythm  column.Rhythm
	}{
		{"one", [][]int64{steadyTimes(5, 10, 4)}, column.Rhythm{First: 5, Every: 10}},
		{"two that follow", [][]int64{steadyTimes(5, 10, 4), steadyTimes(45, 10, 3)}, column.Rhythm{First: 5, Every: 10}},
		{"a gap between", [][]int64{steadyTimes(5, 10, 4), steadyTimes(55, 10, 3)}, column.Rhythm{}},
		{"another rhythm", [][]int64{steadyTimes(5, 10, 4), steadyTimes(45, 20, 3)}, column.Rhythm{}},
		{"no rhythm", [][]int64{{1, 2, 4}, {5, 6, 7}}, column.Rhythm{}},
		{"single ones", [][]int64{{1}, {2}}, column.Rhythm{First: 1, Every: 1}},
		{"late ones", [][]int64{{5, 16, 25}, {37, 45}}, column.Rhythm{First: 5, Every: 10, Late: 2}},
	} {
		table := NewTimesCache(1<<20).table(ID{}, 8)
		runs := entriesOf(t, table, c.columns...)
		whole := joined(runs)
		if want := slices.Concat(c.columns...); !slices.Equal(whole.All, want) || whole.Rhythm != c.rhythm || whole.First != want[0] || whole.Last != want[len(want)-1] {
			t.Errorf("%s: %+v, want %v, %+v", c.name, whole, want, c.rhythm)
		}
		if rhythm := RhythmOf(runs); rhythm != c.rhythm && c.name != "single ones" {
			t.Errorf("%s: the runs have the rhythm %+v, want %+v", c.name, rhythm, c.rhythm)
		}
		if again := joined(presentRuns(runs...)); !sameSlice(again.All, whole.All) {
			t.Errorf("%s: another slice", c.name)
		}
		for k, at := range whole.All {
			if whole.At(k) != at || whole.UpTo(at) != k+1 || whole.UpTo(at-1) != k && at-1 != whole.All[max(k, 1)-1] {
				t.Errorf("%s: time %d is %d, %d up to it", c.name, k, whole.At(k), whole.UpTo(at))
			}
		}
		if part := runs[0].slice(len(runs[0].All)-1, len(runs[0].All)); part.First != part.All[0] {
			t.Errorf("%s: the last one begins at %d, not %d", c.name, part.First, part.All[0])
		}
	}
}

// TestJoinsOfOneColumn joins a column with many others: the first join and the newest
// are kept.
func TestJoinsOfOneColumn(t *testing.T) {
	cache := NewTimesCache(1 << 20)
	table := cache.table(ID{}, 64)
	var columns [][]int64
	for k := range 20 {
		columns = append(columns, steadyTimes(int64(k)*100, 10, 10))
	}
	runs := entriesOf(t, table, columns...)
	before := cache.Bytes()
	var wholes [][]int64
	for k := 1; k < len(runs); k++ {
		wholes = append(wholes, joined(presentRuns(runs[0], runs[k])).All)
	}
	if held := (cache.Bytes() - before) / 8; held != joinedMax*20 {
		t.Errorf("holds %d joined timestamps, want %d", held, joinedMax*20)
	}
	for k := len(runs) - 1; k > 0; k-- { // those that are not kept come last, as they drive others out
		if k > 1 && len(runs)-k > joinedMax {
			continue
		}
		if !sameSlice(joined(presentRuns(runs[0], runs[k])).All, wholes[k-1]) {
			t.Errorf("join %d is not kept", k)
		}
	}
	if sameSlice(joined(presentRuns(runs[0], runs[2])).All, wholes[1]) {
		t.Error("an old join is kept")
	}
}

// TestJoinsGoWithAGeneration joins a column with those of two generations, which others
// follow: with the first it lies in one piece of memory, with the second it is copied.
func TestJoinsGoWithAGeneration(t *testing.T) {
	cache := NewTimesCache(1 << 20)
	first := entriesOf(t, cache.table(ID{Start: 1}, 1), steadyTimes(0, 10, 100))
	for round := range 3 {
		var ids [2]ID
		for i := range ids {
			ids[i] = ID{Start: int64(2 + i), Generation: uint32(round)}
			alone := cache.Bytes()
			runs := slices.Concat(presentRuns(first...), entriesOf(t, cache.table(ids[i], 1), steadyTimes(int64(1000+i), 10, 50)))
			whole := joined(runs)
			if !sameSlice(joined(presentRuns(runs...)).All, whole.All) {
				t.Errorf("round %d: join %d is not kept", round, i)
			}
			if more := cache.Bytes() - alone; more != 8*(1+columnWords+50+i*150) {
				t.Errorf("round %d: join %d takes %d bytes", round, i, more)
			}
			defer func() {
				if held := cache.Bytes(); !slices.Equal(joined(runs).All, whole.All) || cache.Bytes() != held {
					t.Errorf("a late reader has others, or %d bytes are held", cache.Bytes())
				}
			}()
		}
		for _, i := range [][]int{{0, 1}, {1, 0}}[round%2] {
			cache.Forget(ids[i])
		}
		if held := cache.Bytes(); held != 8*(1+columnWords+100) {
			t.Errorf("round %d: %d bytes are held of what is gone", round, held-8*(1+100))
		}
		if c := presentRuns(first...)[0]; !slices.Equal(c.All, first[0].All) || c.column.home != nil || c.column.joined.Load() != nil {
			t.Errorf("round %d: the column that is left is %+v", round, c.column)
		}
	}
}

// TestJoinsGoWithWhatMoves drops a generation whose columns lay in one piece of memory with
// others: what else was made of these is not held either.
func TestJoinsGoWithWhatMoves(t *testing.T) {
	cache := NewTimesCache(1 << 20)
	table := func(day int64) *timesTable { return cache.table(ID{Start: day}, 1) }
	before := entriesOf(t, table(1), steadyTimes(0, 10, 100))
	runs := slices.Concat(entriesOf(t, table(2), steadyTimes(1000, 10, 50)), entriesOf(t, table(3), steadyTimes(1500, 10, 50)))
	joined(runs)
	stays := entriesOf(t, table(4), steadyTimes(3000, 10, 7))
	joined(slices.Concat(before, stays))
	joined(slices.Concat(presentRuns(before...), presentRuns(runs[0])))
	cache.Forget(ID{Start: 3})
	if held, want := cache.Bytes()/8, 3+3*columnWords+100+50+7; held != want {
		t.Errorf("%d timestamps are held, want %d", held, want)
	}
	if j := presentRuns(before...)[0].column.joined.Load(); j == nil || j.older != nil || j.own != 0 {
		t.Errorf("the joins that are left are %+v", j)
	}
}

// TestColumnsArePutOnce has two readers decode the same column.
func TestColumnsArePutOnce(t *testing.T) {
	cache := NewTimesCache(1 << 20)
	table := cache.table(ID{}, 1)
	first := entriesOf(t, table, steadyTimes(0, 10, 9))[0].column
	held := cache.Bytes()
	if second := table.put(0, &timesColumn{Times: newTimes(steadyTimes(0, 10, 9))}); second != first || cache.Bytes() != held {
		t.Errorf("%p is kept, not %p, and %d bytes, not %d", second, first, cache.Bytes(), held)
	}
}

// TestJoinedColumnsAreHeldOnce joins columns that no other join has: they lie in what
// was made of them, and so does every part of it.
func TestJoinedColumnsAreHeldOnce(t *testing.T) {
	cache := NewTimesCache(1 << 20)
	table := cache.table(ID{}, 8)
	old := entriesOf(t, table, steadyTimes(0, 10, 9), steadyTimes(90, 10, 5), []int64{140, 150, 170}, steadyTimes(180, 10, 4))
	before := cache.Bytes()
	whole := joined(old)
	runs := presentRuns(old...)
	if runs[2].All[2] != 170 || !sameSlice(joined(runs).All, whole.All) {
		t.Errorf("%v of %v", runs[2].All, whole.All)
	}
	if tail := joined(runs[1:]); !sameSlice(tail.All, whole.All[9:]) || tail.First != 90 || tail.Rhythm.Exact() {
		t.Errorf("the last three: %+v", tail)
	}
	if head := joined(runs[:2]); !sameSlice(head.All, whole.All[:14]) || head.Rhythm.Every != 10 {
		t.Errorf("the first two: %+v", head)
	}
	begun := *runs[0]
	begun.Times = begun.slice(4, 9)
	if part := joined([]*SealedEntry{&begun, runs[1]}); !slices.Equal(part.All, whole.All[4:14]) {
		t.Errorf("from the middle of the first: %+v", part)
	}
	if after := cache.Bytes(); after != before {
		t.Errorf("holds %d bytes, and %d before", after, before)
	}
	// Who has the columns as they were, or leaves one out, gets the same timestamps.
	if again := joined(old); !slices.Equal(again.All, whole.All) || cache.Bytes() != before {
		t.Errorf("%v, %d bytes", again.All, cache.Bytes())
	}
	if gap := joined([]*SealedEntry{runs[0], runs[2]}); !slices.Equal(gap.All, slices.Concat(runs[0].All, runs[2].All)) {
		t.Errorf("without the second: %v", gap.All)
	}
}

// TestJoinsTogether has several readers join parts of the same columns, some of them
// as they were before another join moved them.
func TestJoinsTogether(t *testing.T) {
	for range 50 {
		table := NewTimesCache(1<<20).table(ID{}, 8)
		var columns [][]int64
		for k := range 8 {
			columns = append(columns, steadyTimes(int64(k)*1000, int64(k+1), 10+k))
		}
		old := entriesOf(t, table, columns...)
		var readers sync.WaitGroup
		for seed := range uint64(4) {
			readers.Go(func() {
				r := rand.New(rand.NewPCG(seed, 1))
				for range 30 {
					from := r.IntN(8)
					to := from + 1 + r.IntN(8-from)
					runs := old[from:to]
					if r.IntN(4) > 0 {
						runs = presentRuns(runs...)
					}
					if got, want := joined(runs), slices.Concat(columns[from:to]...); !slices.Equal(got.All, want) || got.First != want[0] {
						t.Errorf("columns %d to %d: %v, want %v", from, to, got.All, want)
					}
				}
			})
		}
		readers.Wait()
	}
}

func TestTimesCacheForgets(t *testing.T) {
	cache := NewTimesCache(1 << 20)
	fill := func(generation uint32) int {
		before := cache.Bytes()
		runs := entriesOf(t, cache.table(ID{Generation: generation}, 8), steadyTimes(0, 10, 9), steadyTimes(90, 10, 5), steadyTimes(140, 10, 5))
		for k := range runs { // a join of its own, and those that stay
			joined(presentRuns(runs[k:]...))
		}
		begun := *runs[0]
		begun.Times = begun.slice(4, 9)
		joined([]*SealedEntry{&begun, presentRuns(runs[2])[0]})
		return cache.Bytes() - before
	}
	first, second := fill(1), fill(2)
	cache.Forget(ID{Generation: 1})
	cache.Forget(ID{Generation: 3})
	if first == 0 || cache.Bytes() != second {
		t.Errorf("holds %d bytes, want the %d of the second generation", cache.Bytes(), second)
	}
	if cache.Forget(ID{Generation: 2}); cache.Bytes() != 0 {
		t.Errorf("holds %d bytes of nothing", cache.Bytes())
	}
}

func TestTimesCacheIsBounded(t *testing.T) {
	const most = 1000
	cache := NewTimesCache(8 * most)
	table := cache.table(ID{Generation: 1}, 100)
	if cache.table(ID{Generation: 1}, 100) != table {
		t.Error("a second table")
	}
	for number := range uint32(100) {
		kept := table.put(number, &timesColumn{Times: newTimes(steadyTimes(0, 1, 200))}) != nil
		if n := cache.Bytes() / 8; n > most {
			t.Fatalf("holds %d", n)
		}
		if want := number < 4; kept != want {
			t.Errorf("column %d is kept: %v", number, kept)
		}
		if !kept { // the cache has started anew
			break
		}
	}
	if table.column(0) == nil || cache.table(ID{Generation: 1}, 100) == table {
		t.Error("readers that have the old table go on with it, others get a new one")
	}
	if table.column(1000) != nil || table.put(1000, &timesColumn{}) != nil {
		t.Error("a column that does not exist")
	}
	for _, large := range []*timesTable{cache.table(ID{Generation: 2}, most), (*TimesCache)(nil).table(ID{}, 5)} {
		if large.put(0, &timesColumn{Times: newTimes([]int64{1})}) != nil || large.column(0) != nil {
			t.Error("kept without room")
		}
	}
}

// TestTimesCacheCountsAnew has a column come for which the cache begins anew, and which is
// not kept: nothing is held then.
func TestTimesCacheCountsAnew(t *testing.T) {
	c := NewTimesCache(4 * (25 + columnWords) * 8)
	table := c.table(ID{Generation: 1}, 8)
	entriesOf(t, table, steadyTimes(0, 1, 25), steadyTimes(1, 1, 25), steadyTimes(2, 1, 25))
	if table.put(3, &timesColumn{Times: newTimes(steadyTimes(3, 1, 25))}) != nil {
		t.Error("a table that the cache has not keeps a column")
	}
	if n := c.Bytes(); n != 0 {
		t.Errorf("an empty cache holds %d bytes", n)
	}
}

// TestOnlyJoinsThatPayAreKept has runs that a reader has to join itself.
func TestOnlyJoinsThatPayAreKept(t *testing.T) {
	cache := NewTimesCache(8 * 1000)
	runs := entriesOf(t, cache.table(ID{}, 4), steadyTimes(0, 10, 150), steadyTimes(1500, 10, 150), steadyTimes(3000, 10, 150))
	if _, shared := Join(runs[:2]); shared {
		t.Error("columns that were read once are joined")
	}
	if _, shared := Join(runs[:2]); !shared {
		t.Error("steady series get no join")
	}
	runs = presentRuns(runs...)
	begun, held := *runs[1], cache.Bytes()
	begun.Times = begun.slice(4, 150)
	for range 2 * replaceEvery {
		if _, shared := Join([]*SealedEntry{&begun, runs[2]}); shared {
			t.Fatal("a series that begins within a column gets a join")
		}
		if _, shared := Join(runs); shared || cache.Bytes() != held {
			t.Fatalf("a join without room is made, and leaves %d bytes of %d", cache.Bytes(), held)
		}
	}
}
