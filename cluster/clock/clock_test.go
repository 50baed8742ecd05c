package clock

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

// machines has a word for each node: how far its clock is ahead, "down" or "closed". The node under test is a.
type machines struct {
	words atomic.Pointer[[]string]
	asked atomic.Int64
}

func (m *machines) set(words string) { m.words.Store(new(strings.Fields(words))) }

func (m *machines) read(name string) (time.Time, error) {
	ahead, err := time.ParseDuration((*m.words.Load())[name[0]-'a'])
	return Step(time.Now(), ahead), err
}

func (m *machines) own() time.Time {
	now, _ := m.read("a") // It is never down.
	return now
}

func (m *machines) ShardAddresses() []string {
	return strings.Split("abcde", "")[:len(*m.words.Load())]
}

func (m *machines) ReadClock(ctx context.Context, address string) (string, time.Time, error) {
	m.asked.Add(1)
	if address == "a" {
		return "", time.Time{}, errors.New("this node")
	}
	now, err := m.read(address)
	if (*m.words.Load())[address[0]-'a'] == "down" {
		<-ctx.Done()
	}
	return address, now, err
}

func TestWhichTimeCounts(t *testing.T) {
	// Each step has the machines' clocks, and then how far Now is ahead.
	for name, script := range map[string]string{
		"ahead, then mended":     "2h 0 0 = 0s; 0 0 0 = 0s",
		"behind":                 "-2h 1s 3s = 1s",
		"another node is wrong":  "0 2h 0 = 0s; 0 2h down = 0s",
		"a small skew":           "9s 0 0 = 9s",
		"small steps add up":     "0 0 0 = 0s; 8s 0 0 = 8s; 16s 0 0 = 0s",
		"near the limit":         "11s 0 0 = 0s; 9s 0 0 = 0s; 4s 0 0 = 4s",
		"a rolling restart":      "2h 0 0 = 0s; 2h down 0 = 0s; 2h down down = 0s",
		"a jump beside one node": "0 0 down = 0s; 2h 0 down = 0s",
		"all jump":               "0 0 0 = 0s; 50s 50s down = 50s",
		"all are mended in turn": "50s 50s 50s = 50s; 0 50s 50s = 50s; 0 0 50s = 0s",
		"the third comes late":   "50s 0 down = 50s; 50s 0 0 = 0s",
		"the majority drifts":    "2h 0 0 = 0s; 2h 1s 1s = 1s",
		"no majority":            "50s 0 1h = 50s; 20s 2h 1h = 20s",
		"two nodes":              "50s 0 = 50s; 20s 0 = 20s",
		"two against two":        "50s 50s 0 0 = 50s",
		"two of five":            "2h 2h 0 0 0 = 0s",
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var m machines
				c := New(m.own)
				for i, step := range strings.Split(script, "; ") {
					words, want, _ := strings.Cut(step, " = ")
					m.set(words)
					if i == 0 {
						c.Compare(t.Context(), &m)
						go c.Run(t.Context(), &m, func() bool { return true }, func(time.Duration) {})
					} else {
						time.Sleep(time.Minute)
					}
					if got := time.Until(c.Now()); got.String() != want || c.Skew() != m.own().Sub(c.Now()) {
						t.Errorf("%s: Now is %s ahead, and the skew is %s", step, got, c.Skew())
					}
				}
			})
		})
	}
}

func TestRightClocksCostNoWaitAndNoRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var m machines
		m.set("0 down 0")
		c := New(m.own)
		began := time.Now()
		c.Compare(t.Context(), &m)
		c.Compare(t.Context(), &m)
		waited := time.Since(began)
		go c.Run(t.Context(), &m, func() bool { return false }, func(time.Duration) {})
		time.Sleep(time.Minute)
		if waited != 0 || m.asked.Load() != 3 {
			t.Errorf("the start waited for %s, and there were %d requests", waited, m.asked.Load())
		}
	})
}

func TestTheFirstNodeToStartLearnsTheTimeBeforeAnElection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var m machines
		m.set("2h closed closed")
		c := New(m.own)
		c.Compare(t.Context(), &m)
		go c.Run(t.Context(), &m, func() bool { return false }, func(time.Duration) {})
		time.Sleep(lookEvery / 2)
		m.set("2h 0 0")
		c.Machine()
		time.Sleep(lonelyPause)
		if got := time.Until(c.Now()); got != 0 {
			t.Errorf("Now is %s ahead", got)
		}
	})
}

// This test runs on real time, because virtual time has no monotonic readings.
func TestTheFirstReadingAfterAJumpIsRight(t *testing.T) {
	var m machines
	m.set("0")
	c := New(m.own)
	c.renew()
	for _, jump := range []string{"9000h", "-9000h"} {
		m.set(jump)
		if off := time.Since(c.Now().Round(0)); off.Abs() > time.Hour {
			t.Errorf("after a jump of %s the time is off by %s", jump, off)
		}
		if allocations := testing.AllocsPerRun(10, func() { c.Now() }); allocations != 0 {
			t.Errorf("Now allocates %v times", allocations)
		}
	}
}

func TestAStepKeepsTheMonotonicReading(t *testing.T) {
	now := time.Now()
	for _, d := range []time.Duration{0, 1, time.Hour, -500_000 * time.Hour} {
		if got := Step(now, d); got.Sub(now) != 0 || got.UnixNano()-now.UnixNano() != int64(d) {
			t.Errorf("%s and %s give %s", now, d, got)
		}
		if got := Step(now.Round(0), d); got.Sub(now) != d {
			t.Errorf("%s and %s give %s", now.Round(0), d, got)
		}
	}
}

func BenchmarkNow(b *testing.B) {
	c := New(time.Now)
	c.renew()
	for name, now := range map[string]func() time.Time{"machine": time.Now, "member": c.Now} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				now()
			}
		})
	}
}
