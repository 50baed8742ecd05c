package why

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
)

func numbered(pattern string, n int) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(pattern, i)
	}
	return strings.Join(parts, ",")
}

// TestWorkGrowsNoFasterThanTheQuery counts allocated bytes, which do not depend on the machine's speed.
func TestWorkGrowsNoFasterThanTheQuery(t *testing.T) {
	f := newFixture(t, "memory")
	const n = 2000
	for text, findings := range map[string]int{
		"up{" + numbered(`l%d="x"`, n) + "}":               findingsMax,
		`up{` + numbered(`job!="%d"`, n) + `,job="x"}`:     0,
		"up / on (job," + numbered("l%d", n) + ") machine": 1,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		report, err := Empty(t.Context(), f.engine, Source{Samples: f.from}, request(text, 0), asked)
		runtime.ReadMemStats(&after)
		if bytes := after.TotalAlloc - before.TotalAlloc; err != nil || len(report.Findings) != findings || bytes > 100<<20 {
			t.Errorf("%.30s: %d findings, %d MiB, %v", text, len(report.Findings), bytes>>20, err)
		}
	}
}

// ending is storage that ends a request at a lookup.
type ending struct {
	storage.Querier
	end func()
}

func (q ending) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	if hints.Func == "series" {
		q.end()
		return storage.EmptySeriesSet()
	}
	return q.Querier.Select(ctx, sorted, hints, ms...)
}

func TestSearchEndsWithItsRequest(t *testing.T) {
	f := newFixture(t, "memory")
	ctx, end := context.WithCancel(t.Context())
	defer end()
	from := storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
		q, err := f.from.Querier(mint, maxt)
		return ending{q, end}, err
	})
	if report, err := Empty(ctx, f.engine, Source{Samples: from}, request(`up{a="b"} + up{c="d"}`, 0), asked); !errors.Is(err, errTimeout) {
		t.Errorf("%+v, %v", report, err)
	}
}
