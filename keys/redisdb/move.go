package redisdb

import (
	"encoding/binary"
	"fmt"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

// Keys travel to another DB in batches, each a run of
//
//	field(key) | field(expiry i64, payload of DUMP); the second field is empty for a key that is absent

// ScanKeys visits about count keys, as SCAN does, and returns the next cursor. It loads all keys, so
// the DB must not overflow. Visit must not call the DB, and the key is valid during the call only.
func (db *DB) ScanKeys(cursor uint64, count int, visit func(key []byte)) (next uint64, err error) {
	if err := db.loadAll(); err != nil {
		return cursor, err
	}
	refs, next := db.keys.Scan(nil, cursor, count)
	for _, ref := range refs {
		visit(db.arena.Name(ref))
	}
	return next, nil
}

// FindKey visits all keys as ScanKeys does, until found returns true.
func (db *DB) FindKey(found func(key []byte) bool) (bool, error) {
	if err := db.loadAll(); err != nil {
		return false, err
	}
	for ref := range db.keys.All {
		if found(db.arena.Name(ref)) {
			return true, nil
		}
	}
	return false, nil
}

// Export appends a key, or its absence, to a batch. It does not count as a use of the key.
func (db *DB) Export(batch, key []byte, stamp Stamp) ([]byte, error) {
	db.setStamp(stamp)
	if err := db.load(key); err != nil {
		return batch, err
	}
	var value []byte
	if e := db.peek(key); e.exists() {
		value = db.appendDump(binary.LittleEndian.AppendUint64(nil, uint64(e.expires())), &e)
	}
	return fields.Append(fields.Append(batch, key), value), nil
}

// copies is what Import has brought since the last EndImport. The memory limit leaves it out, so it
// neither evicts a key nor makes a command fail.
type copies struct {
	bytes   int64
	evicted bool // Commands have filled the memory meanwhile, so some copies may be gone.
	// stored tells the copies among the keys that are yet to be loaded. It may be nil.
	stored func(key []byte) bool
}

// ownBytes returns what the memory limit counts.
func (db *DB) ownBytes() int64 { return db.used() - db.stats.copies.bytes }

// ResumeImport says which of the stored keys an earlier process has imported. It visits the keys that are loaded so far.
func (db *DB) ResumeImport(isCopy func(key []byte) bool) {
	db.stats.copies = copies{stored: isCopy}
	for ref := range db.keys.All {
		if key := db.arena.Name(ref); isCopy(key) {
			e := db.find(key)
			db.stats.copies.bytes += db.size(&e)
		}
	}
}

// addCopies counts what the memory has grown by as copies.
func (db *DB) addCopies(usedBefore int64) {
	db.stats.copies.bytes = max(db.stats.copies.bytes+db.used()-usedBefore, 0)
}

// EndImport has the memory limit count all keys again. The copies are served by now, or forgotten.
func (db *DB) EndImport() { db.stats.copies = copies{} }

// Import gives the keys of a batch their values, and evicts nothing. It returns ErrFull if there are copies,
// and all keys together take more than bytesMax, where 0 is no limit. After an error it may have set some.
func (db *DB) Import(batch []byte, bytesMax int64, stamp Stamp) error {
	if err := db.Admit(nil, false, stamp); err != nil {
		return err
	}
	before := db.used()
	err := db.setAll(batch)
	db.addCopies(before)
	if err == nil && (db.stats.copies.evicted || bytesMax > 0 && db.stats.copies.bytes > 0 && db.used() > bytesMax) {
		return ErrFull
	}
	return err
}

func (db *DB) setAll(batch []byte) error {
	for r := (request{db: db}); len(batch) > 0; {
		key, rest, _ := fields.Cut(batch)
		value, rest, ok := fields.Cut(rest)
		if !ok || len(key) > keyBytesMax || len(value) > 0 && len(value) < expiryBytes {
			return fmt.Errorf("%w: a batch of keys is cut", effect.ErrCorrupt)
		}
		if err := db.Forget(key); err != nil {
			return err
		}
		if batch = rest; len(value) == 0 {
			continue
		}
		e, expires := db.find(key), int64(binary.LittleEndian.Uint64(value))
		text, c := r.decodeDump(value[expiryBytes:])
		switch {
		case r.failed():
			if c != nil {
				c.release()
			}
			return fmt.Errorf("%w: key %.64q: %s", effect.ErrCorrupt, key, r.refusal)
		case c != nil:
			db.attach(&e, c, expires)
		default:
			db.setString(&e, text, expires)
		}
	}
	return nil
}

// Forget removes a key that another DB has taken over. It is no change that clients are told of.
func (db *DB) Forget(key []byte) error {
	err := db.load(key)
	if e := db.find(key); err == nil && e.exists() {
		db.remove(&e)
	}
	return err
}
