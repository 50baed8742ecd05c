package transfer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// A server keeps one sample for each series and millisecond, and confirms a sample that replaces a smaller one. So an import
// finds the samples that meet, in two passes:
//
//  1. While a source is read, watch keeps each series' range of times. A sample outside its range meets
//     none. A sample inside is a suspect. Sources that are in order have no suspects, and end here.
//  2. settle reads the parts around the suspects again, and a ledger sorts the samples of those times.

// reach is a range of times, both included.
type reach struct{ min, max int64 }

// nowhere is the reach of no time.
var nowhere = reach{math.MaxInt64, math.MinInt64}

func (r reach) with(t int64) reach     { return reach{min(r.min, t), max(r.max, t)} }
func (r reach) has(t int64) bool       { return r.min <= t && t <= r.max }
func (r reach) meets(other reach) bool { return max(r.min, other.min) <= min(r.max, other.max) }

func (r reach) hull(other reach) reach { return reach{min(r.min, other.min), max(r.max, other.max)} }

// watchedPart is a part of the first pass.
type watchedPart struct {
	Part
	from           Source
	seen, suspects reach
}

// duplicates finds the samples of sources that meet in one series and time.
type duplicates struct {
	seriesMax int              // bounds both maps
	seen      map[uint64]reach // by the hash of a series
	suspects  map[uint64]reach
	overflow  reach // All series are suspects here, because a map was full.
	parts     []*watchedPart
	ledger    ledger
}

func newDuplicates() *duplicates {
	return &duplicates{seriesMax: seriesMax, seen: map[uint64]reach{}, suspects: map[uint64]reach{}, overflow: nowhere, ledger: newLedger()}
}

// begin makes the first of the parts that are left of a source the part at hand.
func (d *duplicates) begin(from Source, left []Part) *watchedPart {
	w := &watchedPart{Part: left[0], from: from, seen: nowhere, suspects: nowhere}
	w.done = nil
	w.fine = &d.ledger.fine
	d.parts = append(d.parts, w)
	if !w.day || len(d.seen) < d.seriesMax/2 {
		return w
	}
	if n := len(d.parts); n > 1 && d.parts[n-2].group != w.group {
		clear(d.seen)
	}
	earliest := w.Part.from
	for _, p := range left {
		if p.day && p.group == w.group {
			earliest = min(earliest, p.from)
		}
	}
	for key, r := range d.seen { // Series that have ended make room for later ones.
		if r.max < earliest {
			delete(d.seen, key)
		}
	}
	return w
}

// watch takes note of a batch of the part at hand.
func (d *duplicates) watch(b *series.Batch) {
	w := d.parts[len(d.parts)-1]
	for i, row := range b.Rows {
		key := xxh3.Hash(b.Labels(i))
		if w.once {
			d.ledger.addRow(key, b, i, func(int64) bool { return true })
			continue
		}
		seen, known := d.seen[key]
		if !known {
			seen = nowhere
		}
		full := !known && len(d.seen) >= d.seriesMax
		see := func(t int64) {
			if full || seen.has(t) {
				d.suspect(key, t, full)
				w.suspects = w.suspects.with(t)
			}
			seen = seen.with(t)
			w.seen = w.seen.with(t)
		}
		for _, t := range b.Timestamps[row.Samples.Start:row.Samples.End] {
			see(t)
		}
		for j := row.Histograms.Start; j < row.Histograms.End; j++ {
			see(b.Histograms[j].Timestamp)
		}
		if !full {
			d.seen[key] = seen
		}
	}
}

func (d *duplicates) suspect(key uint64, t int64, full bool) {
	r, known := d.suspects[key]
	switch {
	case known:
		d.suspects[key] = r.with(t)
	case full || len(d.suspects) >= d.seriesMax:
		d.overflow = d.overflow.with(t)
	default:
		d.suspects[key] = reach{t, t}
	}
}

// involved returns the parts that have samples at the times of suspects.
func (d *duplicates) involved() (all []*watchedPart) {
	for _, w := range d.parts {
		for _, other := range d.parts {
			if w.once || w.seen.meets(other.suspects) {
				all = append(all, w)
				break
			}
		}
	}
	return all
}

// settle counts the samples that met.
func (d *duplicates) settle(ctx context.Context) (meetings, error) {
	d.seen = nil
	record := batchSink(func(b *series.Batch) error {
		for i := range b.Rows {
			key := xxh3.Hash(b.Labels(i))
			if r, known := d.suspects[key]; known || d.overflow != nowhere {
				d.ledger.addRow(key, b, i, func(t int64) bool { return known && r.has(t) || d.overflow.has(t) })
			}
		}
		return ctx.Err()
	})
	for _, w := range d.involved() {
		if w.once {
			continue
		}
		if err := w.from.Read(ctx, w.Part, record); err != nil {
			return meetings{}, fmt.Errorf("read %s of %s again, to count the samples that meet in one series and time: %w", w.Name, w.from.Name(), err)
		}
	}
	return d.ledger.count(ctx)
}

// ErrConflict means that a series has several values for one time.
var ErrConflict = errors.New("a series can keep only one value for each millisecond")

// ConflictError is an ErrConflict with its details.
type ConflictError struct {
	Lost    int
	Example string
	At      time.Time // of the example
}

// Error names the example and the loss.
func (e *ConflictError) Error() string {
	return fmt.Sprintf("%s, and %v, so %d of the values would be lost", e.Example, ErrConflict, e.Lost)
}

// Unwrap returns ErrConflict.
func (*ConflictError) Unwrap() error { return ErrConflict }

// CheckConflicts reads sources that can be read again, and returns a *ConflictError if storing them all would drop a value.
func CheckConflicts(ctx context.Context, sources []Source) error {
	d := newDuplicates()
	defer d.ledger.close()
	watch := batchSink(func(b *series.Batch) error {
		d.watch(b)
		return nil
	})
	for _, from := range sources {
		parts, err := from.Parts(ctx)
		if err != nil {
			return err
		}
		for i, p := range parts {
			d.begin(from, parts[i:])
			if err := from.Read(ctx, p, watch); err != nil {
				return fmt.Errorf("read %s: %w", from.Name(), err)
			}
		}
	}
	m, err := d.settle(ctx)
	if err != nil || m.conflicts == 0 {
		return err
	}
	return &ConflictError{Lost: m.conflicts, Example: m.example, At: time.UnixMilli(m.at)}
}
