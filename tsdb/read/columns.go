package read

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// ColumnSet is the series that a selection found, in label order, to be read as
// whole columns. It may be used by several goroutines, until its querier is closed.
type ColumnSet struct {
	q          *Querier
	entries    []entry
	mint, maxt int64
	budget     series.Budget
	epochs     []*view.Epoch
	lists      []int   // a reader's first list number; then that of the epochs
	latest     []int64 // a reader's last time
	blockBits  uint8   // see usualBlockBits
}

// SelectColumns returns the series that satisfy ms and may have samples in
// [mint, maxt], as far as that lies in the querier's range. The budget in ctx is
// charged for what is read later.
func (q *Querier) SelectColumns(ctx context.Context, mint, maxt int64, ms ...*labels.Matcher) (*ColumnSet, error) {
	return q.SelectNeeded(ctx, mint, maxt, ms, nil)
}

// columnSet returns a set without series.
func (q *Querier) columnSet(ctx context.Context, mint, maxt int64) *ColumnSet {
	s := &ColumnSet{q: q, mint: mint, maxt: maxt, budget: series.BudgetFrom(ctx), epochs: q.memory(mint, maxt)}
	s.blockBits = usualBlockBits
	list := 0
	for i := range q.readers {
		s.lists = append(s.lists, list)
		latest := int64(math.MinInt64)
		for _, f := range q.readers[i].flushes {
			latest = max(latest, f.MaxTime)
			if isDense(f) {
				s.blockBits = denseBlockBits
			}
		}
		s.latest = append(s.latest, latest)
		if r := &q.readers[i]; r.Sealed() {
			list += 2
		} else {
			list += len(r.flushes)
		}
	}
	s.lists = append(s.lists, list)
	return s
}

// Len returns the number of series.
func (s *ColumnSet) Len() int { return len(s.entries) }

// Labels returns the labels of series i.
func (s *ColumnSet) Labels(i int) labels.Labels { return s.entries[i].labels }

// columnReaders numbers the readers of all storages. One query may read several storages, and it takes
// timestamps with equal numbers for equal.
var columnReaders atomic.Uint64

// Reader returns a reader for one goroutine, which must be closed before the
// querier.
func (s *ColumnSet) Reader() *ColumnReader {
	r := &ColumnReader{
		set: s, cursors: make([]*block.SealedCursor, len(s.q.readers)),
		columnMemory: columnMemories.Get().(*columnMemory),
	}
	r.scratch.Shared, r.scratch.Few = s.q.storage.Times, len(s.entries) <= fewSeries
	r.scratch.TimesBytes = s.q.storage.ownTimesBytes()
	r.times.scratch, r.times.spare = r.timesScratch[0], r.timesScratch[1]
	r.times.alike = columnReaders.Add(1) << 32
	return r
}

// ColumnReader reads the series of a ColumnSet.
type ColumnReader struct {
	set     *ColumnSet
	cursors []*block.SealedCursor // by reader of the querier, made when needed
	reads   uint
	bill    struct{ charged, owed int64 } // bytes: charged to the set's budget, and to be charged yet
	mint    int64                         // from when on the series being read is read
	jitter  int                           // series still to be read without a timeline
	pick    func(times *chunks.Columns) column.Sieve
	times   sharedTimes
	out     chunks.Columns
	*columnMemory

	omitsMarker bool // The series being read ends with a stale marker, which out leaves out.
	lastDecodes bool // Last has needed chunks in memory. Where it asks for the newest samples, it needs none.

	summarizer *summarizer // nil until Summarize needs it
}

// turnTo replaces the series of a set that has no other reader.
func (r *ColumnReader) turnTo(entries []entry) {
	r.set.entries = entries
	r.loaded = -1
}

// columnMemory is what one reader leaves to the next.
type columnMemory struct {
	rowBlock
	scratch block.SealedScratch

	// What the series being read has.
	sources  []source
	entries  []block.SealedEntry
	chunks   []chunks.Chunk
	head     head.Scratch
	gatherer chunks.Gatherer
	runs     []*block.SealedEntry
	plain    []float64 // its values before sums took their place
	timeline chunkTimes
	// chunkScratch has the timestamps of one chunk on their way into timeline.
	chunkScratch []int64
	// spelledLine is what sharedTimes.spelled was made of.
	spelledLine chunkTimes
	// timesScratch is the memory of sharedTimes between two readers.
	timesScratch [2][]int64

	values     []float64
	starts     []int64
	histograms histogramMemory
}

