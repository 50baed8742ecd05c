package retention

import (
	"testing"
	"time"
)

// TestSweepTimeGoesOn expects that keys expire between two steps of retention.
func TestSweepTimeGoesOn(t *testing.T) {
	believed := epoch
	s := &ExpiryClock{Believed: func() time.Time { return believed }}
	first := s.Now()
	time.Sleep(2 * time.Millisecond)
	if passed := s.Now().Sub(first); first.Before(epoch) || passed < 2*time.Millisecond || passed > time.Minute {
		t.Errorf("%s passed since %s", passed, first)
	}
	believed = epoch.Add(-time.Hour)
	if now := s.Now(); now.After(epoch) {
		t.Errorf("%s is believed, not %s", now, believed)
	}
}
