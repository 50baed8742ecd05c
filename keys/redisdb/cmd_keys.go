package redisdb

import (
	"bytes"
	"math"

	"github.com/varve-db/varve/keys/redisdb/effect"
)

const errSameObject = "ERR source and destination objects are the same"

func unlink(r *request) { del(r) }

func del(r *request) {
	n := 0
	for _, key := range r.args[1:] {
		if e := r.db.peek(key); e.exists() {
			r.db.remove(&e)
			r.db.announce('g', "del", key)
			n++
		}
	}
	r.length(n)
}

func exists(r *request) { r.countKeys((*request).inspect) }
func touch(r *request)  { r.countKeys((*request).read) }

func (r *request) countKeys(find func(*request, []byte) entry) {
	n := 0
	for _, key := range r.args[1:] {
		if find(r, key).ref != 0 {
			n++
		}
	}
	r.length(n)
}

func keyType(r *request) {
	if e := r.inspect(r.args[1]); e.exists() {
		r.Simple(e.kind().String())
	} else {
		r.Simple("none")
	}
}

func dbsize(r *request) {
	var hidden int64
	if r.call.MayHide != nil && r.call.MayHide() {
		if err := r.db.loadAll(); err != nil {
			r.fail("IOERR cannot load keys from disk: " + err.Error())
			return
		}
		for ref := range r.db.keys.All {
			if r.hides(r.db.arena.Name(ref)) {
				hidden++
			}
		}
	}
	r.Int(r.db.keyCount() - hidden)
}

func flushdb(r *request) {
	if len(r.args) > 1 {
		r.choice(1, "sync", "async")
	}
	if r.failIf(len(r.args) > 2, errSyntax) {
		return
	}
	apply, err := r.db.PrepareClear(r.db.stamp)
	if err != nil {
		r.fail("ERR " + err.Error())
		return
	}
	apply()
	r.OK()
}

func keys(r *request) {
	if r.db.walksRows() {
		r.storedKeys()
		return
	}
	n := 0
	for ref := range r.db.keys.All {
		if e := r.db.view(ref); !r.db.expired(&e) && !r.hides(e.key) && r.match(r.args[1], e.key) {
			r.Bulk(e.key)
			n++
		}
	}
	r.endArray(r.start, n)
}

func randomkey(r *request) {
	if r.db.walksRows() {
		r.randomStoredKey()
		return
	}
	const hiddenMax = 1000
	for hidden := 0; r.db.keys.Len() > 0 && hidden < hiddenMax; {
		switch e := r.db.view(r.db.keys.Random(r.db.random)); {
		case r.db.expired(&e):
			r.db.expire(e.ref)
		case r.hides(e.key):
			hidden++
		default:
			r.Bulk(e.key)
			return
		}
	}
	r.Null()
}

func rename(r *request) {
	r.rename(true)
	r.OK()
}

func renamenx(r *request) { r.flag(r.rename(false)) }

func (r *request) rename(replace bool) bool {
	from := r.lookup(r.args[1])
	if r.failIf(!from.exists(), errNoKey) || bytes.Equal(r.args[1], r.args[2]) {
		return false
	}
	to, ok := r.db.vacate(r.args[2], replace)
	if !ok {
		return false
	}
	r.db.rename(&from, &to)
	r.db.announce('g', "rename_from", from.key)
	r.db.announce('g', "rename_to", to.key)
	return true
}

// vacate reports whether a key is absent, after removing it if replace is set.
func (db *DB) vacate(key []byte, replace bool) (entry, bool) {
	e := db.lookup(key)
	if e.exists() && replace {
		db.remove(&e)
	}
	return e, !e.exists()
}

func move(r *request) {
	target := r.otherDatabase(2)
	r.failIf(target == r.db, errSameObject)
	if from := r.lookup(r.args[1]); r.flag(r.copyTo(target, &from, from.key, false)) {
		r.db.discard(from.ref, 'g', "move_from")
		target.announce('g', "move_to", from.key)
	}
}

func copyKey(r *request) {
	target, replace := r.db, false
	for i := 3; i < len(r.args); i++ {
		if r.option(&i, "db", 1) {
			target = r.otherDatabase(i)
		} else {
			replace = !r.failIf(!r.is(i, "replace"), errSyntax)
		}
	}
	r.failIf(target == r.db && bytes.Equal(r.args[1], r.args[2]), errSameObject)
	if from := r.read(r.args[1]); r.flag(r.copyTo(target, &from, r.args[2], replace)) {
		target.announce('g', "copy_to", r.args[2])
	}
}

func (r *request) otherDatabase(i int) *DB {
	n := r.between(i, math.MinInt32, math.MaxInt32)
	r.failIf(n < 0 || r.call.Other == nil, "ERR DB index is out of range")
	return r.call.Other
}

func (r *request) copyTo(target *DB, from *entry, key []byte, replace bool) bool {
	if !from.exists() {
		return false
	}
	if target != r.db {
		target.setStamp(r.db.stamp)
		r.checkEffects(target)
		r.failIf(!r.roomIn(target), OOM) // first, since it may drop the key from memory
		if r.checkLoad(target.load(key)); r.failed() {
			return false
		}
	}
	to, ok := target.vacate(key, replace)
	if !ok {
		return false
	}
	if c := r.db.collection(from); c != nil {
		target.attach(&to, c.clone(target), from.expires())
	} else {
		target.setString(&to, from.payload(), from.expires())
	}
	return true
}

var objectHelp = help(
	"OBJECT <subcommand> <key>. Subcommands are:",
	"ENCODING: the encoding that Redis would choose for the value.",
	"FREQ: the logarithmic count of uses, under an LFU policy.",
	"IDLETIME: seconds since the last use, under any other policy.",
	"REFCOUNT: always 1.",
)

func object(r *request) {
	const note = " not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
	switch e, lfu := r.inspect(r.args[2]), r.db.options.Eviction.byFrequency(); {
	case !e.exists():
		r.Null()
	case r.is(1, "encoding"):
		r.BulkString(r.db.encoding(&e))
	case r.is(1, "freq"):
		r.failIf(!lfu, "ERR An LFU maxmemory policy is not selected, access frequency"+note)
		r.Int(int64(r.db.frequency(&e)))
	case r.is(1, "idletime"):
		r.failIf(lfu, "ERR An LFU maxmemory policy is selected, idle time"+note)
		r.Int(r.db.idleMillis(&e) / 1000)
	default:
		r.Int(1)
	}
}

// encoding returns what Redis would choose for a value that is stored anew.
func (db *DB) encoding(e *entry) string {
	c := db.collection(e)
	_, isInteger := ParseInt(e.payload())
	switch {
	case c == nil && isInteger:
		return "int"
	case c == nil && len(e.payload()) <= 44:
		return "embstr"
	case c == nil:
	case c.kind == effect.Set && c.integersOnly():
		return "intset"
	case c.deadlines != nil && c.fitsListpack(c.listedMax()):
		return "listpackex"
	case c.kind == effect.List && c.bytes <= 8<<10, c.kind != effect.List && c.kind != effect.Stream && c.fitsListpack(c.listedMax()):
		return "listpack"
	}
	return [effect.Types]string{"raw", "quicklist", "hashtable", "skiplist", "hashtable", "stream"}[e.kind()]
}

func (c *collection) fitsListpack(elementsMax int) bool {
	for ref := range c.records {
		if name, value := c.db.arena.Record(ref); c.len() > elementsMax || max(len(name), len(value)) > 64 {
			return false
		}
	}
	return true
}
