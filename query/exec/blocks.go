package exec

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
)

// Slots are the cores that queries share: each query has one goroutine of its
// own, and borrows more while they are free.
type Slots struct{ free chan struct{} }

// NewSlots returns n slots to borrow; with 0 it takes one less than there are
// processors.
func NewSlots(n int) *Slots {
	if n <= 0 {
		n = runtime.GOMAXPROCS(0) - 1
	}
	s := &Slots{free: make(chan struct{}, n)}
	for range n {
		s.free <- struct{}{}
	}
	return s
}

// borrow takes up to n slots that are free now.
func (s *Slots) borrow(n int) (got int) {
	for s != nil && got < n {
		select {
		case <-s.free:
			got++
		default:
			return got
		}
	}
	return got
}

func (s *Slots) giveBack(n int) {
	for range n {
		s.free <- struct{}{}
	}
}

// Worker is a goroutine that computes rows, with the memory of its block.
type Worker struct {
	// ID numbers the workers of a run from 0; it is below workersMax.
	ID int
	block
	// What its rows read and looked at, until the query counts it with the block: one
	// place for all workers would be slow.
	decoded, looked int64
}

// count adds what the worker has counted to the query's figures.
func (w *Worker) count(q *Query) {
	q.progress.decoded.Add(w.decoded)
	q.samples.Add(w.looked)
	w.decoded, w.looked = 0, 0
}

// workersMax bounds the workers of one run.
const workersMax = 64

// block is rows and the memory that they lie in.
type block struct {
	rows  []Row
	arena []float64
	used  int
}

// freeBlocks are the memory that runs leave to the next.
var freeBlocks = sync.Pool{New: func() any { return &block{} }}

// arenaMax bounds the floats that one block leaves to the next.
const arenaMax = 4 * blockPoints

// newBlock returns a block of so many rows.
func newBlock(rows int) block {
	b := freeBlocks.Get().(*block)
	b.used, b.rows = 0, slices.Grow(b.rows[:0], rows)[:rows]
	return *b
}

// release leaves the memory to others: nothing refers to it any more.
func (b block) release() {
	clear(b.rows)
	if len(b.arena) <= arenaMax {
		freeBlocks.Put(&b)
	}
}

// Floats returns n floats with undefined contents that live until the rows of the
// block have gone to the sink.
func (b *block) Floats(n int) []float64 {
	if b.used+n > len(b.arena) {
		// Rows handed out before keep the old arena alive.
		b.arena, b.used = make([]float64, max(min(2*len(b.arena), arenaMax), n, 512)), 0
	}
	out := b.arena[b.used : b.used+n : b.used+n]
	b.used += n
	return out
}

// Row returns an empty row of n steps.
func (b *block) Row(n int) Row { return b.Stretch(0, n) }

// Stretch returns an empty row of the steps [from, to).
func (b *block) Stretch(from, to int) Row {
	r := Row{First: from, Floats: b.Floats(to - from)}
	fillAbsent(r.Floats)
	return r
}

// compute fills the row of series i.
type compute func(w *Worker, i int, row *Row) error

// blockPoints is about how many points the rows of a block have: they should fit
// the second-level cache.
const blockPoints = 64 << 10

// blockRows returns how many rows of so many steps make a block: neighbours are
// read together, so blocks follow the reader's.
func blockRows(n, steps int) int {
	rows := blockPoints / max(steps, 1)
	switch {
	case rows >= readRows:
		// Two workers each decode the buckets of a histogram that lies in both their blocks. So many series get larger blocks.
		const readsMax, blocksMin = 4, 4 * workersMax
		rows = readRows * max(min(rows/readRows, readsMax, n/(blocksMin*readRows)), 1)
	case rows < 1:
		rows = 1
	}
	// Few series are spread over the cores.
	for rows > 16 && n < 8*rows {
		rows /= 2
	}
	return rows
}

// readRows is how many neighbouring series a Reader loads at a time.
const readRows = 128

// rowsOf says what runRows computes: fill makes each of n rows of so many steps.
type rowsOf struct {
	n, steps int
	fill     compute
}

// longPoints is about how many points there is memory for in the rows that workers compute
// at the same time. Only subqueries have rows so long that there are fewer workers for it.
const longPoints = 256 * blockPoints

// runRows computes rows in blocks on several workers, and gives them to sink in
// order.
func (q *Query) runRows(ctx context.Context, of rowsOf, each Each, sink Sink) error {
	return q.runRowsWith(ctx, q.Extra, of, each, sink)
}

// runHeld is runRows for rows that are computed already. It wakes no other worker for some
// thousand single points: to hand them on takes less time than that.
func (q *Query) runHeld(ctx context.Context, of rowsOf, each Each, sink Sink) error {
	const pointsMax = 4096
	if of.steps == 1 && of.n <= pointsMax {
		return q.runRowsWith(ctx, nil, of, each, sink)
	}
	return q.runRows(ctx, of, each, sink)
}

