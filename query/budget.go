package query

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// Budget is what one request may take from storage, and what it has taken. It
// implements series.Budget for reads that have no selector of their own, such as
// label names; a selector's reads are charged to a part of it, see selectors.go.
type Budget struct {
	bytesMax  int64
	seriesMax int64
	bytes     atomic.Int64
	series    atomic.Int64
	memory    *memory.Account                // of the request; nil bounds nothing
	reading   atomic.Pointer[selectorBudget] // that charged last
	ticket    atomic.Pointer[ticket]         // nil until the request is admitted
	streams   bool                           // see Streaming
	kept      bool                           // see Keep
	lists     bool                           // see OnlyLists
}

// NewBudget returns a budget of bytesMax bytes of chunks for all selectors
// together, and of seriesMax series for each. Zero or less means no limit.
func NewBudget(bytesMax, seriesMax int64) *Budget {
	return &Budget{bytesMax: bytesMax, seriesMax: seriesMax}
}

// seriesBytes is what a series that matched counts for in what operators keep of it. Storage
// charges its labels by their size.
const seriesBytes = 160

// listedBytes replaces seriesBytes in a request without operators, which keeps one sample of a series at most.
const listedBytes = 48

// OnlyLists says that the request only lists the series of this node. It is called before the first read.
func (b *Budget) OnlyLists() { b.lists = true }

// holdSeries charges what the request keeps of n series beside their labels.
func (b *Budget) holdSeries(n int) error {
	if b.lists {
		return b.Hold(int64(n) * listedBytes)
	}
	return b.Hold(int64(n) * seriesBytes)
}

// Streaming returns the same limits for a request that keeps no series in memory: they
// go as they are sent. It holds only what storage borrows. It takes no turn among the large
// requests, since its client sets its pace.
func (b *Budget) Streaming() *Budget { return b.StreamingWithin(b.bytesMax, b.seriesMax) }

// StreamingWithin is Streaming with the limits of NewBudget.
func (b *Budget) StreamingWithin(bytesMax, seriesMax int64) *Budget {
	b.Settle()
	return &Budget{bytesMax: bytesMax, seriesMax: seriesMax, memory: b.memory, streams: true}
}

// Keep has the memory of admitted work stay charged after the work leaves its slot, until release
// is called. It is for an answer that waits for its client.
func (b *Budget) Keep() (release func()) {
	b.kept = true
	b.Settle()
	return b.memory.Close
}

// Settle says that what the request holds will not grow.
func (b *Budget) Settle() { b.memory.Settle() }

// Hold charges n bytes that the request keeps in memory until it ends.
func (b *Budget) Hold(n int64) error {
	if b.streams {
		return nil
	}
	return inMemory(b.memory.Take(n))
}

// Borrow implements series.Memory.
func (b *Budget) Borrow(n int64) error { return inMemory(b.memory.Borrow(n)) }

// Return implements series.Memory.
func (b *Budget) Return(n int64) { b.memory.Return(n) }

// Room returns the most memory that the request may hold now.
func (b *Budget) Room() int64 { return b.memory.Room() }

// inMemory words an error of the memory that all requests share.
func inMemory(err error) error {
	if large, ok := errors.AsType[*memory.TooLargeError](err); ok {
		return &LimitError{Limit: limitMemory, Max: large.Max, Setting: "it follows " + large.Setting}
	}
	return err
}

// Bytes returns how many bytes of chunks were charged.
func (b *Budget) Bytes() int64 { return b.bytes.Load() }

// Series returns how many series were charged, or came out of selectors.
func (b *Budget) Series() int64 { return b.series.Load() }

// ChargeBytes implements series.Budget.
func (b *Budget) ChargeBytes(n int64) error { return b.chargeBytes(n, nil) }

// ChargeSeries implements series.Budget.
func (b *Budget) ChargeSeries(n int) error {
	if total := b.series.Add(int64(n)); b.seriesMax > 0 && total > b.seriesMax {
		return b.tooManySeries(nil)
	}
	return b.holdSeries(n)
}

func (b *Budget) chargeBytes(n int64, at []*labels.Matcher) error {
	if total := b.bytes.Add(n); b.bytesMax > 0 && total > b.bytesMax {
		return &LimitError{Limit: limitBytes, Max: b.bytesMax, Setting: "query.max-bytes", Subject: selectorText(at)}
	}
	return nil
}

// The limits in words, as errors name them.
const (
	limitSeries  = "series per selector"
	limitBytes   = "bytes of chunks"
	limitSamples = "samples in memory"
	limitSteps   = "steps of a subquery"
	limitMemory  = "bytes of memory, which is all that requests may use together"
)

