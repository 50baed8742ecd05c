package transfer

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/chunks"
)

// A downsampled chunk of Thanos has five aggregates for each window: count, sum, min, max and counter. The counter begins
// at the chunk's first raw value, and does not fall at a reset. Stored as it is, it would fall at the next chunk instead.
// So this file puts the resets back. Two invariants hold for a counter of floats:
//
//   - From one window's end to the next, PromQL finds the increase that the aggregate has.
//   - A chunk begins and ends with its raw values. So it fits any neighbour, and no state passes between parts.
//
// If the type is a guess, the first invariant yields to the bounds of each window: the aggregate of a gauge grows by its
// whole value at each dip.

const (
	aggregateEncoding chunkenc.Encoding = 0xff
	// restartsApart is a time in which few programs restart again and again.
	restartsApart = int64(5 * time.Minute / time.Millisecond)
)

var errAggregates = errors.New("the aggregates of a downsampled chunk are incomplete")

// aggregatePool lets Prometheus's reader pass downsampled chunks on.
type aggregatePool struct{ chunkenc.Pool }

// aggregateChunk looks empty to Prometheus.
type aggregateChunk struct {
	chunkenc.Chunk
	data []byte
}

func (p aggregatePool) Get(e chunkenc.Encoding, data []byte) (chunkenc.Chunk, error) {
	if e == aggregateEncoding {
		return aggregateChunk{chunkenc.NewXORChunk(), data}, nil
	}
	return p.Pool.Get(e, data)
}

// coarseSample is a sample of an aggregate, or one that is made of them.
type coarseSample struct {
	t int64
	v float64
	h *histogram.FloatHistogram
	// estimated means that only the window of t is known.
	estimated bool
}

func appendDecoded(all []coarseSample, c chunkenc.Chunk) ([]coarseSample, error) {
	it := c.Iterator(nil)
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		var r coarseSample
		if kind == chunkenc.ValFloat {
			r.t, r.v = it.At()
		} else {
			r.t, r.h = it.AtFloatHistogram(nil)
		}
		all = append(all, r)
	}
	return all, it.Err()
}

// aggregates is a decoded chunk. Histograms have no min and max. A counter of floats has a raw sample more at each end.
type aggregates struct {
	count, sum, min, max, counter []coarseSample
	width                         int64 // of a window
}

// decode reads five chunks, each after its length and its encoding.
func (a *aggregates) decode(data []byte) error {
	for _, to := range []*[]coarseSample{&a.count, &a.sum, &a.min, &a.max, &a.counter} {
		*to = (*to)[:0]
		size, n := binary.Uvarint(data)
		if n <= 0 || size > 0 && size >= uint64(len(data)-n) {
			return errAggregates
		}
		if data = data[n:]; size == 0 {
			continue
		}
		c, err := chunks.OpenPrometheus(chunkenc.Encoding(data[0]), data[1:size+1])
		if err != nil {
			return err
		}
		if *to, err = appendDecoded(*to, c); err != nil {
			return err
		}
		data = data[size+1:]
	}
	n := len(a.count)
	if n == 0 || len(a.sum) != n {
		return errAggregates
	}
	complete := len(a.min) == n && len(a.max) == n
	if a.isHistogram() { // It has no least and greatest value.
		complete = len(a.counter) == n && a.counter[0].h != nil
	}
	if !complete {
		return errAggregates
	}
	if !a.isHistogram() && len(a.counter) == n+1 { // The first raw sample is missing. The least value stands in for it.
		a.counter = append([]coarseSample{a.min[0]}, a.counter...)
	}
	return nil
}

func (a *aggregates) isHistogram() bool { return a.sum[0].h != nil }

// hasCounter reports whether the counter of floats is usable. A raw NaN, infinity or negative value spoils it.
func (a *aggregates) hasCounter() bool {
	n := len(a.count)
	if len(a.counter) != n+2 {
		return false
	}
	finite := !math.IsNaN(a.counter[n].v) && !math.IsInf(a.counter[n].v, 0)
	return finite && !a.isNegative()
}

func (a *aggregates) isNegative() bool {
	return slices.ContainsFunc(a.min, func(s coarseSample) bool { return s.v < 0 })
}

