package tsdb

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// refuseDuplicates moves the samples that lose to another value of their time from the stored ones of outcome to the
// refused ones (ADR 0185). It runs after the batch is in memory, and changes nothing there: the join hides a loser.
// So it also finds the values of the same batch, and those of a concurrent one.
//
//  1. The append has listed the series whose samples may have met others in its epoch.
//  2. The other epochs in memory add theirs. Most batches end here, with an empty list.
//  3. The samples of the listed series are compared with those in memory.
//  4. With series.CheckStored, all samples are compared with the generations that have their times and series.
//
// The caller has a reference to e, so the references of the batch stay valid.
func (db *DB) refuseDuplicates(ctx context.Context, e *view.OpenEpoch, own *Own, outcome *series.Outcome) error {
	met := own.meetings
	if met == nil {
		return nil
	}
	v, err := db.current.Acquire()
	if err != nil {
		return err
	}
	defer db.current.Release(v)
	epochs := []*head.Epoch{e.Epoch}
	var stored read.Lookup
	// A replay still writes to earlier epochs, and a deletion under way may take the value that would win.
	if !db.recovering() && !db.held(e.ID) {
		for _, other := range v.Epochs {
			if other.ID != e.ID {
				epochs = append(epochs, other.Epoch)
				other.AddMeetings(own.batch, own.refs, met)
			}
		}
		if own.batch.Check == series.CheckStored {
			stored = db.readable.Lookup(v, own.tenant, met.Times)
		}
	}
	if len(met.List) == 0 && stored.Empty() {
		return nil
	}
	c := newContest(db.table, own, !stored.Empty())
	if err = c.meetInMemory(epochs); err == nil && !stored.Empty() {
		err = stored.Read(ctx, c)
	}
	if err != nil {
		return fmt.Errorf("look for other values at the samples' times: %w", err)
	}
	c.refuseLosers(outcome)
	return nil
}

// contest compares the samples of a batch with stored ones. It implements read.Sought.
type contest struct {
	table  *index.Table
	batch  *series.Batch
	series []contender // in the order of their first rows
	record []byte
}

// contender is a series of the batch.
type contender struct {
	ref     index.Ref
	labels  series.Labels // nil until they are needed
	met     head.Span     // covers its meetings in memory
	meets   bool          // It has some.
	entries []entrant     // ascending in time
}

// entrant is a sample of the batch.
type entrant struct {
	time      int64
	at        int32 // in Batch.Values or Batch.Histograms
	histogram bool
	lost      bool
}

// newContest gathers the samples of the series that have meetings, or of all series.
func newContest(table *index.Table, own *Own, all bool) *contest {
	met := map[index.Ref]head.Span{}
	for _, m := range own.meetings.List {
		if before, known := met[m.Ref]; known {
			m.Span = m.With(before)
		}
		met[m.Ref] = m.Span
	}
	b := own.batch
	c := &contest{table: table, batch: b}
	numbers := map[index.Ref]int{}
	for r, ref := range own.refs {
		times, meets := met[ref]
		if !meets && !all {
			continue
		}
		number, known := numbers[ref]
		if !known {
			number = len(c.series)
			numbers[ref] = number
			c.series = append(c.series, contender{ref: ref, met: times, meets: meets})
		}
		s, row := &c.series[number], &b.Rows[r]
		s.entries = slices.Grow(s.entries, row.Samples.Len()+row.Histograms.Len())
		for i := row.Samples.Start; i < row.Samples.End; i++ {
			s.entries = append(s.entries, entrant{time: b.Timestamps[i], at: int32(i)})
		}
		for i := row.Histograms.Start; i < row.Histograms.End; i++ {
			s.entries = append(s.entries, entrant{time: b.Histograms[i].Timestamp, at: int32(i), histogram: true})
		}
	}
	for i := range c.series {
		slices.SortFunc(c.series[i].entries, func(x, y entrant) int { return cmp.Compare(x.time, y.time) })
	}
	return c
}

