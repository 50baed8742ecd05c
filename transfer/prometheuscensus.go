package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// A compaction in Prometheus removes deleted samples with their tombstones. So a Takeover counts the samples
// that it copies. The next Takeover tells them from the node's own by these counts: see prometheuscompare.go.

// slotLength is the time that one tally covers. Prometheus cuts its blocks at multiples of it.
const slotLength = 2 * 60 * 60 * 1000

func slotOf(at int64) int64 { return at - mod(at, slotLength) }

// cuts are the times at which earlier copies ended, in order. The node's own samples follow each of them.
type cuts []int64

// period returns the part of a slot that has a time and no cut.
func (all cuts) period(at int64) reach {
	r := reach{slotOf(at), slotOf(at) + slotLength - 1}
	i, _ := slices.BinarySearch(all, at)
	if i > 0 {
		r.min = max(r.min, all[i-1]+1)
	}
	if i < len(all) {
		r.max = min(r.max, all[i])
	}
	return r
}

// tally counts samples, one for each series and time.
type tally struct {
	N      int    `json:"n"`
	Sum    uint64 `json:"sum"`              // of the marks of their series and times
	Values uint64 `json:"values"`           // the same with their values
	Hidden int    `json:"hidden,omitempty"` // of N, by deletions in the node
	Met    int    `json:"met,omitempty"`    // further samples, which the tally of another part counts
	First  int64  `json:"first"`            // time
	Last   int64  `json:"last"`
	Head   bool   `json:"head,omitempty"`   // Some are from the head.
	Mixed  bool   `json:"mixed,omitempty"`  // They may lie in several blocks, which expire one by one.
	Unsure bool   `json:"unsure,omitempty"` // The copy was cut short, so the node may have other samples of Prometheus in these times.
}

func (t tally) empty() bool { return t.N+t.Met == 0 }

// when returns the times of the samples, in whole slots.
func (t tally) when() string {
	return timeText(slotOf(t.First)) + ".." + timeText(slotOf(t.Last)+slotLength)
}

// include makes a time one of the tally's, before its sample is counted.
func (t *tally) include(at int64) {
	if t.empty() {
		t.First, t.Last = at, at
	}
	t.First = min(t.First, at)
	t.Last = max(t.Last, at)
}

func (t *tally) count(hash uint64, at int64, value uint64) {
	t.include(at)
	m := mark(hash, at)
	t.N++
	t.Sum += m
	t.Values += mark(m^value, at)
}

// widened returns t with the times and the flags of another tally too.
func (t tally) widened(other tally) tally {
	if other.empty() {
		return t
	}
	if t.empty() {
		t.First, t.Last = other.First, other.Last
	}
	t.First = min(t.First, other.First)
	t.Last = max(t.Last, other.Last)
	t.Head = t.Head || other.Head
	t.Mixed = t.Mixed || other.Mixed
	t.Unsure = t.Unsure || other.Unsure
	return t
}

func (t tally) plus(other tally) tally {
	t = t.widened(other)
	t.N += other.N
	t.Sum += other.Sum
	t.Values += other.Values
	t.Hidden += other.Hidden
	t.Met += other.Met
	return t
}

// either returns a tally for the union of two, which may share samples.
func (t tally) either(other tally) tally {
	if t.N+t.Met < other.N+other.Met {
		t, other = other, t
	}
	t.Unsure = t.Unsure || !other.empty() && t.Sum != other.Sum
	return t.widened(other)
}

// tallies are kept by the first time of their period.
type tallies map[int64]tally

func hashOf(ls labels.Labels) uint64 { return xxh3.Hash(series.AppendLabels(nil, ls)) }

// mark mixes the hash of a series with a time.
func mark(hash uint64, at int64) uint64 {
	x := (hash + uint64(at)) * 0x9e3779b97f4a7c15
	return (x ^ x>>32) * 0xbf58476d1ce4e5b9
}

