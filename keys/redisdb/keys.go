package redisdb

import (
	"encoding/binary"

	"github.com/varve-db/varve/keys/redisdb/arena"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

// A key is a record in the arena whose value is
//
//	flags u8 | access u32 | payload | expiry i64, with flagExpires
//
// The flags hold the type. The payload is a string, or the handle of a collection: see packing.go.
const (
	flagExpires = 0x80
	entryHeader = 5
	expiryBytes = 8
)

// entry is the result of looking up a key, present or not. It is valid until the
// key is changed through another entry.
type entry struct {
	key  []byte
	raw  []byte // the record's value
	hash uint64
	ref  arena.Ref
}

func (e *entry) exists() bool      { return e.ref != 0 }
func (e *entry) kind() effect.Type { return effect.Type(e.raw[0] &^ flagExpires) }

// expires returns the expiry time, or 0.
func (e *entry) expires() int64 {
	if e.ref == 0 || e.raw[0]&flagExpires == 0 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(e.raw[len(e.raw)-expiryBytes:]))
}

// payload returns nil for an absent key.
func (e *entry) payload() []byte {
	end := len(e.raw)
	if end == 0 {
		return nil
	}
	if e.raw[0]&flagExpires != 0 {
		end -= expiryBytes
	}
	return e.raw[entryHeader:end:end]
}

// inPieces reports whether the key is a string that is stored like a collection.
func (e *entry) inPieces() bool { return len(e.payload()) > effect.StringBytesMax }

// find looks a key up, expired or not.
func (db *DB) find(key []byte) entry {
	e := entry{key: key}
	db.findEntry(&e)
	return e
}

// findEntry completes an entry that has only its key.
// To return an entry through each layer costs a third of a short command.
func (db *DB) findEntry(e *entry) {
	e.hash = db.arena.Hash(e.key)
	if e.ref = db.keys.Find(db.arena, e.hash, e.key); e.ref != 0 {
		e.raw = db.arena.Value(e.ref)
	}
}

// view returns the entry at ref for reading: it has no hash, and its key lies in the arena.
func (db *DB) view(ref arena.Ref) entry {
	key, raw := db.arena.Record(ref)
	return entry{key: key, raw: raw, ref: ref}
}

// peek looks a key up and expires it if it is due.
func (db *DB) peek(key []byte) entry {
	e := entry{key: key}
	db.peekEntry(&e)
	return e
}

func (db *DB) peekEntry(e *entry) {
	db.findEntry(e)
	if db.expired(e) {
		db.expire(e.ref)
		e.ref, e.raw = 0, nil
	} else if len(db.timers.hashes) > 0 {
		db.expireFieldsOf(e)
	}
}

// lookup is peek that counts as a use of the key.
func (db *DB) lookup(key []byte) entry {
	e := entry{key: key}
	db.lookupEntry(&e)
	return e
}

func (db *DB) lookupEntry(e *entry) {
	db.peekEntry(e)
	if e.exists() {
		db.touch(e)
	}
	if db.stats.hot.Due() {
		db.stats.hot.Queue(e.key, e.hash, db.stamp.Now)
	}
}

func (db *DB) expired(e *entry) bool {
	at := e.expires()
	return at != 0 && at < db.stamp.Now
}

func (db *DB) expire(ref arena.Ref) {
	db.stats.expired++
	db.discard(ref, 'x', "expired")
}

func (db *DB) expireOldest() bool {
	if db.expiries.Len() == 0 || int64(db.expiries.At(0).Key) >= db.stamp.Now {
		return false
	}
	db.expire(db.expiries.At(0).Ref)
	return true
}

// discard removes the key at ref. The hooks come first, while its name is still there.
func (db *DB) discard(ref arena.Ref, class byte, event string) {
	e := db.view(ref)
	e.hash = db.arena.Hash(e.key)
	db.announce(class, event, e.key)
	db.remove(&e)
}

