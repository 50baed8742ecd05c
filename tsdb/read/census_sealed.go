package read

import (
	"cmp"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

const (
	// sealedPart is how many series of a sealed generation a worker takes at a time.
	sealedPart = 4096
	// groupsFrom is from how large a part of a generation on its postings give the
	// groups, and valueSeries for how many series a label may have a value: below,
	// reading the label sets is faster.
	groupsFrom  = 16
	valueSeries = 128
	// valuesAlways are never too many.
	valuesAlways = 256
	// groupedBytes is what the groups by postings take for each series of the generation.
	groupedBytes = 9
)

// sealedCensus is a census of a sealed generation.
type sealedCensus struct {
	*census
	number  int // of the reader
	reader  *generationReader
	ends    *block.Ends
	count   int                     // of the active series
	groups  *block.Groups           // nil: the label sets give the groups
	present []bool                  // by ordinal, with groups
	left    roaring.ManyIntIterable // the series that no worker has taken; mu guards it
	tallies []*sealedTally
}

// sealedTally is what one worker has counted.
type sealedTally struct {
	labelTally
	counts []int64 // by group
}

func (n *census) ofSealed(number int) (_ []index.CensusGroup, ok bool, err error) {
	s := &sealedCensus{census: n, number: number, reader: &n.q.readers[number]}
	found, pending, err := s.reader.Match(index.PrepareUntil(n.ctx.Err, n.Matchers))
	if err != nil {
		return nil, true, s.tolerate(err)
	}
	if len(pending) > 0 { // there are few
		return nil, false, nil
	}
	defer n.close()
	active, err := n.q.activity(s.reader, n.mint, n.maxt).Active(n.ctx, found)
	if err != nil {
		return nil, true, err
	}
	s.count = int(active.GetCardinality())
	s.left = active.ManyIterator()
	scratch := series.NewLease(n.ctx)
	defer scratch.Release()
	s.ends = s.reader.Ends()
	if err := s.group(scratch); err != nil {
		return nil, true, err
	}
	err = n.Run((s.count+sealedPart-1)/sealedPart, s.work)
	if err == nil {
		err = n.err
	}
	if err != nil || len(s.tallies) == 0 {
		return nil, true, err
	}
	for _, other := range s.tallies[1:] {
		s.tallies[0].add(&other.labelTally)
		for group, n := range other.counts {
			s.tallies[0].counts[group] += n
		}
	}
	if s.groups != nil {
		groups, err := s.counted(s.tallies[0].counts)
		return groups, true, err
	}
	return s.tallies[0].groups, true, nil
}

// tolerate is that of the querier, for the generation's index.
func (s *sealedCensus) tolerate(err error) error {
	return s.q.tolerate(err, s.reader.held.ID, DamagedIndex)
}

// group asks the postings for the groups, if that is the way to go.
func (s *sealedCensus) group(scratch *series.Lease) error {
	if len(s.Names) == 0 || s.count < int(s.reader.Series())/groupsFrom {
		return nil
	}
	bytes, bytesMax := int64(s.reader.Series())*groupedBytes, cmp.Or(s.q.storage.ListBytesMax, math.MaxInt32)
	if bytes > bytesMax {
		return nil
	}
	if err := scratch.Borrow(bytes); err != nil {
		return err
	}
	groups, ok, err := s.reader.Groups(s.Names, max(s.count/valueSeries, valuesAlways), int(bytesMax/typicalBytes))
	if block.IsDamage(err) {
		return nil // then the label sets tell
	}
	if err != nil || !ok {
		return err
	}
	s.groups, s.present = groups, make([]bool, s.reader.Series())
	return series.NewLease(s.ctx).Borrow(int64(len(groups.Labels)) * typicalBytes)
}

// work takes parts until there are no more.
func (s *sealedCensus) work(int) {
	r, tally := s.census.reader(nil), &sealedTally{labelTally: labelTally{names: s.Names}}
	r.reader.scratch.Few = s.count <= fewSeries
	if s.groups != nil {
		tally.counts = make([]int64, len(s.groups.Labels))
	}
	room := make([]uint32, min(s.count, sealedPart))
	for part := s.nextPart(room); len(part) > 0; part = s.nextPart(room) {
		if err := s.take(r, part, tally); err != nil {
			s.mu.Lock()
			if s.err == nil {
				s.err = err
			}
			s.mu.Unlock()
			return
		}
	}
	s.mu.Lock()
	s.tallies = append(s.tallies, tally)
	s.mu.Unlock()
}

// nextPart returns the next ordinals in room. There are none once a worker has failed.
func (s *sealedCensus) nextPart(room []uint32) []uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil
	}
	return room[:s.left.NextMany(room)]
}

