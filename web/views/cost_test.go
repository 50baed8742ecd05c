package views

import (
	"fmt"
	"slices"
	"testing"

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

func TestASaveReadsOneRow(t *testing.T) {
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
	if list, err := s.List(3); err != nil || len(list) != stored || list[0].Panels != PanelsMax {
		t.Errorf("%+v, %v", list, err)
	}
}
