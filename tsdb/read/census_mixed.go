package read

import (
	"errors"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// mixedCensus counts series whose time lies partly in memory and partly on disk, as it does
// for some minutes after a restart or a seal.
//
//  1. Match the series of each generation. Few series are listed faster than counted.
//  2. Count in memory. A series is decided there if it has a float that is newer than all
//     stored samples. Give up if few are.
//  3. Leave the decided series out of each generation. Facts keeps their references,
//     which come from a join by postings if many are unknown, else from the label sets.
//  4. List what is left of memory and generations, and count it.
type mixedCensus struct {
	*census
	stored int64 // time of the newest stored sample
	parts  []storedPart

	decided []uint64    // a bit for each reference
	count   int         // of these
	left    []index.Ref // have samples in the range, and are not decided
}

// storedPart is what matchers have found in a generation.
type storedPart struct {
	reader  int
	found   *roaring.Bitmap
	pending []index.Matcher
}

// mixedWorker is what one worker has found in memory.
type mixedWorker struct {
	*censusReader
	decided roaring.Bitmap
	left    []index.Ref
	batch   []uint32
	points  int64
}

// decidedShare is the least share of a generation's matching series that memory must decide.
const decidedShare = 4

func (n *census) ofMixed(readers []int, epochs []*view.Epoch) (groups []index.CensusGroup, ok bool, err error) {
	m := &mixedCensus{census: n, stored: n.mint - 1}
	largest := m.match(readers)
	if largest == 0 || largest < uint64(n.q.storage.CensusSeriesMin) {
		return nil, false, nil
	}
	defer n.close()
	groups, points, err := m.countMemory(epochs)
	if err != nil {
		return nil, true, err
	}
	if uint64(m.count)*decidedShare < largest {
		return nil, false, nil
	}
	b := n.q.newBuilder(series.WithBudget(n.ctx, nil), listing{})
	defer b.memory.Release()
	left, err := m.listLeft(b)
	if errors.Is(err, errLarge) {
		return nil, false, nil
	}
	if err != nil {
		return nil, true, err
	}
	n.points.Add(points)
	if err := n.charge(m.count); err != nil {
		return nil, true, err
	}
	tally := labelTally{names: n.Names}
	tally.add(&labelTally{groups: groups})
	err = m.reader(epochs).tallyEntries(left, &tally)
	return tally.groups, true, err
}

// match finds the series of the generations, and returns the most that one has. It returns
// 0 after an error, which the listing meets again and reports.
func (m *mixedCensus) match(readers []int) (largest uint64) {
	prepared, text := index.PrepareUntil(m.ctx.Err, m.Matchers), index.MatchersText(m.Matchers)
	for _, i := range readers {
		r := &m.q.readers[i]
		if kept := r.Selected(text); kept != nil && len(kept.Ordinals) < m.q.storage.CensusSeriesMin {
			return 0
		}
		found, pending, err := r.Match(prepared)
		if err != nil {
			return 0
		}
		m.parts, largest = append(m.parts, storedPart{i, found, pending}), max(largest, found.GetCardinality())
		for _, f := range r.flushes {
			if f.MinTime <= m.maxt {
				m.stored = max(m.stored, f.MaxTime)
			}
		}
	}
	return largest
}

// countMemory counts the decided series, and collects the others.
func (m *mixedCensus) countMemory(epochs []*view.Epoch) (groups []index.CensusGroup, points int64, err error) {
	var workers workersOf[mixedWorker]
	groups, err = m.q.storage.Series.CensusUntil(m.ctx.Err, index.Census{
		Tenant: m.q.tenant, Matchers: m.Matchers, Names: m.Names, Run: m.Run, Memory: series.NewLease(m.ctx),
		Present: func(worker int, refs []index.Ref, present []bool) error {
			w := workers.at(worker, func() *mixedWorker {
				r := m.reader(epochs)
				r.set.budget = nil // nothing is charged before the census is taken for sure
				return &mixedWorker{censusReader: r}
			})
			return w.decide(refs, present, m.stored)
		},
	})
	var decided roaring.Bitmap
	for _, w := range workers.list {
		if w != nil {
			decided.Or(&w.decided)
			m.left, points = append(m.left, w.left...), points+w.points
		}
	}
	m.decided, m.count = decided.ToDense(), int(decided.GetCardinality())
	return groups, points, err
}

func (m *mixedCensus) isDecided(ref index.Ref) bool {
	return int(ref/64) < len(m.decided) && m.decided[ref/64]>>(ref%64)&1 != 0
}

// decide finds out which of refs have a float after stored, and which of these count.
func (w *mixedWorker) decide(refs []index.Ref, present []bool, stored int64) error {
	latest := w.latest[:len(refs)]
	clear(latest)
	for _, e := range slices.Backward(w.epochs) {
		e.AddLatest(refs, head.Span{Min: w.mint, Max: w.maxt}, latest)
	}
	w.batch = w.batch[:0]
	for i := range latest {
		l := &latest[i]
		if l.Inexact {
			if err := w.decode(refs[i], l); err != nil {
				return err
			}
		}
		switch {
		case l.Found && l.Time > stored:
			w.batch = append(w.batch, uint32(refs[i]))
			if present[i] = l.Bits != value.StaleNaN; present[i] {
				w.points++
			}
		case l.Overlaps:
			w.left = append(w.left, refs[i])
		}
	}
	w.decided.AddMany(w.batch)
	return w.ctx.Err()
}

// decode sets l to the newest sample of a series in memory, if that is a float.
func (w *mixedWorker) decode(ref index.Ref, l *head.Latest) error {
	w.start(1)[0] = entry{ref: ref}
	t, v, h, ok, err := w.reader.Last(w.ctx, 0, w.From, w.To)
	l.Time, l.Bits, l.Found = t, math.Float64bits(v), ok && h == nil
	return err
}

// listLeft lists the series that are not decided.
func (m *mixedCensus) listLeft(b *selectionBuilder) ([]entry, error) {
	for _, part := range m.parts {
		if err := m.q.tolerate(m.listStored(b, part), m.q.readers[part.reader].held.ID, DamagedIndex); err != nil {
			return nil, err
		}
	}
	found, err := b.listMemory(m.left)
	if err != nil {
		return nil, err
	}
	b.addFound(found)
	return b.mergeAll()
}

// listStored adds the series of a generation that are in the range and not decided.
func (m *mixedCensus) listStored(b *selectionBuilder, part storedPart) error {
	r, table := &m.q.readers[part.reader], m.q.storage.Series
	if err := b.hold(int64(part.found.GetCardinality()) * ordinalBytes); err != nil {
		return err
	}
	ordinals, err := m.q.activity(r, m.mint, m.maxt).Filter(m.ctx, part.found)
	if err != nil {
		return err
	}
	// Freed is read after memory was counted: no decided reference stood for another series.
	twins := r.Twins(table.Freed())
	decided := func(ordinal uint32) bool { return m.isDecided(twins.Ref(ordinal)) }
	ordinals = slices.DeleteFunc(ordinals, decided)
	if r.JoinTwins(m.ctx, twins, table, ordinals) == nil { // else the label sets tell
		ordinals = slices.DeleteFunc(ordinals, decided)
	}
	var refs []index.Ref
	dropDecided := func(at []int, sets []series.Labels) error {
		refs = table.FindAll(m.q.tenant, sets, refs[:0])
		for k, ref := range refs {
			if twins.Learn(ordinals[at[k]], ref); m.isDecided(ref) {
				sets[k] = nil
			}
		}
		return m.ctx.Err()
	}
	list := labelList{builder: b}
	err = r.SiftLabels(ordinals, dropDecided, func(i int, ls series.Labels) error {
		if !block.Accepts(part.pending, ls) {
			return nil
		}
		return list.add(ordinals[i], ls)
	})
	b.addListed(part.reader, list.sorted(r.Sealed()))
	return err
}
