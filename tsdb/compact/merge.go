package compact

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// What a seal holds in memory. It is one goroutine, there is one at a time, and
// none of this grows with the number of samples:
//
//   - the names of all metrics, and 12 bytes for each run of their series in an input;
//   - the label sets of one metric at a time, or of a block of small ones, see
//     Order: for a fleet some 60 bytes a series of the largest metric;
//   - the samples of neighbouring series, at most sealBlockSamples: 32 MiB, or
//     one series if that has more;
//   - the timestamp columns of the inputs that were decoded last, 32 MiB, and the
//     dictionary of those written, 64 MiB, after which both begin anew;
//   - a cell for each slice of the window, of which there are at most 24: mostly
//     below a MiB each;
//   - the index being built: 8 bytes for each run of neighbours that have a label
//     pair, which is some 30 bytes a series.
const (
	// BlockSeries is how many neighbouring series are read together, at most.
	BlockSeries      = 128
	sealBlockSamples = 2 << 20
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

	BytesIn             uint64 // of chunks read
	Conflicts, SetAside int    // samples; series that name a label twice

	block  int // series that are read together
	metric Order
	sealed *block.SealedReader // large, so nil until a sealed input is read
	sealScratch
}

// Reset prepares s for another partition. It keeps the memory for labels and rows.
func (s *Merge) Reset(id block.ID, pace Pace) {
	*s = Merge{ID: id, Pace: pace, metric: s.metric, sealScratch: s.sealScratch}
}

// Taker takes samples out that are to go.
type Taker interface {
	// From takes them out of those of a series, and returns the exemplars that stay.
	From(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar) []head.Exemplar
}

// sealScratch is the memory for one block of series.
type sealScratch struct {
	places    [][]sealPlace // by input
	loaded    [][]chunks.Chunk
	rows      []byte // the last rows read; their chunks are in loaded
	exemplars [][]head.Exemplar
	columns   chunks.Columns
	labels    []byte
}

// reset empties the scratch for a block of n series.
func (s *sealScratch) reset(inputs, n int) {
	for len(s.places) < inputs {
		s.places = append(s.places, nil)
	}
	for i := range s.places {
		s.places[i] = s.places[i][:0]
	}
	for len(s.loaded) < n {
		s.loaded, s.exemplars = append(s.loaded, nil), append(s.exemplars, nil)
	}
	for i := range s.loaded {
		s.forget(i)
	}
	s.rows = s.rows[:0]
}

// rowsBytes is how much memory is taken for rows at a time.
const rowsBytes = 64 << 10

// flushesAtOnce is for how many flushes a series gets room before they are read.
const flushesAtOnce = 256

// decode adds the chunks of a row to those of a series.
func (s *sealScratch) decode(entry int, row []byte, start int64, list int) (err error) {
	if cap(s.rows)-len(s.rows) < len(row) {
		s.rows = make([]byte, 0, max(rowsBytes, len(row)))
	}
	at := len(s.rows)
	s.rows = append(s.rows, row...)
	s.loaded[entry], err = chunks.DecodeList(s.loaded[entry], s.rows[at:], start, list)
	return err
}

// forget lets go of the samples of a series.
func (s *sealScratch) forget(i int) {
	clear(s.loaded[i])
	clear(s.exemplars[i])
	s.loaded[i], s.exemplars[i] = s.loaded[i][:0], s.exemplars[i][:0]
}

// Input is a generation to be merged.
type Input struct {
	*block.Reader
	Held *view.Generation
	lost error // why some rows are left out, if any are
}

// Plan divides the inputs' range of time, and their series into blocks, and
// begins the count of what is done.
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
	s.block = blockSeries(each)
	s.Pace.env.Sealing.begin(s.Pace.started, series, samples)
	plan := block.PlanSlices(start, end, each)
	_ = sliceChurn(&plan, largest.Reader) // Run meets the same rows, and reports them
	return plan
}

