package spread

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series"
)

// pagesBytesMax bounds the pages that a selection keeps of one view, besides the newest.
const pagesBytesMax = 8 << 20

// remote is a selection in another node's view. It has all labels, and fetches samples in pages.
type remote struct {
	views  *Views
	at     *handle
	number int // at the replica; 0 if the first page has all series
	labels []labels.Labels
	budget series.Budget // nil: there is none

	mu          sync.Mutex
	pages       []*page // oldest first
	bytes, held int
}

// page is the encoded samples or windows of neighbouring series. It does not change.
type page struct {
	first   int
	times   []byte // which the entries share
	entries [][]byte
	bytes   int
	alike   uint64 // plus an offset in times is their Columns.Alike
}

// pageTimes numbers the bytes of all pages' times. The top bit keeps them apart from the database's numbers.
var pageTimes atomic.Uint64

func selectRemote(ctx context.Context, v *Views, h *handle, q question) (*remote, error) {
	d, err := v.ask(ctx, h, q)
	if errors.Is(err, errManySeries) && q.Limit > 0 {
		err = cmp.Or(series.BudgetFrom(ctx).ChargeSeries(q.Limit+1), err) // The budget words the error.
	}
	if err != nil {
		return nil, err
	}
	r := &remote{views: v, at: h, budget: series.BudgetFrom(ctx)}
	size := d.Len()
	r.number = int(d.Uvarint())
	if r.labels, err = d.labelList(series.NewLease(ctx)); err != nil {
		return nil, err
	}
	if r.budget != nil {
		if err := r.budget.ChargeSeries(len(r.labels)); err != nil {
			return nil, err
		}
	}
	_, err = r.take(d, 0, size)
	return r, err
}

// take keeps the page that an answer of a size ends with, and charges it.
func (r *remote) take(d *decoder, first, size int) (*page, error) {
	read := d.Varint()
	p := &page{first: first, times: d.bytes(), bytes: size}
	p.entries = make([][]byte, d.Count(1))
	for i := range p.entries {
		p.entries[i] = d.bytes()
	}
	if d.Bad() || len(p.entries) == 0 && first < len(r.labels) {
		return nil, ErrCorrupt
	}
	p.alike = 1<<63 | (pageTimes.Add(uint64(len(p.times))) - uint64(len(p.times)))
	for r.bytes > pagesBytesMax {
		r.bytes -= r.pages[0].bytes
		r.pages = slices.Delete(r.pages, 0, 1)
	}
	r.pages = append(r.pages, p)
	r.bytes += size
	if r.budget == nil {
		return p, nil
	}
	more := max(r.bytes-r.held, 0)
	r.held += more
	if err := hold(r.budget, int64(more)); err != nil {
		return nil, err
	}
	return p, r.budget.ChargeBytes(read)
}

func (p *page) has(i int) bool { return p != nil && i >= p.first && i < p.first+len(p.entries) }

// page returns the page of series i. A new one reaches up to the next that is there.
func (r *remote) page(ctx context.Context, i int) (*page, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	end := len(r.labels)
	for _, p := range r.pages {
		if p.has(i) {
			return p, nil
		}
		if p.first > i {
			end = min(end, p.first)
		}
	}
	d, err := r.views.ask(ctx, r.at, question{Kind: askPage, Page: &pageRange{r.number, i, end}})
	if err != nil {
		return nil, err
	}
	return r.take(d, i, d.Len())
}

// Len implements merge.List.
func (r *remote) Len() int { return len(r.labels) }

// Labels implements merge.List.
func (r *remote) Labels(i int) labels.Labels { return r.labels[i] }

// pageReader finds the entries of a remote selection for one goroutine.
type pageReader struct {
	from *remote
	page *page
}

func (r *pageReader) entry(ctx context.Context, i int) (d decoder, err error) {
	if !r.page.has(i) {
		if r.page, err = r.from.page(ctx, i); err != nil {
			return d, err
		}
	}
	return newDecoder(r.page.entries[i-r.page.first]), nil
}

// Close implements exec.Reader and exec.WindowReader.
func (r *pageReader) Close() {}

type remoteSamples struct{ *remote }

// Reader implements exec.Selection.
func (s remoteSamples) Reader() exec.Reader {
	return &samplesReader{pageReader: pageReader{from: s.remote}}
}

type samplesReader struct {
	pageReader
	out chunks.Columns
}

// Read implements exec.Reader.
func (r *samplesReader) Read(ctx context.Context, i int) (*chunks.Columns, error) {
	d, err := r.entry(ctx, i)
	if err != nil {
		return nil, err
	}
	c := &r.out
	at := d.Uvarint()
	if at >= uint64(len(r.page.times)) {
		return nil, ErrCorrupt
	}
	if c.Alike != r.page.alike+at {
		times := newDecoder(r.page.times[at:])
		c.Alike = 0
		if c.Times = times.ints(c.Times[:0], times.Count(1)); times.Bad() {
			return nil, times.err()
		}
		c.Alike = r.page.alike + at
		c.Rhythm = column.RhythmOf(c.Times)
	}
	d.samples(c)
	return c, d.err()
}

type remoteWindows struct{ *remote }

// Reader implements exec.WindowSelection.
func (s remoteWindows) Reader() exec.WindowReader {
	return &windowsReader{pageReader: pageReader{from: s.remote}}
}

type windowsReader struct {
	pageReader
	out window.Windows
}

// Read implements exec.WindowReader.
func (r *windowsReader) Read(ctx context.Context, i int) (*window.Windows, error) {
	d, err := r.entry(ctx, i)
	if err != nil {
		return nil, err
	}
	at := d.Uvarint()
	if at >= uint64(len(r.page.times)) {
		return nil, ErrCorrupt
	}
	d.windows(&r.out, r.page.times[at:])
	return &r.out, d.err()
}
