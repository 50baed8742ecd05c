package definition

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/gap"
)

// Reach is how far back an expression reads a selector.
type Reach struct {
	Selector []*labels.Matcher
	Back     time.Duration
}

// reachMin is the shortest retention.
const reachMin = time.Hour

// reachesOf returns what an expression reads beyond reachMin. It leaves out fixed times and computed durations.
func reachesOf(expr parser.Expr) (all []Reach) {
	for _, s := range gap.Selections(expr, time.UnixMilli(0), time.UnixMilli(0), 0) {
		back := time.Duration(1-s.Min) * time.Millisecond // A range is open on the left.
		if s.Min > gap.Earliest/2 && back > reachMin && len(s.Matchers) > 0 {
			all = append(all, Reach{s.Matchers, back})
		}
	}
	return all
}