func (a *aggregates) increase(i int) float64 { return a.counter[i+1].v - a.counter[i].v }

// equal compares two values of window i, and allows for the rounding in the counter.
func (a *aggregates) equal(i int, x, y float64) bool {
	return math.Abs(x-y) <= 1e-13*math.Abs(a.counter[i+1].v)
}

// within returns the time at a share of window i, after since. Two more samples fit behind it.
func (a *aggregates) within(i int, since int64, share float64) int64 {
	end := a.count[i].t
	since = max(since+1, end-mod(end, a.width))
	return since + int64(share*float64(max(end-2-since, 0)))
}

func (a *aggregates) mean(i int) coarseSample {
	r := a.sum[i]
	if r.h != nil {
		r.h = r.h.Copy().Div(a.count[i].v)
	} else if a.min[i].v == a.max[i].v {
		r.v = a.min[i].v // A rounded constant would rise and fall.
	} else {
		r.v = a.bounded(i, r.v/a.count[i].v)
	}
	return r
}

func (a *aggregates) bounded(i int, v float64) float64 { return min(max(v, a.min[i].v), a.max[i].v) }

// keepWithinWindows bounds the chunk's samples. A single reset keeps its increase: its peak is a value that the window had,
// and PromQL counts a fall to the minimum as it counts one to zero.
func (a *aggregates) keepWithinWindows(samples []coarseSample) {
	i := 0
	for k, s := range samples {
		for i < len(a.count)-1 && a.count[i].t < s.t {
			i++
		}
		samples[k].v = a.bounded(i, s.v)
	}
}

// appendSamples appends what stands for the chunk. A histogram knows itself whether it is a counter.
func (a *aggregates) appendSamples(all []coarseSample, kind metricType) ([]coarseSample, error) {
	switch {
	case a.isHistogram() && a.counter[0].h.CounterResetHint != histogram.GaugeType:
		return a.appendHistograms(all)
	case !a.isHistogram() && kind != gaugeType && a.hasCounter():
		first := len(all)
		all = a.appendCounter(all)
		if kind == guessedCounter {
			a.keepWithinWindows(all[first:])
		}
		return all, nil
	}
	for i := range a.count {
		all = append(all, a.mean(i))
	}
	return all, nil
}

// appendCounter appends the value at each window's end. A reset adds the value before it, and a zero if the end is no lower.
func (a *aggregates) appendCounter(all []coarseSample) []coarseSample {
	n := len(a.count)
	// From the last reset on, the aggregate exceeds the raw values by a known offset.
	offset := a.counter[n].v - a.counter[n+1].v
	lastReset := n - 1
	for lastReset > 0 && a.counter[lastReset].v > offset && !a.equal(n-1, a.counter[lastReset].v, offset) {
		lastReset--
	}
	before := a.counter[0]
	if before.t < a.count[0].t {
		all = append(all, before)
	}
	for i, w := range a.count {
		end := max(a.counter[i+1].v-offset, 0)
		switch {
		case i == n-1:
			end = a.counter[n+1].v
		case i < lastReset:
			end = a.guessEnd(i, before.v)
		case a.equal(i, end, a.max[i].v):
			end = a.max[i].v
		default: // Rounding must not lift it above the next value.
			end = min(end, a.min[i+1].v)
		}
		increase := a.increase(i)
		if a.equal(i, before.v+increase, end) {
			end = max(end, before.v)
		} else if rest := max(increase-end, 0); increase > 0 && a.within(i, before.t, 0)+1 < w.t {
			peak := coarseSample{t: a.within(i, before.t, min(rest/increase, 1)), v: before.v + rest, estimated: true}
			if rest > 0 {
				all = append(all, peak)
			}
			if end >= peak.v {
				all = append(all, coarseSample{t: peak.t + 1, estimated: true})
			}
		}
		before = coarseSample{t: w.t, v: end}
		all = append(all, before)
	}
	return all
}

