package catchup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
)

// A rule's interval is at most the spacing of its results. So a sample may repeat a result if it is closer than that
// to its stored neighbour, and the peer lacks that neighbour. A series of which the peer has all samples arrives whole.
const (
	// The search for a row's neighbours grows by lookGrowth from lookFirst. Beyond lookLast it takes all times.
	lookFirst, lookLast = 5 * 60_000, 30 * 24 * 60 * 60_000 // milliseconds
	lookGrowth          = 8
	// neighboursMax on each side of a row give the nearest one and its spacing.
	neighboursMax = 2
	// Steps that differ by less than this part of one are even.
	jitterPart = 50
)

// suspicion is what a merger needs for that.
type suspicion struct {
	untimed untimed
	unknown []span // the times of untimed
	forced  bool   // A sample without a known schedule counts as a client's.
	inquiry *inquiry
	waiting series.Batch // the samples that wait for the inquiry
}

// suspect is a row that may have results. Its lists ascend, and have no stale markers.
type suspect struct {
	*arriving
	row                   int
	bounds                span
	theirs                []int64
	before, inside, after []int64 // stored
}

// leaveOutRepeats skips the samples that may repeat a result. It moves those to m.doubt.waiting that depend on the inquiry.
func (m *merger) leaveOutRepeats(ctx context.Context, from Stored, tenant string, frame *series.Batch, rows []*arriving) error {
	if m.doubt.forced || len(m.doubt.unknown) == 0 {
		return nil
	}
	var all []*suspect
	for i, a := range rows {
		if a == nil || !m.mayBeResult(a.metric) || !slices.ContainsFunc(a.times, func(at int64) bool { return m.joins(a, at) }) {
			continue
		}
		theirs := slices.DeleteFunc(slices.Clone(a.times), func(at int64) bool { return a.values[at] == promvalue.StaleNaN })
		all = append(all, &suspect{arriving: a, row: i, bounds: span{a.times[0], a.times[len(a.times)-1]}, theirs: theirs})
	}
	if len(all) == 0 {
		return nil
	}
	err := from.Read(ctx, tenant, func(ctx context.Context, stored storage.Queryable, budget *query.Budget) error {
		return findNeighbours(ctx, query.Limited(stored, budget), all)
	})
	if err != nil {
		return err
	}
	for _, s := range all {
		if waits := m.judge(s); len(waits) > 0 {
			m.doubt.waiting.AddEncodedRow(frame.Labels(s.row))
			copyRow(&m.doubt.waiting, frame, &frame.Rows[s.row], func(at int64) bool { return waits[at] })
		}
	}
	return nil
}

// joins reports whether a sample is about to be stored with the labels of its row.
func (m *merger) joins(a *arriving, at int64) bool { return !a.skip[at] && m.labelAt(a, at) == nil }

// judge skips the repeats of a row, and the samples that wait. It returns the latter.
func (m *merger) judge(s *suspect) map[int64]bool {
	waits := map[int64]bool{}
	stored := slices.Concat(s.before, s.inside, s.after)
	for i, at := range s.times {
		n, here := slices.BinarySearch(stored, at)
		if here || !m.joins(s.arriving, at) {
			continue
		}
		for k := max(n-1, 0); k < min(n+1, len(stored)); k++ {
			if _, shared := s.values[stored[k]]; shared || !m.mayShareRound(s, i, stored, k) {
				continue
			}
			has, known := m.doubt.inquiry.peerHas(s, stored[k])
			if has {
				continue
			}
			s.skip[at] = true
			if known {
				delete(waits, at)
				m.found.repeats.add(s.metric, at)
				break
			}
			waits[at] = true
		}
		if waits[at] {
			m.doubt.inquiry.noteWaiting(s, i)
		}
	}
	return waits
}

// mayShareRound compares the arriving sample i with the stored sample k. Two known schedules are left to rounds.doubles.
func (m *merger) mayShareRound(s *suspect, i int, stored []int64, k int) bool {
	at := s.times[i]
	kept := stored[k]
	beat := m.doubt.inquiry.beatOf(s, i)
	theirs := beat.interval
	ours := s.rounds.interval(stored, k)
	switch {
	case theirs > 0 && ours > 0 && !m.doubt.inquiry.settling,
		theirs == 0 && !covers(m.doubt.unknown, at),
		ours == 0 && !covers(m.doubt.unknown, kept),
		theirs+ours == 0 && !m.doubt.untimed.inTwo(at, kept):
		return false
	}
	every := max(cmp.Or(theirs, beat.spacing), cmp.Or(ours, spacing(stored, kept)))
	return every == 0 || max(at-kept, kept-at) < every
}