// runRowsWith is runRows with workers borrowed from slots.
func (q *Query) runRowsWith(ctx context.Context, slots *Slots, of rowsOf, each Each, sink Sink) error {
	if q.OneWorker != nil && q.OneWorker.Load() {
		slots = nil
	}
	n := of.n
	rows := blockRows(n, of.steps)
	blocks := (n + rows - 1) / rows
	extra := slots.borrow(min(blocks, workersMax, 1+longPoints/max(of.steps, 1)) - 1)
	defer slots.giveBack(extra)
	q.progress.rowsAll.Add(int64(n))
	defer q.progress.ran(time.Now())
	r := &run{
		ctx: ctx, query: q, n: n, rows: rows, blocks: blocks, fill: of.fill, each: each, sink: sink,
		waiting: make([]block, extra+2),
	}
	r.turn.L = &r.mu
	var group sync.WaitGroup
	for id := 1; id <= extra; id++ {
		group.Go(func() { r.work(id) })
	}
	r.work(0)
	group.Wait()
	return r.err
}

// run is the progress of runRows.
type run struct {
	ctx             context.Context
	query           *Query
	n, rows, blocks int
	fill            compute
	each            Each
	sink            Sink

	next atomic.Int64 // the block to take

	mu   sync.Mutex
	turn sync.Cond // due has changed
	due  int       // the block whose rows go to sink
	// waiting are computed blocks whose turn has not come, by number modulo their
	// length; those without rows are none. The goroutine that gives sink the block
	// before takes them on, so that the others need not wait for their turn.
	waiting []block
	err     error // ends the run
}

func (r *run) fail(err error) {
	r.mu.Lock()
	if r.err == nil {
		r.err = err
	}
	r.mu.Unlock()
	r.turn.Broadcast()
}

// work computes blocks until there are no more.
func (r *run) work(id int) {
	var err error
	defer func() {
		if err != nil {
			r.fail(err)
		}
	}()
	defer guard(&err)
	defer r.query.progress.work(time.Now())
	w := &Worker{ID: id}
	for {
		number := int(r.next.Add(1)) - 1
		if number >= r.blocks {
			return
		}
		from := number * r.rows
		w.block = newBlock(min(r.rows, r.n-from))
		if err = r.compute(w, from); err != nil {
			return
		}
		if err = r.deliver(number, w.block); err != nil {
			return
		}
	}
}

// compute fills the rows of the worker's block, the first of which is that of
// series from.
func (r *run) compute(w *Worker, from int) error {
	defer w.count(r.query)
	for k := range w.rows {
		row := &w.rows[k]
		if err := ended(r.ctx); err != nil {
			return err
		}
		if err := r.fill(w, from+k, row); err != nil {
			return err
		}
		if r.each != nil && row.Floats != nil {
			if err := r.each(w, from+k, row); err != nil {
				return err
			}
		}
		if row.dense != nil {
			if err := r.giveEarly(from, w.rows[:k+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// giveEarly gives the sink the first rows of a block if it is the block's turn, and empties
// them. A whole block of histograms would not fit the processor's caches.
func (r *run) giveEarly(from int, rows []Row) error {
	r.mu.Lock()
	due := r.due*r.rows == from && r.err == nil // nobody else calls sink until the block is delivered
	r.mu.Unlock()
	for k := 0; due && k < len(rows); k++ {
		if rows[k].Floats == nil {
			continue
		}
		if err := r.sink(from+k, &rows[k]); err != nil {
			return err
		}
		rows[k] = Row{}
	}
	return nil
}

// deliver gives a block to the sink, and those that wait for it; or it leaves it
// waiting for its turn, as far as there is room.
func (r *run) deliver(number int, b block) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if number >= r.due+len(r.waiting) && r.err == nil {
		began := time.Now()
		for number >= r.due+len(r.waiting) && r.err == nil {
			r.turn.Wait()
		}
		r.query.progress.busy.Add(-int64(time.Since(began)))
	}
	if number != r.due {
		r.waiting[number%len(r.waiting)] = b
		return r.err
	}
	for len(b.rows) > 0 && r.err == nil {
		if err := r.giveLocked(number, b); err != nil {
			return err
		}
		r.due++
		r.turn.Broadcast()
		number = r.due
		place := &r.waiting[number%len(r.waiting)]
		b, *place = *place, block{}
	}
	return r.err
}

// giveLocked gives the rows of a block to the sink, for which it leaves the lock.
func (r *run) giveLocked(number int, b block) error {
	r.mu.Unlock()
	defer r.mu.Lock()
	if err := ended(r.ctx); err != nil {
		return err
	}
	for k := range b.rows {
		if b.rows[k].Floats == nil {
			continue // no samples
		}
		if err := r.sink(number*r.rows+k, &b.rows[k]); err != nil {
			return err
		}
	}
	r.query.progress.rows.Add(int64(len(b.rows)))
	b.release()
	return nil
}

// perWorker is scratch of each worker. What the others have is made when a second
// one asks: small queries have one.
type perWorker[T any] struct {
	first  T
	others atomic.Pointer[[workersMax - 1]T]
}

// of returns the scratch of a worker.
func (p *perWorker[T]) of(w *Worker) *T {
	if w.ID == 0 {
		return &p.first
	}
	others := p.others.Load()
	if others == nil {
		others = new([workersMax - 1]T)
		if !p.others.CompareAndSwap(nil, others) {
			others = p.others.Load()
		}
	}
	return &others[w.ID-1]
}

// all yields the scratch of all workers, also of those that have not run.
func (p *perWorker[T]) all(yield func(*T) bool) {
	if !yield(&p.first) {
		return
	}
	if others := p.others.Load(); others != nil {
		for i := range others {
			if !yield(&others[i]) {
				return
			}
		}
	}
}

// emptyHistograms returns a row of histograms for n steps.
func emptyHistograms(n int) []*histogram.FloatHistogram { return make([]*histogram.FloatHistogram, n) }
