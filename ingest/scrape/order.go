package scrape

import (
	"math"
	"math/bits"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
)

// A sample is judged twice, as in Prometheus's head:
//
//  1. Append compares it with what earlier scrapes committed. The loop learns of a
//     refusal, which decides scrape_series_added and the stale markers.
//  2. Commit asks the storage about series that the table cannot know (late.go).
//  3. Commit compares the samples in their order, and each accepted one becomes its
//     series' newest. So the first of a scrape counts, also against the loop's own up.

// The reasons for which only a scrape refuses a sample.
const (
	reasonDuplicate  series.Reason = "duplicate"
	reasonOutOfOrder series.Reason = "out_of_order"
)

// sample is what the order of a series needs of one row of the batch.
type sample struct {
	ref    storage.SeriesRef
	at     int64
	bits   uint64 // of the float, or the histogram's fingerprint
	entry  int32  // index in the cache, for a row that has a number
	marker bool   // a stale marker of the loop
	unsure bool   // a marker about which the storage could not tell
}

// admit judges the sample of the row begun last, and gives it its reference. With an
// error it removes the row.
func (t *transaction) admit(one sample) (storage.SeriesRef, error) {
	table, row := t.scraper.newest, len(t.samples)
	t.samples = append(t.samples, one)
	s := table.find(one.ref)
	if s == nil || one.at <= s.at.Load() {
		var err error
		if s, err = t.admitSlowly(s, &t.samples[row]); err != nil {
			t.samples = t.samples[:row]
			t.batch.Rows = t.batch.Rows[:row]
			return 0, err
		}
	}
	if one.marker || s.at.Load() == never && one.at <= table.forgotten.Load() {
		t.unknown = append(t.unknown, row)
	}
	return t.samples[row].ref, nil
}

// admitSlowly is for a series without a slot, or a sample that is not its newest.
func (t *transaction) admitSlowly(s *slot, one *sample) (*slot, error) {
	var stored series.Labels
	if s == nil {
		stored = t.storedLabels(len(t.samples) - 1)
	}
	table := t.scraper.newest
	table.mu.Lock()
	defer table.mu.Unlock()
	if s == nil {
		var err error
		if s, err = table.slotLocked(stored); err != nil {
			return nil, err
		}
		one.ref = storage.SeriesRef(s.ref.Load())
	} else if s.ref.Load() != uint64(one.ref) {
		return s, nil // it was freed meanwhile; Commit judges the sample
	}
	reason := t.judgeLocked(s, one)
	if reason != "" && one.marker {
		t.scraper.metrics.late.Inc()
	}
	switch reason {
	case reasonDuplicate:
		return nil, storage.ErrDuplicateSampleForTimestamp
	case reasonOutOfOrder:
		return nil, storage.ErrOutOfOrderSample
	}
	return s, nil
}

// storedLabels returns what identifies a row's series: write_relabel_configs can
// make two series one.
func (t *transaction) storedLabels(row int) series.Labels {
	if ls, ok := t.scraper.options.Stored(t.rowLabels(row)); ok {
		return ls
	}
	return t.rowLabels(row)
}

// judgeLocked returns why a series refuses a sample, or "". An exact repeat is
// accepted: the storage joins it, and the commit that first brought it may have failed.
func (t *transaction) judgeLocked(s *slot, one *sample) series.Reason {
	s.used = true
	newest := s.at.Load()
	switch {
	case one.at > newest, one.at == newest && one.bits == s.bits:
		return ""
	case one.at == newest:
		return reasonDuplicate
	case one.at >= t.lateFrom && !one.marker:
		return ""
	case newest > time.Now().Add(aheadMax).UnixMilli():
		s.at.Store(never) // the clock was set back; do not wait until it catches up
		return ""
	}
	return reasonOutOfOrder
}

// keepOrder takes the refused samples out of the batch, and adds them to refused.
// Their exemplars stay, as in Prometheus.
func (t *transaction) keepOrder(refused *series.Refusals) error {
	table := t.scraper.newest
	table.mu.Lock()
	defer table.mu.Unlock()
	kept := 0
	for i := range t.samples {
		one := &t.samples[i]
		if s := table.find(one.ref); s != nil && kept == i && one.at > s.at.Load() && !one.unsure { // nearly all
			s.used = true
			s.advanceLocked(one.at, one.bits)
			kept++
			continue
		}
		row := t.batch.Rows[i]
		s, err := t.slotLocked(i)
		if err != nil {
			return err
		}
		reason := t.judgeLocked(s, one)
		switch {
		case reason == "" && !one.unsure:
			s.advanceLocked(one.at, one.bits)
		case one.marker:
			t.scraper.metrics.late.Inc()
			continue
		default:
			refused.Add(reason, row.Samples.Len(), row.Histograms.Len(), 0, func() (string, string) {
				return t.rowLabels(i).String(), details[reason]
			})
			if row.Exemplars.Len() == 0 {
				continue
			}
			row.Samples.End = row.Samples.Start
			row.Histograms.End = row.Histograms.Start
		}
		t.batch.Rows[kept] = row
		t.samples[kept] = *one
		kept++
	}
	t.batch.Rows = t.batch.Rows[:kept]
	return nil
}

// slotLocked returns the slot of a row, which may have been freed since Append.
func (t *transaction) slotLocked(row int) (*slot, error) {
	if s := t.scraper.newest.find(t.samples[row].ref); s != nil {
		return s, nil
	}
	return t.scraper.newest.slotLocked(t.storedLabels(row))
}

// histogramBits returns a fingerprint of whichever histogram is set. It ignores empty
// buckets, which the storage may add.
func histogramBits(h *histogram.Histogram, fh *histogram.FloatHistogram) uint64 {
	var f fingerprint
	if h != nil {
		f.add(float64(h.Schema), float64(h.Count), h.Sum, h.ZeroThreshold, float64(h.ZeroCount))
		f.add(h.CustomValues...)
		addBuckets(&f, h.PositiveSpans, h.PositiveBuckets, true)
		addBuckets(&f, h.NegativeSpans, h.NegativeBuckets, true)
	} else {
		f.add(float64(fh.Schema), fh.Count, fh.Sum, fh.ZeroThreshold, fh.ZeroCount)
		f.add(fh.CustomValues...)
		addBuckets(&f, fh.PositiveSpans, fh.PositiveBuckets, false)
		addBuckets(&f, fh.NegativeSpans, fh.NegativeBuckets, false)
	}
	return uint64(f)
}

type fingerprint uint64

const oddMixer = 0x9e3779b97f4a7c15

func (f *fingerprint) add(values ...float64) {
	for _, v := range values {
		f.addBits(math.Float64bits(v))
	}
}

func (f *fingerprint) addBits(bits uint64) {
	mixed := (uint64(*f) ^ bits + 1) * oddMixer
	*f = fingerprint(mixed ^ mixed>>32)
}

// addBuckets needs as many buckets as the spans have.
func addBuckets[T int64 | float64](f *fingerprint, spans []histogram.Span, buckets []T, deltas bool) {
	var index int32
	var count T
	var sum uint64 // Unlike a chain of hashes, it lets no bucket wait for the one before.
	for _, span := range spans {
		index += span.Offset
		for _, b := range buckets[:span.Length] {
			if !deltas {
				count = 0
			}
			count += b
			if count != 0 {
				high, low := bits.Mul64(math.Float64bits(float64(count))^oddMixer, uint64(2*int64(index)+1)*oddMixer)
				sum += high ^ low
			}
			index++
		}
		buckets = buckets[span.Length:]
	}
	f.addBits(sum)
}