// blockSeries returns how many series are read together, if each has so many samples.
func blockSeries(each uint64) int {
	return int(min(max(sealBlockSamples/max(each, 1), 1), BlockSeries))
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

// Run writes all series in order, metric by metric, small ones together.
func (s *Merge) Run(ctx context.Context) (_ block.Generation, err error) {
	defer Guard(&err)
	metrics := metricRuns{}
	for i := range s.Inputs {
		if err := s.listMetrics(metrics, uint32(i)); err != nil {
			return block.Generation{}, err
		}
	}
	if err := s.addMetrics(ctx, metrics); err != nil {
		return block.Generation{}, err
	}
	return s.finish()
}

func (s *Merge) addMetrics(ctx context.Context, metrics metricRuns) error {
	for rest := slices.Sorted(maps.Keys(metrics)); len(rest) > 0; {
		if err := s.step(ctx); err != nil {
			return err
		}
		n, err := s.findMetrics(metrics, rest)
		if err != nil {
			return err
		}
		rest = rest[n:]
		if err := s.addMetric(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *Merge) finish() (block.Generation, error) {
	generation, tables, err := s.Writer.Finish()
	s.Tables = tables
	if err == nil {
		generation.Incomplete, err = s.keepDamaged()
	}
	return generation, err
}

// findMetrics finds the series of the first metrics of names, as many as it takes
// to fill a block, and puts them in the order of the result. It returns how many
// metrics it took.
func (s *Merge) findMetrics(metrics metricRuns, names []string) (taken int, err error) {
	sets, total := make([][]uint32, len(s.Inputs)), 0
	for largest := 0; taken < len(names) && largest < s.block; taken++ {
		for _, r := range metrics[names[taken]] {
			set := slices.Grow(sets[r.input], int(r.end-r.first))
			for ordinal := r.first; ordinal < r.end; ordinal++ {
				set = append(set, ordinal)
			}
			sets[r.input] = set
			total += int(r.end - r.first)
			largest = max(largest, len(set))
		}
		delete(metrics, names[taken])
	}
	s.metric.Reset(total)
	for i := range s.Inputs {
		slices.Sort(sets[i])
		in, ordinals := &s.Inputs[i], slices.Compact(sets[i]) // a series that is set aside may have two names
		passedOver := len(ordinals)
		err := in.Labels(ordinals, func(at int, ls series.Labels) error {
			passedOver--
			s.metric.Add(i, ordinals[at], ls)
			return nil
		})
		if err == nil {
			s.SetAside += passedOver
		}
		if err := s.leaveOut(in, err); err != nil {
			return 0, err
		}
	}
	s.metric.Sort()
	return taken, nil
}

// addMetric writes the series that were found, a block at a time.
func (s *Merge) addMetric(ctx context.Context) error {
	m := &s.metric
	var ends []int // of the members of each series of the block
	for rest := m.All; len(rest) > 0; {
		ends = ends[:0]
		n := 0
		for n < len(rest) && len(ends) < s.block {
			n += m.Same(rest[n:])
			ends = append(ends, n)
		}
		if err := s.addBlock(ctx, rest[:n], ends); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// sealPlace is a series of an input, and which one of the block it is.
type sealPlace struct {
	ordinal uint32
	entry   int
}

// addBlock reads the samples of a few series and writes them. The members of
// series i are list[ends[i-1]:ends[i]].
func (s *Merge) addBlock(ctx context.Context, list []Member, ends []int) error {
	s.reset(len(s.Inputs), len(ends))
	for at, from := 0, 0; at < len(ends); at++ {
		for _, x := range list[from:ends[at]] {
			s.places[x.Input] = append(s.places[x.Input], sealPlace{x.Ordinal, at})
		}
		from = ends[at]
	}
	number := 0
	for i := range s.Inputs {
		slices.SortFunc(s.places[i], func(a, b sealPlace) int { return cmp.Compare(a.ordinal, b.ordinal) })
		if err := s.readInput(&s.Inputs[i], s.places[i], &number); err != nil {
			return err
		}
	}
	for at, from := 0, 0; at < len(ends); at++ {
		first, inputs := &list[from], ends[at]-from
		from = ends[at]
		if err := s.columns.Load(s.loaded[at]); err != nil {
			return err
		}
		s.Conflicts += s.columns.Conflicts
		if s.Taker != nil {
			s.labels = s.metric.AppendLabels(s.labels[:0], first)
			s.exemplars[at] = s.Taker.From(s.labels, &s.columns, s.exemplars[at])
		}
		if s.Writer != nil && (s.columns.Len() > 0 || len(s.exemplars[at]) > 0) {
			head.SortExemplars(s.exemplars[at])
			s.labels = s.metric.AppendLabels(s.labels[:0], first)
			if err := s.Writer.Add(s.labels, &s.columns, s.exemplars[at]); err != nil {
				return err
			}
		}
		s.forget(at)
		if err := s.advance(ctx, inputs, s.columns.Len()); err != nil {
			return err
		}
	}
	return nil
}

func (s *Merge) countRead(n int64) error {
	s.BytesIn += uint64(n)
	return nil
}

// readInput adds what an input has of the series at places.
func (s *Merge) readInput(in *Input, places []sealPlace, number *int) error {
	ordinals := make([]uint32, len(places))
	for i, p := range places {
		ordinals[i] = p.ordinal
	}
	if len(ordinals) == 0 {
		return nil
	}
	read := s.readFlushed
	if in.Sealed() {
		read = s.readSealed
	}
	if err := read(in, places, ordinals, number); err != nil {
		return err
	}
	for _, f := range in.Held.Flushes {
		if f.Exemplars > 0 {
			err := in.Exemplars(f.Flush, ordinals, f.MinTime, f.MaxTime, func(i int, found []head.Exemplar) {
				at := &s.exemplars[places[i].entry]
				*at = append(*at, found...)
			})
			if err := s.leaveOut(in, err); err != nil {
				return err
			}
		}
	}
	return nil
}

// readFlushed adds the chunks of all flushes.
func (s *Merge) readFlushed(in *Input, places []sealPlace, ordinals []uint32, number *int) error {
	for _, p := range places {
		at := &s.loaded[p.entry]
		*at = slices.Grow(*at, min(len(in.Held.Flushes), flushesAtOnce))
	}
	err := in.Flushed(ordinals, func(flush, i int, row []byte) error {
		s.BytesIn += uint64(len(row))
		return s.decode(places[i].entry, row, in.Held.ID.Start, *number+flush)
	})
	*number += len(in.Held.Flushes)
	return s.leaveOut(in, err)
}

// readSealed adds the samples of a sealed generation.
func (s *Merge) readSealed(in *Input, places []sealPlace, ordinals []uint32, number *int) error {
	if s.sealed == nil {
		s.sealed = new(block.SealedReader)
	}
	f := &in.Held.Flushes[0]
	wanted := block.Range{Min: f.MinTime, Max: f.MaxTime, Charge: s.countRead}
	err := s.sealed.Floats(in.Reader, ordinals, wanted, func(i int, c chunks.Chunk) {
		at := &s.loaded[places[i].entry]
		*at = append(*at, c.WithList(*number, len(*at)))
	})
	*number++
	if err = s.leaveOut(in, err); err == nil {
		err = s.sealed.Histograms(in.Reader, ordinals, wanted, func(i int, row []byte) error {
			return s.decode(places[i].entry, row, in.Held.ID.Start, *number)
		})
	}
	*number++
	return s.leaveOut(in, err)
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
