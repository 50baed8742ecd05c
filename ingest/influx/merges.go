package influx

import (
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// ReasonSameMillisecond is the loss of a point to another point of its series, whose time differs by less than a millisecond.
const ReasonSameMillisecond series.Reason = "same_millisecond"

const (
	// pointsMax is how many points merges compares. It then starts anew, so the count of a larger request may be too low.
	pointsMax = 1 << 16
	// pointBytes is the memory of a point in a map that has just grown.
	pointBytes = 40
)

// merges finds points whose distinct times fall into one millisecond.
type merges struct {
	begun bool
	// While all lines have these nanoseconds, distinct times have distinct milliseconds. Most senders cost no more than that check.
	usual int32
	// points has the nanoseconds of the first point of a series and millisecond, by their hash.
	// The hash of a further point includes its nanoseconds.
	points map[uint64]int32
	peak   int // of len(points)
	lost   series.Refusals
}

func (m *merges) reset() {
	clear(m.points)
	*m = merges{points: m.points, peak: m.peak}
}

// LineAndMerges is Line, and also counts the points that Merged returns.
func (d *Decoder) LineAndMerges(dst *series.Batch, line []byte) error {
	first := len(dst.Rows)
	if err := d.Line(dst, line); err != nil || len(dst.Rows) == first {
		return err
	}
	m := &d.merges
	if !m.begun {
		m.begun = true
		m.usual = d.Nanos
	}
	if len(m.points) == 0 {
		if d.Nanos == m.usual {
			return nil
		}
		for row := range first {
			m.compare(dst, row, m.usual)
		}
	}
	for row := first; row < len(dst.Rows); row++ {
		m.compare(dst, row, d.Nanos)
	}
	return nil
}

// Merged returns the points since Begin that a series cannot keep. They are in the batch, so that the greatest value wins.
func (d *Decoder) Merged() series.Refusals { return d.merges.lost }

// compare compares the only sample of a row with those before it.
func (m *merges) compare(b *series.Batch, row int, nanos int32) {
	if m.points == nil {
		m.points = map[uint64]int32{}
	} else if len(m.points) >= pointsMax {
		clear(m.points)
	}
	const odd = 0x9e3779b97f4a7c15 // spreads a number over all bits
	key := xxh3.Hash(b.Labels(row)) + odd*uint64(b.Timestamps[b.Rows[row].Samples.Start])
	if first, taken := m.points[key]; taken {
		key ^= uint64(nanos)<<1 | 1
		if _, repeated := m.points[key]; repeated || first == nanos {
			return
		}
		m.lost.Add(ReasonSameMillisecond, 1, 0, 0, func() (string, string) {
			return b.Labels(row).String(), "a series keeps only the greatest of its points within one millisecond: " +
				"add up events in the sender, or tell the points apart with a tag"
		})
	}
	m.points[key] = nanos
	m.peak = max(m.peak, len(m.points))
}
