package read

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// chargeSeries is after how many series the budget and the context are looked at.
const chargeSeries = 128

// labelList holds all label sets that one place has for a small selection. A cache may keep them.
type labelList struct {
	builder *selectionBuilder
	arena   labelArena
	// expected is how many sets will come, or 0 if that is unknown.
	expected int
	sets     []labels.Labels
	ids      []uint32 // ordinals, or references in memory
}

// add copies a label set, and charges for it. It returns errLarge if the list does not fit.
func (l *labelList) add(id uint32, ls series.Labels) error {
	b, bytes := l.builder, listedBytes+labelBytes(len(ls))
	if len(l.sets) == 0 {
		if b.exceeds(int64(l.expected) * bytes) { // The others will be alike, so none of them is read in vain.
			return errLarge
		}
		l.sets, l.ids = make([]labels.Labels, 0, l.expected), make([]uint32, 0, l.expected)
	}
	if err := b.hold(bytes); err != nil {
		return err
	}
	set, err := l.arena.decode(ls)
	if err != nil {
		return err
	}
	l.sets, l.ids = append(l.sets, set), append(l.ids, id)
	if len(l.sets)%chargeSeries == 0 {
		return b.ctx.Err()
	}
	return nil
}

// listStored lists the series of a generation that satisfy pending, in label order. After damage it returns the rest.
func (b *selectionBuilder) listStored(reader int, ordinals []uint32, pending []index.Matcher) (*block.Selected, error) {
	r, list := &b.q.readers[reader], labelList{builder: b}
	if len(pending) == 0 {
		list.expected = len(ordinals)
	}
	err := r.Labels(ordinals, func(i int, ls series.Labels) error {
		if !block.Accepts(pending, ls) {
			return nil
		}
		return list.add(ordinals[i], ls)
	})
	return list.sorted(r.Sealed()), err
}

// listMemory lists series in memory. The result has their references and labels, in label order.
func (b *selectionBuilder) listMemory(refs []index.Ref) (*block.Found, error) {
	list := labelList{builder: b, expected: len(refs)}
	err := b.q.storage.Series.EachLabels(refs, func(i int, ls series.Labels) error { return list.add(uint32(refs[i]), ls) })
	if err != nil {
		return nil, err
	}
	sorted := list.sorted(false)
	found := &block.Found{Labels: sorted.Labels, Refs: make([]index.Ref, len(sorted.Ordinals))}
	for i, id := range sorted.Ordinals {
		found.Refs[i] = index.Ref(id)
	}
	return found, nil
}

// sorted puts the list into label order, and returns it.
func (l *labelList) sorted(sealed bool) *block.Selected {
	distinct := new(labelSorter).sort(l.sets, l.ids, sealed)
	return &block.Selected{Ordinals: slices.Clip(l.ids), Labels: slices.Clip(l.sets), Distinct: distinct}
}

// addListed adds a cursor over all series of a generation's list.
func (b *selectionBuilder) addListed(reader int, list *block.Selected) {
	b.add(listCursor(reader, list), len(list.Ordinals))
}

// addFound adds a cursor over series in memory whose labels are at hand.
func (b *selectionBuilder) addFound(found *block.Found) {
	b.join.refs = found.Refs
	b.add(cursor{reader: inMemory, sets: found.Labels, refs: found.Refs}, len(found.Refs))
}

func listCursor(reader int, list *block.Selected) cursor {
	return cursor{reader: int32(reader), sets: list.Labels, ordinals: list.Ordinals, newest: list.Newest, repeats: !list.Distinct}
}