// valueBits returns the bits of a float, or of a histogram's sum and count. Scratch is for reuse.
func valueBits(it chunkenc.Iterator, kind chunkenc.ValueType, scratch *histogram.FloatHistogram) uint64 {
	if kind == chunkenc.ValFloat {
		_, v := it.At()
		return math.Float64bits(v)
	}
	_, h := it.AtFloatHistogram(scratch)
	if value.IsStaleNaN(h.Sum) {
		return value.StaleNaN
	}
	return math.Float64bits(h.Sum) + 31*math.Float64bits(h.Count)
}

// cursor is an iterator with the kind of the sample at it.
type cursor struct {
	it   chunkenc.Iterator
	kind chunkenc.ValueType
}

func (c cursor) sameValue(other cursor) bool {
	if c.kind == chunkenc.ValFloat && other.kind == chunkenc.ValFloat {
		return valueBits(c.it, c.kind, nil) == valueBits(other.it, other.kind, nil)
	}
	if valueBits(c.it, c.kind, nil) == value.StaleNaN {
		return valueBits(other.it, other.kind, nil) == value.StaleNaN
	}
	if c.kind == chunkenc.ValFloat || other.kind == chunkenc.ValFloat {
		return false
	}
	_, x := c.it.AtFloatHistogram(nil)
	_, y := other.it.AtFloatHistogram(nil)
	return x.Copy().Compact(0).Equals(y.Copy().Compact(0))
}

// census is what a Takeover has read of a part.
type census struct {
	Slots     tallies `json:"slots,omitempty"`
	Conflicts Loss    `json:"conflicts,omitzero"` // samples that another part has with another value
	Revived   tally   `json:"revived,omitzero"`   // late samples of the head that may have been deleted
}

// sieve makes the census of a part, and leaves out hidden samples. It is the iterator of the series at hand; only Next works.
type sieve struct {
	chunkenc.Iterator
	census
	cuts       cuts
	oldest     int64
	head       bool // It is the part at hand.
	grown      bool // The times of Slots have grown since begun was called.
	rivals     []*rival
	conflicted reach
	twice      int    // samples that were passed on, have not expired, and that a rival has too
	stones     stones // of the head's rivals
	compacted  int64  // Before it, the head has only samples that a compaction has written into blocks.

	labels  labels.Labels
	hash    uint64
	deleted tombstones.Intervals // in the node
	stoned  tombstones.Intervals // in blocks
	covered reach                // by tally
	tally   tally
	scratch histogram.FloatHistogram
}

// rival is a part of a block that overlaps the part at hand, and whose census has the samples that both share.
type rival struct {
	Part
	cursor                   // Its kind is none without the series at hand.
	set    storage.SeriesSet // nil at its end
}

