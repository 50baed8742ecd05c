package redisdb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/keys/redisdb/arena"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

// removalBytes is roughly what the effect of a removal takes beside its key.
const removalBytes = 8

var errClearsTooMuch = errors.New("this database has topics, and too many other keys to remove them at once: " +
	"delete keys by name, or keep the topics in a database of their own (topics.database)")

// PrepareClear returns a function that removes all keys but the topics, as FLUSHDB does. That function cannot fail,
// so FLUSHALL prepares all databases before it changes one. The DB must not be used in between.
func (db *DB) PrepareClear(stamp Stamp) (apply func(), err error) {
	db.setStamp(stamp)
	hasTopics, err := db.hasTopics()
	if err != nil {
		return nil, fmt.Errorf("cannot load keys from disk: %w", err)
	}
	if !hasTopics {
		return db.Flush, nil
	}
	// The log has no effect for "all but these", so it gets one for each key.
	logged := 0
	for ref := range db.keys.All {
		logged += len(db.arena.Name(ref)) + removalBytes
	}
	if !db.InMemory() || logged > db.request.effectBytesMax {
		return nil, errClearsTooMuch
	}
	return db.removeAllButTopics, nil
}

// hasTopics also looks at the keys on disk, where a topic lies from a start until its first use.
func (db *DB) hasTopics() (bool, error) {
	inMemory := func() bool {
		return slices.ContainsFunc(db.timers.topics.list, func(t *topic) bool { return !t.gone() })
	}
	if err := db.loadAll(); err != nil || db.InMemory() || inMemory() {
		return inMemory(), err
	}
	var streams [][]byte
	err := db.walk(nil, func(k *walkedKey) bool {
		if k.live && k.kind == effect.Stream {
			streams = append(streams, bytes.Clone(k.key))
		}
		return true
	})
	for i := 0; err == nil && i < len(streams) && !inMemory(); i++ {
		db.dropExcess()
		err = db.load(streams[i]) // Only its cells tell a topic from a plain stream.
	}
	return inMemory(), err
}

// removeAllButTopics tells the hooks what Flush does, so it sends no keyspace notifications.
func (db *DB) removeAllButTopics() {
	if db.hooks.Flushed != nil {
		db.hooks.Flushed()
	}
	var others []arena.Ref
	for ref := range db.keys.All {
		if e := db.view(ref); !db.hasTimers(&e) {
			others = append(others, ref)
		}
	}
	for _, ref := range others {
		e := db.view(ref)
		e.hash = db.arena.Hash(e.key)
		db.remove(&e)
	}
	db.stats.changes += int64(len(others))
}
