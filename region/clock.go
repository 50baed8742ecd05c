package region

import "time"

// Ahead returns how far a peer's clock is surely ahead, or behind if negative. It is not known while the peer does not answer.
func (l *Link) Ahead(peer string) (ahead time.Duration, known bool) {
	c := l.answered(peer)
	if c == nil {
		return 0, false
	}
	return max(c.offset-c.rtt/2, 0) + min(c.offset+c.rtt/2, 0), true
}
