package index

import (
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/series"
)

// sweepBatch bounds how many series are removed under one hold of the lock.
const sweepBatch = 4096

// scanBatch is how many series are looked at under one hold of the lock. In a flood, a sweep
// waits for a writer each time that it takes the lock.
const scanBatch = 128 * PageRefs

// sweepRounds bounds how often a sweep filters a list of postings. Snapshots get their turn
// between the rounds.
const sweepRounds = 8

// postingsPerSeries is how many postings are filtered in the time that one series is removed.
const postingsPerSeries = 32

// Sweep removes the series that were last seen in an epoch before oldest, and
// passes them to removed before their references can be handed out again. It
// postpones the work until enough has come together to be worth it.
func (t *Table) Sweep(oldest uint32, removed func([]Ref)) (swept int) {
	return t.SweepExcept(oldest, Grace{}, removed)
}

// SweepExcept is Sweep, but keeps the series that grace exempts.
func (t *Table) SweepExcept(oldest uint32, grace Grace, removed func([]Ref)) (swept int) {
	t.collectDead(oldest, grace)
	t.mu.RLock()
	enough := len(t.dead) >= max(256, t.live/16) || grace.Thorough && len(t.dead) > 0
	round := max(sweepBatch, (t.live+len(t.dead))/sweepRounds)
	t.mu.RUnlock()
	if !enough {
		return 0
	}
	t.unlink()
	for {
		n := t.freeBatch(round, grace.Thorough, removed)
		if n == 0 {
			return swept
		}
		swept += n
	}
}

// freeBatch makes the references of some dead series free, and returns how many.
func (t *Table) freeBatch(most int, thorough bool, removed func([]Ref)) int {
	t.reads.growing.Lock()
	defer t.reads.growing.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unposted > 0 { // a pair without postings may belong to a series of Replay
		return 0
	}
	t.reads.memo.Clear()
	n := min(len(t.dead), most)
	if n == 0 {
		t.trim(thorough)
		return 0
	}
	batch := t.dead[len(t.dead)-n:]
	t.unpost(batch)
	removed(batch)
	t.free = append(t.free, batch...)
	t.freed.Add(1)
	t.dead = t.dead[:len(t.dead)-n]
	return n
}

// Freed tells how often references have become free to be handed out again. What a
// reference stood for when it was the same, it stands for still.
func (t *Table) Freed() uint64 { return t.freed.Load() }

// collectDead takes out of the hash table what no epoch from oldest on has seen.
func (t *Table) collectDead(oldest uint32, grace Grace) {
	t.mu.RLock()
	pages := len(t.pages)
	t.mu.RUnlock()
	for pages > 0 {
		pages = t.collectBatch(pages, oldest, &grace)
	}
}

// collectBatch is collectDead for the last ones of so many pages, and returns how many are left.
// It goes downwards, because series with low references have mostly lived longest.
func (t *Table) collectBatch(pages int, oldest uint32, grace *Grace) int {
	t.reads.growing.Lock()
	defer t.reads.growing.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unposted > 0 {
		return 0
	}
	end, deadMax := max(pages-scanBatch/PageRefs, 0), len(t.dead)+sweepBatch
	for pages > end && len(t.dead) < deadMax {
		pages--
		for i := PageRefs - 1; i >= 0; i-- {
			e := &t.pages[pages][i]
			ref := Ref(pages<<pageBits | i)
			if !e.live || e.seenSince(oldest) || grace.spares(ref, e) {
				continue
			}
			t.removeSlot(e.hash, ref)
			e.live = false
			t.live--
			t.churn.marked.count(e, -1)
			t.leave(e.tenant)
			clear(t.large) // they are counted anew
			t.dead = append(t.dead, ref)
		}
	}
	return pages
}

// unlink forgets that dead series followed others: their references will be those
// of others. Steps that have filled their space are learnt anew.
func (t *Table) unlink() {
	t.mu.Lock()
	defer t.mu.Unlock()
	pages := len(t.pages)
	// Walks learn steps only under the read lock, so none is doing that now.
	anew := t.steps.full()
	t.steps.closed = anew
	for p := range pages {
		if (p+1)%(scanBatch/PageRefs) == 0 {
			t.admitWritersLocked()
		}
		page := t.pages[p]
		for i := range page {
			switch next := page[i].link().next(); {
			case next == 0:
			case !t.entry(next).live:
				page[i].follower.Store(0)
			case anew:
				page[i].follower.Store(uint64(newLink(next, 0)))
			}
		}
	}
	if anew {
		t.steps = steps{bytesMax: t.steps.bytesMax}
	}
}

// leave counts a series less for its tenant.
func (t *Table) leave(tenant series.TenantID) {
	t.churn.left++
	if t.tenants[tenant]--; t.tenants[tenant] == 0 {
		delete(t.tenants, tenant)
	}
}

// unpost removes dead series from the postings of their pairs.
func (t *Table) unpost(dead []Ref) {
	var dirty []pairID
	gone := newRefSet(t.top)
	for i, ref := range dead {
		if (i+1)%sweepBatch == 0 {
			t.admitWritersLocked()
		}
		gone.add(ref)
		e := t.entry(ref)
		invariant.Check(!e.live, "a sweep frees only dead series", uint64(ref))
		for _, id := range t.lists.get(e.labels, int(e.count)) {
			if p := &t.pairs.entries[id]; !p.dirty {
				p.dirty = true
				dirty = append(dirty, id)
			}
		}
		t.lists.release(e.labels, int(e.count))
		e.count = 0
	}
	work := 0
	for _, id := range dirty {
		work += 1 + t.pairs.postingsLen(id)/postingsPerSeries
		t.pairs.filter(id, gone)
		if work >= sweepBatch {
			work = 0
			t.admitWritersLocked()
		}
	}
}

// admitWritersLocked releases the lock for a moment. The caller keeps snapshots out.
func (t *Table) admitWritersLocked() {
	t.mu.Unlock()
	t.mu.Lock()
}
