package ingest

import (
	"testing"
	"time"
)

func TestOnlyRestedSendersArePatient(t *testing.T) {
	var a arrivals
	began := time.Unix(1_700_000_000, 0)
	for _, c := range []struct {
		what            string
		connection, nth uint64
		at, want        time.Duration
	}{
		{"a new connection", 1, 1, 0, 0},
		{"after half a second", 1, 2, 500 * time.Millisecond, 10 * time.Millisecond},
		{"after a minute", 1, 3, time.Minute, patienceMax},
		{"as it catches up", 1, 4, time.Minute + 2*patienceMax, 0},
		{"a new connection in its slot", 1 + uint64(len(a)), 1, time.Hour, 0},
	} {
		if got := a.patience(c.connection, c.nth, began.Add(c.at)); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
