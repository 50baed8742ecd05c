package pebblekv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/varve-db/varve/internal/fields"
)

// readRecords calls visit with each record of a log that is whole, be it behind damage.
// A record is valid until visit returns. Where something readable follows, lost is told
// the offsets between which nothing is, in a MANIFEST also at its end; they are the same
// where one changed byte was put right.
func (k logKind) readRecords(r io.Reader, visit func(record []byte), lost func(from, to int64)) error {
	block := make([]byte, logBlockBytes)
	var record []byte
	open := false       // record has the first chunks of one
	damage := int64(-1) // where it began
	noise := false      // there is more than zeros since
	for base := int64(0); ; base += logBlockBytes {
		n, err := io.ReadFull(r, block)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		for at := 0; at < n; {
			rest := block[at:n]
			c, ok := k.readChunk(rest)
			if !ok {
				if k.closed(rest) {
					if damage >= 0 {
						lost(damage, base+int64(at))
					}
					return nil
				}
				if k.padding(rest) {
					break
				}
				if damage < 0 && k.mendChunk(rest) {
					lost(base+int64(at), base+int64(at))
					continue
				}
				if damage < 0 {
					damage, noise = base+int64(at), false
				}
				noise = noise || rest[0] != 0
				open = false
				at++ // the next chunk may begin at every offset
				continue
			}
			if damage >= 0 {
				lost(damage, base+int64(at))
				damage = -1
			}
			class, position := (rest[6]-1)/4, (rest[6]-1)%4 // whole, first, middle, last
			payload := rest[[]int{7, 11, 19}[class]:c.size]
			switch {
			case position == 0:
				visit(payload)
			case position == 1:
				record, open = append(record[:0], payload...), true
			case open:
				record = append(record, payload...)
				if position == 3 {
					visit(record)
				}
			}
			open = open && (position == 1 || position == 2)
			at += c.size
		}
		if n < logBlockBytes {
			if k.manifest && damage >= 0 && noise { // in a log it is what a crash tore
				lost(damage, base+int64(n))
			}
			return nil
		}
	}
}

// inventory is what the readable records of a MANIFEST say of the folder's files.
type inventory struct {
	tables    map[uint64]shownTable // in use, by their numbers
	gone      map[uint64]bool       // files that are not in use any more
	oldestLog uint64                // those before it are in tables
	damaged   bool                  // it does not know all
}

// shownTable is a table as the engine uses it: a file, or a part of one.
type shownTable struct {
	file     uint64
	part     bool
	from, to []byte // the first and the last key of a part
	end      []byte // the first key behind it. That is to, if it ends with a deleted range.
	sequence uint64 // of all rows, as in tables that were ingested
	fixed    bool   // there is such a one
}

// The fields of a MANIFEST's record, an edit of the list of files. Each begins with one
// of these numbers; a table's own optional fields are ended by 1.
const (
	editComparer       = 1
	editOldestLog      = 2
	editNextFile       = 3
	editLastSequence   = 4
	editCompacted      = 5
	editTableGone      = 6
	editNextLog        = 9
	editNewTable       = 103
	editNewRanges      = 104 // a table with range keys
	editFileShared     = 105 // by tables that show parts of it
	editFileGone       = 106
	editTableFieldsEnd = 1
	editTableShows     = 66 // the file of which it shows a part
	editTableBlobs     = 69
)

// read takes an edit.
func (v *inventory) read(edit []byte) {
	r := fields.New(edit)
	text := func() { r.Take(r.Uvarint()) }
	for r.Len() > 0 {
		switch r.Uvarint() {
		case editComparer:
			text()
		case editOldestLog:
			v.oldestLog = max(v.oldestLog, r.Uvarint())
		case editNextFile, editLastSequence, editNextLog:
			r.Uvarint()
		case editCompacted:
			r.Uvarint()
			text()
		case editTableGone:
			r.Uvarint()
			table := r.Uvarint()
			delete(v.tables, table)
			v.gone[table] = true
		case editNewTable:
			v.readTable(&r)
		case editFileShared:
			delete(v.gone, r.Uvarint())
			r.Uvarint()
		case editFileGone:
			v.gone[r.Uvarint()] = true
		default:
			r.Fail() // Varve writes no others
		}
	}
	v.damaged = v.damaged || r.Bad()
}

