package index

import (
	"slices"

	"github.com/varve-db/varve/series"
)

// findRun is how many series are looked up side by side.
const findRun = 32

// FindAll appends what Find returns for each set to refs. The sets may have a Fault. It
// takes each step for several series before the next, so that their cache misses overlap.
func (t *Table) FindAll(tenant series.TenantID, sets []series.Labels, refs []Ref) []Ref {
	var found [findRun]Ref
	t.mu.RLock()
	defer t.mu.RUnlock()
	for run := range slices.Chunk(sets, findRun) {
		t.findSideBySide(tenant, run, &found)
		refs = append(refs, found[:len(run)]...)
	}
	return refs
}

var _ series.Finder = (*Walk)(nil)

// FindAll implements series.Finder. A series has a follower only if a request has named it, and
// not merely the log: see Restore.
func (w *Walk) FindAll(sets []series.Labels, numbers []uint32) {
	var found [findRun]Ref
	w.strangers = true
	for run := range slices.Chunk(sets, findRun) {
		w.hold()
		w.table.findSideBySide(w.tenant, run, &found)
		for i, ref := range found[:len(run)] {
			numbers[i] = 0
			w.strangers = w.strangers && ref == 0 && len(run[i]) > 0
			if ref == 0 {
				continue
			}
			if e := w.table.entry(ref); e.link() != 0 && e.count > 0 {
				e.see(w.epoch)
				numbers[i] = uint32(ref)
			}
		}
		numbers = numbers[len(run):]
	}
}

// Pass implements series.Finder.
func (w *Walk) Pass(number uint32, learn bool) {
	if learn && w.last != 0 {
		w.hold()
		if from := w.table.entry(w.last); from.link().next() != Ref(number) {
			from.follower.Store(uint64(newLink(Ref(number), 0)))
		}
	}
	w.last, w.spelling = Ref(number), nil
}

// findSideBySide is find for at most findRun sets.
func (t *Table) findSideBySide(tenant series.TenantID, sets []series.Labels, found *[findRun]Ref) {
	var hashes [findRun]uint64
	for i, ls := range sets {
		hashes[i] = t.hash(tenant, ls)
	}
	t.touchSlots(hashes[:len(sets)])
	for i := range sets {
		found[i] = t.firstTagged(hashes[i])
	}
	t.touchSeries(found[:len(sets)])
	for i, ls := range sets {
		if ref := found[i]; ref != 0 {
			if e := t.entry(ref); e.tenant != tenant || !t.equal(e, ls) {
				found[i] = t.find(hashes[i], tenant, ls)
			}
		}
	}
}

// touchUnknown hashes the rows from first on whose ref is 0, and loads their slots side by side.
func (t *Table) touchUnknown(tenant series.TenantID, batch *series.Batch, first int, refs []Ref, hashes *[findRun]uint64) {
	n := 0
	for i, ref := range refs {
		if ref == 0 {
			hashes[i] = t.hash(tenant, batch.Labels(first+i))
			n = i + 1
		}
	}
	t.touchSlots(hashes[:n])
}

// firstTagged returns the first series that find would compare, 0 if there is none.
func (t *Table) firstTagged(hash uint64) Ref {
	mask := uint64(len(t.slots) - 1)
	i := hash & mask
	for t.slots[i].ref != 0 && t.slots[i].tag != uint32(hash) {
		i = (i + 1) & mask
	}
	return t.slots[i].ref
}

// slotsProbed is how far from its home most searches end.
const slotsProbed = 7

// touchSlots loads the slots of hashes into the processor's caches. The result only keeps the
// compiler from dropping the loads.
//
//go:noinline
func (t *Table) touchSlots(hashes []uint64) (sum Ref) {
	mask := uint64(len(t.slots) - 1)
	for _, hash := range hashes {
		sum += t.slots[hash&mask].ref + t.slots[(hash+slotsProbed)&mask].ref
	}
	return sum
}

// touchSeries is touchSlots for the entries of at most findRun series, and then their pairs.
//
//go:noinline
func (t *Table) touchSeries(refs []Ref) (sum pairID) {
	var places [findRun]place
	var counts [findRun]uint16
	for i, ref := range refs {
		if ref != 0 {
			e := t.entry(ref)
			places[i], counts[i] = e.labels, e.count
		}
	}
	for i := range refs {
		if ids := t.lists.get(places[i], int(counts[i])); len(ids) > 0 {
			sum += ids[0] + ids[len(ids)-1]
		}
	}
	return sum
}
