package ha

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

const (
	scrapeMillis = 15_000
	targets      = 20
)

// sender is a Prometheus that scrapes counters of the true time, and sends every five seconds.
type sender struct {
	name    string
	ahead   int64 // its clock
	next    [targets]int64
	pending series.Batch
	queue   [][]byte
	dead    bool
	cutOff  bool
}

func (s *sender) begin(random *rand.Rand, now int64) {
	for i := range s.next {
		s.next[i] = now + random.Int64N(scrapeMillis)
	}
	s.pending.Reset()
	s.queue = nil
}

func (s *sender) step(n *node, random *rand.Rand) {
	now := n.passed.Load()
	for i, at := range s.next {
		if at+200 <= now {
			s.pending.AddSeries(labels.FromStrings(series.MetricName, "c", "i", strconv.Itoa(i), "prometheus", "p", "replica", s.name))
			s.pending.AddSample(start.UnixMilli()+at+s.ahead, 0, float64(at+5+random.Int64N(195)))
			s.next[i] += scrapeMillis
		}
	}
	if (now+2*s.ahead)%5000 == 0 && len(s.pending.Rows) > 0 {
		s.queue = append(s.queue, n.encode(&s.pending))
		s.pending.Reset()
	}
	for !s.cutOff && len(s.queue) > 0 && n.post(s.queue[0]).StatusCode()/100 == 2 {
		s.queue = s.queue[1:]
	}
}

// TestSwitchesLeaveNoGapAndNoReset kills the elected replica or cuts it off. VARVE_HA_SWITCHES says how often.
func TestSwitchesLeaveNoGapAndNoReset(t *testing.T) {
	switches := seeds.Count(t, "VARVE_HA_SWITCHES", 40, 5000)
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			n := newNode(t, nil)
			n.version = version
			simulate(n, switches)
			longest, count := int64(0), 0
			for name, points := range n.stored() {
				count += len(points)
				for i := 1; i < len(points); i++ {
					longest = max(longest, points[i].at-points[i-1].at)
					if points[i].value < points[i-1].value {
						t.Fatalf("%s falls: %v", name, points[i-1:i+1])
					}
				}
			}
			share := float64(count) / float64(targets*n.passed.Load()/scrapeMillis)
			t.Logf("%d switches: the longest gap is %d ms, and %.3f of one server's samples are stored", switches, longest, share)
			if longest > 20_000 || share < 0.98 || share > 1.04 {
				t.Fail()
			}
		})
	}
}

func simulate(n *node, switches int) {
	random := rand.New(rand.NewPCG(1, uint64(n.version)))
	senders := map[string]*sender{"a": {name: "a"}, "b": {name: "b", ahead: 1000}}
	pass := func(seconds int) {
		for range seconds {
			n.passed.Add(1000)
			for _, name := range []string{"a", "b"} {
				if !senders[name].dead {
					senders[name].step(n, random)
				}
			}
		}
		n.sweep()
	}
	senders["a"].begin(random, 0)
	senders["b"].begin(random, 0)
	for i := range switches {
		pass(20 + random.IntN(60))
		pairs, _ := n.Pairs(n.t.Context(), n.tenant)
		if pairs[0].Switches != int64(i) {
			n.t.Fatalf("%d switches after %d failures", pairs[0].Switches, i)
		}
		s := senders[pairs[0].Elected]
		s.dead = random.IntN(2) == 0
		s.cutOff = true
		pass(25)
		if i%8 == 0 {
			n.must(n.db.Flush(n.t.Context()))
		}
		pass(25 + random.IntN(60))
		if s.dead {
			s.begin(random, n.passed.Load())
		}
		s.dead = false
		s.cutOff = false
	}
}
