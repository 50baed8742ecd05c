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

// A graph in MetricsQL selects up to a day before its first window, to find the sample before a pause.
// Most series have enough samples just before that window. So the old samples are read only for the other series.

// NarrowingReader is a Reader that can read a part of its selection's times.
type NarrowingReader interface {
	Reader
	// Narrow limits all reads to [mint, maxt], and reports whether it could. It is called before the first read.
	Narrow(mint, maxt int64) bool
}

// marginReaders are a worker's readers for the two parts of a selection. Its usual reader reads both parts.
type marginReaders struct {
	old, recent Reader // nil if storage cannot read a part
	isOpen      bool
	// neededOld says that the last series needed old samples. The next one is likely to have the same interval.
	neededOld bool
}

// recentTimes returns where the recent samples begin, and before which time a series needs native.Beside of them.
func (s *overSelector) recentTimes() (from, until int64) {
	d := s.dialect
	opens := s.rangeFunction.start - d.Ahead - d.Width
	return opens - d.UsualBefore() + 1, opens - d.Widening()
}

// readNeeded is read, but leaves out the old samples that cannot change a graph in MetricsQL.
func (s *overSelector) readNeeded(w *Worker, i int) (*chunks.Columns, error) {
	d := s.dialect
	isNearLimit := s.selection.query.Windows.KeepEstimates // A paused series would be charged twice.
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
		if old, err := s.readWith(w, readers.old, i); err != nil || isEmpty(old) { // The series is new.
			return c, err
		}
	}
	c, err := s.read(w, i)
	readers.neededOld = err == nil && !hasEnoughSamples(c, from, until)
	return c, err
}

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
	if sieving, ok := r.(SievingReader); ok {
		sieving.Sieve(s.pick)
	}
	s.acceptCounters(r)
	return r
}

// readWith is read with another reader than the worker's usual one.
func (s *overSelector) readWith(w *Worker, r Reader, i int) (*chunks.Columns, error) {
	c, err := r.Read(s.selection.ctx, i)
	if err != nil {
		return nil, cmp.Or(ended(s.selection.ctx), err)
	}
	w.decoded += int64(len(c.Times) + len(c.Histograms))
	return c, nil
}

// close gives back all readers.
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

// hasEnoughSamples reports whether c has native.Beside samples in [from, until], for floats and for histograms if it has both.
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
