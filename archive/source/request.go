package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
)

// DayError says that a query cannot read an archived day. The API answers it with 503.
type DayError struct {
	Start  time.Time
	Object string
	Cause  error
}

// Error names the day and the cause.
func (e *DayError) Error() string {
	return fmt.Sprintf("cannot read the archived day %s: %v (object %s)", e.Start.Format(time.DateOnly), e.Cause, e.Object)
}

// Unwrap hides the cause, so that nobody takes it for the query's own timeout or for damage of the store.
func (e *DayError) Unwrap() error { return api.ErrUnavailable }

// request reads objects for one querier and its layers. It implements read.Remote.
type request struct {
	archive  *Archive
	objects  map[uint32]*object // by the number of the generation
	days     int                // pieces
	failed   atomic.Pointer[error]
	outage   atomic.Pointer[error] // that another request has met while this one was in the queue
	turn     *semaphore.Weighted   // to plan
	progress progress

	mu       sync.Mutex
	ctx      context.Context // of the latest read
	expected []*expectation
}

// newRequest also returns the generations of the pieces that have any.
func (a *Archive) newRequest(listed []catalog.Piece) (r *request, pieces []read.Piece) {
	r = &request{archive: a, objects: make(map[uint32]*object, len(listed)), turn: semaphore.NewWeighted(1), ctx: context.Background()}
	for _, p := range listed {
		var generations read.Piece
		var samples []uint32
		for _, entry := range p.Objects {
			summary := entry.Summary
			if summary.Sealed == nil {
				continue // A deletion has left nothing.
			}
			o := a.object(p.Start, entry)
			r.objects[o.id.Generation] = o
			summary.Epoch = 0 // The uploader's numbers mean nothing here.
			if summary.Derived == nil {
				samples = append(samples, o.id.Generation)
			} else if derived := *summary.Derived; !derived.Apart() && len(samples) > 0 {
				derived.Sources = samples
				summary.Derived = &derived
			}
			generations = append(generations, block.Generation{ID: o.id, Flushes: []block.Summary{summary}})
		}
		if len(generations) > 0 {
			pieces = append(pieces, generations)
		}
	}
	r.days = len(pieces)
	return r, pieces
}

