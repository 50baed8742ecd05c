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

// pack returns a view without an owner that has the elements of an unpacked collection. It returns
// nil if they do not fit.
func (c *collection) pack(elementsMax, bytesMax int) *collection {
	const paddingMax = 7 // of a record
	a, n := c.db.arena, c.len()
	if c.kind == effect.Stream || c.deadlines != nil || n > elementsMax ||
		c.bytes > int64(bytesMax+n*paddingMax) || c.db.recycler.has(c) {
		return nil
	}
	var firstStep int64
	if c.kind == effect.List && n > 0 {
		firstStep = stepOf(c.position(0))
	}
	bodies, heads := make([]byte, 0, packedBytesMax), make([]byte, 0, packedElementsMax*headBytes)
	for ref := range c.records {
		name, value := a.Record(ref)
		size, offset := bodyBytes(c.kind, name, value), len(bodies)
		if size > bodyBytesMax || offset+size+n*headBytes > bytesMax {
			return nil
		}
		bodies = bodies[:offset+size]
		putBody(bodies[offset:], c.kind, name, value)
		if c.kind != effect.List {
			heads = append(heads, byte(size), nameMark(a.Hash(name)))
			continue
		}
		position := c.position(len(heads) / headBytes)
		if position%positionStep != 0 || !stepsFit(firstStep, stepOf(position)) {
			return nil
		}
		heads = append(heads, byte(size), byte(stepOf(position)))
	}
	return c.copyPacked(append(bodies, heads...), firstStep)
}

// copyPacked returns a view without an owner. Data is the packed form of the collection.
func (c *collection) copyPacked(data []byte, firstStep int64) *collection {
	view := c.db.newPacked(c.kind)
	p := view.packed
	p.count = c.len()
	p.firstStep = firstStep
	p.resize(c.db.arena, len(data))
	copy(p.data, data)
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
	if c == nil {
		return
	}
	if view := c.pack(packedElementsMax*7/8, packedBytesMax*7/8); view != nil {
		db.resized(c.kind, e.ref, c.accounted, 0)
		c.unbind(e.payload())
		c.release()
		view.bind(e.ref, e.payload())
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
