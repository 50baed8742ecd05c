package region

// Level returns the protocol level to speak with a peer, which is the lower one of both. It is 0 while
// the peer does not answer.
func (l *Link) Level(peer string) int {
	if c := l.answered(peer); c != nil {
		return min(level, c.Level)
	}
	return 0
}
