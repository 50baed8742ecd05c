package read

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"unsafe"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// UsageCounter adds up series by label pair. Texts and labels are valid until a call returns.
type UsageCounter interface {
	// AddSeries counts one series in the total and in each of its pairs.
	AddSeries(ls labels.Labels, use series.Usage) error
	// AddTotal counts several series in the total alone, and AddPair in one pair alone.
	AddTotal(count, samples int64, bytes float64)
	AddPair(name, value []byte, count, samples int64, bytes float64) error
	// Room returns how many bytes the caller may hold.
	Room() int64
}

const weightBytes = int64(unsafe.Sizeof(block.Weight{}))

// CountUsage counts the series that Usage visits, in no order. It reads few label sets.
//
//  1. Match the series of each generation and of memory.
//  2. Link the places of each series. The first place owns the series, so it counts once.
//  3. Weigh the series that a generation owns, and sum the weights along its postings.
//     Without room for all weights, do so for one range of ordinals after the other.
//  4. Weigh the series that only memory has, and sum the weights by the numbers of their pairs.
//
// A part that owns few series counts them one by one.
// CountUsage leaves the work to Usage where labels decide what has expired, where few series match, and where
// the first two steps lack room or meet damage.
func (q *Querier) CountUsage(ctx context.Context, selectors [][]*labels.Matcher, sizes map[block.ID]uint64, to UsageCounter) error {
	if len(selectors) > 1 || q.expiry.Last > q.mint || len(q.outlasting()) > 0 {
		return q.Usage(ctx, selectors, sizes, to.AddSeries)
	}
	source, err := newUsageSource(q, sizes)
	if err != nil {
		return err
	}
	c := pairCount{seriesJoin: seriesJoin{q: q}, source: source, to: to, memory: series.NewLease(ctx)}
	defer c.memory.Release()
	pays, err := c.match(ctx, slices.Concat(selectors...))
	if err == nil && pays {
		err = c.link(ctx, c.memory, to.Room())
	}
	if err == nil && !pays || errors.Is(err, errLarge) || block.IsDamage(err) {
		c.seriesJoin = seriesJoin{} // frees the links
		c.memory.Release()
		return q.Usage(ctx, selectors, sizes, to.AddSeries)
	}
	c.reader = q.columnSet(series.WithBudget(ctx, nil), q.mint, q.maxt).Reader()
	defer c.reader.Close()
	c.reader.scratch.Few = false
	for i := 0; i < len(c.parts) && err == nil; i++ {
		part := &c.parts[i]
		switch {
		case part.reader < 0:
			err = c.byPairNumbers(ctx, part)
		case int64(part.owned.GetCardinality())*groupsFrom >= part.size:
			err = c.byPostings(ctx, part)
		default:
			err = c.byLabels(ctx, part)
		}
	}
	return err
}

// pairCount is the state of one call of CountUsage.
type pairCount struct {
	seriesJoin
	source usageSource
	to     UsageCounter
	memory *series.Lease
	reader *ColumnReader

	entries []entry   // the present batch of series
	sums    []headSum // by entry
	unsure  []entry   // those entries whose chunks must be read
}

// byPostings counts the series that a generation owns.
func (c *pairCount) byPostings(ctx context.Context, part *joinPart) error {
	first, end := uint64(part.owned.Minimum()), uint64(part.owned.Maximum())+1
	step := min(end-first, uint64(max((c.to.Room()-c.memory.Held())/weightBytes, pieceSeries)))
	defer c.memory.ShrinkTo(c.memory.Held())
	if err := c.memory.Borrow(int64(step) * weightBytes); err != nil {
		return err
	}
	r, weights := &c.q.readers[part.reader], block.Weights{Of: make([]block.Weight, step)}
	for ; first < end; first += step {
		weights.First = uint32(first)
		clear(weights.Of)
		ordinals := roaring.New()
		ordinals.AddRange(first, min(first+step, end))
		ordinals.And(part.owned)
		for batch := range block.Batches(ordinals) {
			if err := cmp.Or(c.weigh(ctx, part, batch, weights), ctx.Err()); err != nil {
				return err
			}
		}
		var total block.PairWeight
		total.Include(weights.Of)
		c.to.AddTotal(total.Series, total.Samples, total.Bytes)
		err := r.SumPairs(ctx, weights, func(name, value []byte, sum block.PairWeight) error {
			return c.to.AddPair(name, value, sum.Series, sum.Samples, sum.Bytes)
		})
		if err := c.q.tolerate(err, r.held.ID, DamagedIndex); err != nil {
			return err
		}
	}
	return nil
}

