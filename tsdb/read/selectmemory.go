package read

import (
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// rankedMin is above how many series the index sorts faster than a comparison of their labels.
const rankedMin = 8192

// selectMemory adds the series in memory that satisfy ms, which text stands for, and may have
// samples in [mint, maxt].
func (b *selectionBuilder) selectMemory(mint, maxt int64, ms []*labels.Matcher, text string) error {
	epochs := b.q.memory(mint, maxt)
	if b.want.limit > 0 && len(epochs) > 0 {
		query := b.q.memoryQuery(epochs, mint, maxt, ms)
		query.Limit = b.want.limit
		query.Ended = b.ctx.Err
		if b.lasts != nil {
			query.InRange = b.lastingOnly(query.InRange)
		}
		if refs, ok := b.q.storage.Series.First(query); ok {
			return b.addSorted(refs)
		}
	}
	return b.addMemory(b.q.matching(epochs, mint, maxt, index.PrepareUntil(b.ctx.Err, ms)), text)
}

// memoryQuery asks for the series that satisfy ms and may have samples in [mint, maxt] of epochs.
func (q *Querier) memoryQuery(epochs []*view.Epoch, mint, maxt int64, ms []*labels.Matcher) index.LabelQuery {
	return index.LabelQuery{Tenant: q.tenant, Matchers: ms, Since: uint32(epochs[0].ID), InRange: func(refs []index.Ref, marked []bool) {
		for _, e := range slices.Backward(epochs) {
			e.MarkOverlapping(refs, mint, maxt, marked)
		}
	}}
}

// lastingOnly returns a function that marks what mark does, but for series that have expired.
func (b *selectionBuilder) lastingOnly(mark func([]index.Ref, []bool)) func([]index.Ref, []bool) {
	return func(refs []index.Ref, marked []bool) {
		mark(refs, marked)
		var ls series.Labels
		for i, ref := range refs {
			if marked[i] {
				ls = b.q.storage.Series.AppendLabels(ls[:0], ref)
				marked[i] = b.lasts(ls)
			}
		}
	}
}

// addSorted adds series in memory that are in label order.
func (b *selectionBuilder) addSorted(refs []index.Ref) error {
	if b.lasts == nil {
		refs = firstOf(refs, b.want.limit)
	}
	b.join.refs = refs
	b.add(cursor{reader: inMemory, stream: &labelStream{unread: len(refs), refs: refs}, borrowed: true}, len(refs))
	return b.memory.Borrow(int64(len(refs)) * ordinalBytes)
}

// addMemory adds series in memory that text selects. The cache keeps their order, and the labels of a small selection.
func (b *selectionBuilder) addMemory(matched []index.Ref, text string) error {
	from, tenant := b.q.storage, b.q.tenant
	if len(matched) == 0 {
		return nil
	}
	if err := b.expect(len(matched)); err != nil {
		return err
	}
	freed := from.Series.Freed()
	found := from.Facts.Found(tenant, text)
	if found == nil || found.Freed != freed || !slices.Equal(found.Matched, matched) {
		var err error
		if found, err = b.sortMemory(slices.Clone(matched)); err != nil {
			return err
		}
		if found.Labels != nil || from.Facts.KeepsOrder(len(matched)) {
			found.Matched, found.Freed = slices.Clone(matched), freed
			from.Facts.KeepFound(tenant, text, found)
		}
	}
	if found.Labels == nil {
		return b.addSorted(found.Refs)
	}
	b.addFound(found)
	return nil
}

// sortMemory puts series in memory into label order. The result has their labels if those may be kept.
func (b *selectionBuilder) sortMemory(refs []index.Ref) (*block.Found, error) {
	keeps := b.q.storage.Facts.KeepsSelection(len(refs))
	ranks := !keeps || len(refs) > rankedMin
	if ranks {
		if err := b.sortRefs(refs); err != nil {
			return nil, err
		}
	}
	if keeps {
		before := b.memory.Held()
		if found, err := b.listMemory(refs); !errors.Is(err, errLarge) {
			return found, err
		}
		b.memory.ShrinkTo(before)
	}
	if ranks {
		return &block.Found{Refs: refs}, nil
	}
	return &block.Found{Refs: refs}, b.sortRefs(refs)
}

// sortRefs puts series in memory into the order of their labels.
func (b *selectionBuilder) sortRefs(refs []index.Ref) error {
	bytes := int64(len(refs)) * sortBytes
	defer b.memory.Return(bytes)
	if err := b.memory.Borrow(bytes); err != nil {
		return err
	}
	b.q.storage.Series.SortByLabels(refs)
	return nil
}

// matching returns the series that satisfy ms and may have samples in [mint, maxt] of
// epochs.
func (q *Querier) matching(epochs []*view.Epoch, mint, maxt int64, ms []index.Matcher) []index.Ref {
	if len(epochs) == 0 {
		return nil
	}
	return overlapping(epochs, q.storage.Series.MatchPrepared(q.tenant, ms, uint32(epochs[0].ID), nil), mint, maxt)
}

// overlapping returns those of refs that may have samples in [mint, maxt] of epochs, in
// the same memory.
func overlapping(epochs []*view.Epoch, refs []index.Ref, mint, maxt int64) []index.Ref {
	keep := make([]bool, len(refs))
	// The open epoch has what is active.
	for _, e := range slices.Backward(epochs) {
		e.MarkOverlapping(refs, mint, maxt, keep)
	}
	kept := refs[:0]
	for i, ref := range refs {
		if keep[i] {
			kept = append(kept, ref)
		}
	}
	return kept
}