// guessEnd returns the raw value at the end of a window before the last one. It is exact unless two windows in a row have resets.
func (a *aggregates) guessEnd(i int, before float64) float64 {
	increase := a.increase(i)
	if a.equal(i, before+increase, a.max[i].v) {
		return a.max[i].v
	}
	if least := a.min[i].v; least > increase && !a.equal(i, least, increase) { // After a reset, the increase includes the least value.
		return before + increase
	}
	return min(max(a.max[i+1].v-a.increase(i+1), a.min[i].v), a.max[i].v, increase)
}

// appendHistograms appends a counter of histograms. Thanos keeps no raw values of those, and the aggregate equals them only
// up to the chunk's first reset. From there on, a window's mean stands for the value in its middle.
func (a *aggregates) appendHistograms(all []coarseSample) ([]coarseSample, error) {
	n := len(a.count)
	exact, fell := true, false
	for i, r := range a.counter {
		if !exact {
			r = coarseSample{t: a.within(i, a.count[i-1].t, 0.5), h: a.mean(i).h, estimated: true}
		}
		falls := i+1 < n && a.meanCount(i+1) < r.h.Count*(1-1e-12)
		// A window with a reset has a mean of both lives. It gets the earlier life's share of its increase instead.
		hasReset := falls || fell && i == n-1
		if i > 0 && hasReset {
			share, factor := a.beforeReset(i)
			h, _, _, err := a.counter[i].h.Copy().Sub(a.counter[i-1].h)
			if err == nil {
				h, _, _, err = h.Mul(share * factor).Add(all[len(all)-1].h)
			}
			if err != nil {
				return all, err
			}
			r = coarseSample{t: a.within(i, a.count[i-1].t, share), h: h, estimated: true}
		}
		r.h.CounterResetHint = histogram.UnknownCounterReset
		all = append(all, r)
		exact, fell = exact && !falls, falls
	}
	return all, nil
}

func (a *aggregates) meanCount(i int) float64 { return a.sum[i].h.Count / a.count[i].v }

// beforeReset estimates the share of a histogram's window that precedes its reset. Factor scales the window's increase down
// to a neighbour's: in hourly windows, Thanos counts the end of a 5m chunk with a reset as another reset.
func (a *aggregates) beforeReset(i int) (share, factor float64) {
	growth := func(i int) float64 {
		if i < 1 || i >= len(a.counter) {
			return 0
		}
		return a.counter[i].h.Count - a.counter[i-1].h.Count
	}
	usual := min(growth(i), max(growth(i-1), growth(i+1)))
	if usual <= 0 {
		return 1, 0
	}
	share = 0.5
	if i+1 < len(a.counter) {
		share = 1
		if later := max(a.meanCount(i+1)-usual/2, 0); later < usual {
			share -= later / usual
		}
	}
	return share, usual / growth(i)
}

// evidence counts the windows of a metric by what its values do in them.
type evidence struct {
	rises  int // and never fall
	resets int // fall as a counter may
	sways  int // are negative, fall by less than half, or fall many times
}

func (e *evidence) add(a *aggregates) {
	if a.isNegative() {
		e.sways += len(a.count)
	}
	if a.isHistogram() || !a.hasCounter() {
		return
	}
	before, known := a.counter[0].v, true
	for i := range a.count {
		least, most, increase := a.min[i].v, a.max[i].v, a.increase(i)
		if !known { // After a fall, the greatest value may not be the last one.
			before = max(most-increase, 0)
		}
		again := !known && a.width <= restartsApart
		known = a.equal(i, before+increase, most) && (before <= least || a.equal(i, before, least))
		unlikeRestart := again || least > max(before, most)/2 || increase > 4*most
		switch {
		case !known && unlikeRestart:
			e.sways++
		case !known:
			e.resets++
		case increase > 0:
			e.rises++
		}
		before = most
	}
}

// isCounter follows the name unless the windows clearly speak against it. Real counters sway now and then, as a CPU's iowait does.
func (e evidence) isCounter(name string) bool {
	if namedLikeCounter(name) {
		return 4*e.sways <= e.rises+e.resets
	}
	return e.rises >= 10 && 5*e.resets+100*e.sways <= e.rises
}

func namedLikeCounter(name string) bool {
	suffix := name[max(strings.LastIndexByte(name, '_'), 0):]
	return suffix == "_total" || suffix == "_count" || suffix == "_sum" || suffix == "_bucket"
}
