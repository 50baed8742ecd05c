package document

import (
	"bytes"
	"slices"

	"github.com/varve-db/varve/model/document/order"
	"github.com/varve-db/varve/model/document/value"
)

// sortItemBytes is what an item of a sort takes besides its key and document.
const sortItemBytes = 72

// sorter orders documents in memory. If they do not fit, it keeps only their keys, and the
// cursor fetches them again.
type sorter struct {
	order    *order.Order
	keep     int64 // how many of the first are needed; 0: all
	bytesMax int
	after    []byte // it ignores keys up to this one

	items    []sortItem
	bytes    int
	keysOnly bool
	cutoff   []byte // no key above it is among the first
	key      []byte
}

type sortItem struct {
	key      []byte // the values of the sort, and then the id
	idOffset int
	document Document
}

func (s *sorter) add(id []byte, d Document) error {
	var err error
	if s.key, err = s.order.AppendKey(s.key[:0], d.Body); err != nil {
		return err
	}
	s.key = append(s.key, id...)
	if bytes.Compare(s.key, s.after) <= 0 || s.cutoff != nil && bytes.Compare(s.key, s.cutoff) > 0 {
		return nil
	}
	if s.keysOnly {
		d = Document{}
	}
	item := sortItem{bytes.Clone(s.key), len(s.key) - len(id), Document{bytes.Clone(d.Body), d.Version}}
	s.items, s.bytes = append(s.items, item), s.bytes+item.size()
	if s.keep > 0 && int64(len(s.items))/2 > s.keep {
		s.sort()
	}
	if s.bytes > s.bytesMax {
		return s.shrink()
	}
	return nil
}

// sort orders the items, and drops those that are not needed.
func (s *sorter) sort() {
	slices.SortFunc(s.items, func(a, b sortItem) int { return bytes.Compare(a.key, b.key) })
	if s.keep == 0 || int64(len(s.items)) <= s.keep {
		return
	}
	for _, item := range s.items[s.keep:] {
		s.bytes -= item.size()
	}
	s.items = slices.Delete(s.items, int(s.keep), len(s.items))
	s.cutoff = s.items[s.keep-1].key
}

func (s *sorter) shrink() error {
	if s.keysOnly && s.keep > 0 && int64(len(s.items)) > s.keep+s.keep/8 {
		s.sort()
	}
	if !s.keysOnly {
		s.keysOnly = true
		for i := range s.items {
			s.bytes -= len(s.items[i].document.Body)
			s.items[i].document = Document{}
		}
	}
	if s.bytes > s.bytesMax {
		return value.Errorf(value.QueryExceededMemoryLimit, "sort",
			"the keys of %d documents exceed the limit of %d bytes; add a limit, or an index that gives the order", len(s.items), s.bytesMax)
	}
	return nil
}

// take removes the first item.
func (s *sorter) take() sortItem {
	item := s.items[0]
	s.items[0], s.items, s.bytes = sortItem{}, s.items[1:], s.bytes-item.size()
	return item
}

func (i sortItem) size() int { return len(i.key) + len(i.document.Body) + sortItemBytes }
