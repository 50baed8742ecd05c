package rows

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/varve-db/varve/kv"
)

// IndexMeta names the metadata that turns the index of expiry times on. While it is set, each
// head with an expiry time has a row in the index.
const IndexMeta = "\x00expiries"

// Expiry is a row of the index. The zero value sorts before all rows.
type Expiry struct {
	Time int64
	Key  []byte
}

func (l layout) appendExpiryKey(dst []byte, e Expiry) []byte {
	dst = append(append(dst, l.prefix...), tagExpiry)
	return append(binary.BigEndian.AppendUint64(dst, uint64(e.Time)), e.Key...)
}

// Expiries visits the index in order, until visit returns false. A key is valid during the call.
func (s *Source) Expiries(from Expiry, damaged func(error), visit func(Expiry) bool) error {
	return s.walk(s.appendExpiryKey(nil, from), extend(s.prefix, tagExpiry+1), damaged, func(rowKey, row []byte) bool {
		suffix := rowKey[len(s.prefix):]
		if err := Check(suffix, row); err != nil {
			damaged(err)
			return true
		}
		return visit(Expiry{int64(binary.BigEndian.Uint64(suffix[1:])), suffix[tagAndHashBytes:]})
	})
}

// prepareIndex builds or removes the index of the stored heads if the Fold turns it on or off.
// It reports whether the Fold's keys need rows in it.
func (f *Fold) prepareIndex(w *rowWriter, drain func() error) (indexed bool, err error) {
	_, err = w.stored.Get(append(extend(f.prefix, tagMeta), IndexMeta...))
	if err != nil && !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrCorrupt) {
		return false, fmt.Errorf("read keyspace row: %w", err)
	}
	was := err == nil
	value, changed := f.meta[IndexMeta]
	indexed = was && !changed || value != nil
	if was && (f.flushed || !indexed) {
		w.batch.DeleteRange(extend(f.prefix, tagExpiry), extend(f.prefix, tagExpiry+1))
	}
	if was || !indexed || f.flushed {
		return indexed, nil
	}
	var failure error
	source := Source{stored: w.stored, layout: f.layout}
	err = source.Walk(nil, func(error) {}, func(_, key []byte, head Head) bool { // who loads a damaged key reports it
		if head.Expires != 0 {
			w.batch.Set(w.expiryKey(Expiry{head.Expires, key}), nil)
			failure = drain()
		}
		return failure == nil
	})
	return true, errors.Join(err, failure)
}

// reindex moves a key's row in the index. It precedes the write of the head, so that a Fold
// that is repeated after an interruption still finds the old row.
func (w *rowWriter) reindex(rowKey, key []byte, expires int64) {
	if !w.indexed || w.failure != nil {
		return
	}
	old, err := readHead(w.stored, rowKey)
	if w.failure = transient(err, func(error) {}); old.Expires != 0 && old.Expires != expires {
		w.batch.Delete(w.expiryKey(Expiry{old.Expires, key}))
	}
	if expires != 0 {
		w.batch.Set(w.expiryKey(Expiry{expires, key}), nil)
	}
}

func (w *rowWriter) expiryKey(e Expiry) []byte {
	return w.appendExpiryKey(w.reserve(len(w.prefix)+tagAndHashBytes+len(e.Key)), e)
}
