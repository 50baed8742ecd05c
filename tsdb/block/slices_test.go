package block

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// TestCursorBeginsAtItsSlice reads series from every time on, near and far behind the
// first slice of their cells.
func TestCursorBeginsAtItsSlice(t *testing.T) {
	store := memkv.New(memkv.Options{})
	const samples, hosts, every = 12_000, 5, 1000
	c := chunks.Columns{}
	for k := range samples {
		c.Times = append(c.Times, sealedID.Start+int64(k)*every)
		c.Values = append(c.Values, float64(k))
	}
	slices := PlanSlices(c.Times[0], c.Times[samples-1], samples)
	if slices.Count < 8 {
		t.Fatalf("%d slices", slices.Count)
	}
	w := NewSealWriter(store, sealedID, 86_400_000, slices, column.Fast)
	for host := range hosts {
		ls := series.AppendLabels(nil, labels.FromStrings("__name__", "m", "h", string(rune('a'+host))))
		if err := w.Add(ls, &c, nil); err != nil {
			t.Fatal(err)
		}
	}
	finish(t, store, w)
	reader := NewReader(store, list(t, store).Readable[0])
	var scratch SealedScratch
	for slice := range slices.Count {
		mint := slices.end(slice) - every
		cursor, err := reader.NewSealedCursor(mint, mint, &scratch)
		if err != nil {
			t.Fatal(err)
		}
		for ordinal := range uint32(hosts) {
			entries, err := cursor.Entries(nil, ordinal)
			if err != nil || len(entries) != 1 {
				t.Fatalf("slice %d: %d entries, %v", slice, len(entries), err)
			}
			e := &entries[0]
			at := e.UpTo(mint) - 1
			values := make([]float64, len(e.All))
			if err := cursor.PartOf(values, e, column.Part{From: at, To: at + 1}); err != nil {
				t.Fatal(err)
			}
			if want := float64((e.At(at) - sealedID.Start) / every); values[at] != want {
				t.Fatalf("slice %d: value at %d is %v, want %v", slice, e.At(at), values[at], want)
			}
		}
		if err := cursor.Close(); err != nil {
			t.Fatal(err)
		}
		scratch.Reset()
	}
}

// TestCursorsKeepCells reads series in any order by cursors that find some of their cells
// in the store, and others where those before have kept them.
func TestCursorsKeepCells(t *testing.T) {
	store := memkv.New(memkv.Options{})
	const samples, hosts, every = 3000, 300, 1000
	c := chunks.Columns{Times: make([]int64, samples), Values: make([]float64, samples)}
	for k := range samples {
		c.Times[k] = sealedID.Start + int64(k)*every
	}
	w := NewSealWriter(store, sealedID, 86_400_000, PlanSlices(c.Times[0], c.Times[samples-1], samples), column.Fast)
	for host := range hosts {
		for k := range samples {
			c.Values[k] = float64(host*samples + k)
		}
		if err := w.Add(series.AppendLabels(nil, labels.FromStrings("__name__", "m", "h", fmt.Sprintf("%03d", host))), &c, nil); err != nil {
			t.Fatal(err)
		}
	}
	finish(t, store, w)
	reader := NewReader(store, list(t, store).Readable[0]).With(NewFacts(8 << 20))
	scratch := SealedScratch{Few: true}
	random := rand.New(rand.NewPCG(1, 1))
	found, kept := 0, 0
	for range 200 {
		mint := c.Times[random.IntN(4)*samples/4]
		cursor, err := reader.NewSealedCursor(mint, mint+every, &scratch)
		if err != nil {
			t.Fatal(err)
		}
		for range 12 {
			ordinal := uint32(random.IntN(hosts))
			switch {
			case cursor.holds(ordinal) || cursor.earlier.holds(ordinal):
			case reader.keptRows(ordinal, cursor.first, cursor.last) != nil:
				kept++
			default:
				found++
			}
			entries, err := cursor.Entries(nil, ordinal)
			if err != nil || len(entries) == 0 {
				t.Fatalf("%d entries, %v", len(entries), err)
			}
			e := &entries[0]
			values := make([]float64, len(e.All))
			if err := cursor.Values(values, e); err != nil {
				t.Fatal(err)
			}
			if want := float64(int64(ordinal)*samples + (e.First-sealedID.Start)/every); values[0] != want || e.First > mint || e.Last < mint {
				t.Fatalf("series %d has %v at %d, want %v", ordinal, values[0], e.First, want)
			}
		}
		if err := cursor.Close(); err != nil {
			t.Fatal(err)
		}
		scratch.Reset()
	}
	if found < 200 || kept < 200 {
		t.Errorf("%d series were found in the store and %d where they were kept", found, kept)
	}
}

// valueCounter counts the rows whose values are read.
type valueCounter struct {
	kv.Reader
	read *int
}

type countedIterator struct {
	kv.Iterator
	read *int
}

func (c valueCounter) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := c.Reader.Scan(lower, upper)
	return countedIterator{it, c.read}, err
}

func (it countedIterator) Value() []byte {
	*it.read++
	return it.Iterator.Value()
}

// A query reads the buckets of neighbouring histograms by turns, so it crosses the border of two cells many times.
func TestACursorThatGoesBackAndForthReadsEachCellOnce(t *testing.T) {
	const histograms, buckets, inTurn = 120, 11, 6
	store := memkv.New(memkv.Options{})
	c := chunks.Columns{Times: []int64{sealedID.Start, sealedID.Start + 1000}}
	w := NewSealWriter(store, sealedID, 86_400_000, PlanSlices(c.Times[0], c.Times[1], 2), column.Fast)
	for i := range histograms * buckets {
		c.Values = []float64{0, float64(i)}
		if err := w.Add(series.AppendLabels(nil, labels.FromStrings("__name__", "m", "h", fmt.Sprintf("%04d", i))), &c, nil); err != nil {
			t.Fatal(err)
		}
	}
	finish(t, store, w)
	rowsFor := func(ordinalAt func(i int) int) (rows int) {
		reader := NewReader(valueCounter{store, &rows}, list(t, store).Readable[0])
		cursor, err := reader.NewSealedCursor(c.Times[0], c.Times[1], new(SealedScratch))
		if err != nil {
			t.Fatal(err)
		}
		defer cursor.Close()
		for i := range histograms * buckets {
			values := make([]float64, len(c.Times))
			entries, err := cursor.Entries(nil, uint32(ordinalAt(i)))
			if err != nil || len(entries) != 1 {
				t.Fatalf("series %d has %d entries, %v", ordinalAt(i), len(entries), err)
			}
			if err := cursor.Values(values, &entries[0]); err != nil || values[1] != float64(ordinalAt(i)) {
				t.Fatalf("series %d has %v, %v", ordinalAt(i), values, err)
			}
		}
		return rows
	}
	ascending := rowsFor(func(i int) int { return i })
	byTurns := rowsFor(func(i int) int {
		first, at := i/(inTurn*buckets)*inTurn*buckets, i%(inTurn*buckets)
		return first + at%inTurn*buckets + (buckets - 1 - at/inTurn)
	})
	// The first step back finds the earlier cell closed.
	if ascending < histograms*buckets/cellSeriesMax || byTurns > ascending+1 {
		t.Errorf("the cursor read %d rows in ascending order, and %d by turns", ascending, byTurns)
	}
}
