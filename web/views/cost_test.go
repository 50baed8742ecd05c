package views

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
)

// counting counts the values that are read.
type counting struct {
	kv.Store
	values int
}

func (c *counting) Get(key []byte) ([]byte, error) {
	c.values++
	return c.Store.Get(key)
}

func (c *counting) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := c.Store.Scan(lower, upper)
	return countingIterator{it, c}, err
}

type countingIterator struct {
	kv.Iterator
	of *counting
}

func (it countingIterator) Value() []byte {
	it.of.values++
	return it.Iterator.Value()
}

func TestASaveReadsOneRowAndAListDecodesNoQuery(t *testing.T) {
	s, rows := newStore(t)
	const stored = 20
	large := View{Panels: slices.Repeat([]Panel{{Queries: slices.Repeat([]string{"up"}, QueriesMax)}}, PanelsMax)}
	counted := &counting{Store: rows}
	s.rows = counted
	for i := range stored {
		put(t, s, at(fmt.Sprint(i), 0), large, nil)
	}
	if counted.values != stored {
		t.Errorf("%d saves have read %d values", stored, counted.values)
	}
	allocations := testing.AllocsPerRun(1, func() {
		if list, err := s.List(3); err != nil || len(list) != stored || list[0].Panels != PanelsMax {
			t.Errorf("%+v, %v", list, err)
		}
	})
	if allocations > stored*PanelsMax {
		t.Errorf("a list takes %v allocations", allocations)
	}
}

func FuzzSummaryAgreesWithTheView(f *testing.F) {
	for _, text := range []string{"up", `],"version":7}`, `"queries":[`, `\"queries`, `\`, "queries"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		key := rowKey(3, "a")
		summarize(key, []byte("\x01"+text))
		panel := Panel{Queries: []string{text, text}, Unit: text}
		value, err := encode(View{From: text, Panels: []Panel{panel, panel}, Version: 9, Changed: noon.Add(time.Millisecond), Author: text})
		if err != nil {
			t.Fatal(err)
		}
		v, err := decode(key, value)
		want := Entry{Name: "a", Panels: 2, Version: 9, Changed: v.Changed, Author: v.Author}
		if got := summarize(key, value); err != nil || got != want {
			t.Errorf("got %+v, want %+v, %v", got, want, err)
		}
	})
}
