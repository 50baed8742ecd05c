package memory

import (
	"slices"

	"github.com/varve-db/varve/model/memory/arena"
	"github.com/varve-db/varve/model/memory/effect"
)

const (
	// unlinkedMax bounds the collections that wait to be freed. Further ones are freed at once.
	unlinkedMax = 16
	// freedPerTick is also the size up to which UNLINK frees a collection at once.
	freedPerTick = 2048
)

// recycler holds collections whose keys are gone.
type recycler struct {
	// spare has one released collection of each type, so a queue that runs empty
	// after every job allocates nothing.
	spare    [effect.Types]*collection
	unlinked []*collection
	cursor   uint64 // in the index of unlinked[0]; the records before it are freed
	refs     []arena.Ref
}

// unlink is remove that leaves the elements of a large collection to Tick.
func (db *DB) unlink(e *entry) {
	if c := db.collection(e); c != nil && c.len() > freedPerTick && len(db.recycler.unlinked) < unlinkedMax {
		db.recycler.unlinked = append(db.recycler.unlinked, db.detach(e))
	} else {
		db.remove(e)
	}
}

// freeUnlinked frees some elements and reports whether more are waiting.
func (db *DB) freeUnlinked() bool {
	r := &db.recycler
	if len(r.unlinked) == 0 {
		return false
	}
	c := r.unlinked[0]
	if r.refs = r.refs[:0]; c.order == nil {
		if r.refs, r.cursor = c.index.Scan(r.refs, r.cursor, freedPerTick); r.cursor == 0 {
			c.index.Release(db.arena)
		}
	} else {
		for range min(c.len(), freedPerTick) {
			r.refs = append(r.refs, c.order.RemoveAt(c.len()-1).Ref)
		}
	}
	for _, ref := range r.refs {
		db.arena.Free(ref)
	}
	if c.len() == 0 {
		c.release()
		r.unlinked = slices.Delete(r.unlinked, 0, 1)
	}
	return len(r.unlinked) > 0
}
