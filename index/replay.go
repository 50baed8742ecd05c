package index

import (
	"slices"

	"github.com/varve-db/varve/series"
)

// replayRun is how many series Replay handles under one hold of the lock.
const replayRun = 256

// Replay is Restore for a start, where most series are new. The labels must be without
// Fault. The series do not count as churn.
func (t *Table) Replay(tenant series.TenantID, sets []series.Labels, epoch uint32, refs []Ref) []Ref {
	var hashes [replayRun]uint64
	var homes [replayRun]slot
	var in interner
	for run := range slices.Chunk(sets, replayRun) {
		for i, ls := range run {
			hashes[i] = t.hash(tenant, ls)
		}
		t.mu.Lock()
		for i := range run { // independent loads: their cache misses overlap
			homes[i] = t.slots[hashes[i]&uint64(len(t.slots)-1)]
		}
		in.forget()
		for i, ls := range run {
			ref := homes[i].ref
			if ref == 0 || homes[i].tag != uint32(hashes[i]>>32) || t.entry(ref).tenant != tenant || !t.equal(t.entry(ref), ls) {
				ref = t.find(hashes[i], tenant, ls)
			}
			if ref == 0 {
				ref = t.add(hashes[i], tenant, ls, &in)
				t.entry(ref).seen.Store(epoch)
			}
			t.entry(ref).see(epoch)
			refs = append(refs, ref)
		}
		t.mu.Unlock()
	}
	return refs
}