// meetInMemory compares the series that have meetings with all that some epochs have of those times.
func (c *contest) meetInMemory(epochs []*head.Epoch) (err error) {
	var versions []chunks.Sample
	for i := range c.series {
		s := &c.series[i]
		if !s.meets {
			continue
		}
		versions = versions[:0]
		for _, e := range epochs {
			if versions, err = e.AppendVersions(versions, s.ref, s.met); err != nil {
				return err
			}
		}
		winners, _ := chunks.SortAndJoin(versions)
		for _, winner := range winners {
			c.Meet(i, winner)
		}
	}
	return nil
}

// Len implements read.Sought.
func (c *contest) Len() int { return len(c.series) }

// Labels implements read.Sought.
func (c *contest) Labels(i int) series.Labels {
	s := &c.series[i]
	if s.labels == nil {
		s.labels = c.table.AppendLabels(nil, s.ref)
	}
	return s.labels
}

// Within implements read.Sought.
func (c *contest) Within(i int, times head.Span) (head.Span, bool) {
	entries := c.series[i].within(times)
	if len(entries) == 0 {
		return head.Span{}, false
	}
	return head.Span{Min: entries[0].time, Max: entries[len(entries)-1].time}, true
}

// Meet implements read.Sought.
func (c *contest) Meet(i int, stored chunks.Sample) {
	entries := c.series[i].within(head.Span{Min: stored.Time, Max: stored.Time})
	for k := range entries {
		switch e := &entries[k]; {
		case e.lost:
		case e.histogram:
			c.record = chunks.AppendRecord(c.record[:0], &c.batch.Histograms[e.at])
			e.lost = histogramLoses(chunks.Sample{Histogram: c.record}, stored)
		default:
			e.lost = floatLoses(c.batch.Values[e.at], stored)
		}
	}
}

// within returns the entries that lie in times.
func (s *contender) within(times head.Span) []entrant {
	byTime := func(e entrant, t int64) int { return cmp.Compare(e.time, t) }
	from, _ := slices.BinarySearchFunc(s.entries, times.Min, byTime)
	n, _ := slices.BinarySearchFunc(s.entries[from:], times.Max+1, byTime)
	return s.entries[from : from+n]
}

// floatLoses reports whether the join drops sent for another value. A stale marker is no value. The join also
// orders the two zeros and the kinds of NaN, which a sender takes for equal.
func floatLoses(sent float64, stored chunks.Sample) bool {
	if value.IsStaleNaN(sent) {
		return false
	}
	if stored.Histogram != nil {
		return true
	}
	other := math.Float64frombits(stored.Bits)
	return sent < other || math.IsNaN(sent) && !math.IsNaN(other)
}

// histogramLoses is floatLoses for a histogram. One with integers equals one with the same counts as floats.
func histogramLoses(sent, stored chunks.Sample) bool {
	if stored.Histogram == nil || chunks.CompareHistograms(sent.Histogram, stored.Histogram) >= 0 {
		return false
	}
	mine, err := sent.FloatHistogram()
	if err != nil || value.IsStaleNaN(mine.Sum) {
		return false
	}
	other, err := stored.FloatHistogram()
	return err != nil || !mine.Compact(0).Equals(other.Compact(0))
}

// refuseLosers corrects the outcome.
func (c *contest) refuseLosers(outcome *series.Outcome) {
	for i := range c.series {
		for _, e := range c.series[i].entries {
			if !e.lost {
				continue
			}
			one := series.Refusal{Reason: series.ReasonDuplicate, Samples: 1}
			if e.histogram {
				one = series.Refusal{Reason: series.ReasonDuplicate, Histograms: 1}
			}
			outcome.Samples -= one.Samples
			outcome.Histograms -= one.Histograms
			if first := outcome.Refused.Put(one); first != nil {
				first.Series = c.Labels(i).String()
				// It does not name the stored value, since the sender may lack the right to read.
				first.Detail = "the series has a greater value at " + formatTime(e.time) + ", and keeps it. " +
					"To correct a value, use varve correct --replace, or delete the sample first. Two sources need different labels"
			}
		}
	}
}
