package redisdb

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

// DUMP gives a payload of Redis: see rdb.go. Keys move between shards in a format of their own,
// which older versions gave to clients too:
//
//	"VRV" | version 1 | type u8 | the string, or field(cell) field(value) ... | XXH3 u64 of all before
const (
	dumpMagic     = "VRV\x01"
	checksumBytes = 8
)

const (
	errPayload   = "ERR DUMP payload version or checksum are wrong"
	errMalformed = "ERR Bad data format"
)

func dump(r *request) {
	e := r.read(r.args[1])
	if !e.exists() {
		r.Null()
		return
	}
	// The payload is built beside the reply, so the reply gets its memory first.
	size := len(e.payload())
	if c := r.db.collection(&e); c != nil {
		size = int(c.bytes)
	}
	if !r.Reserve(size) {
		return
	}
	r.text = r.db.appendPayload(r.text[:0], &e)
	r.Bulk(r.text)
}

func (db *DB) appendDump(dst []byte, e *entry) []byte {
	start := len(dst)
	dst = append(append(dst, dumpMagic...), byte(e.kind()))
	if c := db.collection(e); c != nil {
		c.cells(func(cell, value []byte) { dst = fields.Append(fields.Append(dst, cell), value) })
	} else {
		dst = append(dst, e.payload()...)
	}
	return binary.LittleEndian.AppendUint64(dst, xxh3.Hash(dst[start:]))
}

type restoreOptions struct {
	replace, extend        bool
	unit                   timeUnit
	idleSeconds, frequency int64 // negative if not given
}

func (r *request) restoreOptions() restoreOptions {
	o := restoreOptions{unit: inMillis, idleSeconds: -1, frequency: -1}
	for i := 4; i < len(r.args); i++ {
		switch {
		case r.is(i, "replace"):
			o.replace = true
		case r.is(i, "append") && len(r.args) == 5:
			o.extend = true
		case r.is(i, "absttl"):
			o.unit = atMilli
		case o.frequency < 0 && r.option(&i, "idletime", 1):
			o.idleSeconds = r.integer(i)
			r.failIf(o.idleSeconds < 0, "ERR Invalid IDLETIME value, must be >= 0")
		case o.idleSeconds < 0 && r.option(&i, "freq", 1):
			o.frequency = r.integer(i)
			r.failIf(o.frequency < 0 || o.frequency > math.MaxUint8, "ERR Invalid FREQ value, must be >= 0 and <= 255")
		default:
			r.fail(errSyntax)
		}
	}
	return o
}

func restore(r *request) {
	o, e := r.restoreOptions(), r.lookup(r.args[1])
	if o.extend {
		r.restorePiece(&e)
		return
	}
	r.failIf(e.exists() && !o.replace, "BUSYKEY Target key name already exists.")
	expires := r.integer(2)
	r.failIf(expires < 0, "ERR Invalid TTL value, must be >= 0")
	r.checkMeasure(&e)
	value, c := r.decodeDump(r.args[3])
	if expires != 0 {
		expires = r.positiveExpiry(2, o.unit)
	}
	if r.OK(); r.failed() || expires != 0 && expires <= r.now() {
		if c != nil {
			c.release()
		}
		if e.exists() && !r.failed() {
			r.db.discard(e.ref, 'g', "del")
		}
		return
	}
	if e, _ = r.db.vacate(e.key, true); c != nil {
		r.db.attach(&e, c, expires)
	} else {
		r.db.setString(&e, value, expires)
	}
	if lfu := r.db.options.Eviction.byFrequency(); lfu && o.frequency >= 0 {
		e.setAccess(r.db.minutes()<<8 | uint32(o.frequency))
	} else if !lfu && o.idleSeconds >= 0 {
		const ticksPerSecond = 1000 / tickMillis
		e.setAccess(r.db.ticks() - uint32(min(o.idleSeconds, math.MaxInt32/ticksPerSecond)*ticksPerSecond))
	}
	r.db.announce('g', "restore", e.key)
}

// restorePiece is RESTORE key 0 payload APPEND, by which a large value arrives in many short commands.
func (r *request) restorePiece(e *entry) {
	r.failIf(r.integer(2) != 0, "ERR RESTORE with APPEND keeps the key's expiry, so its TTL has to be 0")
	r.failIf(!e.exists(), errNoKey)
	r.checkMeasure(&entry{})
	text, piece := r.decodePayload(r.args[3], nil)
	c := r.db.collection(e)
	r.failIf((c == nil) != (piece == nil) || c != nil && c.kind != piece.kind, errWrongType)
	if !r.failed() && c != nil && c.kind == effect.Stream {
		behind := piece.stream.last.less(c.stream.last) || piece.len() > 0 && !c.stream.last.less(piece.firstID())
		r.failIf(behind, "ERR the IDs of the payload do not follow those of the stream")
	}
	r.failIf(len(e.payload())+len(text) > effect.BitmapBytesMax, errStringSize)
	if piece != nil {
		piece.release()
	}
	switch r.OK(); {
	case r.failed():
	case c == nil:
		r.db.patchString(e, len(e.payload()), text)
		r.db.announce('$', "restore", e.key)
	default:
		r.decodePayload(r.args[3], c)
		c.announce("restore")
		r.db.wake(e.key)
	}
}

// decodeDump returns a string, or a collection that the caller attaches or releases.
func (r *request) decodeDump(payload []byte) ([]byte, *collection) {
	if !bytes.HasPrefix(payload, []byte(dumpMagic)) {
		return r.decodePayload(payload, nil)
	}
	size := len(payload) - checksumBytes
	intact := size > len(dumpMagic) && xxh3.Hash(payload[:size]) == binary.LittleEndian.Uint64(payload[size:])
	if r.failIf(!intact, errPayload) {
		return nil, nil
	}
	kind, body := effect.Type(payload[len(dumpMagic)]), payload[len(dumpMagic)+1:size]
	if r.failIf(kind >= effect.Types, errMalformed) || kind == effect.String {
		return body, nil
	}
	c := r.db.newCollection(kind)
	for len(body) > 0 && !r.failed() {
		cell, rest, _ := fields.Cut(body)
		value, rest, ok := fields.Cut(rest)
		r.failIf(!ok || !c.setCell(cell, value), errMalformed)
		body = rest
	}
	r.checkRestored(c)
	return nil, c
}