// spacing returns the distance from a time to the nearest other one of an ascending list, or 0.
func spacing(times []int64, at int64) (least int64) {
	n, _ := slices.BinarySearch(times, at)
	for _, other := range times[max(n-1, 0):min(n+2, len(times))] {
		if d := max(at-other, other-at); d > 0 && (least == 0 || d < least) {
			least = d
		}
	}
	return least
}

// findNeighbours reads the stored times of some rows. It looks further only for the rows that still need a neighbour.
func findNeighbours(ctx context.Context, stored storage.Queryable, all []*suspect) error {
	seen := never
	for _, s := range all {
		s.before, s.inside, s.after = nil, nil, nil
		seen = hull(seen, span{s.bounds.Min - lookFirst, s.bounds.Max + lookFirst})
	}
	err := readTimes(ctx, stored, seen, all)
	for step := wider(lookFirst); err == nil && seen.Min > -timeMax; step = wider(step) {
		early := slices.DeleteFunc(slices.Clone(all), func(s *suspect) bool { return len(s.before) == neighboursMax })
		err = readTimes(ctx, stored, hull(span{seen.Min - step, seen.Min - 1}), early)
		seen.Min -= step
	}
	for step := wider(lookFirst); err == nil && seen.Max < timeMax; step = wider(step) {
		late := slices.DeleteFunc(slices.Clone(all), func(s *suspect) bool { return !s.needsLater(seen.Max) })
		err = readTimes(ctx, stored, hull(span{seen.Max + 1, seen.Max + step}), late)
		seen.Max += step
	}
	return err
}

func wider(step int64) int64 {
	if step > lookLast {
		return 2 * timeMax
	}
	return step * lookGrowth
}

// needsLater reports whether the stored samples after a time matter. A row that goes on at the pace of the stored series
// lies between no results of a slower rule, so it needs only those within its own spacing.
func (s *suspect) needsLater(seen int64) bool {
	n := len(s.theirs)
	if len(s.after) > 0 || n < 2 || len(s.before) == 1 {
		return len(s.after) < neighboursMax
	}
	every := s.theirs[n-1] - s.theirs[n-2]
	uneven := func(step int64) bool { return max(step-every, every-step) > every/jitterPart }
	return seen-s.bounds.Max < every ||
		len(s.before) > 0 && (uneven(s.before[1]-s.before[0]) || uneven(s.theirs[0]-s.before[1])) ||
		slices.ContainsFunc(s.inside, func(at int64) bool { _, shared := s.values[at]; return !shared })
}

func readTimes(ctx context.Context, stored storage.Queryable, times span, rows []*suspect) error {
	if len(rows) == 0 {
		return nil
	}
	bySeries := map[string][]*suspect{}
	all := make([]labels.Labels, len(rows))
	for i, s := range rows {
		key := s.labels.String()
		bySeries[key] = append(bySeries[key], s)
		all[i] = s.labels
	}
	selector, err := selectorOf(all)
	if err != nil {
		return err
	}
	querier, err := stored.Querier(times.Min, times.Max)
	if err != nil {
		return err
	}
	defer func() { _ = querier.Close() }() // It was only read.
	set := querier.Select(ctx, false, nil, selector...)
	var it chunkenc.Iterator
	for set.Next() {
		for _, s := range bySeries[set.At().Labels().String()] {
			it = set.At().Iterator(it)
			if err := s.note(it, times); err != nil {
				return err
			}
		}
	}
	for warning := range set.Warnings() {
		return fmt.Errorf("%w: %s", errIncomplete, warning)
	}
	return set.Err()
}

func (s *suspect) note(it chunkenc.Iterator, times span) error {
	for kind := it.Seek(times.Min); kind != chunkenc.ValNone && it.AtT() <= times.Max; kind = it.Next() {
		switch at := it.AtT(); {
		case valueBits(it, kind) == promvalue.StaleNaN:
		case at < s.bounds.Min:
			s.before = append(s.before, at)
			slices.Sort(s.before)
			s.before = slices.Delete(s.before, 0, max(len(s.before)-neighboursMax, 0))
		case at <= s.bounds.Max:
			s.inside = append(s.inside, at)
		case len(s.after) < neighboursMax:
			s.after = append(s.after, at)
		default:
			return nil
		}
	}
	return it.Err()
}
