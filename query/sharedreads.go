package query

import (
	"container/list"
	"context"
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/query/cache"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// sharedReads holds the samples that refreshed panels have read for their new steps. Other
// panels with the same selector and range take them from here, until a sample of the range
// changes. The oldest read makes room for a new one.
type sharedReads struct {
	bytesMax int

	mu      sync.Mutex
	reads   map[readKey]*list.Element // of *sharedRead
	order   list.List                 // oldest first
	bytes   int
	yielded int // bytes of bytesMax that series and requests have taken
	// asked is the last range of each selector, and whether panels have shared a range.
	asked map[selectorKey]selectorUse
}

type selectorKey struct {
	source   cache.Changes
	matchers string // and the filter
}

type readKey struct {
	selectorKey
	mint, maxt int64
}

// selectorUse tells whether copying the samples of a selector is likely to pay.
type selectorUse struct {
	mint, maxt int64
	mark       uint64
	credit     int // reads that are copied before one has to be of use again
}

const (
	// sharedShare is the part of the result cache's size that shared reads take besides,
	// up to sharedBytesMax. One read takes at most that part of their memory.
	sharedShare    = 4
	sharedBytesMax = 32 << 20
	// selectorUsesMax bounds the selectors whose use is remembered, selectorBytesMax their text.
	selectorUsesMax  = 1024
	selectorBytesMax = 2048
	sharedCredit     = 4
	// sharedPause is for how many reads a selector is not copied after a copy has failed.
	sharedPause = 256
)

func newSharedReads(cacheBytes int64) *sharedReads {
	return &sharedReads{
		bytesMax: int(min(cacheBytes/sharedShare, sharedBytesMax)),
		reads:    map[readKey]*list.Element{}, asked: map[selectorKey]selectorUse{},
	}
}

// get returns a read that is still valid. Without one it reports whether the caller should
// share its own: only selectors that were lately read twice are worth the copy.
func (s *sharedReads) get(key readKey, mark uint64) (read *sharedRead, share bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.reads[key]; at != nil {
		if read = at.Value.(*sharedRead); key.source.Since(read.mark) <= key.maxt {
			s.dropLocked(at)
			read = nil
		}
	}
	use, known := s.asked[key.selectorKey]
	if !known && len(s.asked) >= selectorUsesMax {
		clear(s.asked)
	}
	switch {
	case use.credit < 0:
		use.credit++
	case read != nil, known && use.mint == key.mint && use.maxt == key.maxt && key.source.Since(use.mark) > key.maxt:
		use.credit = sharedCredit
	case use.credit > 0:
		use.credit--
	}
	s.asked[key.selectorKey] = selectorUse{key.mint, key.maxt, mark, use.credit}
	return read, use.credit > 0
}

// pause stops the copying of a selector for a while.
func (s *sharedReads) pause(key selectorKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked[key] = selectorUse{credit: -sharedPause}
}

func (s *sharedReads) put(read *sharedRead) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.reads[read.key]; at != nil {
		s.dropLocked(at)
	}
	s.reads[read.key] = s.order.PushBack(read)
	s.bytes += read.bytes
	s.evictLocked()
}

func (s *sharedReads) resize(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.yielded = s.bytesMax - int(bytes)
	s.evictLocked()
}

func (s *sharedReads) evictLocked() {
	for s.bytes > s.bytesMax-s.yielded {
		s.dropLocked(s.order.Front())
	}
}

func (s *sharedReads) dropLocked(at *list.Element) {
	read := s.order.Remove(at).(*sharedRead)
	delete(s.reads, read.key)
	s.bytes -= read.bytes
}

// sharing is a view whose selections go through sharedReads.
type sharing struct {
	exec.Querier
	result   *keptResult
	earliest int64 // samples before it have expired, which Changes does not tell
}

// Select implements exec.Querier.
func (s sharing) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	return s.SelectNeeded(ctx, mint, maxt, ms, nil)
}

