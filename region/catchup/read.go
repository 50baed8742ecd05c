package catchup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/shard/route"
)

// The reply to a read is a stream of frames. The first byte of each says what follows.
const (
	routeRead     = "read"
	frameRows     = 'r' // an S2 block of route.AppendRows
	frameGone     = 'g' // the times of which only windows are left, as text
	framePreface  = 'p' // a preface in JSON, sent again whenever it changes
	frameMetadata = 'm' // a list of series.Metadata in JSON

	// A frame ends at about frameBytes before compression, and none may have more than frameBytesMax.
	frameBytes, frameBytesMax = 1 << 20, 64 << 20
	sampleBytes               = 25
	// A batch that the store does not take is tried appendTries times before its slice begins again.
	appendTries = 20
)

var errIncomplete error = &region.Error{Code: "region-incomplete", Text: "the samples were read with a warning"}

type readRequest struct {
	Tenant    string   `json:"tenant"`
	Digest    string   `json:"digest"`
	Span      span     `json:"span"`
	Selectors []string `json:"selectors,omitempty"` // none: all series
	Facts     pedigree `json:"facts,omitempty"`
	// Extras asks for exemplars, in frames of rows without samples, and for metadata.
	Extras bool `json:"extras,omitempty"`
}

// preface is what the reader needs to merge the rows behind it.
type preface struct {
	Facts pedigree `json:"facts,omitempty"`
	// Kept is that of the sender's holder, and Born that of its birth.
	Kept []span `json:"kept,omitempty"`
	Born int64  `json:"born,omitempty"`
	// Withheld and WithheldTimes are the extent of what term.withholding has left out.
	Withheld      []string `json:"withheld,omitempty"`
	WithheldTimes span     `json:"withheldTimes,omitzero"`
}

// serveRead sends a tenant's samples. A deletion that comes
// meanwhile need not wait: the peer either refuses the rest, or deletes it later.
func (s *Service) serveRead(ctx context.Context, c *region.Call) error {
	var q readRequest
	if err := json.Unmarshal(c.Body, &q); err != nil {
		return err
	}
	if err := s.o.Sharing.Reads(c.Peer, q.Tenant); err != nil {
		return err
	}
	t, err := s.leading(ctx)
	if err != nil {
		return err
	}
	done, err := t.admit(c.Peer, q.Tenant, q.Digest)
	if err != nil {
		return err
	}
	done()
	if c.Believed {
		if err := t.learn(q.Tenant, q.Facts...); err != nil {
			return err
		}
	}
	return t.send(ctx, c, q)
}

func (t *term) send(ctx context.Context, c *region.Call, q readRequest) error {
	selectors, err := parser.NewParser(parser.Options{}).ParseMetricSelectors(q.Selectors)
	if err != nil {
		return err
	}
	if len(selectors) == 0 {
		selectors = append(selectors, allSeries())
	}
	told := preface{Kept: t.holder(q.Tenant).kept, Born: t.born().At}
	metrics, err := t.recorded(ctx, q.Tenant)
	if err != nil {
		return err
	}
	tell := func(always bool) error {
		facts := t.pedigreeOf(q.Tenant)
		if !always && reflect.DeepEqual(facts, told.Facts) {
			return nil
		}
		told.Facts = facts
		text, _ := json.Marshal(told) // No field can fail.
		return c.Send(append([]byte{framePreface}, text...))
	}
	send := func(frame []byte) error {
		if err := errors.Join(t.o.Sharing.Reads(c.Peer, q.Tenant), tell(false)); err != nil { // A line may have narrowed.
			return err
		}
		return c.Send(frame)
	}
	hides := func(ls labels.Labels) bool { return t.o.Hides != nil && t.o.Hides(c.Peer, ls.Get) }
	var p packer
	err = tell(true)
	for i := 0; i < len(selectors) && err == nil; i++ {
		err = t.o.Samples.Read(ctx, q.Tenant, func(ctx context.Context, from storage.Queryable, budget *query.Budget) error {
			p = packer{send: send, hides: hides, withholds: t.withholding(c.Peer, q.Tenant, metrics), withheld: p.withheld}
			return p.read(ctx, from, budget, q.Span, selectors[i])
		})
		if err == nil && q.Extras {
			err = t.o.Samples.Extras(ctx, q.Tenant, func(from api.Source) error { return p.extras(ctx, from, q.Span, selectors[i]) })
		}
	}
	if err != nil || p.withheld.metrics == nil {
		return err
	}
	told.Withheld = p.withheld.metrics
	told.WithheldTimes = p.withheld.times
	return tell(true)
}

