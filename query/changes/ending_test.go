package changes

import (
	"context"
	"fmt"
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestATableStopsMeasuringWhenItsSearchEnds(t *testing.T) {
	g := grid{points: 60, before: 48, step: 60}
	var rows []row
	for pod := range 100 {
		points := make([]float64, g.points)
		for i := range points {
			points[i] = 100 + math.Sin(float64(i*i+pod))
			if pod == 3 && i >= g.before {
				points[i] *= 2
			}
		}
		rows = append(rows, row{labels: labels.FromStrings("pod", fmt.Sprint(pod)), num: points})
	}
	for _, allowed := range []int{50, 110, math.MaxInt} {
		asked := 0
		table := newTable(rows, &view{}, g, func() error {
			if asked++; asked > allowed {
				return context.DeadlineExceeded
			}
			return nil
		})
		spots := table.spots(1)
		if whole := allowed == math.MaxInt; whole != (len(spots) == 1) || whole != (table.singles[len(rows)-1].kind != "") {
			t.Errorf("after %d looks at the context: %d spots, and the last row is %q", allowed, len(spots), table.singles[len(rows)-1].kind)
		}
	}
}
