package otlp

import (
	"cmp"
	"slices"

	"github.com/varve-db/varve/series"
)

// accepted is a data point that became samples: a histogram one for each bucket, its sum
// and its count. Samples of target_info are of no data point.
type accepted struct {
	at      int64 // milliseconds
	samples int32
	points  int32
}

// accept takes note of the data point that was just decoded, before which dst had these samples. deltas are its rows.
func (d *Decoder) accept(samples int, deltas []deltaRow) {
	if n := samplesIn(d.dst) - samples; n > 0 {
		for i := range deltas {
			deltas[i].point = len(d.accepted)
		}
		d.accepted = append(d.accepted, accepted{d.point.time(), int32(n), 1})
	}
}

func samplesIn(b *series.Batch) int { return len(b.Timestamps) + len(b.Histograms) }

func refusedIn(r series.Refusals) (n int) {
	for _, e := range r.All() {
		n += e.Samples + e.Histograms
	}
	return n
}

// Rejected returns how many data points of the request that was decoded last were not
// stored, or not as a whole: those that the decoder refused, and those of the samples
// that the storage refused. The storage counts samples; which they are is known of those
// that are too old or too far ahead, and of others it is taken that they are spread
// evenly.
func (d *Decoder) Rejected(storage series.Refusals) int64 {
	points, left := d.rejected, d.accepted
	if storage.Empty() {
		return int64(points)
	}
	slices.SortStableFunc(left, func(x, y accepted) int { return cmp.Compare(x.at, y.at) })
	take := func(samples int, next func() accepted) {
		for samples > 0 && len(left) > 0 {
			p := next()
			samples -= int(p.samples)
			points += int(p.points)
		}
	}
	others := 0
	for _, r := range storage.All() {
		switch n := r.Samples + r.Histograms; r.Reason {
		case series.ReasonTooOld:
			take(n, func() accepted { p := left[0]; left = left[1:]; return p })
		case series.ReasonTooFarAhead:
			take(n, func() accepted { p := left[len(left)-1]; left = left[:len(left)-1]; return p })
		default:
			others += n
		}
	}
	if others > 0 {
		samples, rest := 0, 0
		for _, p := range left {
			samples, rest = samples+int(p.samples), rest+int(p.points)
		}
		points += min((others*rest+samples-1)/max(samples, 1), rest)
	}
	return int64(points)
}
