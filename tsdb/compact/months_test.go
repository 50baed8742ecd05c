package compact

import (
	"math"
	"testing"
	"time"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

func TestPlanMonths(t *testing.T) {
	const never = math.MinInt64
	for _, c := range []struct {
		name           string
		days           string // sparse, dense, flushed, incomplete, large
		copied         int
		today, expired int64
		want           int // sources
	}{
		{"over", "ssss", 0, 33, never, 4},
		{"too few", "sss", 0, 33, never, 0},
		{"dense", "dddddddd", 0, 33, never, 0},
		{"longest run", "ssssdsssssiss", 0, 33, never, 5},
		{"import under way", "ssssf", 0, 33, never, 0},
		{"too many series", "llll", 0, 33, never, 0},
		{"written", "sssss", 5, 33, never, 0},
		{"a day more", "sssss", 4, 33, never, 5},
		{"running", "ssssssssf", 0, 8, never, 8},
		{"running, a day more", "sssssssssf", 8, 9, never, 0},
		{"expiring", "sssssssssssss", 0, 33, 0, 5},
	} {
		var v view.View
		for i, kind := range c.days {
			s := block.Summary{Width: day, NewSeries: 10, Samples: 240, Sealed: &block.Sealed{}}
			switch kind {
			case 'd':
				s.Samples = 14400
			case 'f':
				s.Sealed = nil
			case 'l':
				s.NewSeries = monthSeriesMax / 2
			}
			v.Set(block.Generation{ID: block.ID{Start: int64(i) * day}, Flushes: []block.Summary{s}, Incomplete: kind == 'i'})
		}
		v.AddMonth(block.Generation{}, v.Generations[:c.copied])
		got := 0
		for _, plan := range PlanMonths(&v, time.UnixMilli(c.today*day+day/2), func(block.ID) int64 { return c.expired }) {
			got += len(plan.Sources)
		}
		if got != c.want {
			t.Errorf("%s: %d sources, want %d", c.name, got, c.want)
		}
	}
}
