package exec

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/query/plan"
)

// Querier selects series of a view. Several goroutines may use it.
type Querier interface {
	Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (Selection, error)
	// Warnings says what the answers so far lack.
	Warnings() annotations.Annotations
	Close() error
}

// Projector is a Querier that can leave out labels.
type Projector interface {
	Querier
	// SelectNeeded is Select for a reader that looks only at the labels with some sorted names.
	// One label may stand for all others. The series keep the order of their whole sets.
	SelectNeeded(ctx context.Context, mint, maxt int64, ms []*labels.Matcher, names []string) (Selection, error)
}

// SelectNeeded selects as a Projector does, or whole label sets if from is none or names is nil.
func SelectNeeded(ctx context.Context, from Querier, within plan.Source, ms []*labels.Matcher, names []string) (Selection, error) {
	if p, ok := from.(Projector); ok && names != nil {
		return p.SelectNeeded(ctx, within.Min, within.Max, ms, names)
	}
	return from.Select(ctx, within.Min, within.Max, ms)
}

// Selection is series in label order.
type Selection interface {
	Len() int
	Labels(i int) labels.Labels
	// Reader returns a reader for one goroutine.
	Reader() Reader
}

// Reader reads the samples of a selection.
type Reader interface {
	// Read returns the samples of series i within the selection's times. They are
	// valid until the next Read and must not be changed. Reading in ascending order
	// is fast.
	Read(ctx context.Context, i int) (*chunks.Columns, error)
	Close()
}

// LastReader is a Reader that finds the newest sample of a series without reading
// the others.
type LastReader interface {
	Reader
	// Last returns the newest sample of series i with from < time <= to: its value,
	// which may be a stale marker, or its histogram as package chunks records it,
	// valid until the next call.
	Last(ctx context.Context, i int, from, to int64) (t int64, v float64, h []byte, ok bool, err error)
}

// CounterReader is a Reader that can give histograms in dense form.
type CounterReader interface {
	Reader
	// AcceptCounters lets Read give Counters in place of the samples of a series. With
	// totalsOnly they may lack buckets. Last must not be called afterwards.
	AcceptCounters(totalsOnly bool)
}

// SievingReader is a Reader that can leave out values at which nobody looks.
type SievingReader interface {
	Reader
	// Sieve has Read ask pick, with the times of a series' floats, at which values is
	// looked: besides the first and the last those that the sieve lets through. The
	// others may have any contents, and start timestamps that it does not want may be missing.
	Sieve(pick func(times *chunks.Columns) column.Sieve)
}

// SummaryReader is a Reader that summarizes a long range without decoding all of it.
type SummaryReader interface {
	Reader
	// Summarize returns an exact summary of all samples of series i, which is not empty, and
	// how many samples it decoded. The summary is valid until the next call. It is nil if the
	// series must be read.
	Summarize(ctx context.Context, i int, kind chunks.SummaryKind) (summary *chunks.Summary, decoded int, err error)
}
