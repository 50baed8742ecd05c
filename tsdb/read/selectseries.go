package read

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// A selector finds its series in several places: in each generation, and in memory.
//
//  1. Each place gives its matching series as one or more cursors, each in label order (selectstored.go,
//     selectmemory.go). The cursor of a small selection has all its label sets, which a cache keeps for
//     the next query. Any other cursor reads a few label sets at a time (selectcursor.go).
//  2. A merge of the cursors names each series once, with all places of its samples (selectmerge.go).
//     It copies only the labels that the query needs (selectneeded.go). No cursor reads the stored labels of a
//     series that is known to be in memory too (selecttwins.go).

// selectSeries finds the series that satisfy ms and may have samples in
// [mint, maxt].
func (q *Querier) selectSeries(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (*selection, error) {
	return q.selectFirst(ctx, mint, maxt, ms, listing{})
}

// listing says how much of a selection is needed.
type listing struct {
	limit      int      // how many of the first series in label order; 0 means all
	labelsOnly bool     // no samples will be read
	pieces     bool     // the caller takes the series in pieces, by selection.advance
	needed     []string // if not nil, a large selection keeps only these labels: see SelectNeeded
}

// selectFirst is selectSeries for a listing. Each place gives its own first series, so the
// answer does not depend on where the samples lie.
func (q *Querier) selectFirst(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, want listing) (s *selection, err error) {
	if err := ctx.Err(); err != nil { // A request may have many selectors.
		return nil, err
	}
	if err := q.expect(ctx, q.readers, span{mint, maxt}, Expected{Matchers: ms, IndexOnly: want.labelsOnly}); err != nil {
		return nil, err
	}
	b := q.newBuilder(ctx, want)
	defer func() {
		if err != nil {
			b.memory.Release()
		}
	}()
	b.maxt, b.lasts = maxt, q.lasting(mint, maxt)
	if err := b.addPlaces(mint, maxt, ms); err != nil {
		return nil, err
	}
	if !want.pieces {
		entries, err := b.mergeAll()
		return &selection{entries: entries, memory: b.memory}, err
	}
	// A stream cannot be refused once it has begun. So it counts first if it may pass its limit.
	if l, ok := b.budget.(interface{ SeriesMax() int64 }); ok && l.SeriesMax() > 0 && int64(b.places) > l.SeriesMax() {
		if err := cmp.Or(b.countAndRestart(), b.addPlaces(mint, maxt, ms)); err != nil {
			return nil, err
		}
	}
	s = &selection{memory: b.memory}
	if s.rest, err = b.beginMerge(); err != nil {
		return nil, err
	}
	return s, s.advance()
}

// selectionBuilder gathers the cursors of a selection, and charges the request for them.
type selectionBuilder struct {
	q       *Querier
	ctx     context.Context
	budget  series.Budget
	charged int // series
	memory  *series.Lease
	// bytesMax bounds the label sets that are read at once. Further places read theirs a few at a time. 0 sets no bound.
	bytesMax int64

	cursors []cursor // in the order of their places
	places  int      // the series of all cursors together, so the selection has no more
	join    twinJoin

	activity  *block.Activity // of the generation being added; nil: all its series count
	last      *block.Selected // has exactly the series of the last cursor; may be nil
	missedFew bool            // the caches lacked a small selection of a sealed generation

	want  listing
	lasts func(ls series.Labels) bool // see Querier.lasting
	maxt  int64                       // of the range; only if lasts is not nil
}

// What a selection takes for a series besides its labels.
const (
	entryBytes   = int64(unsafe.Sizeof(entry{}))
	placeBytes   = int64(unsafe.Sizeof(rowPlace{}))
	ordinalBytes = 4
	// listedBytes is what a cursor takes for a label set, with the room to sort it.
	listedBytes = 2 * (int64(unsafe.Sizeof(labels.Labels{})) + 3*ordinalBytes)
	// sortBytes is what the index takes to sort a series in memory.
	sortBytes = 40
	// typicalBytes stands for a listed series whose labels are not known yet.
	typicalBytes = 512
)

// errLarge means that some label sets do not fit the memory all at once.
var errLarge = errors.New("the selection is too large to be listed")

// newBuilder returns a builder that charges the request of ctx.
func (q *Querier) newBuilder(ctx context.Context, want listing) *selectionBuilder {
	return &selectionBuilder{
		q: q, ctx: ctx, budget: series.BudgetFrom(ctx), memory: series.NewLease(ctx), want: want, bytesMax: q.storage.ListBytesMax,
	}
}

// overlaps reports whether a generation may have samples in [mint, maxt].
func (r *generationReader) overlaps(mint, maxt int64) bool {
	return slices.ContainsFunc(r.flushes, func(f block.Summary) bool { return f.MinTime <= maxt && f.MaxTime >= mint })
}

// addPlaces adds the cursors of the memory, and of each generation. The memory comes first, because the generations
// leave out series that it has.
func (b *selectionBuilder) addPlaces(mint, maxt int64, ms []*labels.Matcher) error {
	q, ctx := b.q, b.ctx
	prepared, text := index.PrepareUntil(ctx.Err, ms), index.MatchersText(ms)
	if err := b.selectMemory(mint, maxt, ms, text); err != nil {
		return err
	}
	mayReadAhead := b.want.limit == 0 && q.storage.remote == nil
	for i := range q.readers {
		if !q.readers[i].overlaps(mint, maxt) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		b.activity = q.activity(&q.readers[i], mint, maxt)
		if err := q.tolerate(b.addReader(i, prepared, text), q.readers[i].held.ID, DamagedIndex); err != nil {
			return err
		}
		if b.missedFew && mayReadAhead {
			mayReadAhead = false
			b.readAhead(i+1, span{mint, maxt}, ms, text)
		}
	}
	return ctx.Err()
}

// add adds a cursor that gives n series at most.
func (b *selectionBuilder) add(c cursor, n int) {
	if n > 0 {
		c.count = n
		b.cursors = append(b.cursors, c)
		b.places += n
		b.last = nil
	}
}

// countAndRestart charges for all series of the cursors, and leaves the builder without cursors.
func (b *selectionBuilder) countAndRestart() error {
	m, err := b.beginMerge()
	for err == nil && !m.ended() {
		_, err = m.nextPiece()
	}
	b.cursors, b.places, b.last, b.join = nil, 0, nil, twinJoin{}
	b.memory.Release()
	return err
}

// hold charges n bytes that are about to be allocated, or returns errLarge.
func (b *selectionBuilder) hold(n int64) error {
	if b.exceeds(n) {
		return errLarge
	}
	return b.memory.Borrow(n)
}

func (b *selectionBuilder) exceeds(more int64) bool {
	return b.bytesMax > 0 && b.memory.Held()+more > b.bytesMax
}

// expect charges for n different series before they are read, so that a refusal comes at once.
func (b *selectionBuilder) expect(n int) error {
	if b.want.limit > 0 {
		return nil
	}
	return b.charge(n)
}

// charge charges for n different series at least, those charged for included.
func (b *selectionBuilder) charge(n int) error {
	if b.budget == nil || n <= b.charged {
		return nil
	}
	more := n - b.charged
	b.charged = n
	return b.budget.ChargeSeries(more)
}

// bytesOf returns what a list takes, with its labels and places.
func bytesOf(list []entry) (bytes int64) {
	for i := range list {
		bytes += labelBytes(int(list[i].labels.ByteSize())) + entryBytes + int64(len(list[i].rows))*placeBytes
	}
	return bytes
}
