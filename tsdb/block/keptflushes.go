package block

import (
	"slices"
	"strconv"
	"sync"
	"unsafe"
)

// keptFlush has the chunk rows of one flush that queries have read. It finds them by ordinal. So all
// panels of a metric share the rows, and a selection keeps them while pods come and go.
type keptFlush struct {
	mu    sync.RWMutex
	pages map[uint32]*rowPage // by ordinal / pageRows
}

// rowPage has the rows of neighbouring series. They share one slice, because a pointer to each row would slow down
// every garbage collection.
type rowPage struct {
	bytes    []byte
	from, to [pageRows]uint32 // where each row lies in bytes; it is empty if the series has none
	isRead   [pageRows]bool
}

const (
	pageRows     = 16
	rowPageBytes = int(unsafe.Sizeof(rowPage{})) + 32 // with its slot in the map
	// factStale is after how many questions an unused fact gives its room to kept flushes. That is many rounds of rules.
	factStale = 16 * factIdle
)

// ManyChunks is FewChunks for a part of a larger selection, and visits in any order. Its rows take
// only room that no other fact needs.
func (r *Reader) ManyChunks(flush uint32, ordinals []uint32, scratch *RowScratch, visit func(i int, row []byte) error) error {
	if r.selections == nil {
		return r.Chunks(flush, ordinals, visit)
	}
	key, room := factKey{r.generation.ID, factChunks, strconv.Itoa(int(flush))}, r.selections.flushes
	kept, ok := room.get(key).(*keptFlush)
	if !ok {
		r.selections.dropStale()
		if !room.admits(rowPageBytes) {
			return r.Chunks(flush, ordinals, visit)
		}
		kept = room.put(key, &keptFlush{pages: map[uint32]*rowPage{}}, 0).(*keptFlush)
	}
	if err := kept.each(ordinals, scratch, visit); err != nil || len(scratch.ordinals) == 0 {
		return err
	}
	err := r.Chunks(flush, scratch.ordinals, func(k int, row []byte) error {
		if len(scratch.rows) <= cellRowsMax {
			scratch.rows = append(scratch.rows, row...)
			scratch.missed[k].bytes = len(row)
		}
		return visit(scratch.missed[k].index, row)
	})
	if len(scratch.rows) > cellRowsMax { // Such rows take longer to decode than to find.
		scratch.rows = nil
	} else if err == nil {
		kept.add(scratch, func(bytes int) bool { return room.grow(key, bytes) })
	}
	return err
}

// RowScratch holds the rows that a call of ManyChunks reads from the store. Its zero value is ready.
type RowScratch struct {
	ordinals []uint32
	missed   []missedRow // for each of ordinals
	rows     []byte
}

type missedRow struct{ index, bytes int }

// each visits the kept rows, and lists the other series in s.
func (f *keptFlush) each(ordinals []uint32, s *RowScratch, visit func(i int, row []byte) error) error {
	s.ordinals, s.missed, s.rows = s.ordinals[:0], s.missed[:0], s.rows[:0]
	f.mu.RLock()
	defer f.mu.RUnlock()
	var page *rowPage
	for i, ordinal := range ordinals {
		if beginsPage(ordinals, i) {
			page = f.pages[ordinal/pageRows]
		}
		if at := ordinal % pageRows; page == nil || !page.isRead[at] {
			s.ordinals = append(s.ordinals, ordinal)
			s.missed = append(s.missed, missedRow{index: i})
		} else if row := page.bytes[page.from[at]:page.to[at]:page.to[at]]; len(row) > 0 {
			if err := visit(i, row); err != nil {
				return err
			}
		}
	}
	return nil
}

func beginsPage(ordinals []uint32, i int) bool {
	return i == 0 || ordinals[i]/pageRows != ordinals[i-1]/pageRows
}

// add keeps a copy of the rows in s, if charge accepts their size.
func (f *keptFlush) add(s *RowScratch, charge func(bytes int) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	bytes := len(s.rows)
	for i, ordinal := range s.ordinals {
		if beginsPage(s.ordinals, i) && f.pages[ordinal/pageRows] == nil {
			bytes += rowPageBytes
		}
	}
	if !charge(bytes) {
		return
	}
	rows := s.rows
	for from, to := 0, 0; from < len(s.ordinals); from = to {
		size := s.missed[from].bytes
		for to = from + 1; to < len(s.ordinals) && !beginsPage(s.ordinals, to); to++ {
			size += s.missed[to].bytes
		}
		f.addToPage(s.ordinals[from:to], s.missed[from:to], rows[:size])
		rows = rows[size:]
	}
}

// addToPage adds the rows of some series that lie on one page. The caller holds mu.
func (f *keptFlush) addToPage(ordinals []uint32, missed []missedRow, rows []byte) {
	page := f.pages[ordinals[0]/pageRows]
	if page == nil {
		page = new(rowPage)
		f.pages[ordinals[0]/pageRows] = page
	}
	end := uint32(len(page.bytes))
	page.bytes = slices.Concat(page.bytes, rows)
	for i, ordinal := range ordinals {
		at := ordinal % pageRows
		page.from[at], page.to[at], page.isRead[at] = end, end+uint32(missed[i].bytes), true
		end = page.to[at]
	}
}

// lend gives the kept flushes the free room, up to half of all. The caller holds mu.
func (f *Facts) lend() {
	if f.flushes != nil {
		f.flushes.Resize(int64(min(f.max-f.held, f.max/2)))
	}
}

// dropStale frees room for kept flushes. Otherwise old facts would fill all of it in the end.
func (f *Facts) dropStale() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.held > f.max/2 && f.clock-f.order.Back().Value.(*fact).used > factStale {
		f.drop(f.order.Back())
	}
	f.lend()
}