// SelectNeeded implements exec.Projector.
func (s sharing) SelectNeeded(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, names []string) (exec.Selection, error) {
	_, filter := splitSource(s.result.from)
	text := index.MatchersText(ms) + filter.String() // A filter begins with a brace, and no matcher does.
	within := plan.Source{Min: mint, Max: maxt}
	if mint < s.earliest || maxt == math.MaxInt64 || len(text) > selectorBytesMax {
		return exec.SelectNeeded(ctx, s.Querier, within, ms, names)
	}
	reads, key := s.result.shared, readKey{selectorKey{s.result.changes, text}, mint, maxt}
	read, share := reads.get(key, s.result.mark)
	if read != nil {
		return read, read.charge(series.BudgetFrom(ctx))
	}
	selection, err := exec.SelectNeeded(ctx, s.Querier, within, ms, names)
	if err != nil || !share {
		return selection, err
	}
	if selection.Len() > 0 && selection.Labels(0).Has(series.OthersLabel) { // Other panels need other labels.
		return selection, nil
	}
	read = &sharedRead{key: key, mark: s.result.mark}
	if whole, err := read.copyFrom(ctx, selection, reads.bytesMax/sharedShare); err != nil {
		return nil, err
	} else if !whole {
		reads.pause(key.selectorKey)
		return selection, nil
	}
	if len(s.Warnings()) == 0 {
		reads.put(read)
	}
	return read, nil
}

// sharedRead is a selection with its floats decoded. It does not change once it is copied.
type sharedRead struct {
	key            readKey
	mark           uint64 // of the storage's changes, made before the view that was read
	labels         []labels.Labels
	columns        []chunks.Columns
	samples, bytes int
}

// copyFrom reads all series. It gives up at a native histogram, or beyond bytesMax.
func (r *sharedRead) copyFrom(ctx context.Context, from exec.Selection, bytesMax int) (whole bool, err error) {
	const overhead, valuesBlock = 256, 4096
	n := from.Len()
	r.bytes = overhead + len(r.key.matchers) + n*int(unsafe.Sizeof(chunks.Columns{})+unsafe.Sizeof(labels.EmptyLabels()))
	if r.bytes > bytesMax {
		return false, nil
	}
	r.labels, r.columns = make([]labels.Labels, n), make([]chunks.Columns, n)
	reader := from.Reader()
	defer reader.Close()
	var times []int64
	var free []float64
	for i := range n {
		c, err := reader.Read(ctx, i)
		if err != nil || len(c.Histograms) > 0 {
			return false, err
		}
		r.labels[i] = from.Labels(i)
		r.bytes += int(r.labels[i].ByteSize()) + 8*len(c.Starts)
		if count := len(c.Times); count > 0 {
			if !slices.Equal(times, c.Times) { // equal times stay one slice
				times = slices.Clip(slices.Clone(c.Times))
				r.bytes += 8 * count
			}
			if len(free) < count {
				free = make([]float64, max(count, min(count*(n-i), valuesBlock)))
				r.bytes += 8 * len(free)
			}
			r.samples += copy(free, c.Values)
			r.columns[i] = chunks.Columns{
				Times: times, Rhythm: c.Rhythm, Alike: c.Alike, Values: free[:count:count], Known: c.Known,
				Starts: append([]int64(nil), c.Starts...),
			}
			free = free[count:]
		}
		if r.bytes > bytesMax {
			return false, nil
		}
	}
	return true, nil
}

// charge counts the read against the limits of a query that shares it.
func (r *sharedRead) charge(budget series.Budget) error {
	if budget == nil {
		return nil
	}
	if err := budget.ChargeSeries(r.Len()); err != nil {
		return err
	}
	return budget.ChargeBytes(8 * int64(r.samples))
}

// Len implements exec.Selection.
func (r *sharedRead) Len() int { return len(r.labels) }

// Labels implements exec.Selection.
func (r *sharedRead) Labels(i int) labels.Labels { return r.labels[i] }

// Reader implements exec.Selection.
func (r *sharedRead) Reader() exec.Reader { return r }

// Read implements exec.Reader.
func (r *sharedRead) Read(ctx context.Context, i int) (*chunks.Columns, error) {
	return &r.columns[i], ctx.Err()
}

// Close implements exec.Reader.
func (r *sharedRead) Close() {}
