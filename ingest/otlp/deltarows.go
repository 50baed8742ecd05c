package otlp

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/ingest/tail"
	"github.com/varve-db/varve/series"
)

// deltaRows are the rows of a request that hold deltas. Each has one sample.
type deltaRows struct {
	metric bool // The points of the metric at hand are deltas.
	rows   []deltaRow
	stored []series.Labels // of all rows of the batch, after relabelling
}

type deltaRow struct {
	row    int
	point  int // in Decoder.accepted; -1 if its data point is rejected already
	at     int64
	id     uint64
	stale  bool
	events float64
}

const (
	deltaRowBytes = int(unsafe.Sizeof(deltaRow{}))
	labelsBytes   = int(unsafe.Sizeof(series.Labels{}))
	// tailBytes is about what reading the stored sum of a series takes, beside its labels.
	tailBytes = 400
	// resumeAgeMax bounds how far back stored sums are read for a delta with an old or wrong time.
	resumeAgeMax = 7 * 24 * time.Hour
)

// nativeDeltas reports whether the metric at hand has deltas that are stored as they are.
func (d *Decoder) nativeDeltas() bool {
	return d.deltas.metric && d.options.Deltas != nil && d.options.Deltas.options.Native
}

// markDelta lists the row begun last for Settle, if it holds a delta.
func (d *Decoder) markDelta() error {
	if !d.deltas.metric {
		return nil
	}
	p, row := &d.point, len(d.dst.Rows)-1
	id := xxh3.HashSeed(d.dst.Labels(row), p.id) | 1 // never unknownID
	d.deltas.rows = append(d.deltas.rows, deltaRow{row: row, point: -1, at: p.time(), id: id, stale: p.noValue(), events: p.events()})
	return d.charge(deltaRowBytes + labelsBytes)
}

// identify returns what tells a data point from all but its retries: a hash of its resource, its scope and its bytes.
func (d *Decoder) identify(point []byte) uint64 {
	return xxh3.HashSeed(point, d.resource.id+d.scope.id)
}

// HasDeltas reports whether the request that was just decoded has deltas to settle.
func (d *Decoder) HasDeltas() bool { return len(d.deltas.rows) > 0 }

func (d *Decoder) settleDeltas(ctx context.Context) error {
	all, b := &d.deltas, d.dst
	if len(all.rows) == 0 {
		return nil
	}
	b.Spell() // What follows may wait, and a batch with numbers holds up the next flush.
	if o := &d.options.Deltas.options; o.CheckClock != nil {
		if err := o.CheckClock(o.Now(), b); err != nil {
			return fmt.Errorf("%w: %w", ErrSumsUnread, err)
		}
	}
	all.stored = all.stored[:0]
	for row := range b.Rows {
		all.stored = append(all.stored, b.Labels(row))
	}
	defer clear(all.stored)
	if relabel := d.options.Deltas.options.Relabel; relabel != nil {
		relabel(b, all.stored)
	}
	all.rows = slices.DeleteFunc(all.rows, func(r deltaRow) bool { return all.stored[r.row] == nil })
	settle := d.addUpDeltas
	if d.options.Deltas.options.Native {
		settle = d.placeDeltas
	}
	if err := settle(ctx); err != nil {
		return err
	}
	all.rows = all.rows[:0]
	b.Rows = slices.DeleteFunc(b.Rows, func(r series.Row) bool { return r == series.Row{} })
	return nil
}

// addUpDeltas replaces each delta of the request by its sum.
func (d *Decoder) addUpDeltas(ctx context.Context) error {
	all := &d.deltas
	tails, err := d.readSums(ctx)
	if err != nil {
		return err
	}
	for _, r := range all.rows {
		if err := d.settle(r, tails[string(all.stored[r.row])]); err != nil {
			return err
		}
	}
	return nil
}

// readSums returns the stored ends of those series that are not in memory.
func (d *Decoder) readSums(ctx context.Context) (map[string]tail.Tail, error) {
	x := d.options.Deltas
	if x.options.Read == nil {
		return nil, nil
	}
	var wanted []series.Labels
	from := int64(math.MaxInt64)
	for _, r := range d.deltas.rows {
		if key := d.deltas.stored[r.row]; x.lacks(d.Tenant, key) {
			if err := d.charge(tailBytes + len(key)); err != nil {
				return nil, err
			}
			wanted = append(wanted, key)
			from = min(from, r.at)
		}
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	now := x.options.Now()
	from = max(min(from, now.UnixMilli())-x.options.IdleMax.Milliseconds(), now.Add(-resumeAgeMax).UnixMilli())
	tails, err := x.options.Read.Tails(ctx, d.Tenant, wanted, from, x.timeMax())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSumsUnread, err)
	}
	return tails, nil
}

// settle replaces the sample of one row. It clears a row that is refused.
func (d *Decoder) settle(r deltaRow, stored tail.Tail) error {
	b, x := d.dst, d.options.Deltas
	row, given := b.Rows[r.row], delta{sample: sample{at: r.at}, id: r.id, stale: r.stale, events: r.events}
	var h *series.Histogram
	if row.Histograms.Len() == 0 {
		given.start = b.StartOf(row.Samples.Start)
		given.value = b.Values[row.Samples.Start]
	} else {
		h = &b.Histograms[row.Histograms.Start]
		given.start = h.Start
		given.histogram = h.Int.ToFloat(nil)
	}
	got, reason := x.add(d.Tenant, d.deltas.stored[r.row], given, stored)
	switch {
	case reason != "":
		d.refuseDelta(r, reason, func() string { return x.problem(d.Tenant, reason, given) })
	case r.stale:
	case h == nil:
		setSample(b, row.Samples.Start, got.sample)
		return d.addBase(r.row, got.base)
	default:
		sum := series.Histogram{Timestamp: got.at, Start: got.start, Float: got.histogram}
		if err := sum.Check(); err != nil {
			d.refuseDelta(r, series.ReasonInvalidHistogram, err.Error)
			return nil
		}
		*h = sum
		if err := d.charge(got.histogram.Size()); err != nil { // It has the buckets of all deltas so far.
			return err
		}
		return d.addBase(r.row, got.base)
	}
	return nil
}

// addBase adds the base of a row's delta to Added, if it has one.
func (d *Decoder) addBase(row int, base sample) error {
	if base.at == 0 {
		return nil
	}
	ls := d.dst.Labels(row)
	d.added.AddEncodedRow(ls)
	if base.histogram == nil {
		d.added.AddSample(base.at, base.start, base.value)
		return d.charge(rowBytes + len(ls) + sampleBytes)
	}
	d.added.AddHistogram(series.Histogram{Timestamp: base.at, Start: base.start, Float: base.histogram})
	return d.charge(rowBytes + len(ls) + histogramBytes + base.histogram.Size())
}

func setSample(b *series.Batch, i int, s sample) {
	b.Timestamps[i] = s.at
	b.Values[i] = s.value
	if s.start != b.StartOf(i) {
		b.Starts = append(b.Starts, make([]int64, len(b.Timestamps)-len(b.Starts))...)
		b.Starts[i] = s.start
	}
}

func (d *Decoder) refuseDelta(r deltaRow, reason series.Reason, detail func() string) {
	b := d.dst
	row := b.Rows[r.row]
	b.Refused.Add(reason, row.Samples.Len(), row.Histograms.Len(), row.Exemplars.Len(), func() (string, string) {
		return b.Labels(r.row).String(), detail()
	})
	b.Rows[r.row] = series.Row{}
	if r.point >= 0 {
		p := &d.accepted[r.point]
		d.rejected += int(p.points)
		p.points = 0
		p.samples--
	}
}
