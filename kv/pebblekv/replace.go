package pebblekv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
)

// replacements tell snapshots that they have lost rows: the engine cuts a span out of them too.
type replacements struct {
	mu     sync.Mutex    // one Replace at a time
	number atomic.Uint64 // of those that have ended
	// last has, by first byte, the number of the last one; the highest number while one runs.
	last [256]atomic.Uint64
}

// Replace implements kv.Replacer. A damaged table that lies inside the span leaves the store. If
// one is damaged where it would be cut, Replace reports it and fails with kv.ErrCorrupt.
func (s *Store) Replace(ctx context.Context, lower, upper []byte, tables []kv.Table) error {
	if err := s.enter("replace"); err != nil {
		return err
	}
	defer s.leave()
	if len(lower) == 0 || bytes.Compare(lower, upper) >= 0 {
		return errors.New("replace: the span is empty or has no bound")
	}
	paths, spans, err := s.finished(tables)
	if err != nil {
		return fmt.Errorf("replace: %w", err)
	}
	if err := errors.Join(ctx.Err(), s.syncBefore()); err != nil {
		return wrap("replace", err)
	}
	span := pebble.KeyRange{Start: lower, End: upper}
	cuts := []pebble.KeyRange{span}
	for _, one := range spans {
		if bytes.Compare(one.Start, lower) < 0 || bytes.Compare(one.End, upper) > 0 {
			cuts = append(cuts, one)
		}
	}
	if err := s.readEdges(ctx, cuts...); err != nil {
		return wrap("replace", err)
	}
	defer s.damage.replaced.begin(lower, upper)()
	s.copying.RLock()
	defer s.copying.RUnlock()
	s.excising.Add(1)
	defer s.excising.Add(-1)
	if _, err := s.db.IngestAndExcise(ctx, paths, nil, nil, span); err != nil {
		return wrap("replace", err)
	}
	ingested(tables)
	return nil
}

func (r *replacements) begin(lower, upper []byte) (end func()) {
	r.mu.Lock()
	set := func(n uint64) {
		for first, last := firstBytes(lower, upper); first <= last; first++ {
			r.last[first].Store(n)
		}
	}
	set(math.MaxUint64)
	return func() {
		set(r.number.Add(1))
		r.mu.Unlock()
	}
}

// since reports whether rows with a first byte in [first, last] were replaced after so many
// replacements had ended.
func (r *replacements) since(number uint64, first, last int) bool {
	for ; first <= last; first++ {
		if r.last[first].Load() > number {
			return true
		}
	}
	return false
}

// await is since for a read of the present rows, and waits for a replacement that runs. The
// engine removes the old rows a moment before it shows the new ones, so after true the caller
// has to read again.
func (r *replacements) await(number uint64, first, last int) bool {
	if !r.since(number, first, last) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return true
}

// firstBytes returns the range of the first bytes of the keys in [lower, upper).
func firstBytes(lower, upper []byte) (first, last int) {
	if len(lower) > 0 {
		first = int(lower[0])
	}
	switch len(upper) {
	case 0:
		return first, math.MaxUint8
	case 1:
		return first, int(upper[0]) - 1
	}
	return first, int(upper[0])
}

// outdated is asked after a read of key: a replacement may have begun during it.
func (n *snapshot) outdated(key []byte) bool {
	return len(key) > 0 && n.store.damage.replaced.since(n.replacements, int(key[0]), int(key[0]))
}
