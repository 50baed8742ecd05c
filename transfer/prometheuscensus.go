package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// A compaction in Prometheus removes deleted samples with their tombstones. So a Takeover counts the samples
// that it reads, and compares the counts after the next copy. It only reports a difference: damage or an
// expired block looks the same, and then the node has the last copy.

// slotLength is the time that one tally covers. Prometheus cuts its blocks at multiples of it.
const slotLength = 2 * 60 * 60 * 1000

func slotOf(at int64) int64 { return at - mod(at, slotLength) }

func slotText(slot int64) string { return timeText(slot) + ".." + timeText(slot+slotLength) }

// tally counts samples, one for each series and time.
type tally struct {
	N      int    `json:"n"`
	Sum    uint64 `json:"sum"`              // of their marks
	Hidden int    `json:"hidden,omitempty"` // of N, by deletions in the node
}

// tallies are kept by their first time. That is the start of a slot, or the time after state.Cut.
type tallies map[int64]tally

func (all tallies) add(key int64, t tally) {
	all[key] = tally{all[key].N + t.N, all[key].Sum + t.Sum, all[key].Hidden + t.Hidden}
}

func hashOf(ls labels.Labels) uint64 { return xxh3.Hash(series.AppendLabels(nil, ls)) }

// mark mixes the hash of a series with a time.
func mark(hash uint64, at int64) uint64 {
	x := (hash + uint64(at)) * 0x9e3779b97f4a7c15
	return (x ^ x>>32) * 0xbf58476d1ce4e5b9
}

// census is what a Takeover has read of a part.
type census struct {
	Slots     tallies `json:"slots,omitempty"`
	Met       int     `json:"met,omitempty"`      // samples that are in the tallies of another part
	Conflicts Loss    `json:"conflicts,omitzero"` // those of them with another value
}

// sieve makes the census of a part, and leaves out hidden samples. It is the iterator of the series at hand; only Next works.
type sieve struct {
	chunkenc.Iterator
	census
	cut, oldest int64
	rivals      []*rival
	conflicted  reach
	twice       int // samples that were passed on, have not expired, and that a rival has too

	labels  labels.Labels
	hash    uint64
	deleted tombstones.Intervals
	covered reach // by tally
	tally   tally
}

// rival is a part of a block that overlaps the part at hand, and whose census has the samples that both share.
type rival struct {
	Part
	set  storage.SeriesSet // nil at its end
	it   chunkenc.Iterator
	kind chunkenc.ValueType // of the sample at it; none without the series at hand
}

func newSieve(p Part, parts []Part, s *state, oldest int64) *sieve {
	v := &sieve{census: census{Slots: tallies{}}, cut: math.MaxInt64, oldest: oldest, covered: nowhere, conflicted: nowhere}
	if len(s.Before) > 0 {
		v.cut = s.Cut
	}
	for _, other := range parts {
		counted := p.index == partHead || s.isDone(other.id())
		other.from, other.to = max(other.from, p.from), min(other.to, p.to)
		if counted && other.index >= 0 && other.index != p.index && other.from <= other.to {
			v.rivals = append(v.rivals, &rival{Part: other})
		}
	}
	return v
}

// sift reads a part of a Takeover. The querier has no sample before earliest.
func (p *prometheusTSDB) sift(ctx context.Context, q storage.Querier, earliest int64, r *seriesReader) (err error) {
	v := p.sieve
	v.rivals = slices.DeleteFunc(v.rivals, func(o *rival) bool { return o.to < earliest })
	for _, o := range v.rivals {
		other, failure := tsdb.NewBlockQuerier(p.pieces[o.index].block.Block, o.from, o.to)
		if failure != nil {
			return failure
		}
		defer func() { err = errors.Join(err, other.Close()) }()
		o.set = other.Select(ctx, true, nil, everything...)
		o.advance()
	}
	defer v.flush()
	name, _, _ := strings.Cut(r.part.Name, "/")
	set := q.Select(ctx, len(v.rivals) > 0, nil, everything...)
	for set.Next() {
		v.labels, _ = r.begin(0, set.At().Labels())
		v.Iterator, v.hash, v.deleted = set.At().Iterator(v.Iterator), hashOf(v.labels), p.hidden.times(v.labels)
		for _, o := range v.rivals {
			o.find(v.labels)
		}
		if err := r.samples(ctx, name, v.labels, v); err != nil {
			return err
		}
	}
	r.ended(name, set)
	return r.pack.flush()
}

