//test:unraced
package query

import (
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/internal/memory"
)

// TestUncountedPointsFitTheLimit asks for points that Prometheus does not count, and for native
// histograms that only pass through a function.
func TestUncountedPointsFitTheLimit(t *testing.T) {
	w := podsWorld(2, 1, false)
	for k := range w.series[1].samples { // of the first lim
		w.series[1].samples[k].float = tsdbutil.GenerateTestFloatHistogram(int64(k))
	}
	from := w.local(t)
	for text, fits := range map[string]bool{
		`ch`: false, `ch smoothed`: true, `info(ch smoothed)`: true, `absent_over_time(none[1m])`: true, `histogram_quantile(0.5, lim)`: true,
	} {
		got := ask(t.Context(), New(Options{SamplesMax: 20}), from, w.graph(text))
		if fits != (len(got.points) > 0) || !fits && !strings.Contains(got.err, limitSamples) {
			t.Errorf("%s: %s", text, got)
		}
	}
}

// TestOverheadTakesTheMemoryOfRequests holds many sides of joins, each of which fits the limit of samples.
func TestOverheadTakesTheMemoryOfRequests(t *testing.T) {
	w := podsWorld(1, 1, false)
	from, r := w.local(t), w.graph("vector(time())"+strings.Repeat(" + vector(time())", 50))
	r.Step /= 100
	for bytes, fits := range map[int64]bool{2 << 20: false, 16 << 20: true} {
		result, err := New(Options{SamplesMax: 20_000, Memory: memory.New(bytes, memory.Options{})}).Run(t.Context(), from, r)
		if over, ok := errors.AsType[*LimitError](err); fits != (err == nil) || !fits && (!ok || over.Limit != limitMemory) {
			t.Errorf("in %d bytes: %v", bytes, err)
		}
		if err == nil {
			result.Close()
		}
	}
}
