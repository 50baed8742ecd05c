package wire

import (
	"maps"
	"sync"
	"time"
)

const (
	noticePause = time.Minute
	noticesMax  = 64
)

// notices keeps what repeats out of the log: each text passes once a minute.
type notices struct {
	now func() time.Time

	mu   sync.Mutex
	last map[string]time.Time
}

func newNotices(now func() time.Time) *notices {
	return &notices{now: now, last: map[string]time.Time{}}
}

// due reports whether the text is to be logged.
func (n *notices) due(text string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.now()
	maps.DeleteFunc(n.last, func(_ string, at time.Time) bool { return now.Sub(at) >= noticePause })
	if _, said := n.last[text]; said || len(n.last) >= noticesMax {
		return false
	}
	n.last[text] = now
	return true
}
