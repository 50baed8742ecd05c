package read

import (
	"encoding/binary"
	"errors"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// activity returns which series of a generation have samples in [mint, maxt], nil for all.
func (q *Querier) activity(r *generationReader, mint, maxt int64) *block.Activity {
	return r.Activity(r.flushes, mint, maxt, q.storage.Facts, q.storage.Times)
}

// addReader adds the series of a generation that are active; text stands for ms. Only
// these are charged to the budget.
//
// A small selection of a sealed generation is kept whole, and filtered for each range.
// Others are filtered before their labels are read.
func (b *selectionBuilder) addReader(reader int, ms []index.Matcher, text string) error {
	r := &b.q.readers[reader]
	hidden, suffix := b.hiddenIn(r)
	text += suffix
	if kept := r.Selected(text); kept != nil && !b.exceedsLimit(len(kept.Ordinals)) {
		return b.addKept(reader, kept, b.activity)
	}
	if kept := b.keptFirst(reader, text); kept != nil {
		return b.addKept(reader, kept, nil)
	}
	found, pending, err := r.MatchWithout(ms, hidden)
	if err != nil {
		return err
	}
	if b.exceedsLimit(int(found.GetCardinality())) {
		ordinals, err := b.firstOrdinals(r, found, pending)
		if err == nil {
			return b.addFirst(reader, ordinals, text)
		}
		if !block.IsDamage(err) && !errors.Is(err, errLarge) { // Otherwise the merge stops at the limit.
			return err
		}
	}
	if r.Keeps(int(found.GetCardinality())) {
		if err := b.keep(reader, found.ToArray(), pending, text); !errors.Is(err, errLarge) {
			return err
		}
	}
	return b.addActive(reader, found, pending, text)
}

// addActive adds those of the found series that have samples in the range and satisfy pending.
func (b *selectionBuilder) addActive(reader int, found *roaring.Bitmap, pending []index.Matcher, text string) error {
	r := &b.q.readers[reader]
	active, err := b.activity.Active(b.ctx, found)
	if err != nil || active.IsEmpty() {
		return err
	}
	if len(pending) == 0 {
		if err := b.expect(r.Distinct(active)); err != nil {
			return err
		}
	}
	if r.Keeps(int(active.GetCardinality())) {
		ordinals := active.ToArray()
		text += ordinalsName(ordinals) // All ranges that leave the same series share a kept selection.
		if kept := r.Selected(text); kept != nil {
			return b.addKept(reader, kept, nil)
		}
		if err := b.keep(reader, ordinals, pending, text); !errors.Is(err, errLarge) {
			return err
		}
	}
	if active, err = b.withoutTwins(reader, active); err != nil || active.IsEmpty() {
		return err
	}
	return b.addStreams(reader, active, pending)
}

// addStreams adds cursors that read the label sets of some series a few at a time.
func (b *selectionBuilder) addStreams(reader int, among *roaring.Bitmap, pending []index.Matcher) error {
	r := &b.q.readers[reader]
	strands, err := r.Strands(among)
	if block.IsDamage(err) { // The label sets may be whole, but their order is unknown.
		strands = []block.Strand{{Ordinals: among, Floor: func(series.Labels) series.Labels { return nil }}}
	} else if err != nil {
		return err
	}
	var bytes uint64
	for _, s := range strands {
		c := storedCursor(int32(reader), s, pending)
		c.stream.divisible = r.Sealed() && err == nil
		b.add(c, c.stream.unread)
		bytes += s.Ordinals.GetSizeInBytes()
	}
	return b.memory.Borrow(int64(bytes))
}

// firstOrdinals finds the first series of a generation. The search holds twice the limit.
func (b *selectionBuilder) firstOrdinals(r *generationReader, found *roaring.Bitmap, pending []index.Matcher) ([]uint32, error) {
	defer b.memory.ShrinkTo(b.memory.Held())
	if err := b.hold(2 * int64(b.want.limit) * typicalBytes); err != nil {
		return nil, err
	}
	accept := func(ls series.Labels) bool { return block.Accepts(pending, ls) && (b.lasts == nil || b.lasts(ls)) }
	return r.First(b.ctx, block.FirstQuery{Among: found, Activity: b.activity, Accept: accept, Limit: b.want.limit})
}

// exceedsLimit reports whether it pays to look for the first of n series rather than to list all.
func (b *selectionBuilder) exceedsLimit(n int) bool { return b.want.limit > 0 && n/4 > b.want.limit }

// firstName returns the name under which the first series of the generation that is being added
// are kept. It is empty if they depend on the time.
func (b *selectionBuilder) firstName(text string) string {
	if b.want.limit == 0 || b.activity != nil || b.lasts != nil {
		return ""
	}
	return text + "\x01" + strconv.Itoa(b.want.limit)
}

// keptFirst returns what addFirst has kept, or nil.
func (b *selectionBuilder) keptFirst(reader int, text string) *block.Selected {
	if b.want.limit > block.SelectedFew || b.firstName(text) == "" {
		return nil
	}
	return b.q.readers[reader].Selected(b.firstName(text))
}

// addFirst adds the first series of a generation.
func (b *selectionBuilder) addFirst(reader int, ordinals []uint32, text string) error {
	name := b.firstName(text)
	if name != "" && len(ordinals) <= block.SelectedFew && b.q.readers[reader].Keeps(len(ordinals)) {
		if err := b.keep(reader, ordinals, nil, name); !errors.Is(err, errLarge) {
			return err
		}
	}
	return b.addStreams(reader, roaring.BitmapOf(ordinals...), nil)
}

// ordinalsName returns a suffix that tells lists of ordinals apart, and that no text of
// matchers has.
func ordinalsName(ordinals []uint32) string {
	encoded := make([]byte, 0, 4*len(ordinals))
	for _, ordinal := range ordinals {
		encoded = binary.LittleEndian.AppendUint32(encoded, ordinal)
	}
	hash := xxh3.Hash128(encoded).Bytes()
	return "\x00" + string(hash[:])
}

// keep keeps the series that satisfy pending under the name text, and adds the active ones.
// With errLarge it has done neither.
func (b *selectionBuilder) keep(reader int, ordinals []uint32, pending []index.Matcher, text string) error {
	before := b.memory.Held()
	list, err := b.listStored(reader, ordinals, pending)
	if errors.Is(err, errLarge) {
		b.memory.ShrinkTo(before)
		return err
	}
	if err != nil {
		b.addListed(reader, list) // what damage has left
		return err
	}
	r, last := &b.q.readers[reader], b.last
	kept := r.Keep(text, list, last)
	b.missedFew = r.Sealed() && len(kept.Ordinals) <= fewSeries
	// The cache may drop the labels at once, so the request pays for them, unless an earlier generation has the same.
	if kept.SharesLabels(last) {
		b.memory.ShrinkTo(before)
	}
	return b.addKept(reader, kept, b.activity)
}

// addKept adds the active series of a kept selection.
func (b *selectionBuilder) addKept(reader int, kept *block.Selected, activity *block.Activity) (err error) {
	c, count := listCursor(reader, kept), len(kept.Ordinals)
	if activity != nil {
		c.active = make([]bool, count)
		if count, err = activity.Mark(kept.Ordinals, c.active); err != nil {
			return err
		}
	}
	if count < len(kept.Ordinals) {
		b.add(c, count)
		return nil
	}
	// Most days have the series of the day before. One cursor serves them all, and no labels are compared.
	if b.last != nil && (kept.SharesLabels(b.last) || slices.EqualFunc(b.last.Labels, kept.Labels, labels.Equal)) {
		if first := &b.cursors[len(b.cursors)-1]; !b.want.labelsOnly {
			first.again = append(first.again, keptPlaces{int32(reader), kept})
		}
		b.last = kept
		return nil
	}
	c.active = nil
	if b.add(c, count); count > 0 {
		b.last = kept
	}
	return nil
}