func newSieve(p Part, parts []Part, s *state, oldest int64) *sieve {
	v := &sieve{census: census{Slots: tallies{}}, cuts: s.Cuts, oldest: oldest, covered: nowhere, conflicted: nowhere}
	v.head = p.index == partHead
	v.compacted = math.MinInt64
	for _, other := range parts {
		counted := p.index == partHead || s.isDone(other.id())
		other.from, other.to = max(other.from, p.from), min(other.to, p.to)
		otherBlock := other.index >= 0 && other.index != p.index
		if counted && otherBlock && other.from <= other.to {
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
		other, failure := blockQuerier(p.pieces[o.index].block.Block, o.from, o.to)
		if failure != nil {
			return failure
		}
		defer func() { err = errors.Join(err, other.Close()) }()
		o.set = other.Select(ctx, true, nil, everything...)
		o.advance()
	}
	if err := v.expectRevived(ctx, p); err != nil {
		return err
	}
	defer v.flush()
	name, _, _ := strings.Cut(r.part.Name, "/")
	// In the order of labels ALERTS_FOR_STATE comes before the names in lower case, and alerts wait for it.
	set := q.Select(ctx, len(v.rivals) > 0 || v.head, nil, everything...)
	for set.Next() {
		v.labels, _ = r.begin(0, set.At().Labels())
		v.Iterator, v.hash, v.deleted = set.At().Iterator(v.Iterator), hashOf(v.labels), p.hidden.times(v.labels)
		if len(v.stones) > 0 {
			v.stoned = v.stones[v.labels.String()].times
		}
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

// expectRevived prepares for late samples that were deleted in a block, and that a chunk of the head still has.
func (v *sieve) expectRevived(ctx context.Context, from *prometheusTSDB) (err error) {
	if !v.head {
		return nil
	}
	if from.head > math.MinInt64 {
		v.compacted = slotOf(from.head)
	}
	var parts []Part
	for _, o := range v.rivals {
		parts = append(parts, o.Part)
	}
	v.stones, err = from.stonesOf(ctx, parts)
	return err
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
		v.count(kind, at, met, hide)
		if hide {
			continue
		}
		added := !met && at >= v.oldest
		if added && (at < v.compacted || within(v.stoned, at)) {
			v.Revived.count(v.hash, at, 0)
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
		same = same || o.sameValue(cursor{v.Iterator, kind})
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

func (v *sieve) count(kind chunkenc.ValueType, at int64, met, hide bool) {
	if !v.covered.has(at) {
		v.flush()
		v.covered = v.cuts.period(at)
	}
	if met {
		v.tally.include(at)
		v.tally.Met++
		return
	}
	v.tally.count(v.hash, at, valueBits(v.Iterator, kind, &v.scratch))
	if hide {
		v.tally.Hidden++
	}
}

func (v *sieve) flush() {
	if !v.tally.empty() {
		v.tally.Head = v.head
		was := v.Slots[v.covered.min]
		wider := v.tally.First < was.First || v.tally.Last > was.Last
		v.grown = v.grown || was.empty() || wider
		v.Slots[v.covered.min] = was.plus(v.tally)
	}
	v.tally = tally{}
}

// begun adds the times that have been read to the census of earlier attempts, and reports whether some are new.
func (v *sieve) begun(earlier census) (census, bool) {
	v.flush()
	if !v.grown {
		return earlier, false
	}
	v.grown = false
	all := tallies{}
	maps.Copy(all, earlier.Slots)
	for key, t := range v.Slots {
		t.Unsure = true
		all[key] = all[key].either(t)
	}
	return census{Slots: all}, true
}

// result returns the census.
func (v *sieve) result() census {
	if v.Conflicts.N > 0 {
		v.Conflicts.When = timeText(v.conflicted.min) + ".." + timeText(v.conflicted.max)
	}
	return v.census
}

// total adds up the tallies of all parts.
func (s *state) total() tallies {
	all := tallies{}
	for _, c := range s.Censuses {
		for key, t := range c.Slots {
			t.Mixed = t.Mixed || t.Met > 0 || !all[key].empty()
			t.Unsure = t.Unsure || t.Met > 0 && !s.Whole // The part that counts them may not have been copied.
			all[key] = all[key].plus(t)
		}
	}
	return all
}

// reopenOverlaps reopens the parts whose samples depend on other parts, because the folder has changed.
// A new block may have the samples of any part, and Prometheus drops the head's samples before its end.
func (s *state) reopenOverlaps(parts []Part) {
	for _, p := range parts {
		met := slices.ContainsFunc(slices.Collect(maps.Values(s.Censuses[p.id()].Slots)), func(t tally) bool { return t.Met > 0 })
		if met || p.index == partHead {
			s.reopen(p.id())
		}
	}
}

// unchanged returns the ids of the parts that are in the folder as they were copied.
func (s *state) unchanged(parts []Part) map[string]bool {
	ids := map[string]bool{}
	for _, p := range parts {
		ids[p.id()] = s.isDone(p.id())
	}
	return ids
}

// outdated returns what has been copied in the periods in which Prometheus may have lost samples since.
func (s *state) outdated(parts []Part, oldest int64) tallies {
	all, total, unchanged := tallies{}, s.total(), s.unchanged(parts)
	for id, c := range s.Censuses {
		for key := range c.Slots {
			if !unchanged[id] {
				all[key] = total[key]
			}
		}
	}
	for key, t := range s.Before {
		all[key] = t.either(total[key])
	}
	maps.DeleteFunc(all, func(_ int64, t tally) bool { return t.Last < oldest })
	return all
}

// moveOn drops the censuses that a comparison has used. Kept stands in for them until the copy is whole.
func (s *state) moveOn(parts []Part, kept tallies, oldest int64) {
	last := int64(math.MinInt64)
	for _, t := range s.total() {
		last = max(last, t.Last)
	}
	retained := last >= oldest && last > math.MinInt64
	afterAllCuts := len(s.Cuts) == 0 || last > s.Cuts[len(s.Cuts)-1]
	if retained && afterAllCuts {
		s.Cuts = append(s.Cuts, last)
	}
	s.Before = kept
	s.Whole = false
	unchanged := s.unchanged(parts)
	for _, id := range s.Done {
		_, present := unchanged[id]
		if _, counted := s.Censuses[id]; !counted && !present {
			s.warnUncounted(id, oldest)
		}
	}
	maps.DeleteFunc(s.Censuses, func(id string, _ census) bool { return !unchanged[id] })
	s.Done = slices.DeleteFunc(s.Done, func(id string) bool { return !unchanged[id] }) // A block may be put back.
}

// warnUncounted warns of a part that an older release has copied, and that has changed since.
func (s *state) warnUncounted(id string, oldest int64) {
	var from, to int64
	_, err := fmt.Sscanf(id[max(strings.LastIndex(id, "["), 0):], "[%d, %d]", &from, &to)
	if err != nil || to < oldest || strings.HasPrefix(id, logPartName) {
		return
	}
	when := timeText(max(from, oldest, 0)) + ".."
	if to < math.MaxInt64 { // The head has no end.
		when += timeText(to + 1)
	}
	s.Warnings = withLosses(s.Warnings, Loss{Reason: reasonNotCompared, N: 1, When: when,
		Example: "Prometheus has rewritten parts that an older Varve copied without counting their samples" + deleteToo})
}

const (
	reasonNotCompared = "not_compared"
	deleteToo         = ": if you deleted samples of these times in Prometheus, delete them here too"
)

// withLosses returns a list with further losses, one entry for each reason.
func withLosses(list []Loss, more ...Loss) []Loss {
	all := counts{r: Report{Lost: slices.Clone(list)}}
	for _, l := range more {
		all.lose(l)
	}
	return all.r.Lost
}

// findings returns the losses and the warnings of a Takeover.
func (s *state) findings(parts []Part) (lost, warnings []Loss) {
	conflicts, hidden := counts{}, counts{}
	for _, p := range slices.Backward(parts) {
		c := s.Censuses[p.id()]
		conflicts.lose(c.Conflicts)
		if c.Revived.N > 0 {
			warnings = withLosses(warnings, Loss{Reason: "revived_in_prometheus", N: c.Revived.N, When: c.Revived.when(),
				Example: "Prometheus returns late samples that may have been deleted, so they were copied" + deleteToo})
		}
	}
	all := s.total()
	for _, slot := range slices.Sorted(maps.Keys(all)) {
		hidden.lose(Loss{Reason: "deleted_in_varve", N: all[slot].Hidden, When: all[slot].when(),
			Example: "Prometheus has samples within deletions that were made here; they were left out, also if Prometheus got them afterwards"})
	}
	return withLosses(s.Lost, conflicts.r.Lost...), slices.Concat(s.Warnings, warnings, hidden.r.Lost)
}
