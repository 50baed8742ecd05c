package tsdb

import (
	"encoding/binary"
	"fmt"
	"math"
	"syscall"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/block"
)

// logPlace is where a record lies in the log.
type logPlace struct{ epoch, sequence uint64 }

func (p logPlace) key() []byte {
	return keyspace.AppendUint64(epochKey(keyspace.WriteAhead, p.epoch), p.sequence)
}

// next returns the place behind p.
func (p logPlace) next() logPlace {
	if p.sequence == math.MaxUint64 {
		return logPlace{p.epoch + 1, 0}
	}
	return logPlace{p.epoch, p.sequence + 1}
}

// logCursor goes through the log's records, and steps over those that the store
// cannot read.
type logCursor struct {
	kv.Iterator
	store kv.Reader
	logPlace
	// damaged is told that records from one place on, before another, cannot be read.
	damaged func(from, to logPlace, err error)
}

// scanLog returns a cursor that is not positioned.
func scanLog(store kv.Reader, damaged func(from, to logPlace, err error)) (*logCursor, error) {
	c := &logCursor{store: store, damaged: damaged}
	return c, c.reopen()
}

func (c *logCursor) reopen() (err error) {
	if c.Iterator != nil {
		if err := c.Close(); err != nil && !unreadable(err) {
			return err
		}
	}
	lower := []byte{keyspace.WriteAhead}
	c.Iterator, err = c.store.Scan(lower, keyspace.PrefixEnd(lower))
	return err
}

// unreadable reports whether err says that what is stored cannot be read, and will not
// be another time.
func unreadable(err error) bool { return block.IsDamage(err) || platform.Is(err, syscall.EIO) }

// seek moves to the first record from a place on.
func (c *logCursor) seek(to logPlace) (bool, error) { return c.at(c.SeekGE(to.key()), to) }

func (c *logCursor) next() (bool, error) { return c.at(c.Next(), c.logPlace.next()) }

// at finds out where the iterator is. What comes from a place on was asked for.
func (c *logCursor) at(ok bool, from logPlace) (bool, error) {
	for ; ok; ok = c.Next() {
		key := c.Key()
		if len(key) == 17 && binary.BigEndian.Uint64(key[1:]) != math.MaxUint64 {
			c.epoch, c.sequence = binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[9:])
			return true, nil
		}
		c.damaged(from, from, fmt.Errorf("log row with the key %x: %w", key, kv.ErrCorrupt))
	}
	err := c.Err()
	if err == nil || !unreadable(err) {
		return false, err
	}
	return c.stepOver(from, err)
}

// stepOver moves to the first record behind damage that begins at from.
func (c *logCursor) stepOver(from logPlace, damage error) (bool, error) {
	to, found, err := c.behind(from)
	if err != nil {
		return false, err
	}
	c.damaged(from, to, damage)
	if !found {
		return false, c.reopen()
	}
	return c.seek(to)
}

// behind returns the first place from which the store can read on: damage is a run of
// neighbouring keys. If there is none, it returns the last place that was tried.
func (c *logCursor) behind(from logPlace) (to logPlace, found bool, err error) {
	readable := func(p logPlace) bool {
		if err != nil {
			return true // to come to an end
		}
		if err = c.reopen(); err != nil {
			return true
		}
		if c.SeekGE(p.key()) {
			return true
		}
		damage := c.Err()
		if damage != nil && !unreadable(damage) {
			err = damage
		}
		return damage == nil
	}
	sequence, found := lowest(from.sequence, func(s uint64) bool { return readable(logPlace{from.epoch, s}) })
	if found {
		return logPlace{from.epoch, sequence}, true, err
	}
	epoch, found := lowest(from.epoch+1, func(e uint64) bool { return readable(logPlace{e, 0}) })
	if !found {
		return logPlace{math.MaxUint64, 0}, false, err
	}
	if epoch-1 > from.epoch { // its last records may be readable
		sequence, found = lowest(0, func(s uint64) bool { return readable(logPlace{epoch - 1, s}) })
		if found {
			return logPlace{epoch - 1, sequence}, true, err
		}
	}
	return logPlace{epoch, 0}, true, err
}

// lowest returns the lowest number from a given one on for which ok is true, if it
// stays true from there on. It tries few numbers when that is near.
func lowest(from uint64, ok func(uint64) bool) (uint64, bool) {
	failed := from // all before it fail, as far as is known
	for step := uint64(1); ; step *= 2 {
		n := from + step - 1
		if n < from || step == 0 {
			return 0, false
		}
		if ok(n) {
			for failed < n {
				if middle := failed + (n-failed)/2; ok(middle) {
					n = middle
				} else {
					failed = middle + 1
				}
			}
			return n, true
		}
		failed = n + 1
	}
}

// seekLast moves from a record to the last one of its epoch, by halving. Damage may
// make it an earlier one.
func (c *logCursor) seekLast() error {
	epoch, low := c.epoch, c.sequence // there is a record at low, and none above high
	for high := uint64(math.MaxUint64); low < high; {
		middle := high - (high-low)/2
		if c.SeekGE(logPlace{epoch, middle}.key()) && len(c.Key()) == 17 && binary.BigEndian.Uint64(c.Key()[1:]) == epoch {
			low = binary.BigEndian.Uint64(c.Key()[9:])
			continue
		}
		if err := c.Err(); err != nil && !unreadable(err) {
			return err
		}
		high = middle - 1
	}
	_, err := c.seek(logPlace{epoch, low})
	return err
}

func epochKey(family byte, epoch uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{family}, epoch)
}
