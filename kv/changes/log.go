package changes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
)

// ErrTooOld means that the log cannot continue after a position: it has dropped the next
// change, that change is damaged, or the log never had the position.
var ErrTooOld = errors.New("the changes after this position are not kept")

// The rows of a log, numbers big-endian:
//
//	prefix | 'c' | position u64   i64 time in ms, u64 bytes of all changes before, payload
//	prefix | 'h'                  u64 last dropped position, u64 last position, u64 bytes of all changes
const (
	kindChange = 'c'
	kindHead   = 'h'

	changeHeaderBytes = 16
	headBytes         = 24
)

// Log is the changes under one prefix.
type Log struct {
	prefix []byte
	origin uint64
}

// New returns the log whose rows begin with prefix.
func New(prefix []byte) Log { return Log{prefix: slices.Clip(slices.Clone(prefix))} }

// From returns the log of a store with an origin. If the log has not reached the origin, or does
// not exist, it counts as empty and goes on from there.
func (l Log) From(origin txn.Origin) Log { return Log{l.prefix, uint64(origin)} }

// Change is one entry of a log.
type Change struct {
	Position uint64
	Time     time.Time
	Payload  []byte

	offset uint64 // bytes of all changes before it
}

// Head says which changes a log has: those after Dropped, up to Last.
type Head struct {
	Dropped, Last uint64

	bytes uint64
	stale bool // the rows are from before the origin, and have yet to be removed
}

// Head returns the log's present bounds.
func (l Log) Head(r kv.Reader) (Head, error) {
	row, err := r.Get(l.headKey())
	if errors.Is(err, kv.ErrNotFound) {
		return Head{Dropped: l.origin, Last: l.origin}, nil
	}
	if err != nil {
		return Head{}, fmt.Errorf("read the head of a change log: %w", err)
	}
	h, err := decodeHead(row)
	if err == nil && h.Last < l.origin {
		h = Head{Dropped: l.origin, Last: l.origin, bytes: h.bytes, stale: true}
	}
	return h, err
}

// Append adds changes, and returns the position of the last.
func (l Log) Append(tx *txn.Tx, now time.Time, payloads ...[]byte) (uint64, error) {
	h, err := l.writableHead(tx, now)
	if err != nil {
		return 0, err
	}
	var key, row []byte
	for _, payload := range payloads {
		h.Last++
		key = l.appendKey(key[:0], h.Last)
		row = binary.BigEndian.AppendUint64(row[:0], uint64(now.UnixMilli()))
		row = append(binary.BigEndian.AppendUint64(row, h.bytes), payload...)
		tx.Set(key, row)
		h.bytes += uint64(len(key) + len(row))
	}
	l.setHead(tx, h)
	return h.Last, nil
}

// writableHead returns the head. A damaged or lost one must not stop writers: the log then begins
// anew at the clock's microseconds, above every position that it has had.
func (l Log) writableHead(tx *txn.Tx, now time.Time) (Head, error) {
	h, err := l.Head(tx)
	if h.stale {
		l.dropStale(tx)
	} else if err == nil && h.Last == l.origin {
		err = l.checkEmpty(tx)
	}
	if !errors.Is(err, kv.ErrCorrupt) {
		return h, err
	}
	if err := tx.Doubt(l.headKey(), err); err != nil {
		return h, err
	}
	h = Head{Last: max(uint64(txn.OriginAt(now)), l.origin+1)}
	l.drop(tx, &h, h.Last)
	return h, nil
}

// checkEmpty reports damage if a log without a head has changes, as a repair may leave it.
func (l Log) checkEmpty(r kv.Reader) error {
	found, err := kv.Any(r, l.appendKey(nil, 0), l.appendKey(nil, math.MaxUint64))
	if found {
		return fmt.Errorf("%w: a change log has no head", kv.ErrCorrupt)
	}
	return err
}

// Read visits the changes after a position in order, until visit returns false. A payload is
// valid during the call. r has to be a snapshot or a transaction.
func (l Log) Read(r kv.Reader, after uint64, visit func(Change) bool) error {
	h, err := l.Head(r)
	if err != nil {
		return lost(err)
	}
	if err := h.Continues(after); err != nil || after == h.Last {
		return err
	}
	first := l.appendKey(nil, after+1)
	it, err := r.Scan(first, l.appendKey(nil, h.Last+1))
	if err != nil {
		return fmt.Errorf("read changes: %w", err)
	}
	defer it.Close()
	for ok := it.SeekGE(first); after < h.Last; ok = it.Next() {
		after++
		key, row := it.Key(), it.Value()
		if err := it.Err(); err != nil {
			return lost(err)
		}
		if !ok || len(key) != len(first) || binary.BigEndian.Uint64(key[len(key)-8:]) != after {
			return lost(fmt.Errorf("%w: change %d is missing", kv.ErrCorrupt, after))
		}
		change, err := decodeChange(after, row)
		if err != nil {
			return lost(err)
		}
		if !visit(change) {
			break
		}
	}
	return nil
}

// Continues returns ErrTooOld unless the log has every change after a position.
func (h Head) Continues(after uint64) error {
	if after < h.Dropped || after > h.Last {
		return fmt.Errorf("%w: it is %d, and the log continues from %d to %d", ErrTooOld, after, h.Dropped, h.Last)
	}
	return nil
}

// CheckRow reports damage in a row of a log. suffix is its key without the log's prefix.
func CheckRow(suffix, value []byte) (err error) {
	switch {
	case len(suffix) == 1 && suffix[0] == kindHead:
		_, err = decodeHead(value)
	case len(suffix) == 9 && suffix[0] == kindChange:
		_, err = decodeChange(binary.BigEndian.Uint64(suffix[1:]), value)
	default:
		err = fmt.Errorf("%w: %x is no key of a change log", kv.ErrCorrupt, suffix)
	}
	return err
}

// lost tells a reader that meets damage to begin anew.
func lost(err error) error {
	if errors.Is(err, kv.ErrCorrupt) {
		return fmt.Errorf("%w: %w", ErrTooOld, err)
	}
	return err
}

func (l Log) headKey() []byte { return append(l.prefix, kindHead) }

func (l Log) appendKey(dst []byte, position uint64) []byte {
	return keyspace.AppendUint64(append(append(dst, l.prefix...), kindChange), position)
}

func (l Log) setHead(tx *txn.Tx, h Head) {
	row := binary.BigEndian.AppendUint64(make([]byte, 0, headBytes), h.Dropped)
	tx.Set(l.headKey(), binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(row, h.Last), h.bytes))
}

func decodeHead(row []byte) (Head, error) {
	if len(row) == headBytes {
		h := Head{Dropped: binary.BigEndian.Uint64(row), Last: binary.BigEndian.Uint64(row[8:]), bytes: binary.BigEndian.Uint64(row[16:])}
		if h.Dropped <= h.Last {
			return h, nil
		}
	}
	return Head{}, fmt.Errorf("%w: %.32x is no head of a change log", kv.ErrCorrupt, row)
}

func decodeChange(position uint64, row []byte) (Change, error) {
	if len(row) < changeHeaderBytes {
		return Change{}, fmt.Errorf("%w: change %d has %d bytes", kv.ErrCorrupt, position, len(row))
	}
	at := time.UnixMilli(int64(binary.BigEndian.Uint64(row)))
	return Change{position, at, row[changeHeaderBytes:], binary.BigEndian.Uint64(row[8:])}, nil
}
