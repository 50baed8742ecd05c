package catchup

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/read"
)

func lostUntil(by string, end int64) fact {
	return fact{Kind: factUntimed, By: by, Spans: []span{{-timeMax, end}}}
}

func storeWith(t *testing.T, times []int64) *tsdb.DB {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Append(t.Context(), 0, rowOf(times)); err != nil {
		t.Fatal(err)
	}
	return db
}

func rowOf(times []int64) *series.Batch {
	b := new(series.Batch)
	b.AddSeries(labels.FromStrings("__name__", "m", "a.b", `"|`))
	for _, at := range times {
		b.AddSample(at, 0, 1)
	}
	return b
}

// copyInPieces copies a series in frames and slices of some numbers of samples. It returns the new times, and the gap.
func copyInPieces(t *testing.T, facts pedigree, ours, theirs []int64, perFrame, perSlice int) (added []int64, left extent) {
	here := storeWith(t, ours)
	defer here.Close()
	there := storeWith(t, theirs)
	defer there.Close()
	ask := func(q readRequest, each func([]byte) error) error {
		selector, err := parser.NewParser(parser.Options{}).ParseMetricSelector(q.Selectors[0])
		if err != nil {
			return err
		}
		p := packer{send: each, hides: func(labels.Labels) bool { return false }, withholds: func(labels.Labels) []span { return nil }}
		return p.read(t.Context(), read.NewQueryable(there, 0), query.NewBudget(0, 0), q.Span, selector)
	}
	for slice := range slices.Chunk(theirs, perSlice) {
		q := newInquiry()
		store := func(frame *series.Batch) {
			m := newMerger(facts, holder{}, holder{}, span{slice[0], slice[len(slice)-1]}, nil)
			m.now = timeMax
			m.doubt.inquiry = q
			m.found.repeats = left
			b, err := m.merge(t.Context(), oneStore{db: here}, "a", frame)
			if err == nil {
				added = append(added, b.Timestamps...)
				_, err = here.Append(t.Context(), 0, b)
			}
			if err != nil {
				t.Fatal(err)
			}
			left = m.found.repeats
			q.keep(&m.doubt.waiting)
		}
		for frame := range slices.Chunk(slice, perFrame) {
			store(rowOf(frame))
		}
		err := q.settle(ask, func(frame []byte) error {
			var b series.Batch
			err := unpack(&b, frame)
			store(&b)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(added)
	return slices.DeleteFunc(added, func(at int64) bool { return slices.Contains(ours, at) }), left
}

func TestACopyLeavesOutWhatMayRepeatAResult(t *testing.T) {
	both := pedigree{lostUntil("eu", 90), lostUntil("us", 90)}
	one := pedigree{lostUntil("eu", 90), runsAt(0, 0)}
	for name, c := range map[string]struct {
		facts        pedigree
		ours, theirs []int64
		want         string
	}{
		"single results":     {both, []int64{21}, []int64{63}, "[] 63-63"},
		"a hole":             {both, []int64{2, 12, 52, 62}, []int64{15, 25, 35, 45}, "[25 35] 15-45"},
		"a faster peer":      {both, []int64{10, 70}, []int64{35, 40, 45}, "[] 35-45"},
		"a subset":           {both, []int64{10, 21}, []int64{10, 21, 23, 40}, "[23 40] 0-0"},
		"known times":        {both, []int64{91, 95}, []int64{93}, "[93] 0-0"},
		"our lost schedule":  {one, []int64{23}, []int64{20, 30, 40}, "[40] 20-30"},
		"their lost one":     {one, []int64{20}, []int64{23, 33}, "[33] 23-23"},
		"clients in the one": {one, []int64{21, 31}, []int64{23, 33}, "[23 33] 0-0"},
	} {
		added, left := copyInPieces(t, c.facts, c.ours, c.theirs, 2, 2)
		if got := fmt.Sprintf("%v %d-%d", added, left.times.Min, left.times.Max); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAFasterRuleGetsNotBetweenTheResultsOfASlowerOne(t *testing.T) {
	const hour = 3_600_000
	var theirs []int64
	for n := range int64(24) {
		theirs = append(theirs, n*hour+hour/3)
	}
	ours := []int64{8 * hour, 16 * hour, 24 * hour}
	for size := 1; size <= 5; size++ {
		added, _ := copyInPieces(t, pedigree{lostUntil("eu", timeMax), lostUntil("us", timeMax)}, ours, theirs, size, size)
		if slices.ContainsFunc(added, func(at int64) bool { return at > ours[0]-hour }) {
			t.Errorf("rows of %d: got %v", size, added)
		}
	}
}

func TestForceCopiesWhatWasLeftOut(t *testing.T) {
	const frame = `n 15=1 25=h1`
	for forced, want := range map[bool]string{false: "", true: textOf(batchOf(t, frame))} {
		m := newMerger(pedigree{lostUntil("eu", 90), lostUntil("us", 90)}, holder{}, holder{}, span{10, 100}, nil)
		m.doubt.forced = forced
		if got := merged(t, m, `n 12=1 22=1`, frame); got != want || (new(job).doubts(m.found) == nil) != forced {
			t.Errorf("forced %v: got %s and %+v", forced, got, m.found)
		}
	}
}

func TestRandomCopiesRepeatNoRoundAndKeepSubsetsWhole(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_REPEATS_SEEDS", 30, 3000)) {
		r := rand.New(rand.NewPCG(seed, 0))
		every := []int64{1000, 60_000, 3_600_000, 86_400_000, 7 * 86_400_000}[r.IntN(5)]
		phase := 1 + r.Int64N(every-1)
		client := seed%3 == 0
		facts := pedigree{lostUntil("eu", timeMax), lostUntil("us", timeMax)}
		if known := r.Int64N(4); known < 2 && !client {
			facts = append(facts, running([]Schedule{{every, known * phase, []string{"m"}}}, -timeMax)...)
		}
		var ours, theirs []int64
		var here, there bool
		for round := range 1 + r.Int64N(30) {
			here = here != (r.IntN(4) == 0)
			there = client || there != (r.IntN(4) == 0)
			own := (round + 1) * every
			other := own + phase
			if client {
				own += r.Int64N(phase)
				other = own
			}
			if here {
				ours = append(ours, own)
			}
			if there {
				theirs = append(theirs, other)
			}
		}
		added, left := copyInPieces(t, facts, ours, theirs, 1+r.IntN(6), 1+r.IntN(12))
		for _, at := range theirs {
			switch distance := spacing(ours, at); {
			case slices.Contains(ours, at):
			case slices.Contains(added, at):
				if !client && distance > 0 && distance < every {
					t.Errorf("seed %d: %d repeats a round of %v", seed, at, ours)
				}
			case client || !covers([]span{left.times}, at):
				t.Errorf("seed %d: %d is missing, and the gap is %+v", seed, at, left)
			}
		}
		if (client || len(ours) == 0) && left.metrics != nil {
			t.Errorf("seed %d: a subset has the gap %+v", seed, left)
		}
	}
}

func TestAGroupWaitsOnlyForAFrameUnderWay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tm := (&Service{o: Options{Now: time.Now}}).newTerm(t.Context())
		wait := func(want time.Duration) {
			began := time.Now()
			if err := tm.awaitAppends(t.Context(), "a"); err != nil || time.Since(began) != want {
				t.Errorf("waited for %v, want %v: %v", time.Since(began), want, err)
			}
		}
		wait(0)
		time.AfterFunc(time.Second, hold(tm.history.merging))
		wait(time.Second)
		tm.history.failed = time.Now()
		wait(landingMax)
	})
}
