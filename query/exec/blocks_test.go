package exec

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
)

// TestBlocksDoNotWaitForTheirTurn holds the first block back until the others are
// computed, as far as there is room for them: whoever computed the second must have
// gone on.
func TestBlocksDoNotWaitForTheirTurn(t *testing.T) {
	const steps = blockPoints / 16 // so that a block has 16 rows
	const n = 6 * 16
	var ahead sync.WaitGroup
	ahead.Add(3)
	q := &Query{Extra: NewSlots(1)}
	var got []int
	err := q.runRows(context.Background(), rowsOf{n, steps, func(w *Worker, i int, row *Row) error {
		switch i {
		case 0:
			ahead.Wait()
		case 16, 32, 48:
			ahead.Done()
		}
		*row = w.Row(steps)
		row.Floats[0], row.Floats[steps-1] = float64(i), float64(-i)
		return nil
	}}, nil, func(i int, row *Row) error {
		if row.Floats[0] != float64(i) || row.Floats[steps-1] != float64(-i) {
			t.Errorf("row %d has %v and %v", i, row.Floats[0], row.Floats[steps-1])
		}
		got = append(got, i)
		return nil
	})
	if err != nil || !slices.Equal(got, ascending(n)) {
		t.Errorf("rows %v, %v", got, err)
	}
}

func TestSinkThatPanicsEndsTheRun(t *testing.T) {
	q := &Query{Extra: NewSlots(1)}
	err := q.runRows(context.Background(), rowsOf{1000, 1000, func(w *Worker, _ int, row *Row) error {
		*row = w.Row(1000)
		return nil
	}}, nil, func(i int, _ *Row) error {
		if i == 500 {
			panic("five hundred")
		}
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "five hundred") {
		t.Errorf("got %v", err)
	}
}

// TestLongRowsTakeLittleMemory has the rows of a subquery of many steps, each of which is
// followed by a short one in the same memory.
func TestLongRowsTakeLittleMemory(t *testing.T) {
	slots := NewSlots(3)
	q := &Query{Extra: slots}
	err := q.runRows(context.Background(), rowsOf{100, longPoints + 1, func(w *Worker, _ int, row *Row) error {
		w.Floats(arenaMax + 1)
		row.Floats = w.Floats(1)
		if n := len(w.arena); n > arenaMax {
			t.Errorf("a short row has taken %d floats", n)
		}
		if n := len(slots.free); n != 3 {
			t.Errorf("%d workers compute long rows", 1+3-n)
		}
		return nil
	}}, nil, discard)
	if err != nil {
		t.Error(err)
	}
}

// TestHeldRowsLoseTheirHoles keeps rows of two points that lie far apart.
func TestHeldRowsLoseTheirHoles(t *testing.T) {
	leaf := &benchLeaf{grid: Grid{End: 999, Step: 1}, series: make([]Series, 1000)}
	for i := range leaf.series {
		row := make([]float64, 1000)
		fillAbsent(row)
		row[i], row[(i+500)%1000] = 1, 2
		leaf.rows = append(leaf.rows, row)
	}
	for most, fits := range map[int64]bool{1999: false, 2000: true} {
		leaf.query = &Query{SamplesMax: most}
		if m, err := leaf.query.collect(t.Context(), leaf); (err == nil) != fits || m.memory.taken != 2000 {
			t.Errorf("%d floats in the room of %d samples: %v", m.memory.taken, most, err)
		}
	}
}