func allSeries() []*labels.Matcher {
	return []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, "")}
}

// packer cuts series into frames.
type packer struct {
	send   func(frame []byte) error
	hides  func(labels.Labels) bool
	batch  series.Batch
	labels series.Labels // of the series at hand
	open   bool          // The batch has its row.
	bytes  int
	rows   []byte
	sent   map[string]*volume // by metric

	withholds func(labels.Labels) []span
	withheld  extent
}

func (p *packer) read(ctx context.Context, from storage.Queryable, budget *query.Budget, asked span, all []*labels.Matcher) error {
	querier, err := query.Limited(from, budget).Querier(asked.Min, asked.Max)
	if err != nil {
		return err
	}
	defer func() { _ = querier.Close() }() // It was only read.
	set := querier.Select(ctx, false, nil, all...)
	var it chunkenc.Iterator
	p.sent = map[string]*volume{}
	for set.Next() {
		if p.hides(set.At().Labels()) {
			continue
		}
		p.labels = series.AppendLabels(p.labels[:0], set.At().Labels())
		p.open = false
		it = set.At().Iterator(it)
		if err := p.series(it, asked, p.withholds(set.At().Labels())); err != nil {
			return err
		}
	}
	var gone plan.Times
	err = query.SamplesGone(ctx, from, plan.Source{Min: asked.Min, Max: asked.Max}, all, &gone)
	if err := errors.Join(err, set.Err(), p.flush()); err != nil {
		return err
	}
	for warning := range set.Warnings() {
		return fmt.Errorf("%w: %s", errIncomplete, warning)
	}
	if text := gone.String(); text != "" {
		return p.send(append([]byte{frameGone}, text...))
	}
	return nil
}

func (p *packer) series(it chunkenc.Iterator, asked span, withheld []span) error {
	metric := p.labels.Get(series.MetricName)
	v := p.sent[string(metric)]
	if v == nil {
		v = &volume{times: never}
		p.sent[string(metric)] = v
	}
	for kind := it.Seek(asked.Min); kind != chunkenc.ValNone && it.AtT() <= asked.Max; kind = it.Next() {
		if covers(withheld, it.AtT()) {
			p.withheld.add(string(metric), it.AtT())
			continue
		}
		p.openRow()
		v.samples++
		v.times = span{min(v.times.Min, it.AtT()), max(v.times.Max, it.AtT())}
		h := series.Histogram{Timestamp: it.AtT(), Start: it.AtST()}
		switch kind {
		case chunkenc.ValFloat:
			_, v := it.At()
			p.batch.AddSample(h.Timestamp, h.Start, v)
			p.bytes += sampleBytes
		case chunkenc.ValHistogram:
			_, h.Int = it.AtHistogram(nil)
		default:
			_, h.Float = it.AtFloatHistogram(nil)
		}
		if kind != chunkenc.ValFloat {
			p.bytes += histogramBytes(h)
			if reason, detail := p.batch.AddHistogram(h); reason != "" {
				return fmt.Errorf("%w: %s", errIncomplete, detail)
			}
		}
		if p.bytes >= frameBytes {
			if err := p.flush(); err != nil {
				return err
			}
		}
	}
	return it.Err()
}

func histogramBytes(h series.Histogram) int {
	if h.Int != nil {
		return h.Int.ToFloat(nil).Size()
	}
	return h.Float.Size()
}

func (p *packer) openRow() {
	if !p.open {
		p.batch.AddEncodedRow(p.labels)
		p.open = true
		p.bytes += len(p.labels)
	}
}

func (p *packer) flush() error {
	if len(p.batch.Rows) == 0 {
		return nil
	}
	p.rows = route.AppendRows(p.rows[:0], &p.batch)
	p.batch.Reset()
	p.open = false
	p.bytes = 0
	return p.send(append([]byte{frameRows}, s2.Encode(nil, p.rows)...))
}
