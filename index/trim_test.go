package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// TestBurstsLeaveNoMemory has many series come and go beside few that stay, again and
// again: these keep their references and labels, and the table becomes small.
//
//test:unraced
func TestBurstsLeaveNoMemory(t *testing.T) {
	const steady, burst = 3000, 90_000
	table := New(Options{Seed: 3})
	setOf := func(kind string, i int) labels.Labels {
		return labels.FromStrings("__name__", fmt.Sprint("m", i%7), "id", fmt.Sprint(kind, i), "job", "x")
	}
	resolve := func(epoch uint32, kind string, n int) (refs []Ref) {
		for from := 0; from < n; from += 1000 {
			var sets []labels.Labels
			for i := from; i < from+1000; i++ {
				sets = append(sets, setOf(kind, i))
			}
			refs, _ = table.Resolve(0, batchOf(t, sets...), epoch, refs)
		}
		return refs
	}
	refs := resolve(1, "steady", steady)
	for epoch := uint32(2); epoch < 12; epoch += 2 {
		kind := fmt.Sprint("burst", epoch, "-")
		came := resolve(epoch, kind, burst)
		for i := 0; i < burst; i += 997 {
			if got := table.AppendLabels(nil, came[i]); string(got) != string(series.AppendLabels(nil, setOf(kind, i))) {
				t.Fatalf("epoch %d: series %d is %v", epoch, i, got)
			}
		}
		if n := len(table.Match(0, []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "id", kind+".*9")}, epoch, nil)); n != burst/10 {
			t.Errorf("epoch %d: %d series end in 9", epoch, n)
		}
		if again := resolve(epoch+1, "steady", steady); !slices.Equal(again, refs) {
			t.Fatalf("epoch %d: what stays has other references", epoch)
		}
		swept := table.Sweep(epoch+1, func([]Ref) {})
		pages, p := len(table.pages)-len(table.vacant), &table.pairs
		if swept != burst || pages > 8 || len(table.slots) > 1<<14 || len(p.entries) > 2*steady || len(p.slots) > 1<<14 ||
			len(p.bytes.blocks)-len(p.bytes.empty) > 8 || len(table.lists.blocks)-len(table.lists.empty) > 3 {
			t.Errorf("epoch %d: %d swept, %d pages, %d slots, %d pairs in %d slots, %d and %d blocks are left", epoch, swept, pages, len(table.slots),
				len(p.entries), len(p.slots), len(p.bytes.blocks)-len(p.bytes.empty), len(table.lists.blocks)-len(table.lists.empty))
		}
	}
	for i, ref := range refs {
		if got := table.AppendLabels(nil, ref); string(got) != string(series.AppendLabels(nil, setOf("steady", i))) {
			t.Fatalf("series %d is %v", i, got)
		}
	}
}

// TestArenaKeepsWhatIsInUse puts, releases and trims at random.
func TestArenaKeepsWhatIsInUse(t *testing.T) {
	type held struct {
		at   place
		text string
	}
	r := rand.New(rand.NewPCG(1, 9))
	var a arena[byte]
	var all []held
	for round := range 30_000 {
		n := 1 + r.IntN(200)
		if r.IntN(500) == 0 {
			n = r.IntN(3 * arenaBlock)
		}
		text := make([]byte, n)
		for i := range text {
			text[i] = byte(round + i)
		}
		all = append(all, held{a.put(text), string(text)})
		if round%2000 == 0 { // most of it goes
			for len(all) > 20 {
				i := r.IntN(len(all))
				a.release(all[i].at, len(all[i].text))
				all[i] = all[len(all)-1]
				all = all[:len(all)-1]
			}
			sparse := a.trim()
			for i := range all {
				all[i].at = a.move(all[i].at, len(all[i].text), sparse)
			}
		}
		if i := r.IntN(len(all)); string(a.get(all[i].at, len(all[i].text))) != all[i].text {
			t.Fatalf("round %d: another text", round)
		}
	}
	if len(a.empty) == 0 {
		t.Error("no block was given back")
	}
}
