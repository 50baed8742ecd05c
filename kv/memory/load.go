package memory

import (
	"cmp"
	"fmt"
	"math"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memory/effect"
	"github.com/varve-db/varve/kv/memory/rows"
)

// loader brings stored keys into memory after a start.
//
// A command loads its keys before it runs. So a key whose rows are stale is in
// memory or excluded, and the rows of all other keys never change: the loader
// needs no snapshot.
type loader struct {
	source    *rows.Source // nil once all keys are in memory
	cursor    []byte
	remaining int64               // stored keys not yet loaded
	excluded  map[string]struct{} // removed or damaged since Attach
}

func (l *loader) exclude(key []byte) {
	if l.source != nil {
		l.excluded[string(key)] = struct{}{}
	}
}

// Attach gives an empty DB the content of source. Commands load the keys they
// name, and Warm loads the rest.
func (db *DB) Attach(source *rows.Source) error {
	damaged := func(err error) { db.reportDamage(nil, err) }
	count, err := source.KeyCount(damaged)
	if err != nil {
		return err
	}
	if db.meta, err = source.Meta(damaged); err != nil {
		return err
	}
	db.loader = loader{source: source, remaining: count, excluded: map[string]struct{}{}}
	db.loggedCount = count
	if count == 0 {
		_, err = db.Warm(1)
	}
	return err
}

// Loaded reports whether all keys are in memory.
func (db *DB) Loaded() bool { return db.loader.source == nil }

// Warm loads up to n more keys, and fewer if they are large. It may be retried after an error.
func (db *DB) Warm(n int) (done bool, err error) {
	const bytesPerKey = 1 << 10
	if db.Loaded() {
		return true, nil
	}
	var failure error
	full := db.used() + int64(min(n, math.MaxInt32))*bytesPerKey
	next, err := db.loader.source.Heads(db.loader.cursor, func(key []byte, head rows.Head, damage error) bool {
		switch n--; {
		case key == nil:
			db.reportDamage(nil, damage)
		case n < 0 || db.used() > full:
			return false
		case !db.needs(key):
		case damage != nil:
			db.loseKey(key, damage)
		default:
			failure = db.loadValue(key, head)
		}
		return failure == nil
	})
	if err = cmp.Or(err, failure); err != nil {
		return false, err
	}
	if db.loader.cursor = next; next == nil {
		db.loader = loader{}
	}
	return db.Loaded(), nil
}

func (db *DB) loadAll() error {
	_, err := db.Warm(math.MaxInt)
	return err
}

// load brings one key into memory if it is stored.
func (db *DB) load(key []byte) error {
	if db.Loaded() || !db.needs(key) {
		return nil
	}
	head, found, err := db.loader.source.Head(key, func(err error) { db.loseKey(key, err) })
	if !found {
		return err
	}
	return db.loadValue(key, head)
}

func (db *DB) needs(key []byte) bool {
	_, excluded := db.loader.excluded[string(key)]
	return !excluded && db.find(key).ref == 0
}

func (db *DB) loadValue(key []byte, head rows.Head) error {
	defer db.unmute(db.mute())
	e := db.find(key)
	if head.Type == effect.String {
		db.setString(&e, head.Body, head.Expires)
		db.loader.remaining--
		return nil
	}
	c := db.newCollection(head.Type)
	damaged := func(err error) { db.reportDamage(key, err) }
	err := db.loader.source.Cells(key, head, damaged, func(cell, value []byte) {
		if !c.setCell(cell, value) {
			damaged(fmt.Errorf("%w: a cell of a %s is malformed", kv.ErrCorrupt, head.Type))
		}
	})
	switch {
	case err != nil:
		c.release()
	case c.empty():
		db.loseKey(key, fmt.Errorf("%w: a %s has no elements", kv.ErrCorrupt, head.Type))
	default:
		db.attach(&e, c, head.Expires)
		db.loader.remaining--
	}
	return err
}

// loseKey logs no removal: another node or a backup may have the key intact.
func (db *DB) loseKey(key []byte, err error) {
	db.loader.exclude(key)
	db.loader.remaining--
	db.reportDamage(key, err)
}

func (db *DB) reportDamage(key []byte, err error) {
	db.stats.damaged++
	if db.options.Damaged != nil {
		db.options.Damaged(key, err)
	}
}
