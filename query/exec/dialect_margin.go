package exec

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// This file makes range queries in MetricsQL, the language of VictoriaMetrics, read fewer samples. It changes no
// result.
//
// In MetricsQL, rate(x[5m]) also uses the last sample before its window, even after a long pause of the series. So a
// range query selects up to a day of extra time before its first window. That time is called the margin. Most series
// have the few samples that matter (native.Beside) at the very end of the margin.
//
// So the selected time is split in two. The recent part is the end of the margin and all that follows. The old part is
// the rest of the margin, and is read only for a series with too few recent samples. dense_rate.go calls readNeeded.

// NarrowingReader is a Reader that can be limited to a part of the selected time range.
type NarrowingReader interface {
	Reader
	// Narrow limits all reads to [mint, maxt], and reports whether it could. It is called before the first read.
	Narrow(mint, maxt int64) bool
}

// marginReaders are the readers of one worker goroutine for the old and the recent part. The worker's usual reader
// reads both.
type marginReaders struct {
	old, recent Reader // nil if storage cannot read a part
	isOpen      bool
	// neededOld says that the previous series needed old samples. The next series probably has the same scrape
	// interval, so readNeeded reads both parts of it at once.
	neededOld bool
}

// recentTimes returns the start of the recent part, and the earliest time at which the first window can begin. A series
// with native.Beside samples between the two needs no old samples.
func (s *overSelector) recentTimes() (from, until int64) {
	d := s.dialect
	opens := s.rangeFunction.start - d.Ahead - d.Width
	return opens - d.UsualBefore() + 1, opens - d.Widening()
}

// readNeeded returns the samples of series i, as s.read does. But it skips the old part where that cannot change the
// result. s.dialect describes the MetricsQL window, and is nil for PromQL.
func (s *overSelector) readNeeded(w *Worker, i int) (*chunks.Columns, error) {
	d := s.dialect
	// KeepEstimates marks the second attempt of a query that has exceeded a limit. That attempt reads each series once,
	// in full. The code below reads a series with a pause twice, which counts twice towards the limits.
	isNearLimit := s.selection.query.Windows.KeepEstimates
	if d == nil || d.UsualBefore() == d.Before || isNearLimit {
		return s.read(w, i)
	}
	readers := s.marginReadersOf(w)
	if readers.recent == nil {
		return s.read(w, i)
	}
	from, until := s.recentTimes()
	if !readers.neededOld {
		c, err := s.readWith(w, readers.recent, i)
		if err != nil || isEmpty(c) || hasEnoughSamples(c, from, until) {
			return c, err
		}
		if old, err := s.readWith(w, readers.old, i); err != nil || isEmpty(old) { // The series has no old samples, so c is complete.
			return c, err
		}
	}
	c, err := s.read(w, i)
	readers.neededOld = err == nil && !hasEnoughSamples(c, from, until)
	return c, err
}

// marginReadersOf returns the worker's two readers, and opens them at the first call.
func (s *overSelector) marginReadersOf(w *Worker) *marginReaders {
	readers := s.marginReaders.of(w)
	if !readers.isOpen {
		from, _ := s.recentTimes()
		readers.isOpen = true
		readers.old, readers.recent = s.narrowReader(math.MinInt64, from-1), s.narrowReader(from, math.MaxInt64)
	}
	return readers
}

// narrowReader returns a reader of the samples in [mint, maxt], or nil if storage has no such reader.
func (s *overSelector) narrowReader(mint, maxt int64) Reader {
	r := s.set.Reader()
	if narrowing, ok := r.(NarrowingReader); !ok || !narrowing.Narrow(mint, maxt) {
		r.Close()
		return nil
	}
	// Let the reader skip the same unneeded values as the usual reader does.
	if sieving, ok := r.(SievingReader); ok {
		sieving.Sieve(s.pick)
	}
	s.acceptCounters(r)
	return r
}

// readWith reads series i with r, and counts the decoded samples for the worker.
func (s *overSelector) readWith(w *Worker, r Reader, i int) (*chunks.Columns, error) {
	c, err := r.Read(s.selection.ctx, i)
	if err != nil {
		return nil, cmp.Or(ended(s.selection.ctx), err)
	}
	w.decoded += int64(len(c.Times) + len(c.Histograms))
	return c, nil
}

// close closes the usual readers, and those for the old and the recent part.
func (s *overSelector) close() {
	s.selection.close()
	for readers := range s.marginReaders.all {
		for _, r := range []Reader{readers.old, readers.recent} {
			if r != nil {
				r.Close()
			}
		}
		*readers = marginReaders{}
	}
}

func isEmpty(c *chunks.Columns) bool {
	return len(c.Times)+len(c.Histograms) == 0 && (c.Counters == nil || len(c.Counters.Times) == 0)
}

// hasEnoughSamples reports whether c has native.Beside samples in [from, until]. NaNs and stale markers do not count. A
// series with both floats and native histograms needs that many of each.
func hasEnoughSamples(c *chunks.Columns, from, until int64) bool {
	hasEnough := func(n int, timeAt func(k int) int64, isSample func(k int) bool) bool {
		found := 0
		k := sort.Search(n, func(k int) bool { return timeAt(k) > until }) - 1
		for ; k >= 0 && timeAt(k) >= from && found < native.Beside; k-- {
			if isSample(k) {
				found++
			}
		}
		return found == native.Beside
	}
	if h := c.Counters; h != nil {
		return hasEnough(len(h.Times), func(k int) int64 { return h.Times[k] }, func(int) bool { return true })
	}
	isFloat := func(k int) bool { return c.Known.Plain || !math.IsNaN(c.Values[k]) }
	hasFloats := len(c.Histograms) == 0 || slices.ContainsFunc(c.Values, func(v float64) bool { return !IsAbsent(v) })
	if hasFloats && !hasEnough(len(c.Times), func(k int) int64 { return c.Times[k] }, isFloat) {
		return false
	}
	isHistogram := func(k int) bool {
		h, err := c.Histograms[k].FloatHistogram()
		return err == nil && !value.IsStaleNaN(h.Sum)
	}
	return len(c.Histograms) == 0 || hasEnough(len(c.Histograms), func(k int) int64 { return c.Histograms[k].Time }, isHistogram)
}
