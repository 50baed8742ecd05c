package memory

import (
	"encoding/binary"
	"slices"

	"github.com/varve-db/varve/model/memory/arena"
	"github.com/varve-db/varve/model/memory/effect"
)

// A small collection is packed, and has nothing on the Go heap. Effects and rows do not show its form.
//
//  1. attach packs a collection that fits. The survey packs one that fits again.
//  2. Each lookup of the key makes a view: a collection that lasts for one command. A change goes
//     through to the key's handle at once, and makes other views of that key stale.
//  3. A change that does not fit unpacks the view, which then stays as the key's collection.
//
// The handle is the payload of the key. It has one size, so that the key's record never moves:
//
//	packed    count u8     | bytes u16 | first step i26, block u38
//	unpacked  unpackedMark | index in DB.collections u32 | unused
const (
	handleBytes  = 11
	unpackedMark = 0xff
	blockBits    = 38
	stepMax      = 1<<(63-blockBits) - 1

	// viewsMax views are reused. Further ones are garbage after their command.
	viewsMax = 64
)

// viewPool lets commands look at packed collections without allocating.
type viewPool struct {
	views []*collection
	used  int
}

// reset ends all views.
func (v *viewPool) reset() { v.used = 0 }

func (e *entry) isPacked() bool {
	return e.exists() && e.kind() != effect.String && e.raw[entryHeader] != unpackedMark
}

func handleBlock(handle []byte) arena.Ref {
	return arena.Ref(binary.LittleEndian.Uint64(handle[3:]) & (1<<blockBits - 1))
}

func handleIndex(handle []byte) uint32 { return binary.LittleEndian.Uint32(handle[1:]) }

// nextView returns a view with the contents of its last use.
func (db *DB) nextView() *collection {
	v := &db.recycler.views
	if v.used == len(v.views) {
		c := &collection{db: db, packed: &packed{}}
		if v.used == viewsMax {
			return c
		}
		v.views = append(v.views, c)
	}
	v.used++
	return v.views[v.used-1]
}

// viewPacked returns a view of a packed key.
func (db *DB) viewPacked(e *entry) *collection {
	c, handle := db.nextView(), e.raw[entryHeader:entryHeader+handleBytes]
	p := c.packed
	p.handle = handle
	p.kind = e.kind()
	p.count = int(handle[0])
	p.firstStep = int64(binary.LittleEndian.Uint64(handle[3:])) >> blockBits
	p.block = handleBlock(handle)
	p.data = db.arena.Block(p.block)[:binary.LittleEndian.Uint16(handle[1:])]
	c.kind = p.kind
	c.owner = e.ref
	c.bytes = int64(cap(p.data))
	c.accounted = c.bytes
	return c
}

// save brings the handle and the statistics up to date with a view.
func (c *collection) save() {
	p := c.packed
	p.handle[0] = byte(p.count)
	binary.LittleEndian.PutUint16(p.handle[1:], uint16(len(p.data)))
	binary.LittleEndian.PutUint64(p.handle[3:], uint64(p.firstStep)<<blockBits|uint64(p.block))
	c.bytes = int64(cap(p.data))
	if c.bytes != c.accounted {
		c.db.resized(c.kind, c.owner, c.accounted, c.bytes)
		c.accounted = c.bytes
	}
}

// saveOrUnpack follows an attempt to change a view, and returns whether the change did fit.
func (c *collection) saveOrUnpack(fits bool) bool {
	if fits {
		c.save()
	} else {
		c.unpack()
	}
	return fits
}

// bind makes the collection the value of the key with that record and handle.
func (c *collection) bind(owner arena.Ref, handle []byte) {
	c.owner = owner
	if c.packed != nil {
		c.packed.handle = handle
		c.save()
		return
	}
	db := c.db
	index := uint32(len(db.collections))
	if last := len(db.vacant) - 1; last >= 0 {
		index, db.vacant = db.vacant[last], db.vacant[:last]
		db.collections[index] = c
	} else {
		db.collections = append(db.collections, c)
	}
	handle[0] = unpackedMark
	binary.LittleEndian.PutUint32(handle[1:], index)
	c.account()
}

