package block

import (
	"context"
	"errors"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// FirstQuery asks for the first series in label order.
type FirstQuery struct {
	Among    *roaring.Bitmap
	Activity *Activity // nil: all series count
	Accept   func(ls series.Labels) bool
	Limit    int
}

// firstRunMax bounds the series whose activity is looked up at once.
const firstRunMax = 1 << 16

// First returns ascending ordinals of series that are active and accepted. The first q.Limit
// label sets are among them, each with all its ordinals. It reads series in the order of their
// ordinals, and stops when no later one can be among the first.
func (r *Reader) First(ctx context.Context, q FirstQuery) (ordinals []uint32, err error) {
	floor, err := r.floorOf(q.Among)
	if err != nil {
		return nil, err
	}
	for _, f := range r.generation.Flushes { // each numbers its new series in order
		search := firstSearch{FirstQuery: q, reader: r, floor: floor}
		if err := search.run(ctx, f.FirstOrdinal, f.FirstOrdinal+f.NewSeries); err != nil {
			return nil, err
		}
		for _, s := range search.least {
			ordinals = append(ordinals, s.ordinal)
		}
	}
	slices.Sort(ordinals)
	return ordinals, nil
}

// floor returns a label set that is not above ls, nor above any series of the same flush with a
// higher ordinal.
type floor func(ls series.Labels) series.Labels

// floorOf returns the floor of some series. A sealed generation has its own order (CompareSealed),
// which is label order only without le and without labels before the metric's name.
func (r *Reader) floorOf(among *roaring.Bitmap) (floor, error) {
	if !r.Sealed() {
		return func(ls series.Labels) series.Labels { return ls }, nil
	}
	set, postings := ordinalSetOf(among, r.ordinals), r.key(familyPostings)
	early, err := r.postingsMeet(set, postings, keyspace.AppendString(slices.Clip(postings), series.MetricName))
	if err != nil || early {
		return func(series.Labels) series.Labels { return nil }, err
	}
	le := keyspace.AppendString(slices.Clip(postings), "le")
	bounded, err := r.postingsMeet(set, le, keyspace.PrefixEnd(le))
	return func(ls series.Labels) series.Labels {
		if ls.Get(series.MetricName) == nil { // such series are numbered first
			return nil
		}
		for rest := ls; bounded; {
			name, _, after, ok := rest.CutPair()
			if !ok || string(name) >= "le" {
				return ls[:len(ls)-len(rest)]
			}
			rest = after
		}
		return ls
	}, err
}

// postingsMeet reports whether a row of postings in [lower, upper) has a series of set.
func (r *Reader) postingsMeet(set ordinalSet, lower, upper []byte) (bool, error) {
	it, err := r.store.Scan(lower, upper)
	if err != nil {
		return false, err
	}
	defer it.Close()
	for ok := it.SeekGE(lower); ok; ok = it.Next() {
		if met, err := set.meets(it.Value(), r.ordinals); met || err != nil {
			return met, err
		}
	}
	return false, it.Err()
}

// errFound ends a search. Labels takes errEnough for the end of one row.
var errFound = errors.New("found the first series")

// firstSearch finds the first series of one flush.
type firstSearch struct {
	FirstQuery
	reader *Reader
	floor  floor
	least  []numbered
	bound  series.Labels // only lower sets are wanted; nil until there are enough
}

type numbered struct {
	ordinal uint32
	labels  series.Labels
}

// run looks at the ordinals in [from, to).
func (s *firstSearch) run(ctx context.Context, from, to uint32) error {
	defer s.cut()
	left := s.Among.Iterator()
	left.AdvanceIfNeeded(from)
	more := func() bool { return left.HasNext() && left.PeekNext() < to }
	var run []uint32
	for n := min(s.Limit+1, firstRunMax); more(); n = min(2*n, firstRunMax) {
		for run = run[:0]; len(run) < n && more(); {
			run = append(run, left.Next())
		}
		active, err := s.Activity.Filter(ctx, roaring.BitmapOf(run...))
		if err != nil {
			return err
		}
		err = s.reader.Labels(active, func(i int, ls series.Labels) error {
			if s.offer(active[i], ls) {
				return errFound
			}
			return nil
		})
		if err == errFound {
			return nil
		}
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// offer keeps a series if it may be among the first, and reports whether no later one can be.
func (s *firstSearch) offer(ordinal uint32, ls series.Labels) (done bool) {
	if s.bound != nil && series.Compare(ls, s.bound) > 0 {
		return series.Compare(s.floor(ls), s.bound) > 0
	}
	if !s.Accept(ls) {
		return false
	}
	s.least = append(s.least, numbered{ordinal, slices.Clone(ls)})
	if s.bound == nil && len(s.least) == s.Limit || len(s.least) == 2*s.Limit {
		s.cut()
		s.bound = s.least[s.Limit-1].labels
	}
	return false
}

// cut leaves the first of the kept series.
func (s *firstSearch) cut() {
	slices.SortFunc(s.least, func(a, b numbered) int { return series.Compare(a.labels, b.labels) })
	s.least = s.least[:min(len(s.least), s.Limit)]
}
