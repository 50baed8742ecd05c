package index

import (
	"sync"

	"github.com/varve-db/varve/series"
)

// labelsAtOnce is how many label sets are read while the table is locked.
const labelsAtOnce = 512

// labelBatch is what was read while the table was locked.
type labelBatch struct {
	text     []byte
	ends     [labelsAtOnce]int // of each set in text
	pairEnds []int             // where each label of the last series ends in its text
}

// labelBatchMax is how large the text of a batch may be that is kept.
const labelBatchMax = 1 << 20

var freeLabelBatches = sync.Pool{New: func() any { return new(labelBatch) }}

// EachLabels calls visit with the labels of each of refs, which are valid until it
// returns. The table is not locked meanwhile.
func (t *Table) EachLabels(refs []Ref, visit func(i int, ls series.Labels) error) error {
	b := freeLabelBatches.Get().(*labelBatch)
	defer func() {
		if cap(b.text) <= labelBatchMax {
			freeLabelBatches.Put(b)
		}
	}()
	for from := 0; from < len(refs); from += labelsAtOnce {
		batch := refs[from:min(from+labelsAtOnce, len(refs))]
		b.read(t, batch)
		start := 0
		for i, end := range b.ends[:len(batch)] {
			if err := visit(from+i, b.text[start:end:end]); err != nil {
				return err
			}
			start = end
		}
	}
	return nil
}

// read reads the labels of at most labelsAtOnce series.
func (b *labelBatch) read(t *Table, refs []Ref) {
	b.text = b.text[:0]
	t.mu.RLock()
	defer t.mu.RUnlock()
	var before []pairID // the labels of the series before
	beforeAt := 0       // where its text begins
	for i, ref := range refs {
		if i%findRun == 0 && len(t.pages) > scatteredPages && isScattered(refs[i:]) {
			t.touchLabels(refs[i:min(i+findRun, len(refs))])
		}
		e := t.entry(ref)
		ids := t.lists.get(e.labels, int(e.count))
		// Sorted series begin with the labels of the one before, and one copy takes them all.
		shared := 0
		for shared < min(len(ids), len(before)) && ids[shared] == before[shared] {
			shared++
		}
		from := len(b.text)
		if b.pairEnds = b.pairEnds[:shared]; shared > 0 {
			b.text = append(b.text, b.text[beforeAt:beforeAt+b.pairEnds[shared-1]]...)
		}
		for _, id := range ids[shared:] {
			b.text = append(b.text, t.pairs.segment(id)...)
			b.pairEnds = append(b.pairEnds, len(b.text)-from)
		}
		b.ends[i], before, beforeAt = len(b.text), ids, from
	}
}

// scatteredPages is above how many pages of series the labels do not fit into the processor's caches.
const scatteredPages = 32

// isScattered reports whether the first two of refs lie far apart.
func isScattered(refs []Ref) bool { return len(refs) > 1 && refs[1]-refs[0] > findRun }

// touchLabels loads the labels of at most findRun series into the processor's caches, each step for
// all of them before the next. The result only keeps the compiler from dropping the loads.
//
//go:noinline
func (t *Table) touchLabels(refs []Ref) (sum byte) {
	var sets [findRun][]pairID
	for i, ref := range refs {
		e := t.entry(ref)
		sets[i] = t.lists.get(e.labels, int(e.count))
	}
	var newest [findRun]pairID // a pair that few series share mostly came last
	for i, ids := range sets[:len(refs)] {
		for _, id := range ids {
			newest[i] = max(newest[i], id)
		}
	}
	var segments [findRun][]byte
	for i, ids := range sets[:len(refs)] {
		if len(ids) > 0 {
			segments[i] = t.pairs.segment(newest[i])
		}
	}
	for _, segment := range segments {
		if len(segment) > 0 {
			sum += segment[0] + segment[len(segment)-1]
		}
	}
	return sum
}

// Tenants tells the tenants of series without a lock. In a flood, each lock would wait for a writer.
type Tenants struct {
	pages []*[PageRefs]entry
}

// Tenants is for series that exist already, while no sweep runs.
func (t *Table) Tenants() Tenants {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return Tenants{pages: t.pages}
}

// Tenant returns the tenant of ref.
func (ts Tenants) Tenant(ref Ref) series.TenantID {
	return ts.pages[ref>>pageBits][ref&(PageRefs-1)].tenant
}
