package order

import (
	"bytes"
	"cmp"
	"container/heap"
	"iter"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document/value"
)

// BytesMax is the memory of a sort unless the caller names another limit.
const BytesMax = 64 << 20

// Sorter collects documents and gives them back in order. With a limit it
// keeps only that many, in a heap whose top is the last of them.
type Sorter struct {
	kept            entries
	limit           int64
	bytes, bytesMax int
	arrived         int64
	scratch         Key
}

type entry struct {
	doc     bson.Raw
	key     Key
	arrival int64
}

type entries struct {
	order *Order
	list  []entry
}

// NewSorter returns a Sorter for the first limit documents (0: all) in bytesMax bytes (0: BytesMax).
func (o *Order) NewSorter(limit int64, bytesMax int) *Sorter {
	return &Sorter{kept: entries{order: o}, limit: limit, bytesMax: cmp.Or(bytesMax, BytesMax), scratch: make(Key, len(o.Fields))}
}

// Add copies doc unless it is beyond the limit. It fails once the kept documents take too much memory.
func (s *Sorter) Add(doc bson.Raw) error {
	o := s.kept.order
	full := s.limit > 0 && int64(len(s.kept.list)) == s.limit
	if full {
		if err := o.fill(s.scratch, doc); err != nil || o.Compare(s.scratch, s.kept.list[0].key) >= 0 {
			return err
		}
	}
	s.arrived++
	e := entry{doc: bytes.Clone(doc), arrival: s.arrived}
	var err error
	if e.key, err = o.Key(e.doc); err != nil {
		return err
	}
	s.bytes += e.size()
	if full {
		s.bytes -= s.kept.list[0].size()
		s.kept.list[0] = e
		heap.Fix(&s.kept, 0)
	} else if s.kept.list = append(s.kept.list, e); int64(len(s.kept.list)) == s.limit {
		heap.Init(&s.kept)
	}
	if s.bytes > s.bytesMax {
		return value.Errorf(value.QueryExceededMemoryLimit, "",
			"the sort needs more than %d bytes of memory; add an index on its fields, a limit or a narrower filter", s.bytesMax)
	}
	return nil
}

// Bytes returns the memory of the kept documents.
func (s *Sorter) Bytes() int { return s.bytes }

// Drain yields the documents in order and lets go of each. The caller may keep them.
func (s *Sorter) Drain() iter.Seq[bson.Raw] {
	return func(yield func(bson.Raw) bool) {
		list := s.kept.list
		s.kept.list, s.bytes = nil, 0
		slices.SortFunc(list, s.kept.compare)
		for i, e := range list {
			if list[i] = (entry{}); !yield(e.doc) {
				return
			}
		}
	}
}

func (e entry) size() int { return len(e.doc) + 32*len(e.key) + 56 }

func (h *entries) compare(a, b entry) int {
	if c := h.order.Compare(a.key, b.key); c != 0 {
		return c
	}
	return cmp.Compare(a.arrival, b.arrival)
}

func (h *entries) Len() int           { return len(h.list) }
func (h *entries) Less(i, j int) bool { return h.compare(h.list[i], h.list[j]) > 0 }
func (h *entries) Swap(i, j int)      { h.list[i], h.list[j] = h.list[j], h.list[i] }
func (h *entries) Push(e any)         { h.list = append(h.list, e.(entry)) }

func (h *entries) Pop() any {
	last := h.list[len(h.list)-1]
	h.list = h.list[:len(h.list)-1]
	return last
}
