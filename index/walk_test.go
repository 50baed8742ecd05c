package index

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/series"
)

// spell writes labels as a sender of remote write 1.0 does.
func spell(t testing.TB, ls labels.Labels) []byte {
	t.Helper()
	text, err := (&prompb.TimeSeries{Labels: prompb.FromLabels(ls, nil)}).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// family is series of one target that differ in the first, a middle and the last
// label, some with labels that others have not.
func family(long string) []labels.Labels {
	var all []labels.Labels
	for i := range 12 {
		ls := []string{"__name__", fmt.Sprintf("m%d", i/4), "instance", "10.0.0.1:9100", "job", "node", "mode", fmt.Sprint(i % 3), "zone", "eu"}
		if i%4 == 3 {
			ls = append(ls, "cpu", "0")
		}
		if i%6 == 5 {
			ls = append(ls, "path", long)
		}
		all = append(all, labels.FromStrings(ls...))
	}
	return all
}

func TestWalkFollowsASendersOrder(t *testing.T) {
	for _, long := range []string{"/", strings.Repeat("x", 121), strings.Repeat("x", 122), strings.Repeat("x", 127), strings.Repeat("x", 128), strings.Repeat("x", 16374)} {
		sets := family(long)
		table := New(Options{})
		refs, _ := table.Resolve(1, batchOf(t, sets...), 1, nil)
		w := table.Walk(1, 2)
		if n := w.Find(series.AppendLabels(nil, sets[0])); n != uint32(refs[0]) {
			t.Fatalf("found %d, want %d", n, refs[0])
		}
		for i, ls := range sets[1:] {
			raw := spell(t, ls)
			number, length := w.Match(append(raw, 0x12, 0))
			if number != uint32(refs[i+1]) || length != len(raw) {
				t.Fatalf("series %d: %d of length %d, want %d of %d", i+1, number, length, refs[i+1], len(raw))
			}
			if got := w.AppendLabels(nil, number); !bytes.Equal(got, series.AppendLabels(nil, ls)) {
				t.Fatalf("labels %s, want %s", got, ls)
			}
		}
		w.Rest()
		if n := table.Sweep(2, func([]Ref) {}); n != 0 {
			t.Fatalf("%d series were swept that the walk has seen", n)
		}
	}
}

func TestWalkRefusesAllOtherSpellings(t *testing.T) {
	sets := family(strings.Repeat("x", 191))[4:]
	table := New(Options{})
	table.Resolve(1, batchOf(t, sets...), 1, nil)
	first := series.AppendLabels(nil, sets[0])
	raw := spell(t, sets[1])
	for at := range raw {
		for bit := range 8 {
			w := table.Walk(1, 1)
			w.Find(first)
			changed := bytes.Clone(raw)
			changed[at] ^= 1 << bit
			if number, _ := w.Match(changed); number != 0 {
				t.Fatalf("bit %d of byte %d does not matter", bit, at)
			}
			if number, _ := w.Match(raw[:at]); number != 0 {
				t.Fatalf("%d of %d bytes are enough", at, len(raw))
			}
			if number, _ := w.Match(raw); number == 0 {
				t.Fatal("a failure ended the walk")
			}
			if number, _ := w.Match(changed); number != 0 {
				t.Fatal("the next series was recognized in the last")
			}
			w.Rest()
		}
	}
	other := table.Walk(2, 1)
	if other.Find(first) != 0 {
		t.Fatal("found another tenant's series")
	}
	other.Rest()
	longer := labels.FromStrings("__name__", "m", "path", strings.Repeat("y", 16375))
	table.Resolve(1, batchOf(t, sets[0], longer), 1, nil)
	w := table.Walk(1, 1)
	w.Find(first)
	if number, _ := w.Match(spell(t, longer)); number != 0 {
		t.Fatal("recognized a label whose length takes three bytes")
	}
	w.Rest()
}

func TestWalkForgets(t *testing.T) {
	sets := family("/")
	table := New(Options{})
	logged := table.Restore(1, batchOf(t, sets...), 1, nil)
	if again := table.Restore(1, batchOf(t, sets...), 1, nil); !slices.Equal(logged, again) || slices.Contains(logged, 0) {
		t.Fatalf("restored as %d, then as %d", logged, again)
	}
	match := func() uint32 {
		w := table.Walk(1, 5)
		defer w.Rest()
		w.Find(series.AppendLabels(nil, sets[0]))
		number, _ := w.Match(spell(t, sets[1]))
		return number
	}
	if match() != 0 {
		t.Fatal("the order of a log is recognized")
	}
	table.Resolve(1, batchOf(t, sets...), 5, nil)
	if match() == 0 {
		t.Fatal("the order is not learnt")
	}
	table.Resolve(1, batchOf(t, sets[0]), 6, nil)
	table.Sweep(6, func([]Ref) {})
	if match() != 0 {
		t.Fatal("matched a series that is gone")
	}
}

// symbolsOf makes a request's symbols of labels, and what refers to them.
func symbolsOf(sets ...labels.Labels) (*series.Symbols, [][]uint32) {
	symbols, numbers, all := &series.Symbols{}, map[string]uint32{}, [][]uint32{}
	number := func(text string) uint32 {
		n, known := numbers[text]
		if !known {
			n = uint32(len(symbols.Places))
			numbers[text] = n
			symbols.Places = append(symbols.Places, series.Place{At: uint32(len(symbols.Body)), Length: uint32(len(text))})
			symbols.Body = append(symbols.Body, text...)
		}
		return n
	}
	for _, ls := range sets {
		var refs []uint32
		ls.Range(func(l labels.Label) { refs = append(refs, number(l.Name), number(l.Value)) })
		all = append(all, refs)
	}
	return symbols, all
}

func TestWalkBySymbols(t *testing.T) {
	sets := family("/")
	table := New(Options{})
	refs, _ := table.Resolve(1, batchOf(t, sets...), 1, nil)
	symbols, named := symbolsOf(sets...)
	w := table.Walk(1, 2)
	defer w.Rest()
	w.Find(series.AppendLabels(nil, sets[0]))
	for i := 1; i < len(sets); i++ {
		for at := range named[i] { // another symbol, no symbol, and a label less
			for _, wrong := range []uint32{named[i][at] + 1, uint32(len(symbols.Places))} {
				changed := slices.Clone(named[i])
				changed[at] = wrong
				if n := w.MatchSymbols(changed, symbols); n != 0 {
					t.Fatalf("series %d is recognized with symbol %d instead of %d", i, wrong, named[i][at])
				}
			}
			if n := w.MatchSymbols(named[i][:at], symbols); n != 0 {
				t.Fatalf("series %d is recognized by %d references", i, at)
			}
		}
		if n := w.MatchSymbols(named[i], symbols); n != uint32(refs[i]) {
			t.Fatalf("series %d: found %d, want %d", i, n, refs[i])
		}
	}
}

// TestSymbolsOfRemovedLabels gives the number of a label that a walk has compared
// to another one before the walk goes on.
func TestSymbolsOfRemovedLabels(t *testing.T) {
	set := func(pairs ...string) labels.Labels { return labels.FromStrings(append(pairs, "__name__", "m")...) }
	table := New(Options{})
	first, gone, come, sent := set(), set("a", "gone", "b", "x"), set("a", "come", "b", "y"), set("a", "gone", "b", "y")
	table.Resolve(0, batchOf(t, first, set("b", "y")), 2, nil)
	table.Resolve(0, batchOf(t, first, gone), 1, nil)
	for i := range 300 {
		table.Resolve(0, batchOf(t, set("a", "gone", "b", fmt.Sprint(i))), 1, nil)
	}
	symbols, named := symbolsOf(sent)
	w := table.Walk(0, 2)
	w.Find(series.AppendLabels(nil, first))
	if w.MatchSymbols(named[0], symbols) != 0 {
		t.Fatal("recognized a series with another label")
	}
	w.Rest()
	number, known := table.pairs.find(series.AppendLabels(nil, labels.FromStrings("a", "gone")))
	if !known || table.Sweep(2, func([]Ref) {}) == 0 {
		t.Fatal("nothing was swept")
	}
	for table.pairs.free[len(table.pairs.free)-1] != number { // others take the numbers freed later
		table.pairs.free = table.pairs.free[:len(table.pairs.free)-1]
	}
	table.Resolve(0, batchOf(t, first, come), 2, nil)
	if w.MatchSymbols(named[0], symbols) != 0 {
		t.Fatalf("recognized %s as %s", sent, come)
	}
	w.Rest()
}
