package query

import (
	"math"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/value"
)

// churning is the bit of a seed that makes a world of short-lived series.
const churning = 1 << 41

// someChurning returns every third seed as that of a world of short-lived series.
func someChurning(seed uint64) uint64 {
	if seed%3 == 0 {
		return seed | churning
	}
	return seed
}

// fillWithPods makes many targets. Some are one instance that has moved to another zone.
func (g *worldMaker) fillWithPods() {
	for i := range 4 + g.IntN(16) {
		job := pick(g.Rand, []string{"api", "db", "web"})
		for _, zone := range []string{"east", "west"}[g.IntN(2):] {
			g.target([]string{"job", job, "instance", strconv.Itoa(i), "zone", zone}, g.scrapes())
		}
	}
}

// lives returns the scrapes that a target lives to see: mostly one short stretch, now and then several.
func (g *worldMaker) lives(times []int64) (kept []int64) {
	if g.chance(0.03) {
		return times
	}
	for n := pick(g.Rand, []int{1, 1, 1, 2, 3, 8}); n > 0 && len(times) > 0; n-- {
		times = times[g.IntN(max(len(times)/n, 1)):]
		length := 1 + g.IntN(min(len(times), 2+24/n))
		kept = append(kept, times[:length]...)
		times = times[length:]
	}
	return kept
}

// endLives makes the last sample of each life a stale marker.
func (g *worldMaker) endLives(samples []worldSample) {
	for i, s := range samples {
		if i > 0 && (i+1 == len(samples) || samples[i+1].time > s.time+2*g.world.interval) {
			samples[i] = worldSample{time: s.time, value: math.Float64frombits(value.StaleNaN)}
		}
	}
}

// overLives returns r over most of the world's time, so that a series lives at few of the steps.
func (a *asker) overLives(r Request) Request {
	w := a.world
	step := pick(a.Rand, []int64{w.interval, w.interval, w.interval + 1, 2 * w.interval, 3 * w.interval, w.interval * 2 / 3})
	r.Start = time.UnixMilli(w.from + a.Int64N(20)*w.interval + pick(a.Rand, []int64{0, 0, 1, w.interval / 2}))
	r.End = time.UnixMilli(w.to + (a.Int64N(40)-20)*w.interval)
	r.Step = time.Duration(step) * time.Millisecond
	r.Lookback = time.Duration(pick(a.Rand, []int64{0, w.interval / 2, w.interval, 2 * w.interval, 4 * w.interval})) * time.Millisecond
	return r
}
