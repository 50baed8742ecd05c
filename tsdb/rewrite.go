package tsdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// A damaged table has to leave the store: compactions would fail on it for good, and so would every
// copy of the store. It may also hold rows of sound partitions. So DamagedIn finds the partitions
// that it costs, the caller replaces or hides them, and RewriteRows writes all others anew.

// DamagedIn reads the rows in [lower, upper), and returns the partitions that cannot be read there,
// also those that no view has. It drops the months that have rows there.
func (u *upkeep) DamagedIn(ctx context.Context, lower, upper []byte) (damaged []PartitionKey, err error) {
	err = u.dropMonths(func(id block.ID) bool { return clip(id, lower, upper) != nil })
	if err != nil {
		return nil, err
	}
	v, err := u.current.Acquire()
	if err != nil {
		return nil, err
	}
	v = u.current.WithoutEpochs(v, v.Generations, v.Derived)
	defer u.current.Release(v)
	ids := slices.DeleteFunc(u.stored.StillUnreadable(), block.ID.IsMonth)
	for _, g := range slices.Concat(v.All(), u.allHidden()) {
		ids = append(ids, g.ID)
	}
	for _, id := range ids {
		span := clip(id, lower, upper)
		if span == nil || slices.Contains(damaged, keyOf(id)) {
			continue
		}
		err := span.visit(u.store, func(_, _ []byte) error { return ctx.Err() })
		if unreadable(err) {
			damaged = append(damaged, keyOf(id))
		} else if err != nil {
			return nil, fmt.Errorf("read %s: %w", id, err)
		}
	}
	return damaged, nil
}

// allHidden returns the generations of the hidden partitions.
func (u *upkeep) allHidden() (all []*view.Generation) {
	u.hiddenMu.Lock()
	defer u.hiddenMu.Unlock()
	for _, list := range u.hidden {
		all = append(all, list...)
	}
	return all
}

// rowSpan is rows of one generation.
type rowSpan struct {
	lower, upper []byte
	lossy        bool // no reader misses what cannot be read of it
}

// clip returns the rows that a generation has in [lower, upper), nil if there are none.
func clip(id block.ID, lower, upper []byte) *rowSpan {
	from, to := id.Span()
	s := &rowSpan{lower: slices.MaxFunc([][]byte{from, lower}, bytes.Compare), upper: slices.MinFunc([][]byte{to, upper}, bytes.Compare)}
	if bytes.Compare(s.lower, s.upper) >= 0 {
		return nil
	}
	return s
}

func (s *rowSpan) visit(store kv.Reader, visit func(key, value []byte) error) error {
	if s.lossy {
		var failed error
		err := kv.Walk(store, s.lower, s.upper, func([]byte, error) {}, func(key, value []byte) bool {
			failed = visit(key, value)
			return failed == nil
		})
		if unreadable(err) {
			return failed
		}
		return errors.Join(err, failed)
	}
	it, err := store.Scan(s.lower, s.upper)
	if err != nil {
		return err
	}
	return errors.Join(visitRows(it, s.lower, visit), it.Close())
}

// RewriteRows writes the rows of partitions in [lower, upper) into new tables, and takes the old
// ones out of the store. Of hidden partitions it keeps what can be read. Any other damage makes it
// fail without a change. Flushes wait meanwhile.
func (u *upkeep) RewriteRows(ctx context.Context, lower, upper []byte) error {
	store, ok := u.store.(kv.Replacer)
	if !ok {
		return fmt.Errorf("rewrite rows: the store %T cannot replace a span", u.store)
	}
	u.sealMu.Lock() // nobody has stored rows that the view does not list yet
	defer u.sealMu.Unlock()
	return await(ctx, "queries still read rows that were dropped or hidden", func() (bool, error) {
		u.flushMu.Lock()
		defer u.flushMu.Unlock()
		u.dropMu.Lock()
		defer u.dropMu.Unlock()
		if u.unsettled || u.current.Lingering() {
			return false, nil
		}
		return true, u.rewriteLocked(ctx, store, lower, upper)
	})
}

func (u *upkeep) rewriteLocked(ctx context.Context, store kv.Replacer, lower, upper []byte) error {
	spans, err := u.spansIn(lower, upper)
	if err != nil {
		return err
	}
	w := block.NewWriter(store)
	defer w.Abandon()
	for _, span := range spans {
		err := span.visit(u.store, func(key, value []byte) error { return errors.Join(ctx.Err(), w.Set(key, value)) })
		if err != nil {
			return fmt.Errorf("rewrite rows: %w", err)
		}
	}
	tables, err := w.Tables()
	if err != nil {
		return fmt.Errorf("rewrite rows: %w", err)
	}
	return store.Replace(ctx, lower, upper, tables)
}

// spansIn returns the rows in [lower, upper) that have to stay, in key order.
func (u *upkeep) spansIn(lower, upper []byte) (spans []*rowSpan, err error) {
	add := func(id block.ID, lossy bool) {
		if span := clip(id, lower, upper); span != nil {
			span.lossy = lossy
			spans = append(spans, span)
		}
	}
	addAll := func(list []*view.Generation, lossy bool) {
		for _, g := range list {
			add(g.ID, lossy)
		}
	}
	v, err := u.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer u.current.Release(v)
	addAll(v.All(), false)
	for _, m := range v.Months {
		add(m.ID, false)
	}
	for _, id := range u.stored.StillUnreadable() {
		add(id, true)
	}
	for _, id := range u.moves.stage().ids() {
		add(id, false)
	}
	addAll(u.allHidden(), true)
	slices.SortFunc(spans, func(a, b *rowSpan) int { return bytes.Compare(a.lower, b.lower) })
	return spans, nil
}
