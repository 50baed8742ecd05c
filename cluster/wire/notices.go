package wire

import (
	"maps"
	"strings"
	"sync"
	"time"
)

const (
	noticePause = time.Minute
	noticesMax  = 64
	// startMax is how long a node that starts may take to accept all protocols.
	startMax = 15 * time.Second
)

// notices keeps what repeats out of the log: each text passes once a minute.
type notices struct {
	now func() time.Time

	mu      sync.Mutex
	last    map[string]time.Time
	streaks map[string]streak
}

// streak is the time in which a text has come again and again.
type streak struct{ first, last time.Time }

func newNotices(now func() time.Time) *notices {
	return &notices{now: now, last: map[string]time.Time{}, streaks: map[string]streak{}}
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

// failureDue is due for a failed connection. A node that starts accepts its protocols one after
// the other, so a refused protocol counts only if the refusals last.
func (n *notices) failureDue(text string) bool {
	if strings.Contains(text, refusedProtocol) && !n.lasts(text) {
		return false
	}
	return n.due(text)
}

// lasts records a text, and reports whether it has kept coming for startMax.
func (n *notices) lasts(text string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.now()
	maps.DeleteFunc(n.streaks, func(_ string, s streak) bool { return now.Sub(s.last) >= noticePause })
	s, known := n.streaks[text]
	if !known {
		if len(n.streaks) >= noticesMax {
			return true // No start has so many kinds of refusals.
		}
		s.first = now
	}
	s.last = now
	n.streaks[text] = s
	return now.Sub(s.first) >= startMax
}
