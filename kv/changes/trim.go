package changes

import (
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

// Limits say how much a log keeps. It may exceed either by an eighth, so that trims are rare.
type Limits struct {
	Age   time.Duration
	Bytes int64
}

// Size returns what the log counts against Limits.Bytes. It reads two rows.
func (l Log) Size(r kv.Reader) (int64, error) {
	h, err := l.Head(r)
	if err != nil || h.Dropped == h.Last {
		return 0, err
	}
	row, err := r.Get(l.appendKey(nil, h.Dropped+1))
	if err != nil {
		return 0, fmt.Errorf("measure a change log: %w", err)
	}
	first, err := decodeChange(h.Dropped+1, row)
	if err != nil {
		return 0, err
	}
	return int64(h.bytes - first.offset), nil
}

// Due reports whether Trim would drop anything. It reads two rows.
func (l Log) Due(r kv.Reader, now time.Time, limits Limits) (bool, error) {
	h, err := l.Head(r)
	if err != nil || h.Dropped == h.Last {
		return h.stale, err
	}
	return l.exceeds(r, h, h.Dropped+1, now, Limits{limits.Age + limits.Age/8, limits.Bytes + limits.Bytes/8})
}

// Trim drops the oldest changes down to the limits, if that is due.
func (l Log) Trim(tx *txn.Tx, now time.Time, limits Limits) error {
	if due, err := l.Due(tx, now, limits); !due {
		return err
	}
	h, err := l.Head(tx)
	if err != nil {
		return err
	}
	if h.stale {
		l.dropStale(tx)
		l.setHead(tx, h)
		return nil
	}
	count := sort.Search(int(h.Last-h.Dropped), func(i int) bool {
		exceeds, failed := l.exceeds(tx, h, h.Dropped+1+uint64(i), now, limits)
		err = errors.Join(err, failed)
		return !exceeds
	})
	if err != nil {
		return err
	}
	l.drop(tx, &h, h.Dropped+uint64(count))
	l.setHead(tx, h)
	return nil
}

// Reset drops all changes and uses up one position, so that every watcher gets ErrTooOld. A
// writer calls it when something changes that it does not log.
func (l Log) Reset(tx *txn.Tx, now time.Time) error {
	h, err := l.writableHead(tx, now)
	if err != nil {
		return err
	}
	h.Last++
	l.drop(tx, &h, h.Last)
	l.setHead(tx, h)
	return nil
}

// exceeds reports whether the change at a position is outside the limits. A damaged one is.
func (l Log) exceeds(r kv.Reader, h Head, position uint64, now time.Time, limits Limits) (bool, error) {
	row, err := r.Get(l.appendKey(nil, position))
	var c Change
	if err == nil {
		c, err = decodeChange(position, row)
	}
	if errors.Is(err, kv.ErrNotFound) || errors.Is(err, kv.ErrCorrupt) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("trim a change log: %w", err)
	}
	return now.Sub(c.Time) > limits.Age || h.bytes-c.offset > uint64(limits.Bytes), nil
}

// dropStale removes the changes from before the origin.
func (l Log) dropStale(tx *txn.Tx) { tx.DeleteRange(l.appendKey(nil, 0), l.appendKey(nil, l.origin)) }

func (l Log) drop(tx *txn.Tx, h *Head, last uint64) {
	tx.DeleteRange(l.appendKey(nil, h.Dropped+1), l.appendKey(nil, last+1))
	h.Dropped = last
}
