package ha

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

const faultTargets = 6

// faulty is a Prometheus with two queues. It stops, pauses and lags at random, and notes what Varve has acknowledged.
type faulty struct {
	name     string
	version  int
	interval int64
	ahead    int64 // its clock
	next     [faultTargets]int64
	queues   [2][]scraped
	stopped  int64    // until when
	paused   [2]int64 // until when, for each queue
	lag      int64
	lagging  int64 // until when
}

// intervalOf makes one target slower than the others.
func intervalOf(target int, usual int64) int64 {
	if target == 0 {
		return 6 * usual
	}
	return usual
}

type scraped struct {
	target int
	point
}

func (f *faulty) fail(random *rand.Rand, now int64) {
	until := now + 1000*(1+random.Int64N([]int64{25, 25, 200}[random.IntN(3)]))
	switch random.IntN(4) {
	case 0:
		f.stopped = until
		f.queues = [2][]scraped{}
	case 1:
		f.paused = [2]int64{until, until}
	case 2:
		f.paused[random.IntN(2)] = until
	default:
		f.lag = 1000 * random.Int64N(150)
		f.lagging = now + 2*(until-now)
	}
}

func (f *faulty) step(n *node, random *rand.Rand, acknowledged *[faultTargets][]int64) {
	now := n.passed.Load()
	for i, at := range f.next {
		if at+200 > now {
			continue
		}
		if f.next[i] += intervalOf(i, f.interval); at > f.stopped {
			f.queues[i%2] = append(f.queues[i%2], scraped{i, point{at + f.ahead, float64(at + 5 + random.Int64N(195))}})
		}
	}
	for q := range f.queues {
		due := 0
		for due < len(f.queues[q]) && (now >= f.lagging || f.queues[q][due].at+f.lag < now) {
			due++
		}
		if due == 0 || now < f.paused[q] || random.IntN(2) == 0 {
			continue
		}
		var b series.Batch
		for _, s := range f.queues[q][:due] {
			b.AddSeries(labels.FromStrings(series.MetricName, "c", "i", strconv.Itoa(s.target), "prometheus", "p", "replica", f.name))
			b.AddSample(start.UnixMilli()+s.at, 0, s.value)
			acknowledged[s.target] = append(acknowledged[s.target], s.at)
		}
		n.version = f.version
		n.accept(&b)
		f.queues[q] = f.queues[q][due:]
	}
}

// TestNoHoleThatAReplicaCouldHaveFilled lets both replicas fail, also together. VARVE_HA_SEEDS says how many seeds run.
func TestNoHoleThatAReplicaCouldHaveFilled(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_HA_SEEDS", 6, 300)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			n, random := newNode(t, nil), rand.New(rand.NewPCG(seed, 83))
			interval := []int64{15_000, 5000, 1000}[seed%3]
			pair := []*faulty{{name: "a", version: 1}, {name: "b", version: 2, ahead: random.Int64N(6000) - 3000}}
			for _, f := range pair {
				f.interval = interval
				for i := range f.next {
					f.next[i] = 3000 + random.Int64N(interval)
				}
			}
			var acknowledged [faultTargets][]int64
			const seconds = 1200
			n.during(0, seconds+600, func(second int) {
				for _, f := range pair {
					if second < seconds && random.IntN(100) == 0 {
						f.fail(random, n.passed.Load())
					}
					f.step(n, random, &acknowledged)
				}
				n.sweep()
			})
			stored := n.stored()
			for i, sent := range acknowledged {
				sent = slices.DeleteFunc(sent, func(at int64) bool { return at > (seconds+400)*1000 })
				checkFilled(t, stored[fmt.Sprintf(`{__name__="c", i="%d", prometheus="p"}`, i)], sent, intervalOf(i, interval))
			}
		})
	}
}

// checkFilled expects a stored sample near each sent one, no reset, and no two replicas' samples side by side.
func checkFilled(t *testing.T, stored []point, sent []int64, interval int64) {
	t.Helper()
	for _, at := range sent {
		i, _ := slices.BinarySearchFunc(stored, at, func(p point, at int64) int { return cmp.Compare(p.at, at) })
		around, near := stored[max(i-1, 0):min(i+1, len(stored))], max(interval*3/4, marginMillis)
		if !slices.ContainsFunc(around, func(p point) bool { return max(p.at-at, at-p.at) <= near }) {
			t.Errorf("the sample at %d would fill the hole in %v", at, around)
		}
	}
	for i := 1; i < len(stored); i++ {
		if stored[i].value < stored[i-1].value {
			t.Errorf("a false reset: %v", stored[i-1:i+1])
		}
		// A change of the replica may bring one sample early. Doubling brings five samples in two intervals.
		if i >= 5 && stored[i].at-stored[i-5].at <= 3*interval {
			t.Errorf("doubled samples: %v", stored[i-5:i+1])
		}
	}
}
