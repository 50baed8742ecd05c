package exec

import "github.com/prometheus/prometheus/promql"

// A query that Prometheus answers under a limit of samples must fit that limit here too. But
// operators hold two things that Prometheus's engine does not count:
//
//   - room: steps without a point, compensations, heaps, copies for other places;
//   - finished input: a / b / c holds b and c at once, and Prometheus one after the other.
//
// Both are overhead. Overhead is charged to Query.Memory like any point, and counts against
// Query.SamplesMax only beyond an allowance.
const (
	overheadTimes = 3       // the allowance, in limits
	overheadMin   = 1 << 20 // points; the allowance under small limits
)

// pointBytes is what a point counts for: a value and its time.
const pointBytes = 16

// holdPoints charges n points.
func (q *Query) holdPoints(n int64) error {
	held := q.held.Add(n)
	for peak := q.progress.peak.Load(); held > peak && !q.progress.peak.CompareAndSwap(peak, held); peak = q.progress.peak.Load() {
	}
	if most := q.SamplesMax; most > 0 && held > most && held-min(q.overhead.Load(), max(overheadTimes*most, overheadMin)) > most {
		return promql.ErrTooManySamples("query execution")
	}
	return q.Memory.Take(n * pointBytes)
}

// release gives back n points.
func (q *Query) release(n int64) {
	q.held.Add(-n)
	q.Memory.Give(n * pointBytes)
}

// holdOverhead charges overhead of the size of n points.
func (q *Query) holdOverhead(n int64) error {
	q.overhead.Add(n)
	return q.holdPoints(n)
}

// releaseOverhead gives back what holdOverhead charged.
func (q *Query) releaseOverhead(n int64) {
	q.release(n)
	q.overhead.Add(-n)
}

// excuse lets as many points as a row has count as overhead until the query ends. Prometheus's engine
// does not count the points of a smoothed selector and of absent_over_time, even in a result.
func (q *Query) excuse(row *Row) { q.overhead.Add(row.points()) }

// holding is what one operator has charged. One goroutine uses it at a time.
type holding struct{ points, overhead int64 }

// hold charges points and overhead.
func (h *holding) hold(q *Query, points, overhead int64) error {
	h.points += points
	if overhead > 0 {
		h.overhead += overhead
		q.overhead.Add(overhead)
		points += overhead
	}
	return q.holdPoints(points)
}

// finish says that the operator has all of its input. Its points become overhead.
func (h *holding) finish(q *Query) {
	q.overhead.Add(h.points)
	*h = holding{overhead: h.overhead + h.points}
}

// release gives back all.
func (h *holding) release(q *Query) {
	h.finish(q)
	q.releaseOverhead(h.overhead)
	*h = holding{}
}
