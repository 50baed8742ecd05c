package index

import (
	"math"
	"slices"

	"github.com/varve-db/varve/series"
)

const (
	// replayRun is how many series Replay handles under one hold of the lock.
	replayRun = 1024
	// postRun is how many series or pairs Post handles under one hold of the lock.
	postRun = 16384
	// postedAtOnce stands in Unposted.counts for a metric's name. Replay posts these pairs
	// itself, because the limit of series per metric counts their postings.
	postedAtOnce = math.MaxUint32
)

// Unposted are series that Replay has created. Find and Resolve know them, but matchers may
// miss them until Post has run. No series is swept meanwhile.
type Unposted struct {
	refs   []Ref
	counts []uint32 // of the series, by pair
	ids    []pairID // the table's numbers of a Split's pairs
	labels int      // of all series
}

// Len returns the number of series.
func (u *Unposted) Len() int { return len(u.refs) }

// Bytes returns what u takes, with the postings that Post will make of it.
func (u *Unposted) Bytes() int64 {
	return int64((u.labels+u.labels/16+cap(u.refs)+cap(u.counts))*numberBytes + len(u.counts)*sliceBytes)
}

// Replay is Restore for a start, where most series are new. It appends the references of
// the sets of s to refs, and uses s up. New series go into u, and do not count as churn.
func (t *Table) Replay(s *Split, epoch uint32, u *Unposted, refs []Ref) []Ref {
	t.internSplit(s, u)
	start := 0
	for first := 0; first < len(s.hashes); first += replayRun {
		hashes := s.hashes[first:min(first+replayRun, len(s.hashes))]
		t.mu.Lock()
		before := len(u.refs)
		for i, hash := range hashes {
			if i%findRun == 0 {
				t.touchSlots(hashes[i:min(i+findRun, len(hashes))])
			}
			ids := s.ids[start:s.ends[first+i]]
			start += len(ids)
			for k, id := range ids {
				ids[k] = u.ids[id]
			}
			ref := t.findPairs(hash, s, ids)
			if ref == 0 {
				ref = t.addPairs(hash, s.tenant, ids, epoch)
				t.addUnposted(u, s.tenant, ref, ids)
			}
			t.entry(ref).see(epoch)
			refs = append(refs, ref)
		}
		if created := len(u.refs) - before; created > 0 {
			t.tenants[s.tenant] += created
			t.unposted += created
		}
		t.mu.Unlock()
	}
	t.mu.Lock()
	t.unposted--
	t.mu.Unlock()
	return refs
}

// addUnposted enters a new series in u, and in the postings of its metric.
func (t *Table) addUnposted(u *Unposted, tenant series.TenantID, ref Ref, ids []pairID) {
	for _, id := range ids {
		if u.counts[id] != postedAtOnce {
			u.counts[id]++
			continue
		}
		t.pairs.post(id, ref)
		t.grow(tenant, t.pairs.segment(id))
	}
	u.refs = append(u.refs, ref)
	u.labels += len(ids)
}

// internSplit finds or creates the pairs of s. It holds sweeps off until Replay ends.
func (t *Table) internSplit(s *Split, u *Unposted) {
	t.reads.growing.RLock() // A sweep that is removing pairs ends its batch first.
	defer t.reads.growing.RUnlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unposted++
	u.ids = append(u.ids[:0], 0)
	for i := 1; i < len(s.pairs); i++ {
		u.ids = append(u.ids, t.pairs.intern(s.pairs[i].name, s.pairs[i].segment))
	}
	if n := len(t.pairs.entries) - len(u.counts); n > 0 {
		u.counts = append(u.counts, make([]uint32, n)...)
	}
	for i := range s.pairs {
		if string(s.pairs[i].name) == series.MetricName {
			u.counts[u.ids[i]] = postedAtOnce
		}
	}
}

// findPairs is find for a set of s whose pairs are ids.
func (t *Table) findPairs(hash uint64, s *Split, ids []pairID) Ref {
	mask := uint64(len(t.slots) - 1)
	for i := hash & mask; t.slots[i].ref != 0; i = (i + 1) & mask {
		if t.slots[i].tag != uint32(hash) {
			continue
		}
		ref := t.slots[i].ref
		if e := t.entry(ref); e.tenant == s.tenant && slices.Equal(t.lists.get(e.labels, int(e.count)), ids) {
			return ref
		}
	}
	return 0
}

// Post enters the series of u in the postings, and uses u up. It knows the length of each
// list beforehand, so it allocates each one once. It may run beside Replay into another u.
func (t *Table) Post(u *Unposted) {
	lists := make([][]Ref, len(u.counts))
	for id, n := range u.counts {
		if n > 1 && n != postedAtOnce {
			lists[id] = make([]Ref, 0, n+n/16) // with room for the first new series
		}
	}
	only := u.counts // from here on, the only series of a pair without a list
	for run := range slices.Chunk(u.refs, postRun) {
		t.mu.RLock()
		for _, ref := range run {
			e := t.entry(ref)
			for _, id := range t.lists.get(e.labels, int(e.count)) {
				if list := &lists[id]; cap(*list) > 0 {
					*list = append(*list, ref)
				} else if only[id] != postedAtOnce {
					only[id] = uint32(ref)
				}
			}
		}
		t.mu.RUnlock()
	}
	for first := 0; first < len(lists); first += postRun {
		t.mu.Lock()
		for id := first; id < min(first+postRun, len(lists)); id++ {
			if lists[id] != nil {
				t.pairs.postAll(pairID(id), lists[id])
			} else if only[id] != 0 && only[id] != postedAtOnce {
				t.pairs.post(pairID(id), Ref(only[id]))
			}
		}
		t.mu.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unposted -= len(u.refs)
}
