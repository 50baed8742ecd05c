package record

import (
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// An expiry row says when a row expires, so that what has expired is found without a
// look at what lives. It is stored in the keyspace without a name, which no request reaches:
//
//	K | "" string | expires i64 | keyspace string | key bytes
//
// Its value is a record without payload that expires at the same time: a version that
// knows of no expiry rows removes it when it is due.
//
// Invariant: a row with an expiry has its expiry row, if this version wrote it. An expiry
// row may outlive its row, or the row's expiry.
var (
	expiryPrefix = keyspace.AppendString([]byte{keyspace.Generic}, "")
	firstRow     = keyspace.PrefixEnd(expiryPrefix) // of the keyspaces that have a name
)

const expiryHeaderBytes = 3 + 8

// expiryRow returns the key of the expiry row of row.
func expiryRow(row []byte, expires int64) []byte {
	key := make([]byte, 0, expiryHeaderBytes+len(row)-1)
	return append(keyspace.AppendInt64(append(key, expiryPrefix...), expires), row[1:]...)
}

// rowOf returns the row that an expiry row is about, or nil if its key is damaged.
func rowOf(expiryRow []byte) []byte {
	if len(expiryRow) <= expiryHeaderBytes {
		return nil
	}
	return append([]byte{keyspace.Generic}, expiryRow[expiryHeaderBytes:]...)
}

// setRow adds r to b, with its expiry row.
func setRow(b *kv.Batch, row []byte, r Record) {
	b.Set(row, appendRecord(make([]byte, 0, recordHeaderBytes+len(r.Payload)), r))
	if r.Expires != 0 {
		b.Set(expiryRow(row, r.Expires), appendRecord(nil, Record{Expires: r.Expires}))
	}
}

// deleteRow adds to b the removal of a row that holds old.
func deleteRow(b *kv.Batch, row []byte, old *Record) {
	b.Delete(row)
	if old.Expires != 0 {
		b.Delete(expiryRow(row, old.Expires))
	}
}

// garbage is what a write has left of a row's last record.
type garbage struct {
	row       []byte
	size      int
	newSize   int    // of the record that has taken its place
	expiryRow []byte // that is wrong now, nil if none is
}

// garbageOf returns what is left of old, which may be nil, when after has taken its
// place, or nothing has if that is nil.
func garbageOf(row []byte, old, after *Record) garbage {
	g := garbage{row: row}
	if old == nil {
		return g
	}
	g.size = len(row) + recordHeaderBytes + len(old.Payload)
	if after != nil {
		g.newSize = len(row) + recordHeaderBytes + len(after.Payload)
	}
	if after != nil && old.Expires != 0 && old.Expires != after.Expires {
		g.expiryRow = expiryRow(row, old.Expires)
	}
	return g
}

// clean follows w, whose rows are still locked. Expiry rows go here and not with
// the write, since a full disk takes small batches that remove something.
func (s *Store) clean(w *write) {
	var b kv.Batch
	for _, g := range w.left {
		if g.expiryRow != nil {
			b.Delete(g.expiryRow)
		}
		kv.ReportReplaced(s.store.Disk(), g.row, g.size, g.newSize)
	}
	if len(b.Ops()) == 0 {
		return
	}
	if err := w.store.Apply(&b, kv.NoSync); err != nil {
		s.options.Log.Debug("expiry rows stay until they are due", "rows", len(b.Ops()), "error", err)
	}
}
