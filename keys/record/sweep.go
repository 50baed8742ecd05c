package record

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// Swept reports what one step of a sweep did.
type Swept struct {
	// Looked is how many rows it looked at, Removed how many of them had expired.
	Looked, Removed int
	// Round reports that the step reached the end; the next one restarts.
	Round bool
}

const (
	// sweepBytesMax ends a step early where values are large. A step reads through the cache of blocks,
	// so it stays well below the smallest one.
	sweepBytesMax = 8 << 20
	// sweepBatchRows is how many rows are locked and removed together.
	sweepBatchRows = 256

	// After a round Sweep rests so long for each row, and for each restBytes of values, up to restMax.
	restPerRow = 100 * time.Millisecond
	restBytes  = 1 << 10
	restMax    = 24 * time.Hour
)

// sweepRound is the present round of Sweep, or the last one.
type sweepRound struct {
	rest  time.Duration // that it has earned
	ended time.Time     // zero until it has
}

// SweepDue removes up to max rows that have expired at now, in the order in which they
// did; Round reports that no other is due. It finds them by their expiry rows, however
// many others live.
//
// The removals of both sweeps need no fsync: an expired row that comes back after a
// crash is still expired. Of several nodes only that sweeps whose turn it is to write.
func (s *Store) SweepDue(ctx context.Context, now time.Time, max int) (Swept, error) {
	if s.replicated != nil && !s.replicated.Leads() {
		return Swept{Round: true}, nil
	}
	s.sweepMu.Lock()
	defer s.sweepMu.Unlock()
	if s.dueFrom == nil {
		s.dueFrom = expiryPrefix
	}
	var did Swept
	var due [][]byte
	upper := keyspace.AppendInt64(bytes.Clone(expiryPrefix), now.UnixMilli()+1)
	next, err := s.walk(ctx, s.dueFrom, upper, func(key, _ []byte) bool {
		due = append(due, bytes.Clone(key))
		return len(due) < max
	})
	did.Looked, did.Round = len(due), next == nil
	if err == nil {
		did.Removed, err = s.remove(ctx, due, now)
	}
	if err != nil {
		return did, fmt.Errorf("sweep expired rows: %w", err)
	}
	if len(due) > 0 {
		s.dueFrom = due[len(due)-1] // those before it are gone, and take time to pass over
	}
	return did, nil
}

// Sweep removes rows that have expired at now, also those without an expiry row, which
// older versions wrote. A step looks at up to max rows and resumes where the last one
// ended, so that a job may spread the work.
func (s *Store) Sweep(ctx context.Context, now time.Time, max int) (Swept, error) {
	if s.replicated != nil && !s.replicated.Leads() {
		return Swept{Round: true}, nil
	}
	s.sweepMu.Lock()
	defer s.sweepMu.Unlock()
	if s.sweepAt == nil {
		s.sweepAt = firstRow
		s.round = sweepRound{}
	}
	s.dueFrom = nil // a clock that was set back has made expiry rows before it
	var did Swept
	var expired [][]byte
	size := 0
	next, err := s.walk(ctx, s.sweepAt, keyspace.PrefixEnd([]byte{keyspace.Generic}), func(key, value []byte) bool {
		did.Looked++
		size += len(value)
		// A damaged row is kept: reading it reports the damage.
		if r, err := decodeRecord(value); err == nil && r.expired(now) {
			expired = append(expired, expiryRow(key, r.Expires))
		}
		return did.Looked < max && size < sweepBytesMax
	})
	if err == nil {
		did.Removed, err = s.remove(ctx, expired, now)
	}
	if err != nil {
		return did, fmt.Errorf("sweep keyspaces: %w", err)
	}
	s.sweepAt, did.Round = next, next == nil
	s.round.rest = min(s.round.rest+time.Duration(did.Looked+size/restBytes)*restPerRow, restMax)
	if did.Round {
		s.round.ended = now
	}
	return did, nil
}

// SweepRests reports whether a job should leave out Sweep, because a round has ended lately. The rest grows with
// the store, so that an idle node reads next to nothing. In its place, SweepDue begins at the first expiry row again.
func (s *Store) SweepRests(now time.Time) bool {
	s.sweepMu.Lock()
	defer s.sweepMu.Unlock()
	rests := now.Sub(s.round.ended).Abs() < s.round.rest
	if rests {
		s.dueFrom = nil
	}
	return rests
}

