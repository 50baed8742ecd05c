package redisdb

import (
	"bytes"
	"cmp"
	"math/rand/v2"

	"github.com/varve-db/varve/keys/redisdb/arena"
	"github.com/varve-db/varve/keys/redisdb/effect"
	"github.com/varve-db/varve/keys/redisdb/rows"
)

const (
	largeElementsDefault = 8192
	// largeElementBytes turns Options.LargeElements into the size of a large value.
	largeElementBytes = 64
)

// Stamp carries the time and the randomness of a command.
type Stamp struct {
	Now  int64  // Unix milliseconds; never decreases
	Seed uint64 // may stay the same for many commands
}

// Options tune a DB. The zero value has no memory limit and records effects.
type Options struct {
	MaxMemory int64
	Eviction  Eviction
	// HashSeed keeps clients from choosing keys that collide. It need not be stored.
	HashSeed uint64
	// NoEffects is for keyspaces that nobody logs.
	NoEffects bool
	// Ordered makes List follow the order of keys. The rows have to be ordered too.
	Ordered bool
	// Damaged learns of each stored row that cannot be loaded. The key may be nil.
	Damaged func(key []byte, err error)
	// LargeElements is the size from which a rename or trim is logged as one effect. The default is 8192.
	LargeElements int
}

// Hooks report changes while a command or Tick runs. A key is valid during the
// call only. Hooks must not call the DB, except that Flushed may call Exists.
type Hooks struct {
	// Changed follows every write, deletion, expiry and eviction.
	Changed func(key []byte)
	// Flushed precedes the removal of all keys.
	Flushed func()
	// Ready says that commands blocked on key should run again.
	Ready func(key []byte)
	// Notify is a keyspace notification; class is its letter in notify-keyspace-events.
	Notify func(class byte, event string, key []byte)
}

// DB is one keyspace.
type DB struct {
	options Options
	hooks   Hooks

	arena *arena.Arena
	tables
	absent *collection // stands for every missing key; always empty
	meta   map[string][]byte

	stamp  Stamp
	epoch  int64 // the first stamp's time, from which access times count
	source rand.PCG
	random *rand.Rand

	effects     effect.Writer
	loggedCount int64 // the key count that the effects last gave

	loader   loader
	recycler recycler
	evictor  evictor
	stats    statistics
	timers   timers
	request  request
}

// timers are the collections on which Tick has work.
type timers struct {
	topics topicSet
	hashes timedHashes
}

// tables find the keys that are in memory.
type tables struct {
	keys        arena.Index
	expiries    arena.Tree    // by time, then address
	order       *arena.Tree   // by name; nil unless the DB is ordered
	collections []*collection // by handle
	vacant      []uint32      // unused handles
}

// New returns an empty DB. Close frees its memory, which lies outside the Go heap.
func New(options Options) *DB {
	options.LargeElements = cmp.Or(options.LargeElements, largeElementsDefault)
	db := &DB{options: options, arena: arena.New(options.HashSeed), meta: map[string][]byte{}}
	db.random = rand.New(&db.source)
	if options.Ordered {
		db.order = &arena.Tree{}
	}
	db.effects.Muted = options.NoEffects
	db.absent = db.newCollection(effect.Stream)
	db.request.db, db.request.effectBytesMax = db, effectBytesMax
	return db
}

// Close frees all keys and makes no effect.
func (db *DB) Close() { db.clear() }

// SetHooks replaces the hooks.
func (db *DB) SetHooks(hooks Hooks) { db.hooks = hooks }

// Exists reports whether a key exists, after expiring it if it is due.
func (db *DB) Exists(key []byte, stamp Stamp) bool {
	_, ok := db.Usage(key, stamp)
	return ok
}

// Usage returns the bytes of memory that a key takes.
func (db *DB) Usage(key []byte, stamp Stamp) (size int64, ok bool) {
	db.setStamp(stamp)
	db.dropExcess()
	if db.load(key) != nil {
		return 0, false
	}
	e := db.peek(key)
	if !e.exists() {
		return 0, false
	}
	return db.size(&e), true
}