func (b *Budget) tooManySeries(at []*labels.Matcher) error {
	err := &LimitError{Limit: limitSeries, Max: b.seriesMax, Subject: selectorText(at)}
	if !b.streams { // The limit of an export has another source.
		err.Setting = "query.max-series"
	}
	return err
}

// samples names the limit of samples in memory, if that is what err is about, and
// the selector that was being read.
func (b *Budget) samples(limit int, err error) error {
	var tooMany promql.ErrTooManySamples
	if !errors.As(err, &tooMany) {
		return err
	}
	named := &LimitError{Limit: limitSamples, Max: int64(limit), Setting: "query.max-samples", Err: tooMany}
	if s := b.reading.Load(); s != nil {
		named.Subject = selectorText(s.matchers)
	}
	return named
}

// selectorBudget is the part of a budget that one selector reads on.
type selectorBudget struct {
	whole    *Budget
	matchers []*labels.Matcher
	charged  atomic.Int64
	work     int64 // of each series; with 0 the selector waits for no turn
}

// ChargeBytes implements series.Budget.
func (s *selectorBudget) ChargeBytes(n int64) error {
	s.whole.reading.Store(s)
	return s.whole.chargeBytes(n, s.matchers)
}

// ChargeSeries implements series.Budget.
func (s *selectorBudget) ChargeSeries(n int) error {
	s.whole.reading.Store(s)
	s.whole.series.Add(int64(n))
	if err := s.within(s.charged.Add(int64(n))); err != nil {
		return err
	}
	if err := s.addWork(n); err != nil {
		return err
	}
	return s.whole.holdSeries(n)
}

// addWork counts the work of n series before their memory, so that a query which waits for its turn holds little.
func (s *selectorBudget) addWork(n int) error {
	return s.whole.ticket.Load().addWork(int64(n) * s.work)
}

// Hold charges n bytes that the selector keeps in memory until the request ends.
func (s *selectorBudget) Hold(n int64) error { return s.whole.Hold(n) }

// Borrow implements series.Memory.
func (s *selectorBudget) Borrow(n int64) error {
	err := s.whole.Borrow(n)
	if limit, ok := errors.AsType[*LimitError](err); ok {
		limit.Subject = selectorText(s.matchers)
	}
	return err
}

// Return implements series.Memory.
func (s *selectorBudget) Return(n int64) { s.whole.Return(n) }

// Room returns the most memory that the request may hold now.
func (s *selectorBudget) Room() int64 { return s.whole.Room() }

// CountSeries notes n series that a census has counted. They take no memory, so no limit applies.
func (s *selectorBudget) CountSeries(n int) { s.whole.series.Add(int64(n)) }

// Streams reports whether the request drops each series once it is sent.
func (s *selectorBudget) Streams() bool { return s.whole.streams }

// SeriesMax returns how many series the selector may read. Zero or less means no limit.
func (s *selectorBudget) SeriesMax() int64 { return s.whole.seriesMax }

func (s *selectorBudget) within(series int64) error {
	if limit := s.whole.seriesMax; limit > 0 && series > limit {
		return s.whole.tooManySeries(s.matchers)
	}
	return nil
}

// selectorText prints matchers as a selector, cut where it is long.
func selectorText(matchers []*labels.Matcher) string {
	const bytesMax = 300
	if len(matchers) == 0 {
		return ""
	}
	var text strings.Builder
	for i, m := range matchers {
		if i > 0 {
			text.WriteByte(',')
		}
		if text.Len() > bytesMax {
			text.WriteString("...")
			break
		}
		value := m.String()
		if len(value) > bytesMax {
			value = strings.ToValidUTF8(value[:bytesMax], "") + "..."
		}
		text.WriteString(value)
	}
	return "{" + text.String() + "}"
}

// reset forgets what was charged.
func (b *Budget) reset() {
	b.bytes.Store(0)
	b.series.Store(0)
	b.memory.Give(b.memory.Held())
}

// WithPartBudget returns the context in which one part of a union selects. The part alone must keep the selector's limit
// of series. ChargeUnion then counts each series once.
func WithPartBudget(ctx context.Context) context.Context {
	if outer, ok := series.BudgetFrom(ctx).(*alternativeBudget); ok {
		ctx = series.WithBudget(ctx, outer.selectorBudget)
	}
	return withAlternativeBudget(ctx)
}

// ChargeUnion charges the series that selections under WithPartBudget have together.
func ChargeUnion(ctx context.Context, n int) error {
	switch budget := series.BudgetFrom(ctx).(type) {
	case *selectorBudget, *alternativeBudget:
		return budget.ChargeSeries(n)
	}
	return nil
}
