package rules

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/series"
)

// batchBytesMax bounds the labels and histograms of a batch. It stays well below the size of an
// entry in a cluster's log.
const batchBytesMax = 1 << 20

// writer gathers the samples of one round, so that its rules share an fsync.
type writer struct {
	group *Group
	// fenced has each write confirm that this node still evaluates the group.
	fenced bool
	batch  *series.Batch // nil while it is empty
	bytes  int
	// results are the rules with samples in the batch, metrics what they write.
	results []result
	metrics map[string]bool
	err     error // of the first failed write since the last flush
}

type result struct {
	rule   *rule
	series seriesList
}

// holdsInputOf reports whether r may read samples that are not written yet.
func (w *writer) holdsInputOf(r *rule) bool {
	return len(w.results) > 0 && (r.inputs.Unnamed || slices.ContainsFunc(r.inputs.Metrics, func(name string) bool { return w.metrics[name] }))
}

// addResult adds a rule's samples unless their series is taken, and stale markers for the series that it no longer returns.
func (w *writer) addResult(ctx context.Context, r *rule, found results, taken map[uint64]bool, at time.Time) {
	if len(found.samples) == 0 && r.written.empty() {
		return
	}
	w.results = append(w.results, result{r, found.series})
	if w.metrics == nil {
		w.metrics = map[string]bool{}
	}
	for _, name := range r.outputs() {
		w.metrics[name] = true
	}
	var returned map[uint64]bool // nil: no series can be missing
	if !r.written.empty() && (found.series.empty() || found.series.digest != r.written.digest) {
		returned = make(map[uint64]bool, len(found.samples))
	}
	for s := range found.all() {
		if returned != nil {
			returned[s.Metric.Hash()] = true
		}
		recorded := len(taken) > 0 && taken[s.Metric.Hash()]
		withheld := len(found.withheld) > 0 && found.withheld[s.Metric.Hash()]
		if recorded || withheld {
			continue
		}
		if err := w.addSample(ctx, s); err != nil {
			r.err = err
		}
	}
	if returned != nil {
		w.addStale(ctx, r.written.without(returned), at)
	}
}

// addStale ends series. If another rule writes one of them at the same time, its value wins.
func (w *writer) addStale(ctx context.Context, ended seriesList, at time.Time) {
	for l := range ended.all {
		// Labels that are refused now were refused before: such a series needs no marker.
		_ = w.addSample(ctx, promql.Sample{Metric: l, T: at.UnixMilli(), F: math.Float64frombits(value.StaleNaN)})
	}
}

func (w *writer) addSample(ctx context.Context, s promql.Sample) error {
	env := w.group.tenant.env
	native := series.Histogram{Timestamp: s.T, Float: s.H}
	if s.H != nil {
		if err := native.Check(); err != nil {
			return fmt.Errorf("series %s: %w", s.Metric, err)
		}
	}
	if w.batch == nil {
		w.batch = env.account.batches.Get().(*series.Batch)
	}
	w.batch.BeginLabelsFrom(s.Metric)
	if reason, detail := w.batch.BeginRow(env.LabelRules); reason != "" {
		return fmt.Errorf("series %s: %s", w.batch.PendingLabels(), detail)
	}
	if s.H != nil {
		w.batch.AddHistogram(native)
		w.bytes += s.H.Size()
	} else {
		w.batch.AddSample(s.T, 0, s.F)
	}
	if w.bytes += int(s.Metric.ByteSize()); w.bytes >= batchBytesMax {
		w.write(ctx)
	}
	return nil
}

// write appends the batch.
func (w *writer) write(ctx context.Context) {
	if w.batch == nil {
		return
	}
	env := w.group.tenant.env
	var stored series.Outcome
	err := w.group.announce(ctx)
	if err == nil && w.fenced {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, writeMax)
		defer cancel()
		err = w.group.confirm(ctx)
	}
	if err == nil {
		w.batch.OfRule = true
		stored, err = env.backend.Append(ctx, w.group.id.Tenant, w.batch)
	}
	w.batch.Reset()
	env.account.batches.Put(w.batch)
	w.batch, w.bytes = nil, 0
	if err != nil {
		env.metrics.writeFailures.Inc()
		w.err = fmt.Errorf("%w: %w", errUnwritten, err)
		return
	}
	env.metrics.samplesWritten.Add(float64(stored.Samples + stored.Histograms))
	// A refusal names only its first series. The group carries it for the other rules.
	for _, refusal := range stored.Refused.All() {
		w.group.problem = fmt.Errorf("results refused: %s", stored.Refused)
		for _, res := range w.results {
			name := res.rule.name
			if metric, _, _ := strings.Cut(refusal.Series, "{"); metric == name || strings.Contains(refusal.Series, `"`+name+`"`) {
				res.rule.err = w.group.problem
			}
		}
	}
}

// flush makes all samples durable and visible, and reports whether it could. After a failure the
// rules keep their old series, so that the next round writes the stale markers again.
func (w *writer) flush(ctx context.Context) bool {
	w.write(ctx)
	for _, res := range w.results {
		if w.err != nil {
			res.rule.err = w.err
		} else {
			res.rule.written = res.series
		}
	}
	ok := w.err == nil
	w.results, w.err = w.results[:0], nil
	clear(w.metrics)
	return ok
}
