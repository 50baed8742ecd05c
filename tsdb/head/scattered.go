package head

import (
	"slices"
	"sync"

	"github.com/varve-db/varve/index"
)

const (
	// scatterProbe is how many rows tell whether a batch is scattered.
	scatterProbe = 64
	// scatterGroups is the number of groups into which its rows are sorted.
	scatterGroups = 512
	// warmRun is how many series are loaded into the processor's caches together.
	warmRun = 32
)

// scattered reports whether neighbouring rows mostly lie in different stripes.
func scattered(refs []index.Ref) bool {
	if len(refs) <= scatterProbe {
		return false
	}
	jumps := 0
	for i, ref := range refs[:scatterProbe] {
		if next := refs[i+1]; ref != 0 && next != 0 && ref/index.PageRefs != next/index.PageRefs {
			jumps++
		}
	}
	return jumps > scatterProbe/8
}

// rowOrder is an order in which to append the rows of a batch.
type rowOrder struct{ rows []int32 }

var rowOrders = sync.Pool{New: func() any { return new(rowOrder) }}

// byStripe orders the rows so that each stripe is locked once, as long as there are no more
// than scatterGroups. The rows of one series keep their order.
func (o *rowOrder) byStripe(refs []index.Ref) []int32 {
	var next [scatterGroups]int32
	for _, ref := range refs {
		next[ref/index.PageRefs%scatterGroups]++
	}
	at := int32(0)
	for group, n := range next {
		next[group] = at
		at += n
	}
	rows := slices.Grow(o.rows[:0], len(refs))[:len(refs)]
	for row, ref := range refs {
		group := &next[ref/index.PageRefs%scatterGroups]
		rows[*group] = int32(row)
		*group++
	}
	o.rows = rows
	return rows
}

// warm locks the stripe of the first row, and loads the open chunks of the leading rows that lie
// in it, so that their cache misses overlap. It returns how many rows those are. The sum only
// keeps the compiler from dropping the loads.
//
//go:noinline
func (l *locked) warm(refs []index.Ref, rows []int32) (n int, sum byte) {
	s, _ := l.lock(refs[rows[0]])
	var tails [warmRun]uint32
	for ; n < min(len(rows), warmRun) && int(refs[rows[n]]/index.PageRefs) == l.number; n++ {
		c := &s.open[refs[rows[n]]%index.PageRefs]
		if c.count > 0 {
			tails[n] = c.tail + uint32(c.used)/unitBytes
			sum += byte(c.state.Time)
		}
	}
	for _, unit := range tails[:n] {
		if unit != 0 {
			sum += l.epoch.pages.from(unit)[0]
		}
	}
	return n, sum
}
