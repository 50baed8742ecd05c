package chunks

import (
	"math"
	"slices"

	"github.com/varve-db/varve/series"
)

// JoinTail merges the floats of c from position at on into those before it. Both parts
// ascend, and c has no start timestamps. Only the samples that overlap are compared.
func (g *Gatherer) JoinTail(c *Columns, at int) {
	times, values := c.Times, c.Values
	if at == 0 || at == len(times) || times[at-1] < times[at] {
		return
	}
	to, _ := slices.BinarySearch(times[:at], times[at])
	g.times, g.values = append(g.times[:0], times[to:at]...), append(g.values[:0], values[to:at]...)
	for i, t := range g.times { // to stays below at, so nothing unread is overwritten
		for ; at < len(times) && times[at] < t; at, to = at+1, to+1 {
			times[to], values[to] = times[at], values[at]
		}
		v := g.values[i]
		if at < len(times) && times[at] == t {
			order := series.CompareFloat(math.Float64bits(v), math.Float64bits(values[at]))
			if order != 0 {
				c.Conflicts++
			}
			if order < 0 {
				v = values[at]
			}
			at++
		}
		times[to], values[to] = t, v
		to++
	}
	c.Times, c.Values = append(times[:to], times[at:]...), append(values[:to], values[at:]...)
}