// Tick does a bounded amount of expiry, eviction and upkeep. It reports whether
// more work is due. Only the DB that runs the commands may tick.
func (db *DB) Tick(stamp Stamp) (more bool) {
	const expiriesMax = 500
	db.setStamp(stamp)
	expiring, least := true, db.used()-freedBytesPerTick
	for n := 0; expiring && n < expiriesMax && db.used() > least; n++ {
		expiring = db.expireOldest()
	}
	expiring = db.expireDueFields() || expiring
	trimming := db.tendTopics()
	shrinking := db.makeRoom() && db.evictor.excess > 0
	tidying := db.freeDisposed() || db.continueLoad() || db.refill() || db.survey()
	return db.arena.Sweep() || expiring || trimming || shrinking || tidying
}

// Flush removes all keys. Metadata stays.
func (db *DB) Flush() {
	if db.hooks.Flushed != nil {
		db.hooks.Flushed()
	}
	db.stats.changes += db.keyCount()
	db.effects.Append(effect.Flush, nil, 0, nil, nil)
	db.clear()
}

// SetMeta stores a value that is logged like a key but is none. A nil value removes it.
func (db *DB) SetMeta(name string, value []byte) {
	if value == nil {
		delete(db.meta, name)
		db.effects.Append(effect.RemoveMeta, nil, 0, []byte(name), nil)
		return
	}
	db.meta[name] = bytes.Clone(value)
	db.effects.Append(effect.SetMeta, nil, 0, []byte(name), value)
}

// Meta returns the metadata, which the caller must not change.
func (db *DB) Meta() map[string][]byte { return db.meta }

// SetLogged turns effects on or off. Either way the effects first remove all stored keys; turned
// on, they then store those in memory. All keys have to be in memory, as they stay.
func (db *DB) SetLogged(logged bool) {
	db.effects.Muted = false
	db.loader, db.loggedCount = loader{}, -1
	db.stats.overheadBytes = db.orderBytes()
	db.effects.Append(effect.Flush, nil, 0, nil, nil)
	db.SetMeta(rows.IndexMeta, nil)
	if !logged {
		db.effects.Append(effect.SetKeyCount, nil, 0, nil, nil)
		db.effects.Muted = true
		return
	}
	for ref := range db.keys.All {
		db.Rewrite(db.arena.Name(ref))
	}
}

// EffectBytes returns the size of the effects not yet taken.
func (db *DB) EffectBytes() int { return db.effects.Len() }

// TakeEffects returns the effects since the last call. They are valid until the
// next call of any method.
func (db *DB) TakeEffects() []byte {
	if db.effects.Len() == 0 {
		return nil
	}
	if o := db.loader.overflow; o != nil {
		db.noteChanges()
		o.notedBytes = 0
	}
	if count := db.keyCount(); count != db.loggedCount {
		db.loggedCount = count
		db.effects.Append(effect.SetKeyCount, nil, count, nil, nil)
	}
	return db.effects.Take()
}

func (db *DB) largeBytes() int64 { return int64(db.options.LargeElements) * largeElementBytes }

func (db *DB) keyCount() int64 { return int64(db.keys.Len()) + max(db.loader.remaining, 0) }

func (db *DB) setStamp(stamp Stamp) {
	if stamp.Seed != db.stamp.Seed {
		db.source.Seed(stamp.Seed, db.source.Uint64())
	}
	if db.epoch == 0 {
		db.epoch = stamp.Now
	}
	db.stamp = stamp
}

func (db *DB) clear() {
	db.arena.Reset()
	if db.tables = (tables{order: db.order}); db.order != nil {
		db.order.Clear()
	}
	db.loader, db.evictor, db.recycler = db.loader.flushed(), evictor{}, recycler{}
	db.stats.overheadBytes = 0
	db.timers = timers{}
	db.EndImport()
	db.stats.types, db.stats.largest = [effect.Types]usage{}, nil
}

// announce tells the hooks that a command changed key.
func (db *DB) announce(class byte, event string, key []byte) {
	db.changed(key)
	db.notify(class, event, key)
}

func (db *DB) changed(key []byte) {
	db.stats.changes++
	if db.hooks.Changed != nil {
		db.hooks.Changed(key)
	}
}

func (db *DB) notify(class byte, event string, key []byte) {
	if db.hooks.Notify != nil {
		db.hooks.Notify(class, event, key)
	}
}

func (db *DB) wake(key []byte) {
	if db.hooks.Ready != nil {
		db.hooks.Ready(key)
	}
}
