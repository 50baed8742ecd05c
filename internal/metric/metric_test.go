package metric

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestSet(t *testing.T) {
	const want = `# HELP x_calls_total Calls.
# TYPE x_calls_total counter
x_calls_total{by="a"} 2
# HELP x_open Open.
# TYPE x_open gauge
x_open 1
# HELP x_size Size.
# TYPE x_size gauge
x_size 3
`
	fill := func(s *Set) *Set {
		s.Gauge("size", "Size.").Set(3)
		calls := s.Declare("calls_total", "Calls.", "by")
		s.Collect(func(to Scrape) { calls(to, 2, "a") })
		open := s.Declare("open", "Open.")
		s.Collect(func(to Scrape) { open(to, OneIf(true)) })
		return s
	}
	fill(In(nil, "x_")).Unregister()
	registry := prometheus.NewPedanticRegistry()
	for range 2 { // The second Set needs the names of the first.
		s := fill(In(registry, "x_"))
		if err := testutil.GatherAndCompare(registry, strings.NewReader(want)); err != nil {
			t.Error(err)
		}
		s.Unregister()
	}
}
