package scrape

import (
	"bytes"
	"cmp"
	"context"
	"errors"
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
// storage.AppenderV2, and goes back to its Scraper's pool at Commit or Rollback.
type transaction struct {
	scraper *Scraper
	ctx     context.Context // of the job, from AppenderV2 to Commit: the interface's way
	batch   series.Batch
	family  string // whose metadata the batch has already
	cache   *cache // of the target; nil without a loop
	refused series.Refusals
	samples []sample // one for each row, until Commit
	// unknown are the rows whose series may have stored samples that the table lacks.
	unknown []int
	// lateFrom is the time from which a sample may be older than its series' newest.
	lateFrom int64
	values   []placedValue // memory for a pass
	lines    []line        // likewise
	proto    protoPage     // likewise
	table    []int32       // likewise, for its finder
	encoded  series.Labels // memory for the labels of one series
}

// reading is a float or a histogram with its times.
type reading struct {
	text      []byte // Its last line is the series as the page spells it.
	exemplar  []byte // the page from the labels of a plain exemplar on, or its message in protobuf
	start, at int64
	v         float64
	h         *histogram.Histogram
	fh        *histogram.FloatHistogram
	native    *protoNative // h as protoPage has read it; nil: The parser has.
	page      []byte       // which has the exemplars of native
	marker    bool         // a stale marker of the loop
	skimmed   bool         // The parser has not read its line.
	protobuf  bool         // is the format of its page
	skipped   bool         // It became an origin, and has no row.
}

// spelling names the series of an entry's reading in a refusal.
func (t *transaction) spelling(i int, r *reading) string {
	if r.protobuf { // It has no text that people can read.
		return t.cache.labelsOf(&t.cache.entries[i]).String()
	}
	return string(r.text[bytes.LastIndexByte(r.text, '\n')+1:])
}

var _ storage.AppenderV2 = (*transaction)(nil)

// batchKept bounds the memory of the batches that are kept for reuse.
const batchKept = 16 << 20

// AppenderV2 implements storage.AppendableV2: it takes a scrape that has been parsed elsewhere.
func (s *Scraper) AppenderV2(ctx context.Context) storage.AppenderV2 { return s.newTransaction(ctx) }

func (s *Scraper) newTransaction(ctx context.Context) *transaction {
	t := s.memory.spare.Swap(nil)
	if t == nil {
		t = s.memory.transactions.Get().(*transaction)
	}
	t.ctx = ctx
	t.lateFrom = math.MaxInt64
	if window := s.lateWindow.Load(); window > 0 {
		t.lateFrom = time.Now().UnixMilli() - window
	}
	return t
}

// Append implements storage.AppenderV2. It refuses a sample that is older than its
// series' newest, or has the same time and another value; order.go has the steps.
func (t *transaction) Append(ref storage.SeriesRef, ls labels.Labels, st, at int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, opts storage.AOptions) (storage.SeriesRef, error) {
	r := reading{start: st, at: at, v: v, h: h, fh: fh, marker: opts.RejectOutOfOrder && value.IsStaleNaN(v)}
	t.encoded = series.AppendLabels(t.encoded[:0], ls)
	ref, err := t.add(sample{ref: ref}, 0, t.encoded, &r)
	if err != nil {
		return 0, err
	}
	name, m := strings.TrimSuffix(opts.MetricFamilyName, reportSuffix), opts.Metadata
	if name != t.family {
		name = strings.Clone(name) // its bytes may be the page's
		t.describe(series.Metadata{Metric: name, Type: cmp.Or(m.Type, model.MetricTypeUnknown), Unit: m.Unit, Help: m.Help})
	}
	return ref, t.addExemplars(ls.Get(series.MetricName), opts.Exemplars)
}

// addEntry is Append for a sample of one of the cache's entries.
func (t *transaction) addEntry(i int, r *reading) error {
	e := &t.cache.entries[i]
	var ls series.Labels
	if e.number == 0 {
		ls = t.cache.labelsOf(e)
		t.cache.unsought = t.cache.unsought || !e.sought
	}
	ref, err := t.add(sample{ref: e.ref, entry: int32(i)}, e.number, ls, r)
	if err == nil {
		e.ref = ref
	}
	return err
}

// add adds a row with one sample, for the series with that number or else with those labels.
func (t *transaction) add(one sample, number uint32, ls series.Labels, r *reading) (storage.SeriesRef, error) {
	one.at = r.at
	one.bits = math.Float64bits(r.v)
	one.marker = r.marker
	native, isNative := series.Histogram{Timestamp: r.at, Start: r.start, Int: r.h, Float: r.fh}, r.h != nil || r.fh != nil
	if isNative {
		if err := native.Check(); err != nil {
			if number != 0 {
				ls = t.cache.labelsOf(&t.cache.entries[one.entry])
			}
			return 0, fmt.Errorf("series %s: %w", ls, err)
		}
		one.bits = histogramBits(r.h, r.fh)
	}
	if number != 0 {
		t.batch.AddKnownRow(number)
	} else {
		t.batch.BeginLabels()
		for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
			t.batch.AddLabel(name, value)
		}
		if reason, detail := t.batch.BeginRow(t.scraper.options.LabelRules); reason != "" {
			return 0, fmt.Errorf("series %s: %s", t.batch.PendingLabels(), detail)
		}
	}
	ref, err := t.admit(one)
	if err != nil {
		return 0, err
	}
	if isNative {
		t.batch.AddHistogram(native)
	} else {
		t.batch.AddSample(r.at, r.start, r.v)
	}
	return ref, nil
}

