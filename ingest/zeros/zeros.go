package zeros

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/zeebo/xxh3"
	"golang.org/x/time/rate"

	"github.com/varve-db/varve/ingest/tail"
	"github.com/varve-db/varve/series"
)

const (
	// ageMax is how long before its sample a start may be, in milliseconds. Prometheus's head takes no older zero.
	ageMax = 60 * 60 * 1000
	// entryBytes is about what a series takes in one of the maps.
	entryBytes = 40
)

// Appender stores batches.
type Appender interface {
	Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error)
}

// Writer is an Appender that stores the zeros of a batch before the batch.
type Writer struct {
	next       Appender
	read       tail.Reader
	log        *slog.Logger
	complaints rate.Sometimes
	entriesMax int // of one map

	mu sync.Mutex
	// young and old have the time of a stored sample for each series that began lately. They spare reads.
	// When young is full it replaces old.
	young, old map[uint64]int64
}

// New returns a Writer in front of next, which remembers series in about cacheBytes.
func New(next Appender, read tail.Reader, cacheBytes int64, log *slog.Logger) *Writer {
	return &Writer{
		next: next, read: read, log: log, complaints: rate.Sometimes{Interval: time.Minute},
		entriesMax: int(cacheBytes / 2 / entryBytes), young: map[uint64]int64{},
	}
}

// begun is a sample whose counter began lately.
type begun struct {
	labels    series.Labels
	key       uint64
	start, at int64
	histogram *series.Histogram // nil for a float
}

// Append implements Appender. The outcome does not count the zeros. Imports and the samples of other regions get none.
func (w *Writer) Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error) {
	if b.Source.Base() == series.FromPeer || b.Source&series.History != 0 {
		return w.next.Append(ctx, tenant, b)
	}
	all := findBegun(tenant, b)
	if zeros := w.zeros(ctx, tenant, all); zeros != nil && len(zeros.Rows) > 0 {
		zeros.Source = b.Source
		// The zeros may wait for a flush, which a batch with numbers would hold up.
		b.Spell()
		if _, err := w.next.Append(ctx, tenant, zeros); err != nil { // What refuses a series tells the sender below.
			return series.Outcome{}, err
		}
	}
	outcome, err := w.next.Append(ctx, tenant, b)
	if err == nil {
		w.remember(all)
	}
	return outcome, err
}

func findBegun(tenant series.TenantID, b *series.Batch) (all []begun) {
	if len(b.Starts) == 0 && len(b.Histograms) == 0 {
		return nil
	}
	consider := func(row int, s begun) {
		if s.start != 0 && s.start < s.at && s.start >= s.at-ageMax {
			s.labels = b.Labels(row)
			s.key = xxh3.HashSeed(s.labels, uint64(tenant))
			all = append(all, s)
		}
	}
	for row, r := range b.Rows {
		for i := r.Samples.Start; i < r.Samples.End; i++ {
			if !value.IsStaleNaN(b.Values[i]) {
				consider(row, begun{start: b.StartOf(i), at: b.Timestamps[i]})
			}
		}
		for i := r.Histograms.Start; i < r.Histograms.End; i++ {
			h := &b.Histograms[i]
			consider(row, begun{start: h.Start, at: h.Timestamp, histogram: h})
		}
	}
	return all
}

// zeros returns a zero for each start that no stored sample and no earlier one of the batch has reached. It may return nil.
func (w *Writer) zeros(ctx context.Context, tenant series.TenantID, all []begun) *series.Batch {
	wanted, from := w.unknown(all)
	if len(wanted) == 0 {
		return nil
	}
	tails, err := w.read.Tails(ctx, tenant, wanted, from, math.MaxInt64)
	if err != nil { // The samples matter more than their zeros, and nobody would send a scrape again.
		w.complaints.Do(func() { w.log.Warn("zeros at start timestamps not stored", "series", len(wanted), "err", err) })
		return nil
	}
	zeros := new(series.Batch)
	reached := map[uint64]int64{}
	for _, s := range all {
		stored, asked := tails[string(s.labels)]
		if asked && s.start >= from && s.start > max(stored.Newest(), reached[s.key]) {
			addZero(zeros, s)
		}
		reached[s.key] = max(reached[s.key], s.at)
	}
	return zeros
}

// unknown returns the series that may lack a zero, and their earliest start.
func (w *Writer) unknown(all []begun) (wanted []series.Labels, from int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from = math.MaxInt64
	for _, s := range all {
		if s.start > max(w.young[s.key], w.old[s.key]) {
			wanted = append(wanted, s.labels)
			from = min(from, s.start)
		}
	}
	return wanted, from
}

func addZero(to *series.Batch, s begun) {
	to.AddEncodedRow(s.labels)
	switch h := s.histogram; {
	case h == nil:
		to.AddSample(s.start, 0, 0)
	case h.Int != nil:
		to.AddHistogram(series.Histogram{Timestamp: s.start, Int: &histogram.Histogram{
			CounterResetHint: histogram.CounterReset,
			Schema:           h.Int.Schema, ZeroThreshold: h.Int.ZeroThreshold, CustomValues: h.Int.CustomValues,
		}})
	default:
		to.AddHistogram(series.Histogram{Timestamp: s.start, Float: &histogram.FloatHistogram{
			CounterResetHint: histogram.CounterReset,
			Schema:           h.Float.Schema, ZeroThreshold: h.Float.ZeroThreshold, CustomValues: h.Float.CustomValues,
		}})
	}
}

func (w *Writer) remember(all []begun) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range all {
		if len(w.young) >= w.entriesMax {
			w.old = w.young
			w.young = map[uint64]int64{}
		}
		w.young[s.key] = max(w.young[s.key], s.at)
	}
}