// Expect implements read.Remote.
func (r *request) Expect(ctx context.Context, e read.Expected) error {
	if err := r.enter(ctx, len(e.Generations) == 0); err != nil {
		r.failed.CompareAndSwap(nil, &err) // Coverage reads on after an error.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ctx = ctx
	if len(e.Generations) > 0 {
		r.expected = append(r.expected, &expectation{Expected: e, pages: map[familyOf][]span{}})
	}
	return r.err()
}

// enter waits for the query's slots for archived days.
func (r *request) enter(ctx context.Context, local bool) error {
	a := r.archive
	in, before := a.space(), a.away.Load()
	err := query.EnterArchive(ctx, query.ArchiveRead{
		Local: local, Slots: in.slots(r.days), OneWorker: in.bytes < int64(r.days)*dayBytesPerWorkers, Begin: a.buffer.begin,
	})
	if away := a.away.Load(); away != nil && away != before {
		r.outage.Store(away)
	}
	return err
}

func (r *request) err() error {
	if failed := r.failed.Load(); failed != nil {
		return *failed
	}
	return nil
}

// fail ends the request for good, unless only ctx has ended.
func (r *request) fail(ctx context.Context, o *object, cause error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var failure error = &DayError{Start: time.UnixMilli(o.id.Start).UTC(), Object: o.Name, Cause: cause}
	r.failed.CompareAndSwap(nil, &failure)
	return r.err()
}

// Get implements kv.Reader.
func (r *request) Get(key []byte) ([]byte, error) {
	rows, err := r.rowsAt(key)
	if err != nil {
		return nil, err
	}
	return rows.Get(key)
}

// Scan implements kv.Reader.
func (r *request) Scan(lower, upper []byte) (kv.Iterator, error) {
	rows, err := r.rowsAt(lower)
	if err != nil {
		return nil, err
	}
	return rows.Scan(lower, upper)
}

func (r *request) rowsAt(key []byte) (*piece.Reader, error) {
	id, _ := block.IDOf(key)
	r.mu.Lock()
	ctx := r.ctx
	r.mu.Unlock()
	rows, err := loader{request: r, ctx: ctx, object: r.objects[id.Generation], plans: true}.rows(id)
	if err == nil {
		rows.Memory = series.NewLease(ctx)
	}
	return rows, err
}

// loader reads the pages of one object.
type loader struct {
	*request
	ctx    context.Context
	object *object
	plans  bool // a missing page starts a round; false within one
}

func (l loader) rows(id block.ID) (*piece.Reader, error) {
	o := l.object
	if o.root.Load() == nil {
		err := l.load(l.turnTo(span{o.Size - piece.FooterBytes, o.Size}, directory), func(b []byte) error {
			root, _, err := piece.DecodeFooter(b, o.Size)
			if err == nil {
				o.root.Store(&root)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return &piece.Reader{Prefix: id.Prefix(), Size: o.Size, Root: *o.root.Load(), Load: l.page}, nil
}

// turnTo notes that the reader needs a page, and returns what a miss of it would be.
func (l loader) turnTo(page span, family byte) miss {
	m := miss{familyOf: familyOf{l.object, family}, page: page}
	if page.from >= l.object.Trailer {
		m.family = directory
	}
	if l.plans {
		m.before = l.progress.note(m.familyOf, page)
	}
	return m
}

func (l loader) page(at piece.Ref) (*piece.Page, error) {
	isRoot := at == *l.object.root.Load()
	if root := l.object.rootPage.Load(); isRoot && root != nil {
		return root, nil
	}
	key, m := pageKey{l.object, at.Offset}, l.turnTo(span{at.Offset, at.End()}, at.Family)
	if kept := l.archive.decoded.Get(key); kept != nil {
		return kept, nil
	}
	var page *piece.Page
	err := l.load(m, func(b []byte) (err error) {
		page, err = l.archive.decoder.Page(at, b)
		return err
	})
	if err != nil {
		return nil, err
	}
	if isRoot {
		l.object.rootPage.Store(page)
	} else {
		l.archive.decoded.Put(key, page, page.Bytes())
	}
	return page, nil
}

// load passes a page to decode, which checks it.
func (l loader) load(m miss, decode func([]byte) error) error {
	if l.archive.readKept(l.object, m.page, decode) {
		return nil
	}
	if away := l.outage.Load(); away != nil && away == l.archive.away.Load() { // See acquire.
		return l.fail(l.ctx, l.object, *away)
	}
	if l.plans {
		if err := l.plan(m); err != nil || l.archive.readKept(l.object, m.page, decode) {
			return err
		}
	}
	return l.loadAlone(m.page, decode)
}

// loadAlone is load for a page that no round has brought intact. It needs no cache.
func (l loader) loadAlone(s span, decode func([]byte) error) (err error) {
	a, o := l.archive, l.object
	if err := a.acquire(l.ctx, o.turn, 1); err != nil {
		return l.fail(l.ctx, o, err)
	}
	defer o.turn.Release(1)
	const attempts = 2 // Bytes may have changed on their way.
	var content []byte
	for range attempts {
		if l.err() != nil || a.readKept(o, s, decode) {
			return l.err()
		}
		wide := l.widen(s)
		if content, err = a.download(l.ctx, o, wide); err != nil {
			return l.fail(l.ctx, o, err)
		}
		content = bytes.Clone(content[s.from-wide.from:][:s.size()])
		if err = decode(content); err == nil {
			return nil
		}
	}
	if a.options.Corrupt != nil && errors.Is(err, piece.ErrCorrupt) {
		a.options.Corrupt(o.Name, s.from, content)
	}
	return l.fail(l.ctx, o, err)
}

// widen returns what loadAlone downloads for a range. All days together read ahead at most as much as a round.
func (l loader) widen(s span) span {
	const aheadBytes = 1 << 20
	o := l.object
	switch {
	case s.from >= o.Trailer && o.rootPage.Load() == nil:
		return span{o.Trailer, o.Size}
	case s.from >= o.Trailer, !l.plans: // A plan reads only single pages of postings.
		return s
	}
	ahead := min(aheadBytes, l.archive.space().roundBytes(l.days)/int64(l.days))
	return span{s.from, max(s.to, min(s.from+ahead, o.Trailer))}
}
