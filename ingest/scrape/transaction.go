package scrape

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
)

// transaction gathers one scrape into one batch. It implements
// storage.AppenderV2 for one scrape loop, and goes back to its Scraper's pool at
// Commit or Rollback.
type transaction struct {
	scraper *Scraper
	ctx     context.Context // of the loop, from AppenderV2 to Commit: the interface's way
	batch   series.Batch
	family  string // whose metadata the batch has already
	target  *scrape.Target
	samples []sample // one for each row, until Commit
	// unknown are the rows whose series may have stored samples that the table lacks.
	unknown []int
	// lateFrom is the time from which a sample may be older than its series' newest.
	lateFrom int64
}

var _ storage.AppenderV2 = (*transaction)(nil)

// batchKept bounds the memory of the batches that are kept for reuse.
const batchKept = 16 << 20

// AppenderV2 implements storage.AppendableV2 for Prometheus's scraper.
func (s *Scraper) AppenderV2(ctx context.Context) storage.AppenderV2 {
	t := s.spare.Swap(nil)
	if t == nil {
		t = s.transactions.Get().(*transaction)
	}
	t.ctx = ctx
	t.target, _ = scrape.TargetFromContext(ctx)
	t.lateFrom = math.MaxInt64
	if window := s.lateWindow.Load(); window > 0 {
		t.lateFrom = time.Now().UnixMilli() - window
	}
	return t
}

// Append implements storage.AppenderV2. It refuses a sample that is older than its
// series' newest, or has the same time and another value; order.go has the steps.
func (t *transaction) Append(ref storage.SeriesRef, ls labels.Labels, st, at int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, opts storage.AOptions) (storage.SeriesRef, error) {
	native, bits := series.Histogram{Timestamp: at, Start: st, Int: h, Float: fh}, math.Float64bits(v)
	if h != nil || fh != nil {
		if err := native.Check(); err != nil {
			return 0, fmt.Errorf("series %s: %w", ls, err)
		}
		bits = histogramBits(h, fh)
	}
	t.batch.BeginLabelsFrom(ls)
	if reason, detail := t.batch.BeginRow(t.scraper.options.LabelRules); reason != "" {
		return 0, fmt.Errorf("series %s: %s", t.batch.PendingLabels(), detail)
	}
	ref, err := t.admit(sample{ref: ref, at: at, bits: bits, marker: opts.RejectOutOfOrder && value.IsStaleNaN(v)})
	if err != nil {
		t.batch.Rows = t.batch.Rows[:len(t.samples)]
		return 0, err
	}
	if h != nil || fh != nil {
		t.batch.AddHistogram(native)
	} else {
		t.batch.AddSample(at, st, v)
	}
	t.describe(opts)
	return ref, t.addExemplars(opts.Exemplars)
}

// addExemplars adds exemplars to the row begun last. What breaks a rule is left
// out and named.
func (t *transaction) addExemplars(list []exemplar.Exemplar) error {
	var partial *storage.AppendPartialError
	for i, e := range list {
		t.batch.BeginLabelsFrom(e.Labels)
		if reason, detail := t.batch.AddExemplar(e.Ts, e.Value, t.scraper.options.LabelRules); reason != "" {
			if partial == nil {
				partial = &storage.AppendPartialError{}
			}
			partial.ExemplarErrors = append(partial.ExemplarErrors, storage.ExemplarError{Index: i, Err: fmt.Errorf("exemplar %s: %s", t.batch.PendingLabels(), detail)})
		}
	}
	return partial.ToError()
}

// reportSuffix ends the names under which the loop keeps its own series, which no
// scraped name can end in; the family is the name without it.
const reportSuffix = "\xff"

// describe adds the metadata of a sample's family, once a family.
func (t *transaction) describe(opts storage.AOptions) {
	name := strings.TrimSuffix(opts.MetricFamilyName, reportSuffix)
	if name == "" || name == t.family || opts.Metadata.IsEmpty() {
		return
	}
	t.family = strings.Clone(name) // its bytes are the body's
	kind := opts.Metadata.Type
	if kind == "" {
		kind = model.MetricTypeUnknown
	}
	t.batch.Metadata = append(t.batch.Metadata, series.Metadata{Metric: t.family, Type: kind, Unit: opts.Metadata.Unit, Help: opts.Metadata.Help})
}

// Commit implements storage.AppenderV2: it stores everything in one Append. What
// is refused is counted, logged and kept with the target; the rest is stored.
func (t *transaction) Commit() error {
	defer t.release()
	s := t.scraper
	refused := s.refusals.take(t.target)
	if len(t.batch.Rows) == 0 && refused.Empty() {
		return nil
	}
	outcome, err := t.store(&refused)
	if err != nil {
		s.metrics.commits.WithLabelValues("failure").Inc()
		return fmt.Errorf("store a scrape: %w", err)
	}
	s.metrics.commits.WithLabelValues("success").Inc()
	s.metrics.samples.Add(float64(outcome.Samples + outcome.Histograms))
	refused.Merge(outcome.Refused)
	if refused.Empty() {
		return nil
	}
	for _, r := range refused.All() {
		s.metrics.refused.WithLabelValues(string(r.Reason)).Add(float64(r.Samples + r.Histograms + r.Exemplars))
	}
	now := time.Now()
	s.refusals.commit(t.target, refused, now)
	if s.refused.due(now) {
		s.options.Log.Warn("scraped samples refused", "target", t.target, "refused", refused.String())
	}
	return nil
}

func (t *transaction) store(refused *series.Refusals) (series.Outcome, error) {
	t.askStorage()
	if err := t.keepOrder(refused); err != nil {
		return series.Outcome{}, err
	}
	if len(t.batch.Rows) == 0 && len(t.batch.Metadata) == 0 {
		return series.Outcome{}, nil
	}
	return t.scraper.to.Append(t.ctx, t.scraper.options.Tenant, &t.batch)
}

// Rollback implements storage.AppenderV2.
func (t *transaction) Rollback() error {
	t.scraper.refusals.take(t.target) // the whole scrape fails, and its error says why
	t.release()
	return nil
}

func (t *transaction) release() {
	t.ctx, t.family, t.target = nil, "", nil
	t.samples, t.unknown = t.samples[:0], t.unknown[:0]
	t.batch.Reset()
	if t.batch.MemoryBytes() <= batchKept && !t.scraper.spare.CompareAndSwap(nil, t) {
		t.scraper.transactions.Put(t)
	}
}
