package record

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/changes"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
)

// lane orders the writes to all watched keyspaces, so that a batch can span several.
const lane = "records"

// EventValueBytesMax bounds the value that an event carries.
const EventValueBytesMax = 64 << 10

// Kind says what happened to a key.
type Kind uint8

// The kinds of event.
const (
	Written Kind = iota + 1
	Deleted
	Expired
)

// Event is one change of a watched keyspace.
type Event struct {
	Position uint64
	Time     time.Time
	Kind     Kind
	Key      []byte

	// The rest is set for Written.
	Tag     string
	Expires int64
	Value   []byte
	// Omitted says that the value is too large for an event.
	Omitted bool
}

// An event is stored in the log U | keyspace string, numbers big-endian:
//
//	u8 kind, uvarint size of the key, key
//	for Written: i64 expiry, u64 version, u64 hash of the payload, u8 1 if omitted, value
const writtenBytes = 25

func appendEvent(dst []byte, kind Kind, key []byte, r *Record) []byte {
	dst = append(binary.AppendUvarint(append(dst, byte(kind)), uint64(len(key))), key...)
	if kind != Written {
		return dst
	}
	for _, n := range []uint64{uint64(r.Expires), r.Version, xxh3.Hash(r.Payload)} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	if r.Reference || len(r.Payload) > EventValueBytesMax {
		return append(dst, 1)
	}
	return append(append(dst, 0), r.Payload...)
}

func decodeEvent(b []byte) (e Event, err error) {
	corrupt := func() (Event, error) { return Event{}, fmt.Errorf("decode event %.32x: %w", b, kv.ErrCorrupt) }
	if len(b) == 0 {
		return corrupt()
	}
	key, rest, ok := fields.Cut(b[1:])
	if !ok {
		return corrupt()
	}
	e.Kind, e.Key = Kind(b[0]), key
	if (e.Kind == Deleted || e.Kind == Expired) && len(rest) == 0 {
		return e, nil
	}
	if e.Kind != Written || len(rest) < writtenBytes {
		return corrupt()
	}
	e.Expires = int64(binary.BigEndian.Uint64(rest))
	e.Tag = formatTag(binary.BigEndian.Uint64(rest[8:]), binary.BigEndian.Uint64(rest[16:]))
	e.Omitted, e.Value = rest[writtenBytes-1] != 0, rest[writtenBytes:]
	return e, nil
}

// CheckChange reports damage in a row of the family keyspace.Changes.
func CheckChange(key, value []byte) error {
	_, suffix, err := keyspace.CutString(key[1:])
	if err != nil {
		return err
	}
	return changes.CheckRow(suffix, value)
}

func (o *Options) changeLog(name string) changes.Log {
	return changes.New(keyspace.AppendString([]byte{keyspace.Changes}, name)).From(o.Transactions.Origin())
}

func limits(p policy.Policy) changes.Limits {
	return changes.Limits{Age: time.Duration(p.WatchAge), Bytes: int64(p.WatchBytes)}
}

// changed notes that after takes the place of old in row. Either may be nil.
func (w *write) changed(row []byte, old, after *Record, kind Kind) {
	w.left = append(w.left, garbageOf(row, old, after))
	if old != nil && old.Reference {
		w.options.Retire(&w.batch, old.Payload)
	}
	if w.options.Policies == nil {
		return
	}
	name, key, err := keyspace.CutString(row[1:])
	if err != nil {
		return // no keyspace has such a row
	}
	if p, _, _ := w.options.Policies.Get(name); p.Watch {
		if w.events == nil {
			w.events = map[string][][]byte{}
		}
		w.events[name] = append(w.events[name], appendEvent(nil, kind, key, after))
	}
}

// apply hands the batch to the store, with its events.
func (w *write) apply(durability kv.Durability) error {
	if len(w.events) == 0 && w.more == nil {
		return w.options.Cache.Apply(w.store, &w.batch, durability)
	}
	logEvents := func(tx *txn.Tx, name string, events [][]byte) error {
		_, err := w.options.changeLog(name).Append(tx, w.now, events...)
		return err
	}
	err := w.applyWith(logEvents)
	if !errors.Is(err, kv.ErrFull) || !w.batch.Relieves() {
		return err
	}
	if err := w.applyWith(logEvents); !errors.Is(err, kv.ErrFull) { // the refusal was due to another write
		return err
	}
	// A full disk must be able to shed keys. Their watchers begin anew.
	return w.applyWith(func(tx *txn.Tx, name string, _ [][]byte) error { return w.options.changeLog(name).Reset(tx, w.now) })
}

func (w *write) applyWith(log func(tx *txn.Tx, name string, events [][]byte) error) error {
	return w.options.Transactions.Update(context.Background(), lane, func(tx *txn.Tx) error {
		if w.fenced {
			if err := tx.Follows(w.store); err != nil {
				return err
			}
		}
		tx.Add(&w.batch)
		for name, events := range w.events {
			if err := log(tx, name, events); err != nil {
				return err
			}
		}
		if w.more != nil {
			return w.more(tx)
		}
		return nil
	})
}