// collection returns the collection of a key, or nil for a string or an absent key.
func (db *DB) collection(e *entry) *collection {
	if e.isPacked() {
		return db.viewPacked(e)
	}
	return db.unpacked(e)
}

// unpacked is collection that also returns nil for a packed key.
func (db *DB) unpacked(e *entry) *collection {
	if !e.exists() || e.kind() == effect.String || e.raw[entryHeader] != unpackedMark {
		return nil
	}
	return db.collections[handleIndex(e.raw[entryHeader:])]
}

func (db *DB) size(e *entry) int64 {
	size := db.arena.Size(e.ref)
	if e.isPacked() {
		size += db.arena.Size(handleBlock(e.payload()))
	} else if c := db.unpacked(e); c != nil {
		size += c.accounted
	}
	return size
}

// setString replaces whatever the key holds. The value must not be part of that.
func (db *DB) setString(e *entry, value []byte, expires int64) {
	if !e.exists() {
		db.notify('n', "new", e.key)
	} else if e.kind() != effect.String || e.inPieces() {
		db.remove(e)
	}
	copy(db.reshape(e, effect.String, expires, len(value), 0), value)
	db.effects.Append(effect.SetString, e.key, expires, nil, value)
}

// patchString writes data at an offset of a string, which it creates or pads with zeros.
func (db *DB) patchString(e *entry, offset int, data []byte) {
	if !e.exists() {
		db.setString(e, nil, 0)
	}
	value := e.payload()
	if old := len(value); offset+len(data) > old {
		value = db.reshape(e, effect.String, e.expires(), offset+len(data), old)
		stale := value[old:]
		if db.arena.GrowsByZeros(e.ref) { // Untouched pages take neither time nor memory.
			stale = stale[:min(len(stale), expiryBytes)]
		}
		clear(stale)
	}
	copy(value[offset:], data)
	db.effects.Append(effect.PatchString, e.key, int64(offset), nil, data)
}

// setExpiry changes the expiry time of an existing key; 0 is never.
func (db *DB) setExpiry(e *entry, expires int64) {
	size := len(e.payload())
	db.reshape(e, e.kind(), expires, size, size)
	if c := db.unpacked(e); c != nil {
		c.owner = e.ref
	}
	db.effects.Append(effect.SetExpiry, e.key, expires, nil, nil)
}

// attach makes a collection without an owner the value of a key, and logs all its cells.
// It returns the collection that takes the place of c.
func (db *DB) attach(e *entry, c *collection, expires int64) *collection {
	if e.exists() {
		db.remove(e)
	} else {
		db.notify('n', "new", e.key)
	}
	if c.packed == nil {
		if view := c.pack(packedElementsMax, packedBytesMax); view != nil {
			c.release()
			c = view
		}
	}
	handle := db.reshape(e, c.kind, expires, handleBytes, 0)
	c.bind(e.ref, handle)
	c.logWhole(e.key, expires)
	if c.ordered() {
		db.wake(e.key)
	}
	return c
}

// logWhole logs the creation of the collection with all its cells.
func (c *collection) logWhole(key []byte, expires int64) {
	c.db.effects.Append(effect.CreateCollection, key, int64(c.kind), nil, nil)
	if expires != 0 {
		c.db.effects.Append(effect.SetExpiry, key, expires, nil, nil)
	}
	if !c.db.effects.Muted && !c.empty() {
		c.cells(func(cell, value []byte) { c.log(effect.AddCell, cell, value) })
	}
}

