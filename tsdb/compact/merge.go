package compact

import (
	"context"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// A merge divides its budget; each number means one part in so many. The rest is for a deletion's
// counts and for the encoders. Beyond the budget, a merge needs the samples of one series, a cell
// for each slice, and the largest row of postings, which has at most a bit for each series.
const (
	writerShare = 2  // the postings and the timestamps of the result
	sorterShare = 8  // the labels of the flushed inputs
	walksShare  = 32 // the next labels of all inputs
	gatherShare = 32 // the labels of a block
	blockShare  = 8  // the samples of a block
	timesShare  = 16 // decoded timestamps of the sealed inputs
)

// A block is neighbouring series whose samples are read together. It costs a seek in each flush.
const (
	// BlockSeries is how many series a block has, unless they are very small or very large.
	BlockSeries   = 128
	blockBytesMax = 32 << 20
	// A block has more series while they fit into the processor's cache.
	wideSeriesMax = 2048
	wideBytesMax  = 1 << 20
)

// Merge merges generations.
type Merge struct {
	ID     block.ID // of the result
	Inputs []Input
	Writer *block.SealWriter
	Tables []kv.Table
	Pace   Pace
	Taker  Taker // nil: all samples stay
	// Strict: no row may be left out, as no copy of it may stay.
	Strict bool
	// Cores above 1 let Run use about so many, unless it has a Taker. The Writer's ingester must
	// then allow several goroutines.
	Cores int

	BytesIn             uint64 // of chunks read
	Conflicts, SetAside int    // samples; series that name a label twice

	block    int // series of the next block
	gathered gathered
	samples  blockSamples
	columns  chunks.Columns      // of one series
	sealed   *block.SealedReader // large, so nil until a sealed input is read
	lanes    *lanes              // nil on one core
}

// Reset prepares s for another partition. It keeps the memory for labels and rows.
func (s *Merge) Reset(id block.ID, pace Pace) {
	*s = Merge{ID: id, Pace: pace, gathered: s.gathered, samples: s.samples, columns: s.columns}
}

// Taker takes samples out that are to go.
type Taker interface {
	// From takes them out of those of a series, and returns the exemplars that stay.
	From(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar) []head.Exemplar
}

// gathered is the next series of the result.
type gathered struct {
	labels  labelList
	members []member
	starts  []int // in members, for each series and for the end
}

func (g *gathered) membersOf(i int) []member { return g.members[g.starts[i]:g.starts[i+1]] }

// Input is a generation to be merged.
type Input struct {
	*block.Reader
	Held *view.Generation
	lost error // why some rows are left out, if any are
}

// Plan divides the inputs' range of time, and begins the count of what is done.
func (s *Merge) Plan() block.Slices {
	var samples, series uint64
	largest := s.Inputs[0]
	start, end := s.Inputs[0].Held.Flushes[0].MinTime, s.Inputs[0].Held.Flushes[0].MaxTime
	for _, in := range s.Inputs {
		for _, f := range in.Held.Flushes {
			samples += f.Samples
			start, end = min(start, f.MinTime), max(end, f.MaxTime)
		}
		series += uint64(in.Series())
		if in.Series() > largest.Series() {
			largest = in
		}
	}
	each := samples / uint64(max(largest.Series(), 1))
	s.Pace.env.Sealing.begin(s.Pace.started, series, samples)
	plan := block.PlanSlices(start, end, each)
	_ = sliceChurn(&plan, largest.Reader) // Run meets the same rows, and reports them
	return plan
}

func sliceChurn(plan *block.Slices, largest *block.Reader) (err error) {
	defer Guard(&err)
	*plan = plan.ForChurn(largest)
	return nil
}

// Counters returns which batches of the origins the inputs hold.
func (s *Merge) Counters() (all []block.CounterRange) {
	for _, in := range s.Inputs {
		for _, f := range in.Held.Flushes {
			all = append(all, f.Counters...)
		}
	}
	return all
}

// Run writes all series.
//
//  1. Put the labels of all inputs into the order of the result (openOrder).
//  2. Take the next series from that order (gather). The members of a series are neighbours in it.
//  3. Read their samples (readBlock). If these exceed their memory, try fewer series.
//  4. Join the samples of each series, and write them (writeBlock). On several cores, this step
//     runs beside steps 2 and 3 of the next block (handOver).
func (s *Merge) Run(ctx context.Context) (_ block.Generation, err error) {
	defer Guard(&err)
	s.Pace.Bound(ctx, s.Writer, 1)
	all := make([]*roaring.Bitmap, len(s.Inputs))
	for i, in := range s.Inputs {
		all[i] = roaring.New()
		all[i].AddRange(0, uint64(in.Series()))
	}
	if s.Cores > 1 && s.Taker == nil {
		s.lanes = newLanes(s.Writer, s.Cores, s.Pace.env.Budget)
		defer s.lanes.running.Wait() // After an error, the caller abandons the writer.
	}
	if err := s.addSeries(ctx, all); err != nil {
		return block.Generation{}, err
	}
	if err := s.awaitLanes(); err != nil {
		return block.Generation{}, err
	}
	return s.finish()
}

func (s *Merge) finish() (block.Generation, error) {
	generation, tables, err := s.Writer.Finish()
	s.Tables = tables
	if err == nil {
		generation.Incomplete, err = s.keepDamaged()
	}
	return generation, err
}

// addSeries merges the series that are selected in each input.
func (s *Merge) addSeries(ctx context.Context, selected []*roaring.Bitmap) error {
	sorter := s.Pace.env.Budget.Part(sorterShare).NewSorter(s.Pace.sortStep(ctx))
	defer sorter.Close()
	o, err := s.openOrder(ctx, selected, sorter)
	if err != nil {
		return err
	}
	s.block = BlockSeries
	for len(o) > 0 {
		if err := s.gather(&o); err != nil {
			return err
		}
		if err := s.addGathered(ctx); err != nil {
			return err
		}
	}
	s.sealed = nil
	return nil
}

// gather takes the series of the next block from o.
func (s *Merge) gather(o *order) error {
	g := &s.gathered
	g.labels.reset()
	g.members, g.starts = g.members[:0], g.starts[:0]
	bytesMax := s.Pace.env.Budget.Part(gatherShare).AtMost(wideBytesMax)
	for len(*o) > 0 {
		next, n := (*o)[0], g.labels.len()
		rank := 1
		if n > 0 {
			rank = block.CompareSealed(next.labels, g.labels.at(n-1))
		}
		if rank < 0 {
			in := &s.Inputs[next.input]
			return s.leaveOut(in, fmt.Errorf("%w: series %d of %s is out of order", block.ErrCorrupt, next.ordinal, in.Held.ID))
		}
		if rank > 0 {
			if n >= s.block || len(g.labels.bytes) >= bytesMax {
				break
			}
			g.labels.append(next.labels)
			g.starts = append(g.starts, len(g.members))
		}
		g.members = append(g.members, next.member)
		if err := o.advance(); err != nil {
			return err
		}
	}
	g.starts = append(g.starts, len(g.members))
	return nil
}

// addGathered writes the gathered series, mostly as one block. The size of a block follows the
// samples of the last one: an average would fail where steady series lie among short-lived ones.
func (s *Merge) addGathered(ctx context.Context) error {
	for from, end := 0, s.gathered.labels.len(); from < end; {
		n := min(s.block, end-from)
		err := s.readBlock(from, from+n)
		if errors.Is(err, errBlockFull) {
			s.block = max(n/4, 1)
			continue
		}
		if err != nil {
			return err
		}
		each := 1 + 3*s.samples.bytes/(2*n) // with room for larger neighbours
		if err := s.writeBlock(ctx, from, from+n); err != nil {
			return err
		}
		from += n
		usual := min(s.blockBytes(BlockSeries)/each, BlockSeries)
		wide := min(s.blockBytes(wideSeriesMax)/each, wideSeriesMax)
		s.block = min(max(usual, wide, 1), 2*s.block)
	}
	return nil
}

// blockBytes returns the memory for the samples of a block of n series.
func (s *Merge) blockBytes(n int) int {
	share := s.Pace.env.Budget.Part(blockShare)
	if s.lanes != nil { // They hold the block before.
		share = share.Part(2)
	}
	if n > BlockSeries {
		return share.AtMost(wideBytesMax)
	}
	return share.AtMost(blockBytesMax)
}

// writeBlock writes the gathered series [from, to), whose samples were read.
func (s *Merge) writeBlock(ctx context.Context, from, to int) error {
	if s.lanes != nil {
		return s.handOver(ctx, from, to)
	}
	for i := range to - from {
		if err := s.columns.Load(s.samples.loaded[i]); err != nil {
			return err
		}
		s.Conflicts += s.columns.Conflicts
		ls, exemplars := s.gathered.labels.at(from+i), s.samples.exemplars[i]
		if s.Taker != nil {
			exemplars = s.Taker.From(ls, &s.columns, exemplars)
		}
		if s.Writer != nil && (s.columns.Len() > 0 || len(exemplars) > 0) {
			head.SortExemplars(exemplars)
			if err := s.Writer.Add(ls, &s.columns, exemplars); err != nil {
				return err
			}
		}
		s.samples.forget(i)
		if err := s.advance(ctx, len(s.gathered.membersOf(from+i)), s.columns.Len()); err != nil {
			return err
		}
	}
	return nil
}

// advance counts what was done of a series, and steps when it is time to.
func (s *Merge) advance(ctx context.Context, inputs, samples int) error {
	p := &s.Pace.env.Sealing
	p.Series.Add(uint64(inputs))
	p.Samples.Add(uint64(samples))
	if !s.Pace.Done(uint64(samples)) {
		return nil
	}
	return s.step(ctx)
}

// step returns an error when the seal has to end.
func (s *Merge) step(ctx context.Context) error {
	if err := s.Pace.GoOn(ctx); err != nil {
		return err
	}
	e := s.Pace.env
	now := e.Now()
	if s.Pace.Tells(now) {
		p := &e.Sealing
		e.Log.Info("partition being sealed", "generation", s.ID.String(), "series", p.Series.Load(), "series_all", p.SeriesAll.Load(),
			"samples", p.Samples.Load(), "samples_all", p.SamplesAll.Load(), "seconds", now.Sub(s.Pace.started).Seconds(), "waited_seconds", s.Pace.Waited.Seconds())
	}
	return s.Pace.Yield(ctx, now)
}