// weigh sets the weights of some series that a part owns.
func (c *pairCount) weigh(ctx context.Context, part *joinPart, ordinals []uint32, weights block.Weights) error {
	if c.weighHeads(part.reader, ordinals, weights) {
		return nil
	}
	if err := c.measure(ctx, part, ordinals); err != nil {
		return err
	}
	// A flush may hold series that all readers set aside. Memory holds none, and only labels tell of the others.
	r := &c.q.readers[part.reader]
	var unproven []uint32
	var waiting []block.Weight
	for i, ordinal := range ordinals {
		switch w := c.sums[i].Weight; {
		case w.Samples == 0:
			weights.Of[ordinal-weights.First] = block.Weight{}
		case c.entries[i].ref != 0 || r.Sealed():
			weights.Of[ordinal-weights.First] = w
		default:
			unproven = append(unproven, ordinal)
			waiting = append(waiting, w)
		}
	}
	if len(unproven) == 0 {
		return nil
	}
	err := r.Labels(unproven, func(i int, _ series.Labels) error {
		weights.Of[unproven[i]-weights.First] = waiting[i]
		return nil
	})
	return c.q.tolerate(err, r.held.ID, DamagedIndex)
}

// weighHeads is weigh for series that have one sealed place, only floats, and no sample outside the range. It
// returns false for others, and after an error, which weigh then meets again.
func (c *pairCount) weighHeads(reader int, ordinals []uint32, weights block.Weights) bool {
	r := &c.q.readers[reader]
	if c.next != nil || r.flushes[0].MinTime < c.q.mint || r.flushes[0].MaxTime > c.q.maxt {
		return false
	}
	cursor := c.floatCursor(reader, ordinals)
	return cursor != nil && cursor.WeighFloats(ordinals, c.source.overheads[reader], weights) == nil
}

// floatCursor returns the cursor of a sealed generation. It returns nil if the series may have histograms, and after an error.
func (c *pairCount) floatCursor(reader int, ordinals []uint32) *block.SealedCursor {
	cursor, err := c.reader.cursor(reader)
	if err != nil {
		return nil
	}
	if cursor.HasHistograms() {
		if next, err := c.q.readers[reader].NextHistograms(ordinals[0]); err != nil || next <= ordinals[len(ordinals)-1] {
			return nil
		}
	}
	return cursor
}

// byLabels counts the series that a part owns, one by one.
func (c *pairCount) byLabels(ctx context.Context, part *joinPart) error {
	var arena labelArena
	visit := func(i int, ls series.Labels) (err error) {
		e := &c.reader.set.entries[i]
		if e.labels, err = arena.decode(ls); err != nil {
			return err
		}
		use, err := c.usageOf(ctx, i)
		if err == nil && use.Samples > 0 {
			err = c.to.AddSeries(e.labels, use)
		}
		e.labels = labels.EmptyLabels() // Nobody is charged for the labels of a whole batch.
		return err
	}
	var refs []index.Ref
	for batch := range block.Batches(part.owned) {
		c.entries = c.entriesOf(part, batch, c.entries)
		c.reader.turnTo(c.entries)
		if part.reader >= 0 {
			r := &c.q.readers[part.reader]
			if err := c.q.tolerate(r.Labels(batch, visit), r.held.ID, DamagedIndex); err != nil {
				return err
			}
			continue
		}
		refs = refs[:0]
		for _, ref := range batch {
			refs = append(refs, index.Ref(ref))
		}
		if err := c.q.storage.Series.EachLabels(refs, visit); err != nil {
			return err
		}
	}
	return nil
}

// usageOf measures series i of the reader's set.
func (c *pairCount) usageOf(ctx context.Context, i int) (series.Usage, error) {
	use := series.Usage{First: math.MaxInt64, Last: math.MinInt64}
	err := c.source.addSamples(ctx, &use, c.reader, i)
	return use, err
}
