package transfer

import (
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/series"
)

const hourMillis = int64(time.Hour / time.Millisecond)

// hours counts samples, histograms and exemplars, in the order of writtenHeaders. A key is the first millisecond of an hour.
type hours map[int64][3]int

func hourOf(t int64) int64 { return t - mod(t, hourMillis) }

func hoursOf(b *series.Batch) hours {
	h := hours{}
	for left := b.Timestamps; len(left) > 0; { // Neighbours mostly share their hour.
		hour, n := hourOf(left[0]), 1
		for n < len(left) && hourOf(left[n]) == hour {
			n++
		}
		h.add(hour, [3]int{n, 0, 0})
		left = left[n:]
	}
	for i := range b.Histograms {
		h.add(hourOf(b.Histograms[i].Timestamp), [3]int{0, 1, 0})
	}
	for i := range b.Exemplars {
		h.add(hourOf(b.Exemplars[i].Timestamp), [3]int{0, 0, 1})
	}
	return h
}

func (h hours) add(hour int64, n [3]int) {
	was := h[hour]
	h[hour] = [3]int{was[0] + n[0], was[1] + n[1], was[2] + n[2]}
}

// before returns the hours that begin before a millisecond.
func (h hours) before(t int64) hours {
	older := hours{}
	for hour, n := range h {
		if hour < t {
			older[hour] = n
		}
	}
	return older
}

func (h hours) total() (sum int) {
	for _, n := range h {
		sum += n[0] + n[1] + n[2]
	}
	return sum
}

// confirm notes the hours of what the server has written of a request. The server does not say which samples it has
// refused. They count as the oldest ones, so that a day which was closed already is not reported as lost twice.
func (c *counts) confirm(sent hours, written [3]int) {
	newestFirst := slices.Backward(slices.Sorted(maps.Keys(sent)))
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, hour := range newestFirst {
		n := sent[hour]
		for kind := range n {
			n[kind] = min(n[kind], written[kind])
			written[kind] -= n[kind]
		}
		if n != [3]int{} {
			c.confirmed.add(hour, n)
		}
	}
}

// takeHours returns what the server has confirmed since the last call.
func (c *counts) takeHours() hours {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.confirmed
	c.confirmed = hours{}
	return taken
}

// unconfirm takes what the server has dropped out of the report.
func (c *counts) unconfirm(dropped hours) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range dropped {
		c.r.Samples = max(c.r.Samples-n[0], 0)
		c.r.Histograms = max(c.r.Histograms-n[1], 0)
		c.r.Exemplars = max(c.r.Exemplars-n[2], 0)
	}
	// A duplicate among the dropped samples has been subtracted twice.
	c.r.SamplesMore = c.r.SamplesMore || c.r.Repeated+c.r.Conflicts() > 0
}