// walk visits the rows in [from, upper) until visit returns false, and returns where to
// resume, or nil at the end. It steps over what cannot be read.
func (s *Store) walk(ctx context.Context, from, upper []byte, visit func(key, value []byte) bool) (next []byte, err error) {
	before := from // the damage
	for leaps := 0; ; leaps++ {
		reached, next, err := s.walkWhole(ctx, from, upper, visit)
		if !errors.Is(err, kv.ErrCorrupt) {
			return next, err
		}
		if reached != nil {
			before, leaps = reached, 0
		}
		behind := kv.BehindDamage(err)
		if bytes.Compare(behind, from) <= 0 { // the store does not know how far it goes
			behind = leap(before, leaps)
		}
		if from = behind; from == nil || bytes.Compare(from, upper) >= 0 {
			return nil, nil
		}
	}
}

// walkWhole is walk up to the first row that cannot be read; reached is the last one
// before it, nil if there is none.
func (s *Store) walkWhole(ctx context.Context, from, upper []byte, visit func(key, value []byte) bool) (reached, next []byte, err error) {
	it, err := s.store.Scan(from, upper)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.SeekGE(from); ok; ok = it.Next() {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		value := it.Value()
		if it.Err() != nil {
			break
		}
		reached = append(reached[:0], it.Key()...)
		if !visit(reached, value) {
			return nil, append(reached, 0), nil
		}
	}
	return reached, nil, it.Err()
}

// leapBytesMax is how much of a key is varied to get behind damage.
const leapBytesMax = 24

// leap returns a key above all that share all but the last bytes of from, one byte less
// each time, or nil.
func leap(from []byte, times int) []byte {
	n := min(len(from), leapBytesMax) - times
	if n < 1 {
		return nil
	}
	return keyspace.PrefixEnd(from[:n])
}

// remove removes expiry rows that are due, and the rows that they are about, unless
// those were written again meanwhile.
func (s *Store) remove(ctx context.Context, due [][]byte, now time.Time) (removed int, err error) {
	for len(due) > 0 {
		if err := ctx.Err(); err != nil {
			return removed, err
		}
		some := due[:min(len(due), sweepBatchRows)]
		due = due[len(some):]
		n, err := s.removeTogether(ctx, some, now)
		removed += n
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

func (s *Store) removeTogether(ctx context.Context, due [][]byte, now time.Time) (removed int, err error) {
	// A prepared transaction may wait for long. The next round finds what it has locked.
	due = slices.DeleteFunc(slices.Clone(due), func(key []byte) bool { return s.options.Prepared.Locks(rowOf(key)) })
	rows := make([][]byte, 0, len(due))
	for _, key := range due {
		if row := rowOf(key); row != nil {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, bytes.Compare)
	rows = slices.CompactFunc(rows, bytes.Equal) // a row may have several expiry rows
	w, err := s.begin(ctx, rows, nil)
	if err != nil {
		return 0, err
	}
	defer w.end()
	rows = slices.DeleteFunc(rows, s.elsewhere)
	for _, key := range due {
		if row := rowOf(key); !s.elsewhere(row) || isAbsent(w.store, row) {
			w.batch.Delete(key)
		}
	}
	for _, row := range rows {
		_, stale, err := present(w.store.Get, row, now)
		switch {
		case errors.Is(err, kv.ErrCorrupt): // the row is kept: reading it reports the damage
		case err != nil:
			return 0, err
		case stale != nil:
			w.batch.Delete(row)
			w.changed(row, stale, nil, Expired)
		}
	}
	err = s.commit(ctx, w, kv.NoSync)
	if errors.Is(err, kv.ErrNotLeader) {
		return 0, nil // they are another node's now
	}
	if err != nil {
		return 0, err
	}
	return len(w.left), nil
}

// elsewhere reports whether a row is of a key that this shard does not serve.
func (s *Store) elsewhere(row []byte) bool {
	if s.options.Units == nil || row == nil {
		return false
	}
	name, key, err := keyspace.CutString(row[1:])
	return err == nil && s.options.Units.Get(Keyspace{name: name}.Unit()).Key(key) != nil
}

// isAbsent reports whether a row is gone, as after a move. Its expiry row may have outlived it.
func isAbsent(r kv.Reader, row []byte) bool {
	_, err := r.Get(row)
	return errors.Is(err, kv.ErrNotFound)
}