// unbind undoes bind. The caller corrects the statistics.
func (c *collection) unbind(handle []byte) {
	c.owner, c.accounted = 0, 0
	if c.packed != nil {
		c.packed.handle = nil
		return
	}
	c.db.collections[handleIndex(handle)] = nil
	c.db.vacant = append(c.db.vacant, handleIndex(handle))
}

// packedBytes returns the size that an unpacked collection would have, and whether it can be packed.
func (c *collection) packedBytes() (total int, fits bool) {
	const paddingMax = 7 // of a record
	n := c.len()
	if c.packed != nil || c.kind == effect.Stream || c.deadlines != nil || n > packedElementsMax ||
		c.bytes > int64(packedBytesMax+n*paddingMax) || c.db.recycler.has(c) {
		return 0, false
	}
	if n == 0 {
		return 0, true
	}
	if c.kind == effect.List {
		first := stepOf(c.position(0))
		for _, item := range c.order.Range(0, n, false) {
			if item.Key%positionStep != 0 || !stepsFit(first, stepOf(item.Key)) {
				return 0, false
			}
		}
	}
	for ref := range c.records {
		name, value := c.db.arena.Record(ref)
		size := bodyBytes(c.kind, name, value)
		if size > bodyBytesMax {
			return 0, false
		}
		total += size + headBytes
	}
	return total, total <= packedBytesMax
}

// pack releases a collection without an owner, and returns a view with its elements. Total is its packedBytes.
func (c *collection) pack(total int) *collection {
	a, view := c.db.arena, c.db.newPacked(c.kind)
	p := view.packed
	p.count = c.len()
	p.resize(a, total)
	if c.kind == effect.List && p.count > 0 {
		p.firstStep = stepOf(c.position(0))
	}
	heads, at := p.heads(), place{}
	for ref := range c.records {
		name, value := a.Record(ref)
		size := bodyBytes(c.kind, name, value)
		putBody(p.data[at.offset:], c.kind, name, value)
		heads[at.rank*headBytes] = byte(size)
		if c.kind == effect.List {
			heads[at.rank*headBytes+1] = byte(stepOf(c.position(at.rank)))
		} else {
			heads[at.rank*headBytes+1] = nameMark(a.Hash(name))
		}
		at = place{at.rank + 1, at.offset + size}
	}
	c.release()
	return view
}

// newPacked returns an empty view, which has to be attached before a change.
func (db *DB) newPacked(kind effect.Type) *collection {
	c := db.nextView()
	*c.packed = packed{kind: kind, scratch: c.packed.scratch}
	c.kind = kind
	c.owner, c.accounted = 0, 0
	return c
}

// repack packs the collection of a key if it fits with room to grow, so that no key changes its form all the time.
func (db *DB) repack(e *entry) {
	c := db.unpacked(e)
	if c == nil || c.len() > packedElementsMax*7/8 {
		return
	}
	if total, fits := c.packedBytes(); fits && total <= packedBytesMax*7/8 {
		db.resized(c.kind, e.ref, c.accounted, 0)
		c.unbind(e.payload())
		c.pack(total).bind(e.ref, e.payload())
	}
}

// unpack gives each element of a view a record. It does nothing to another collection.
func (c *collection) unpack() {
	db, a, p := c.db, c.db.arena, c.packed
	if p == nil {
		return
	}
	// The view and an empty collection change roles, because the caller holds the view's address.
	view := db.newCollection(c.kind)
	*c, *view = *view, *c
	if i := slices.Index(db.recycler.views.views, c); i >= 0 {
		db.recycler.views.views[i] = view
	}
	for rank, part := range view.ranked(0, p.count, front) {
		name, value := a.Record(part)
		ref := c.addRecord(name, value)
		if c.kind == effect.List {
			c.order.Insert(nil, arena.Item{Key: view.position(rank), Ref: ref})
			continue
		}
		c.index.InsertListed(a, a.Hash(name), ref, c.listedMax())
		if c.kind == effect.SortedSet {
			c.order.Insert(a, arena.Item{Key: scoreKey(decodeScore(value)), Ref: ref})
		}
	}
	c.accounted = view.accounted
	c.bind(view.owner, p.handle)
	view.release()
}
