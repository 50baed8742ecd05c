package region

import "time"

// marginGrowth widens the margin of an estimate with each ping, so that an old estimate gives way when clocks drift.
const marginGrowth = 5 * time.Millisecond

// clockEstimate says that a peer's clock is ahead by offset, give or take margin. The zero value is no estimate.
type clockEstimate struct {
	offset, margin time.Duration
}

// refine returns the estimate after a further ping. A lost packet delays one direction of a ping, which shifts
// the measured offset by half of the delay. So a slow ping replaces a better estimate only if it disproves it.
func (e clockEstimate) refine(offset, rtt time.Duration) clockEstimate {
	measured := clockEstimate{offset: offset, margin: rtt / 2}
	aged := clockEstimate{offset: e.offset, margin: e.margin + marginGrowth}
	disproved := (measured.offset - aged.offset).Abs() > measured.margin+aged.margin
	if e == (clockEstimate{}) || disproved || measured.margin <= aged.margin {
		return measured
	}
	return aged
}

// Ahead returns how far a peer's clock is surely ahead, or behind if negative. It is not known while the peer does not answer.
func (l *Link) Ahead(peer string) (ahead time.Duration, known bool) {
	c := l.answered(peer)
	if c == nil {
		return 0, false
	}
	return max(c.offset-c.rtt/2, 0) + min(c.offset+c.rtt/2, 0), true
}
