package query

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series"
)

// TestCancel ends queries in the middle of what they do: they return at once, and leave no goroutine
// behind. It counts how often a query looks at its context, so the machine's speed does not matter.
//
// The query of four series looks often enough only if it also looks within a row. The query of many
// series has several workers, all of which have to stop.
func TestCancel(t *testing.T) {
	t.Run("long rows", func(t *testing.T) { cancelEach(t, wideWorld(4, 2000), nil) })
	t.Run("many rows", func(t *testing.T) { cancelEach(t, wideWorld(100, 2000), exec.NewSlots(3)) })
}

func cancelEach(t *testing.T, w *world, slots *exec.Slots) {
	db := w.load(t)
	defer func() { _ = db.Close() }()
	from := Local(db, series.DefaultTenant)
	for name, text := range map[string]string{
		"windows":        `mad_over_time(memory[4h])`,
		"regression":     `deriv(memory[8h:1s])`,
		"prediction":     `predict_linear(memory[8h:1s], 60)`,
		"areas":          `integral(memory[8h:1s])`,
		"subquery":       `max_over_time(mad_over_time(memory[4h])[6h:2s])`,
		"aggregation":    `quantile by (zone) (0.9, stddev_over_time(memory[4h]))`,
		"topk":           `topk(5, mad_over_time(memory[4h]))`,
		"binary":         `mad_over_time(memory[4h]) / on (instance) mad_over_time(memory[4h])`,
		"sets":           `mad_over_time(memory[4h]) or mad_over_time(memory[3h])`,
		"map":            `round(mad_over_time(memory[4h]), 0.1)`,
		"label function": `label_replace(mad_over_time(memory[4h]), "a", "$1", "zone", "(.*)")`,
		"absent":         `absent(mad_over_time(memory[4h]))`,
		"count_values":   `count_values("v", mad_over_time(memory[4h]))`,
	} {
		t.Run(name, func(t *testing.T) {
			e := New(Options{SamplesMax: -1})
			e.slots = slots
			before := runtime.NumGoroutine()
			r := Request{Query: text, Start: time.UnixMilli(w.from), End: time.UnixMilli(w.to), Step: 3 * time.Second}
			looks, err := runCancelled(t, e, from, r)
			if !errors.As(err, new(promql.ErrQueryCanceled)) {
				t.Fatalf("after %d looks at its context it ended with %v, want that it was cancelled", looks, err)
			}
			if late := looks - cancelAtLook; late > lateLooksMax {
				t.Errorf("it went on for %d looks after it was cancelled", late)
			}
			eventually(t, func() bool { return runtime.NumGoroutine() <= before })
		})
	}
}

const (
	cancelAtLook = 24
	// Each worker and each operator may look once more on its way out.
	lateLooksMax = 12
)

// countingContext is cancelled by its own look number cancelAtLook.
type countingContext struct {
	context.Context
	cancel context.CancelFunc
	looks  atomic.Int64
}

func (c *countingContext) Err() error {
	if c.looks.Add(1) >= cancelAtLook {
		c.cancel()
	}
	return c.Context.Err()
}

// runCancelled evaluates an admitted query. Engine.Run would derive a context whose looks nobody can count.
func runCancelled(t *testing.T, e *Engine, from Columnar, r Request) (looks int64, _ error) {
	budget := e.budget(t.Context())
	query, err := e.build(t.Context(), Limited(from, budget), r)
	if err != nil {
		t.Fatal(err)
	}
	defer query.Close()
	running, cancel := context.WithCancel(series.WithBudget(t.Context(), budget))
	defer cancel()
	r.admitted = true
	running, r.running = e.active.begin(running, r, budget)
	defer e.active.end(r.running)
	ctx := &countingContext{Context: running, cancel: cancel}
	_, err = e.execute(ctx, from, r, query, budget)
	return ctx.looks.Load(), err
}

// wideWorld is many gauges with many samples, sealed.
func wideWorld(count, samples int) *world {
	w := &world{seed: 1, interval: 15_000, from: 1_700_000_000_000, width: 24 * time.Hour, batches: []afterBatch{thenSeal}}
	w.to = w.from + int64(samples)*w.interval
	for i := range count {
		s := &worldSeries{labels: labels.FromStrings("__name__", "memory", "instance", strconv.Itoa(i), "zone", strconv.Itoa(i%7))}
		for k := range samples {
			s.samples = append(s.samples, worldSample{time: w.from + int64(k)*w.interval + int64(i), value: float64(k*i%997) / 7})
		}
		w.series = append(w.series, s)
	}
	return w
}