func (v *inventory) readTable(r *fields.Reader) {
	r.Uvarint() // level
	number := r.Uvarint()
	t := shownTable{file: number}
	r.Uvarint() // size
	t.from, _ = userKey(r)
	t.to, t.end = userKey(r)
	first, last := r.Uvarint(), r.Uvarint()
	t.sequence, t.fixed = first, first == last
	for !r.Bad() {
		switch r.Uvarint() {
		case editTableFieldsEnd:
			delete(v.gone, t.file) // it moved to another level
			v.tables[number] = t
			return
		case editTableShows:
			t.file, t.part = r.Uvarint(), true
		case editTableBlobs:
			r.Uvarint()
			for range r.Count(2) {
				r.Uvarint()
				r.Uvarint()
			}
		default:
			r.Take(r.Uvarint())
		}
	}
}

// userKey reads a key, behind which there are 8 bytes for its version.
// End is the first key that it excludes as an upper bound.
func userKey(r *fields.Reader) (key, end []byte) {
	const exclusive = "\xff\xff\xff\xff\xff\xff\xff" // the highest sequence number
	whole := r.Take(r.Uvarint())
	key = slices.Clone(whole[:max(len(whole)-8, 0)])
	if bytes.HasSuffix(whole, []byte(exclusive)) {
		return key, key
	}
	return key, append(slices.Clip(key), 0)
}

// rowKind is what a row of a table or a log does.
type rowKind uint8

const (
	rowSet rowKind = iota
	rowDelete
)

// row is a version of a key.
type row struct {
	key, value []byte
	sequence   uint64
	kind       rowKind
}

// newestFirst orders rows by key, versions of one from the newest on.
func newestFirst(a, b *row) int {
	return cmp.Or(slices.Compare(a.key, b.key), cmp.Compare(b.sequence, a.sequence))
}

// kindOf returns what an engine's kind of key does, and false if it is of no row.
func kindOf(kind pebble.InternalKeyKind) (rowKind, bool) {
	switch kind {
	case pebble.InternalKeyKindSet, pebble.InternalKeyKindSetWithDelete:
		return rowSet, true
	case pebble.InternalKeyKindDelete, pebble.InternalKeyKindSingleDelete, pebble.InternalKeyKindDeleteSized:
		return rowDelete, true
	}
	return 0, false
}

// deletedSpan is a range of keys that was deleted.
type deletedSpan struct {
	from, to []byte
	sequence uint64
}

// loggedRows are the writes that logs hold.
type loggedRows struct {
	rows    []row
	deleted []deletedSpan
	tables  []shownTable // that are part of the store since, whole
	// bad is how many batches did not make sense.
	bad int
}

// add takes a batch, whose bytes are copied.
func (l *loggedRows) add(batch []byte) {
	batch = slices.Clone(batch)
	header, ok := batchrepr.ReadHeader(batch)
	if !ok {
		l.bad++
		return
	}
	sequence := uint64(header.SeqNum)
	entries := batchrepr.Read(batch)
	for {
		kind, key, value, ok, err := entries.Next()
		if err != nil {
			l.bad++
		}
		if err != nil || !ok {
			return
		}
		if kind == pebble.InternalKeyKindLogData {
			continue // it has no number
		}
		if does, ok := kindOf(kind); ok {
			l.rows = append(l.rows, row{key: key, value: value, sequence: sequence, kind: does})
		} else if kind == pebble.InternalKeyKindRangeDelete || kind == pebble.InternalKeyKindExcise {
			l.deleted = append(l.deleted, deletedSpan{key, value, sequence})
		} else if kind == pebble.InternalKeyKindIngestSST {
			file, _ := binary.Uvarint(key)
			l.tables = append(l.tables, shownTable{file: file, sequence: sequence, fixed: true})
		}
		sequence++
	}
}