var columnMemories = sync.Pool{New: func() any {
	m := new(columnMemory) // too large to be copied
	m.loaded = -1
	return m
}}

// columnMemoryMax bounds the values that one reader leaves to the next.
const columnMemoryMax = 1 << 20

// source is a chunk of the series being read, and where it comes from.
type source struct {
	chunks.Chunk
	reader int // of the querier; -1 for memory
	flush  int64
	sealed int // index into entries, -1 for none
}

// fewSeries is of how many series a set's cells are kept: as a panel or an alert has them.
// To find these takes longer than to decode them.
const fewSeries = 64

// ctxReads is after how many series the context is looked at.
const ctxReads = 32

// Read returns all samples of series i in the set's range, joined. They are valid
// until the next Read. Reading in ascending order is fast.
//
// Nobody may write to Times. Where the timestamps of floats are those of the
// series with floats read before, Times is the very same slice. The values are the
// caller's alone.
func (r *ColumnReader) Read(ctx context.Context, i int) (*chunks.Columns, error) {
	if err := r.tick(ctx); err != nil {
		return nil, err
	}
	r.mint = r.set.q.oldestOf(&r.set.entries[i], r.set.mint)
	if err := r.collect(ctx, i); err != nil {
		return nil, err
	}
	if r.head.GaveRecords || r.head.Records && len(r.sources) > 0 && r.sources[0].Encoding.HoldsHistograms() {
		if ok, err := r.decodeCounters(ctx, i); ok || err != nil {
			return &r.out, err
		}
	}
	r.gatherer.Begin()
	for {
		bad, err := r.decode()
		if err == nil {
			if len(r.out.Histograms) > 0 && r.head.Records {
				r.makeCounters()
			}
			return &r.out, nil
		}
		if bad, err = r.blame(bad, err); err != nil {
			return nil, err
		}
		r.sources = append(r.sources[:bad], r.sources[bad+1:]...)
		r.gatherer.Begin()
	}
}

// Sieve has Read leave values out where it pays: all but the first, the last and those
// that the sieve lets through, which pick returns for the times of the floats, may
// then have any contents. Positions are those in the times. Unwanted start timestamps may be missing.
// So may a stale marker at the end, if the sieve skips markers.
func (r *ColumnReader) Sieve(pick func(times *chunks.Columns) column.Sieve) { r.pick = pick }

// tick looks at the context once in a while.
func (r *ColumnReader) tick(ctx context.Context) error {
	if r.reads == 0 {
		r.out.Histograms = r.histograms.samples
	}
	r.reads++
	if r.reads%ctxReads != 1 {
		return nil
	}
	return ctx.Err()
}

// Close gives back what the reader holds. What it has read is no longer valid.
func (r *ColumnReader) Close() {
	if r.columnMemory == nil {
		return
	}
	if r.set.budget != nil && r.bill.owed > 0 {
		_ = r.payBytes() // it is read already
	}
	if r.summarizer != nil {
		for _, page := range r.summarizer.pages {
			r.set.q.storage.Summaries.keep(page)
		}
	}
	for i, c := range r.cursors {
		if c != nil {
			c.Close()
			r.cursors[i] = nil
		}
	}
	m := r.columnMemory
	r.columnMemory = nil
	if cap(m.values) > columnMemoryMax || cap(m.arena) > 8*columnMemoryMax || m.histograms.counters.Cap() > columnMemoryMax {
		return
	}
	m.head.Records, m.head.GaveRecords = false, false
	m.loaded, m.timeline.sealed, m.spelledLine.sealed = -1, nil, nil
	m.timesScratch = [2][]int64{r.times.scratch[:0], r.times.spare[:0]}
	m.sealed.Reset()
	m.scratch.Reset()
	m.histograms.samples = r.out.Histograms[:0]
	columnMemories.Put(m)
}

// blame turns an error about sources from number from on, which overlap, into a
// warning about the first of them that does not decode, and returns its number.
// Without damage it returns the error.
func (r *ColumnReader) blame(from int, err error) (int, error) {
	bad := from
	for end := from + r.overlapping(from); bad < end-1; bad++ {
		if s := &r.sources[bad]; s.sealed < 0 && s.Check() != nil {
			break
		} else if s.sealed >= 0 && r.materialize(s) != nil {
			break
		}
	}
	s := &r.sources[bad]
	if s.reader < 0 {
		return bad, err // memory is not damaged
	}
	return bad, r.set.q.tolerate(err, r.set.q.readers[s.reader].held.ID, s.flush)
}
