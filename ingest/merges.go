package ingest

import (
	"math"

	"github.com/valyala/fasthttp"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/series"
)

// reasonSameMillisecond is the loss of a point to another point of its series, whose time differs by less than a millisecond.
const reasonSameMillisecond series.Reason = "same_millisecond"

const (
	// pointsMax is how many points merges compares. It then starts anew, so the count of a larger request may be too low.
	pointsMax = 1 << 16
	// pointBytes is the memory of a point in a map that has just grown.
	pointBytes = 40
	// odd spreads a number over all bits.
	odd = 0x9e3779b97f4a7c15
)

// merges finds points whose distinct times fall into one millisecond.
type merges struct {
	// byValue also finds distinct values at one time, for which it has to compare every point.
	byValue bool
	begun   bool
	// While all lines have these nanoseconds, distinct times have distinct milliseconds. Most senders cost no more than that check.
	usual int32
	// points has the nanoseconds of the first point of a series and millisecond, by their hash.
	// The hash of a further point includes its nanoseconds.
	points map[uint64]int32
	peak   int // of len(points)
	lost   series.Refusals
}

func (m *merges) reset(byValue bool) {
	clear(m.points)
	*m = merges{byValue: byValue, points: m.points, peak: m.peak}
}

// add takes the samples of one line. They begin at the sample first, in the row firstRow or the row before it.
// Lost points stay in the batch, so that the greatest value wins.
func (m *merges) add(b *series.Batch, firstRow, first int, nanos int32) {
	if len(b.Timestamps) == first {
		return
	}
	if !m.begun {
		m.begun = true
		m.usual = nanos
	}
	if len(m.points) == 0 && !m.byValue {
		if nanos == m.usual {
			return
		}
		m.compareRows(b, 0, series.Span{End: first}, m.usual)
	}
	m.compareRows(b, max(firstRow-1, 0), series.Span{Start: first, End: len(b.Timestamps)}, nanos)
}

// compareRows compares some samples, which lie in the rows from firstRow on.
func (m *merges) compareRows(b *series.Batch, firstRow int, samples series.Span, nanos int32) {
	for row := firstRow; row < len(b.Rows); row++ {
		own := b.Rows[row].Samples
		for i := max(own.Start, samples.Start); i < min(own.End, samples.End); i++ {
			mark := nanos
			if m.byValue {
				mark += int32(odd * math.Float64bits(b.Values[i]) >> 32)
			}
			m.compare(b.Labels(row), b.Timestamps[i], mark)
		}
	}
}

// compare compares a point with those before it.
func (m *merges) compare(ls series.Labels, millis int64, nanos int32) {
	if m.points == nil {
		m.points = map[uint64]int32{}
	} else if len(m.points) >= pointsMax {
		clear(m.points)
	}
	key := xxh3.Hash(ls) + odd*uint64(millis)
	if first, taken := m.points[key]; taken {
		key ^= uint64(nanos)<<1 | 1
		if _, repeated := m.points[key]; repeated || first == nanos {
			return
		}
		m.lost.Add(reasonSameMillisecond, 1, 0, 0, func() (string, string) {
			return ls.String(), "a series keeps only the greatest of its points within one millisecond: " +
				"add up events in the sender, or tell the points apart with a tag or label"
		})
	}
	m.points[key] = nanos
	m.peak = max(m.peak, len(m.points))
}

// tellMerged reports the merged points after the verdict. They leave the status alone, since a client
// that gets an error may give up its other points too.
func (a *account) tellMerged(ctx *fasthttp.RequestCtx) {
	if !a.merged.Empty() {
		strict.Warn(&ctx.Response.Header, a.merged.String())
		a.Refused.Merge(a.merged)
		noteLost(ctx, a, nil)
	}
}