// rename gives the value of an existing key to an absent one. The value is logged anew if it is small.
func (db *DB) rename(from, to *entry) {
	if !db.effects.Muted && db.size(from) >= db.largeBytes() {
		db.effects.Append(effect.Rename, to.key, 0, from.key, nil)
		db.effects.Muted = true
		defer func() { db.effects.Muted = false }()
	}
	switch expires := from.expires(); {
	case from.kind() != effect.String:
		db.attach(to, db.detach(from), expires)
	case db.effects.Muted && db.arena.CanRename(from.ref):
		db.notify('n', "new", to.key)
		db.unlist(from)
		db.arena.Rename(from.ref, to.key)
		to.ref, to.raw = from.ref, from.raw
		db.enlist(to, effect.String)
		db.moveExpiry(0, 0, expires, to.ref)
	default:
		db.setString(to, from.payload(), expires)
		db.remove(from)
	}
}

// remove deletes an existing key.
func (db *DB) remove(e *entry) {
	if c := db.detach(e); c != nil {
		db.dispose(c)
	}
}

// detach deletes an existing key, and returns its collection intact if it has one.
func (db *DB) detach(e *entry) *collection {
	c := db.unlist(e)
	db.arena.Free(e.ref)
	e.ref, e.raw = 0, nil
	return c
}

// unlist is detach that keeps the key's record.
func (db *DB) unlist(e *entry) *collection {
	total := &db.stats.types[e.kind()]
	total.keys--
	total.bytes -= db.size(e)
	c, op := db.collection(e), effect.RemoveString
	if c != nil {
		c.unbind(e.payload())
		op = effect.RemoveCollection
		if c.kind == effect.Stream {
			db.wake(e.key)
		}
	} else if e.inPieces() {
		op = effect.RemoveCollection
	}
	db.effects.Append(op, e.key, 0, nil, nil)
	db.loader.exclude(e.key)
	db.moveExpiry(e.expires(), e.ref, 0, 0)
	db.keys.Remove(db.arena, e.hash, e.ref)
	if db.order != nil {
		db.removeFromOrder(e.ref)
	}
	return c
}

// enlist makes the record of e a key.
func (db *DB) enlist(e *entry, kind effect.Type) {
	db.keys.Insert(db.arena, e.hash, e.ref)
	if db.order != nil {
		db.insertIntoOrder(e.ref)
	}
	db.stats.types[kind].keys++
	db.resized(kind, e.ref, 0, db.arena.Size(e.ref))
}

// reshape creates or resizes the record of a key, and returns its payload, of which
// the first keep bytes are the old ones. An existing key must be of that kind.
func (db *DB) reshape(e *entry, kind effect.Type, expires int64, size, keep int) []byte {
	flags, length := byte(kind), entryHeader+size
	if expires != 0 {
		flags, length = flags|flagExpires, length+expiryBytes
	}
	oldRef, oldExpires := e.ref, e.expires()
	if oldRef == 0 {
		e.ref, e.raw = db.arena.Add(e.key, length)
		e.setAccess(db.firstAccess())
		db.enlist(e, kind)
	} else if length != len(e.raw) {
		oldSize, rank := db.arena.Size(oldRef), db.rank(oldRef)
		if e.ref, e.raw = db.arena.Resize(oldRef, length, entryHeader+keep); e.ref != oldRef {
			db.keys.Move(e.hash, oldRef, e.ref)
			db.moveInOrder(rank, e.ref)
		}
		db.resized(kind, e.ref, oldSize, db.arena.Size(e.ref))
	}
	e.raw[0] = flags
	if expires != 0 {
		binary.LittleEndian.PutUint64(e.raw[length-expiryBytes:], uint64(expires))
	}
	if expires != oldExpires || e.ref != oldRef {
		db.moveExpiry(oldExpires, oldRef, expires, e.ref)
	}
	return e.raw[entryHeader : entryHeader+size]
}

func (db *DB) moveExpiry(oldTime int64, oldRef arena.Ref, newTime int64, newRef arena.Ref) {
	if oldTime != 0 {
		db.expiries.Remove(nil, arena.Item{Key: uint64(oldTime), Ref: oldRef})
	}
	if newTime != 0 {
		db.expiries.Insert(nil, arena.Item{Key: uint64(newTime), Ref: newRef})
	}
}