// take counts a part.
func (s *sealedCensus) take(r *censusReader, ordinals []uint32, tally *sealedTally) error {
	counted, err := s.countedOf(r, ordinals)
	if err != nil {
		return err
	}
	switch {
	case s.groups != nil:
		for _, ordinal := range counted {
			s.present[ordinal] = true
			tally.counts[s.groups.Of[ordinal]]++
		}
		return nil
	case len(s.Names) == 0:
		tally.count(nil, nil, int64(len(counted)))
		return nil
	}
	err = s.tolerate(s.reader.Labels(counted, func(_ int, ls series.Labels) error {
		tally.take(ls)
		return nil
	}))
	return cmp.Or(err, tally.pay(s.ctx))
}

// countedOf returns those of a part that count, in order; they are valid until the
// next call. What is known of the newest samples is not read.
func (s *sealedCensus) countedOf(r *censusReader, ordinals []uint32) ([]uint32, error) {
	r.counted, r.asked = r.counted[:0], r.asked[:0]
	ended := 0 // by a stale marker in the range
	for _, ordinal := range ordinals {
		present, known := s.ends.Within(ordinal, s.mint, s.maxt)
		switch {
		case !known:
			r.asked = append(r.asked, ordinal)
		case present:
			r.counted = append(r.counted, ordinal)
		case s.ends.Reaches(ordinal, s.mint):
			ended++
		}
	}
	if err := s.charge(len(r.counted) + ended + len(r.asked)); err != nil {
		return nil, err
	}
	s.points.Add(int64(len(r.counted)))
	if len(r.asked) == 0 {
		return r.counted, nil
	}
	known := len(r.counted)
	done, err := s.countFloats(r)
	if !done {
		err = s.countAny(r)
	}
	if known > 0 {
		slices.Sort(r.counted)
	}
	return r.counted, err
}

// countFloats adds the asked series that count to r.counted, from the heads of their cells.
// It is not done if the generation has histograms or cannot be read.
func (s *sealedCensus) countFloats(r *censusReader) (done bool, err error) {
	r.floats = slices.Grow(r.floats[:0], len(r.asked))[:len(r.asked)]
	c, err := r.reader.cursor(s.number)
	if err != nil || c.HasHistograms() || c.LastFloats(r.asked, s.maxt, r.floats) != nil {
		return false, nil //nolint:nilerr // countAny meets the error again, and knows what it costs
	}
	before, samples := len(r.counted), int64(0)
	for i, f := range r.floats {
		if f.Samples == 0 || f.Time < s.mint {
			continue
		}
		samples += int64(f.Samples)
		if s.ends.Learn(r.asked[i], f.Time, s.maxt, f.Stale); !f.Stale {
			r.counted = append(r.counted, r.asked[i])
		}
	}
	s.points.Add(int64(len(r.counted) - before))
	return true, r.reader.chargeBytes(8 * samples)
}

// countAny is countFloats for any generation, series by series.
func (s *sealedCensus) countAny(r *censusReader) error {
	entries := r.start(len(r.asked))
	r.places = slices.Grow(r.places[:0], len(r.asked))[:len(r.asked)]
	for i, ordinal := range r.asked {
		r.places[i] = rowPlace{reader: int32(s.number), ordinal: ordinal}
		entries[i] = entry{rows: r.places[i : i+1 : i+1]}
	}
	return r.read(func(i int) { r.counted = append(r.counted, r.asked[i]) }, func(i int, t int64, stale bool) {
		s.ends.Learn(r.asked[i], t, s.maxt, stale)
	})
}

// counted returns the groups that the postings gave, each with its first series.
func (s *sealedCensus) counted(counts []int64) ([]index.CensusGroup, error) {
	out := make([]index.CensusGroup, len(counts))
	ends := make([]uint32, len(counts)) // of those that may be the first
	var rivals []uint32
	for ordinal := range uint32(len(s.present)) {
		if !s.present[ordinal] {
			continue
		}
		group := s.groups.Of[ordinal]
		if ends[group] == 0 {
			ends[group] = s.groups.Rivals(ordinal)
		}
		if ordinal < ends[group] {
			rivals = append(rivals, ordinal)
		}
	}
	err := s.tolerate(s.reader.Labels(rivals, func(i int, ls series.Labels) error {
		if g := &out[s.groups.Of[rivals[i]]]; g.First == nil || series.Compare(ls, g.First) < 0 {
			g.First = append(g.First[:0], ls...)
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	for i := range out {
		out[i].Labels, out[i].Count = s.groups.Labels[i], counts[i]
	}
	return slices.DeleteFunc(out, func(g index.CensusGroup) bool { return g.Count == 0 }), nil
}
