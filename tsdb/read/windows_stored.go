package read

import (
	"cmp"
	"context"
	"math"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// span is a range of times, both inclusive.
type span struct{ min, max int64 }

// windowParts divides what is wanted of windows, each list in order of time: the generations
// that are read (see selectTouched), the parts whose windows are made on the way, and the rest, of which
// the samples that have not expired are read.
func (q *Querier) windowParts(r *WindowRange) (stored []*view.Generation, late []latePart, rest []span) {
	first, last := r.ends()
	left := span{first - r.Width.Milliseconds() + 1, last}
	from, wanted := left.min, r.Stored
	for _, d := range q.days() {
		for len(wanted) > 0 && wanted[0].Max < d.End-1 {
			wanted = wanted[1:]
		}
		if len(wanted) == 0 || wanted[0].Min > d.Start || d.End < from || d.Start > last {
			continue
		}
		width := wanted[0].Width
		base, n := d.Base(width), len(late)
		g := d.Current(width)
		if g == nil {
			g = d.BeforeLate(width)
		}
		switch {
		case g != nil:
			stored = append(stored, g)
		case base == nil && n > 0 && late[n-1].base == nil && late[n-1].width == width && late[n-1].max == d.Start-1:
			late[n-1].max = d.End - 1
		default:
			late = append(late, latePart{span{d.Start, d.End - 1}, width, base, q.expiryOn(d, width)})
		}
		if d.Start > left.min {
			rest = append(rest, span{left.min, d.Start - 1})
		}
		left.min = max(left.min, d.End)
	}
	if left.min <= left.max {
		rest = append(rest, left)
	}
	return stored, late, rest
}

// standIns returns the expiry of those among stored that are read longer than their width is kept.
func (q *Querier) standIns(stored []*view.Generation) (longer map[block.ID]lifetime.Expiry) {
	for _, g := range stored {
		d, width := q.day(g.ID.Start), g.ID.WindowWidth()
		if len(q.standsInFor(d, width)) == 0 {
			continue
		}
		own, extended := q.expiryOf(width), q.expiryOn(d, width)
		if _, differ := own.Lacks(&extended).End(d.Start, d.End); !differ {
			continue
		}
		if longer == nil {
			longer = map[block.ID]lifetime.Expiry{}
		}
		longer[g.ID] = extended
	}
	return longer
}

// storedWindows are the windows that are stored of a selection.
type storedWindows struct {
	q       *Querier
	readers []generationReader
	expiry  []lifetime.Expiry // by reader
	entries []entry
	part    window.Part
	wanted  []wantedWindows // by reader
	budget  series.Budget
}

// wantedWindows are those that are wanted of a generation.
type wantedWindows struct {
	first, last int64 // their ends
	whole       bool  // no others are there
}

// want says which windows are read.
func (s *storedWindows) want(r WindowRange) {
	s.part = r.Part
	for i := range s.readers {
		g := s.readers[i].held
		width := g.ID.WindowWidth().Milliseconds()
		w := wantedWindows{first: max(window.EndOf(r.Min, width), s.q.asked), last: window.EndOf(r.Max, width)}
		w.whole = g.ID.Start >= w.first && g.End() <= w.last
		s.wanted = append(s.wanted, w)
	}
}

// selectStored finds the series that satisfy ms in generations of windows.
func (q *Querier) selectStored(ctx context.Context, list []*view.Generation, ms []*labels.Matcher) (*storedWindows, error) {
	s := &storedWindows{q: q, budget: series.BudgetFrom(ctx)}
	for _, g := range list {
		s.readers = append(s.readers, generationReader{
			Reader: block.NewReader(q.storage.Rows, g.Generation).With(q.storage.Facts), held: g, flushes: g.Flushes,
		})
		s.expiry = append(s.expiry, q.expiryOf(g.ID.WindowWidth()))
		if g.Incomplete {
			q.warn(Damage{g.ID, DamagedBefore})
		}
	}
	if err := q.expect(ctx, s.readers, span{math.MinInt64, math.MaxInt64}, Expected{Matchers: ms}); err != nil {
		return nil, err
	}
	b := (&Querier{storage: q.storage, readers: s.readers, parent: cmp.Or(q.parent, q)}).newBuilder(ctx, listing{})
	prepared, text := index.PrepareUntil(ctx.Err, ms), index.MatchersText(ms)
	for i := range s.readers {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := q.tolerate(b.addReader(i, prepared, text), s.readers[i].held.ID, DamagedIndex); err != nil {
			return nil, err
		}
	}
	var err error
	s.entries, err = b.mergeAll()
	return s, err
}

// Len returns the number of series.
func (s *storedWindows) Len() int { return len(s.entries) }

// Labels returns the labels of series i.
func (s *storedWindows) Labels(i int) labels.Labels { return s.entries[i].labels }

func (s *storedWindows) windows() windowReader { return s.reader() }

func (s *storedWindows) reader() *storedWindowReader {
	return &storedWindowReader{
		set: s, cursors: make([]*block.WindowCursor, len(s.readers)), storedWindowMemory: storedWindowMemories.Get().(*storedWindowMemory),
	}
}

// storedWindowReader reads stored windows for one goroutine.
type storedWindowReader struct {
	set     *storedWindows
	cursors []*block.WindowCursor // made when needed
	reads   uint
	*storedWindowMemory
}

// storedWindowMemory is what one reader leaves to the next.
type storedWindowMemory struct {
	scratch block.WindowScratch
	border  window.Windows // of the first and the last partition
}

var storedWindowMemories = sync.Pool{New: func() any { return new(storedWindowMemory) }}

// windowBytes is what a window takes in memory.
const windowBytes = 11 * 8

func (r *storedWindowReader) join(ctx context.Context, i int, w *window.Windows) error {
	if r.reads++; r.reads%ctxReads == 1 {
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	e := &r.set.entries[i]
	return r.joinRows(e.labels, e.rows, w)
}

// joinRows joins the windows that a series has in some generations to w.
func (r *storedWindowReader) joinRows(ls labels.Labels, rows []rowPlace, w *window.Windows) error {
	read := 0
	for _, row := range rows {
		g := &r.set.readers[row.reader]
		n, histograms := w.Len(), len(w.Histograms)
		if err := r.readRow(row, w); err != nil {
			w.Truncate(n)
			w.Histograms = w.Histograms[:histograms]
			if err = r.set.q.tolerate(err, g.held.ID, 0); err != nil {
				return err
			}
			continue
		}
		read += r.set.keep(ls, int(row.reader), n, histograms, w)
		w.Settle(n)
	}
	if r.set.budget != nil {
		return r.set.budget.ChargeBytes(int64(read) * windowBytes)
	}
	return nil
}

func (r *storedWindowReader) readRow(row rowPlace, w *window.Windows) (err error) {
	c := r.cursors[row.reader]
	if c == nil {
		c = r.set.readers[row.reader].NewWindowCursor(&r.scratch)
		r.cursors[row.reader] = c
	}
	wanted := &r.set.wanted[row.reader]
	if wanted.whole {
		return c.Read(row.ordinal, r.set.part, w)
	}
	// What is not wanted would else be taken out of w, and the times behind it be written
	// anew for each series.
	b := &r.border
	b.Truncate(0)
	b.Histograms = w.Histograms
	err = c.Read(row.ordinal, r.set.part, b)
	w.Histograms, b.Histograms = b.Histograms, nil
	if err != nil {
		return err
	}
	b.Keep(0, wanted.first, wanted.last)
	w.Join(b)
	return nil
}

// keep takes off the windows of a series behind the first ones, n of floats and others of
// histograms, that are not wanted or have expired, and settles histograms. It returns
// about how many windows of floats those read are as large as.
func (s *storedWindows) keep(ls labels.Labels, reader, n, histograms int, w *window.Windows) (size int) {
	wanted := &s.wanted[reader]
	first, last := max(wanted.first, oldestBy(&s.expiry[reader], ls)), wanted.last
	w.Keep(n, first, last)
	size = w.Len() - n
	size += w.Histograms[histograms:].Size()
	w.SettleHistograms(histograms, first, last)
	return size
}

// Close gives back what the reader holds.
func (r *storedWindowReader) Close() {
	for i, c := range r.cursors {
		if c != nil {
			c.Close()
			r.cursors[i] = nil
		}
	}
	if m := r.storedWindowMemory; m != nil {
		r.storedWindowMemory = nil
		m.scratch.Reset()
		storedWindowMemories.Put(m)
	}
}