// addExemplars adds exemplars to the row begun last. What breaks a rule is left
// out, and reported under the name of the series.
func (t *transaction) addExemplars(name string, list []exemplar.Exemplar) error {
	var partial *storage.AppendPartialError
	for i, e := range list {
		t.batch.BeginLabelsFrom(e.Labels)
		if reason, detail := t.batch.AddExemplar(e.Ts, e.Value, t.scraper.options.LabelRules); reason != "" {
			t.refuseExemplar(name, reason, detail)
			if partial == nil {
				partial = &storage.AppendPartialError{}
			}
			partial.ExemplarErrors = append(partial.ExemplarErrors, storage.ExemplarError{Index: i, Err: fmt.Errorf("exemplar %s: %s", t.batch.PendingLabels(), detail)})
		}
	}
	return partial.ToError()
}

func (t *transaction) refuseExemplar(name string, reason series.Reason, detail string) {
	t.refused.Add(reason, 0, 0, 1, func() (string, string) { return name, "exemplar: " + detail })
}

// reportSuffix ends the names under which Prometheus's loop keeps its own series, which no
// scraped name can end in; the family is the name without it.
const reportSuffix = "\xff"

// describe adds the metadata of a sample's family, once a family.
func (t *transaction) describe(m series.Metadata) {
	if m.Metric == "" || m.Metric == t.family || m.Type == model.MetricTypeUnknown && m.Unit == "" && m.Help == "" {
		return
	}
	t.family = m.Metric
	t.batch.Metadata = append(t.batch.Metadata, m)
}

// Commit implements storage.AppenderV2: it stores everything in one Append. What
// is refused is counted, logged and kept with the target; the rest is stored.
func (t *transaction) Commit() error {
	_, err := t.commit()
	return err
}

// commit is Commit. It also counts the samples whose series a limit of the storage has refused.
func (t *transaction) commit() (beyondLimit int, err error) {
	defer t.release()
	s := t.scraper
	refused := t.refused
	if len(t.batch.Rows) == 0 && refused.Empty() {
		return 0, nil
	}
	step := s.metrics.unstored.Begin()
	defer step.End()
	outcome, err := t.store(&refused)
	if err != nil {
		s.metrics.commits.WithLabelValues("failure").Inc()
		if !errors.Is(err, context.Canceled) { // Its target has gone.
			step.Fail(err)
		}
		return 0, fmt.Errorf("store a scrape: %w", err)
	}
	s.metrics.commits.WithLabelValues("success").Inc()
	s.metrics.samples.Add(float64(outcome.Samples + outcome.Histograms))
	refused.Merge(outcome.Refused)
	if refused.Empty() {
		return 0, nil
	}
	for _, r := range refused.All() {
		s.metrics.refused.WithLabelValues(string(r.Reason)).Add(float64(r.Samples + r.Histograms + r.Exemplars))
		if r.Reason == series.ReasonTooManySeries || r.Reason == series.ReasonTooManyOfMetric {
			beyondLimit += r.Samples + r.Histograms
		}
		if r.Exemplars > 0 && t.cache != nil {
			clear(t.cache.layout.exemplars) // A refusal does not say which of them the storage lacks.
		}
	}
	now := time.Now()
	var target *scrape.Target
	if t.cache != nil {
		target = t.cache.target
	}
	s.refusals.commit(target, refused, now)
	if target != nil && s.options.Refused != nil {
		address := target.URL()
		address.RawQuery = "" // It may hold a token.
		s.options.Refused(t.cache.config.JobName, address.String(), refused)
	}
	if s.refused.AllowN(now, 1) {
		s.options.Log.Warn("scraped samples refused", "target", target, "refused", refused.String())
	}
	return beyondLimit, nil
}

func (t *transaction) store(refused *series.Refusals) (series.Outcome, error) {
	t.askStorage()
	if err := t.keepOrder(refused); err != nil {
		return series.Outcome{}, err
	}
	if len(t.batch.Rows) == 0 && len(t.batch.Metadata) == 0 {
		return series.Outcome{}, nil
	}
	t.confirmNumbers()
	return t.scraper.to.Append(t.ctx, t.scraper.options.Tenant, &t.batch)
}

// Rollback implements storage.AppenderV2.
func (t *transaction) Rollback() error {
	t.release()
	return nil
}

func (t *transaction) release() {
	t.ctx, t.family, t.cache = nil, "", nil
	t.refused = series.Refusals{}
	t.samples, t.unknown = t.samples[:0], t.unknown[:0]
	t.batch.Reset()
	small := int64(t.batch.MemoryBytes())+t.proto.natives.bytes() <= min(batchKept, t.scraper.options.Pool.Part(1))
	if small && !t.scraper.memory.spare.CompareAndSwap(nil, t) {
		t.scraper.memory.transactions.Put(t)
	}
}
