package backup

import (
	"math"
	"testing"
	"time"
)

func TestSpanIsTheAgeOfTheOldestKeptBackup(t *testing.T) {
	for _, c := range []struct {
		schedule string
		keep     int
		want     time.Duration
	}{
		{"1d", 7, 168 * time.Hour},
		{"30 2 * * 1-5", 5, 168 * time.Hour},
		{"1h", 5000, 5000 * time.Hour},
		{"1d", 0, math.MaxInt64},
		{"none", 7, math.MaxInt64},
	} {
		s, err := ParseSchedule(c.schedule)
		if got := s.Span(time.Unix(1e9, 0), c.keep); err != nil || got != c.want {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}