// advance goes to the next series. The rival's own copy reports damage.
func (o *rival) advance() {
	if !o.set.Next() {
		o.set = nil
	}
}

func (o *rival) find(ls labels.Labels) {
	for o.set != nil && labels.Compare(o.set.At().Labels(), ls) < 0 {
		o.advance()
	}
	o.kind = chunkenc.ValNone
	if o.set != nil && labels.Equal(o.set.At().Labels(), ls) {
		o.it = o.set.At().Iterator(o.it)
		o.kind = o.it.Next()
	}
}

// Next implements chunkenc.Iterator.
func (v *sieve) Next() chunkenc.ValueType {
	for kind := v.Iterator.Next(); kind != chunkenc.ValNone; kind = v.Iterator.Next() {
		at := v.AtT()
		hide := within(v.deleted, at)
		met, same := v.meets(kind, at)
		if met {
			v.Met++
		} else {
			v.count(at, hide)
		}
		if hide {
			continue
		}
		if met && at >= v.oldest {
			v.twice++
			if !same {
				v.conflict(at)
			}
		}
		return kind
	}
	return chunkenc.ValNone
}

// meets reports whether a rival has a sample at the time, and whether one has the same value.
func (v *sieve) meets(kind chunkenc.ValueType, at int64) (met, same bool) {
	for _, o := range v.rivals {
		for o.kind != chunkenc.ValNone && o.it.AtT() < at {
			o.kind = o.it.Next()
		}
		if o.kind == chunkenc.ValNone || o.it.AtT() != at {
			continue
		}
		met = true
		if kind == chunkenc.ValFloat && o.kind == kind {
			_, x := v.At()
			_, y := o.it.At()
			same = same || math.Float64bits(x) == math.Float64bits(y)
		} else if kind != chunkenc.ValFloat && o.kind != chunkenc.ValFloat {
			_, x := v.AtFloatHistogram(nil)
			_, y := o.it.AtFloatHistogram(nil)
			same = same || x.Copy().Compact(0).Equals(y.Copy().Compact(0))
		}
	}
	return met, same
}

func (v *sieve) conflict(at int64) {
	if v.Conflicts.N++; v.Conflicts.N == 1 {
		v.Conflicts.Reason = reasonConflict
		v.Conflicts.Example = fmt.Sprintf("%s%s has several values at %s", conflictRule, v.labels, timeText(at))
	}
	v.conflicted = v.conflicted.with(at)
}

func (v *sieve) count(at int64, hide bool) {
	if !v.covered.has(at) {
		v.flush()
		v.covered = reach{slotOf(at), slotOf(at) + slotLength - 1}
		if at <= v.cut {
			v.covered.max = min(v.covered.max, v.cut)
		} else {
			v.covered.min = max(v.covered.min, v.cut+1)
		}
	}
	v.tally.N++
	v.tally.Sum += mark(v.hash, at)
	if hide {
		v.tally.Hidden++
	}
}

func (v *sieve) flush() {
	if v.tally.N > 0 {
		v.Slots.add(v.covered.min, v.tally)
	}
	v.tally = tally{}
}

// result returns the census.
func (v *sieve) result() census {
	if v.Conflicts.N > 0 {
		v.Conflicts.When = timeText(v.conflicted.min) + ".." + timeText(v.conflicted.max)
	}
	return v.census
}

// total adds up the tallies of all parts by slot, up to a cut.
func (s *state) total(cut int64) tallies {
	all := tallies{}
	for _, c := range s.Censuses {
		for key, t := range c.Slots {
			if key <= cut {
				all.add(slotOf(key), t)
			}
		}
	}
	return all
}

// remember keeps what has been read so far in Before, because the folder has changed.
func (s *state) remember(parts []Part, oldest int64) {
	before := s.total(math.MaxInt64)
	for slot, t := range s.Before { // The last copy was not finished.
		if t.N >= before[slot].N {
			before[slot] = t
		}
	}
	s.Before, s.Cut = before, cmp.Or(s.Newest, math.MaxInt64)
	present := map[string]bool{}
	for _, p := range parts {
		present[p.id()] = true
	}
	warnings := counts{r: Report{Lost: s.Warnings}}
	for _, id := range s.Done {
		if _, counted := s.Censuses[id]; counted || present[id] {
			continue
		}
		s.Censuses[id] = census{}
		var from, to int64
		_, err := fmt.Sscanf(id[max(strings.LastIndex(id, "["), 0):], "[%d, %d]", &from, &to)
		if err == nil && to >= oldest && !strings.HasPrefix(id, logPartName) {
			when := timeText(max(from, oldest, 0)) + ".."
			if to < math.MaxInt64 { // The head has no end.
				when += timeText(to + 1)
			}
			warnings.lose(Loss{Reason: "not_compared", N: 1, When: when,
				Example: "Prometheus has rewritten parts that an older Varve copied without counting their samples" + deleteToo})
		}
	}
	s.Warnings = warnings.r.Lost
	for id, c := range s.Censuses {
		if present[id] && c.Met > 0 { // Its rivals may have changed.
			s.reopen(id)
		}
		if !present[id] || !s.isDone(id) {
			s.Censuses[id] = census{}
		}
	}
}

