package index

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// someLabels returns a label set of a small world, in which series share much.
func someLabels(r *rand.Rand) labels.Labels {
	ls := []string{"__name__", fmt.Sprint("metric_", r.IntN(4))}
	for _, name := range []string{"code", "instance", "job", "le", "pod"} {
		if r.IntN(3) > 0 {
			ls = append(ls, name, strings.Repeat("v", 1+r.IntN(3)*60))
		}
	}
	return labels.FromStrings(ls...)
}

func TestStepsLeadToTheNextSpelling(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 1))
		last, next, other := spell(t, someLabels(r)), spell(t, someLabels(r)), spell(t, someLabels(r))
		step := string(appendStep(nil, last, next))
		if n := stepFrom(step, last, append(next[:len(next):len(next)], 0x12)); n != len(next) {
			t.Fatalf("seed %d: the step from %q to %q ends at %d", seed, last, next, n)
		}
		if n := stepFrom(step, last, other); n != 0 && string(other[:n]) != string(next) {
			t.Fatalf("seed %d: the step from %q to %q takes %q as well", seed, last, next, other)
		}
		for cut := range next {
			if stepFrom(step, last, next[:cut]) != 0 {
				t.Fatalf("seed %d: %d of %d bytes are enough", seed, cut, len(next))
			}
		}
	}
}

// TestStepsEndWithTheirSeries gives the references of series that have gone to
// others. A series that is as one of those was, and comes where it did, must not be
// taken for the new owner of its reference.
func TestStepsEndWithTheirSeries(t *testing.T) {
	generation := func(name string) (sets []labels.Labels) {
		for i := range 300 {
			sets = append(sets, labels.FromStrings("__name__", name, "id", fmt.Sprint(i)))
		}
		return sets
	}
	table := New(Options{})
	stay, leave := generation("stay")[:2], generation("leave")
	for range 3 {
		sendAll(t, table, 1, append(stay[:2:2], leave...))
	}
	sendAll(t, table, 2, stay)
	if n := table.Sweep(2, func([]Ref) {}); n != len(leave) {
		t.Fatalf("%d series are swept, want %d", n, len(leave))
	}
	sendAll(t, table, 2, generation("come"))
	if sendAll(t, table, 2, append(stay[:2:2], leave[0])) != 1 {
		t.Fatal("of one series that is known and one that is not, not one is recognized")
	}
}

// sendAll walks through the series as a request does, and returns how many were
// recognized.
func sendAll(t *testing.T, table *Table, epoch uint32, sets []labels.Labels) (matched int) {
	t.Helper()
	w := table.Walk(0, epoch)
	defer w.Rest()
	for _, ls := range sets {
		raw, encoded := spell(t, ls), series.AppendLabels(nil, ls)
		number, length := w.Match(raw)
		if length < len(raw) { // a series with fewer labels may be meant to follow
			if w.Find(encoded) == 0 {
				w.Rest()
				table.Resolve(0, batchOf(t, ls), epoch, nil)
				w.Find(encoded)
			}
			continue
		}
		matched++
		if got := w.AppendLabels(nil, number); string(got) != string(encoded) {
			t.Fatalf("recognized %s in the bytes of %s", got, encoded)
		}
	}
	return matched
}

// TestStepsAreBounded has series whose every step is another: when their space is
// full, series are recognized without, and when some have gone, it is free again.
func TestStepsAreBounded(t *testing.T) {
	table := New(Options{})
	table.steps.bytesMax = 100_000
	fill := func(epoch uint32, generation string) {
		sets := make([]labels.Labels, 1000)
		for i := range sets {
			sets[i] = labels.FromStrings("__name__", "m", "id", fmt.Sprintf("%s%0100d", generation, i))
		}
		table.Resolve(0, batchOf(t, sets...), epoch, nil)
		for range 3 {
			if n := sendAll(t, table, epoch, sets); n < len(sets)-1 {
				t.Fatalf("%d of %d series recognized", n, len(sets))
			}
		}
	}
	fill(1, "a")
	if !table.steps.full() {
		t.Fatalf("%d bytes of steps do not fill their space", table.steps.bytes)
	}
	if step := table.entry(table.top - 2).link().step(); step != stepRefused {
		t.Fatalf("a link without room has step %d, so each sample computes it", step)
	}
	table.Resolve(0, batchOf(t, labels.FromStrings("__name__", "m")), 2, nil)
	if table.Sweep(2, func([]Ref) {}) == 0 || table.steps.full() {
		t.Fatal("steps of series that have gone stay")
	}
	fill(3, "b")
	if size := table.steps.bytes; size > 101_000 {
		t.Fatalf("steps take %d bytes", size)
	}
}