const deleteToo = ": if you deleted samples of these times in Prometheus, delete them here too"

// compare reports the slots in which the node may keep samples that Prometheus has lost since the last copy.
func (t *Takeover) compare(ctx context.Context, parts []Part, s *state, lost *counts) error {
	now, oldest := s.total(s.Cut), t.to.Oldest()
	first := int64(math.MaxInt64) // where Prometheus's data begins
	for slot := range s.total(math.MaxInt64) {
		first = min(first, slot)
	}
	var uncounted []Part
	for _, p := range parts {
		if p.day {
			first = min(first, slotOf(p.from))
		}
		if _, counted := s.Censuses[p.id()]; p.index != partLog && (!counted || s.Begun[p.id()] >= crashesMax) {
			uncounted = append(uncounted, p)
		}
	}
	warnings := counts{r: Report{Lost: slices.Clone(s.Warnings)}}
	for _, slot := range slices.Sorted(maps.Keys(s.Before)) {
		was, is, end := s.Before[slot], now[slot], min(slot+slotLength-1, s.Cut)
		if was.Sum == is.Sum || end < oldest {
			continue
		}
		stored, err := t.countStored(ctx, slot, end)
		if err != nil {
			return fmt.Errorf("count the stored samples of %s: %w", slotText(slot), err)
		}
		switch {
		case stored == is.N-is.Hidden: // The node has only what Prometheus has.
		case slot < first && slot < oldest: // It expires here too.
		case slot < first:
			warnings.lose(Loss{Reason: "expired_in_prometheus", N: was.N, When: slotText(slot),
				Example: "Prometheus's data begins later than at the last copy, as its retention would explain" + deleteToo})
		case is.N < was.N && !slices.ContainsFunc(uncounted, func(p Part) bool { return p.from <= end && p.to >= slot }):
			lost.lose(Loss{Reason: "deleted_in_prometheus", N: was.N - is.N, When: slotText(slot),
				Example: "Prometheus lacks samples that were copied before, and has no tombstones for them" + deleteToo})
		default:
			warnings.lose(Loss{Reason: "changed_in_prometheus", N: 1, When: slotText(slot),
				Example: "Prometheus has other samples than at the last copy, and new ones may hide a deletion" + deleteToo})
		}
	}
	s.Before, s.Warnings = nil, warnings.r.Lost
	return nil
}

func (t *Takeover) countStored(ctx context.Context, mint, maxt int64) (n int, err error) {
	q, err := t.to.Querier(mint, maxt)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	var it chunkenc.Iterator
	set := q.Select(ctx, false, nil, labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, ""))
	for set.Next() {
		for it = set.At().Iterator(it); it.Next() != chunkenc.ValNone; {
			if at := it.AtT(); at >= mint && at <= maxt {
				n++
			}
		}
		if err := cmp.Or(it.Err(), ctx.Err()); err != nil {
			return 0, err
		}
	}
	return n, set.Err()
}

// findings returns the losses and the warnings of a Takeover.
func (s *state) findings(parts []Part) (lost, warnings []Loss) {
	conflicts, hidden := counts{}, counts{}
	for _, p := range slices.Backward(parts) {
		conflicts.lose(s.Censuses[p.id()].Conflicts)
	}
	all := s.total(math.MaxInt64)
	for _, slot := range slices.Sorted(maps.Keys(all)) {
		hidden.lose(Loss{Reason: "deleted_in_varve", N: all[slot].Hidden, When: slotText(slot),
			Example: "Prometheus has samples within deletions that were made here; they were left out, also if Prometheus got them afterwards"})
	}
	return slices.Concat(s.Lost, conflicts.r.Lost), slices.Concat(s.Warnings, hidden.r.Lost)
}
