package catchup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/cluster/route"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
)

// The reply to a read is a stream of frames. The first byte of each says what follows.
const (
	routeRead    = "read"
	frameRows    = 'r' // an S2 block of route.AppendRows
	frameGone    = 'g' // the times of which only windows are left, as text
	frameSkipped = 's' // a metric that is left out, if the request asks

	// A frame ends at about frameBytes before compression, and none may have more than frameBytesMax.
	frameBytes, frameBytesMax = 1 << 20, 64 << 20
	sampleBytes               = 25
	// A batch that the store does not take is tried appendTries times before its slice begins again.
	appendTries = 20
)

var errIncomplete error = &region.Error{Code: "region-incomplete", Text: "the samples were read with a warning"}

type readRequest struct {
	Tenant  string `json:"tenant"`
	Digest  string `json:"digest"`
	Span    span   `json:"span"`
	Skipped bool   `json:"skipped,omitempty"` // The caller knows frameSkipped.
}

// serveRead sends a tenant's samples without the results of this region's rules. A deletion that comes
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
	replies, err := t.askAll(ctx, Question{Op: opRecorded, Tenants: []string{q.Tenant}})
	if err != nil {
		return err
	}
	own := map[string]bool{"ALERTS": true, "ALERTS_FOR_STATE": true}
	for _, r := range replies {
		for _, name := range r.Names {
			own[name] = true
		}
	}
	return s.o.Samples.Read(ctx, q.Tenant, func(ctx context.Context, from storage.Queryable, budget *query.Budget) error {
		p := packer{send: c.Send, own: own}
		if s.o.Hides != nil {
			p.hides = func(ls labels.Labels) bool { return s.o.Hides(c.Peer, ls.Get) }
		}
		if q.Skipped {
			p.untold = maps.Clone(own)
		}
		return p.read(ctx, from, budget, q.Span)
	})
}

// packer cuts series into frames.
type packer struct {
	send   func(frame []byte) error
	own    map[string]bool          // metrics that are left out
	untold map[string]bool          // those of own that are yet to be named
	hides  func(labels.Labels) bool // may be nil
	batch  series.Batch
	labels series.Labels // of the series at hand
	open   bool          // The batch has its row.
	bytes  int
	rows   []byte
}

func (p *packer) read(ctx context.Context, from storage.Queryable, budget *query.Budget, asked span) error {
	querier, err := query.Limited(from, budget).Querier(asked.Min, asked.Max)
	if err != nil {
		return err
	}
	defer func() { _ = querier.Close() }() // It was only read.
	all := []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, "")}
	set := querier.Select(ctx, false, nil, all...)
	var it chunkenc.Iterator
	for set.Next() {
		name := set.At().Labels().Get(series.MetricName)
		if p.untold[name] {
			delete(p.untold, name)
			if err := p.send(append([]byte{frameSkipped}, name...)); err != nil {
				return err
			}
		}
		if p.own[name] || p.hides != nil && p.hides(set.At().Labels()) {
			continue
		}
		p.labels = series.AppendLabels(p.labels[:0], set.At().Labels())
		p.open = false
		it = set.At().Iterator(it)
		if err := p.series(it, asked); err != nil {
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

func (p *packer) series(it chunkenc.Iterator, asked span) error {
	for kind := it.Seek(asked.Min); kind != chunkenc.ValNone && it.AtT() <= asked.Max; kind = it.Next() {
		if !p.open {
			p.batch.AddEncodedRow(p.labels)
			p.open = true
			p.bytes += len(p.labels)
		}
		h := series.Histogram{Timestamp: it.AtT(), Start: it.AtST()}
		switch kind {
		case chunkenc.ValFloat:
			_, v := it.At()
			p.batch.AddSample(h.Timestamp, h.Start, v)
			p.bytes += sampleBytes
		case chunkenc.ValHistogram:
			_, h.Int = it.AtHistogram(nil)
			p.bytes += h.Int.ToFloat(nil).Size()
		default:
			_, h.Float = it.AtFloatHistogram(nil)
			p.bytes += h.Float.Size()
		}
		if kind != chunkenc.ValFloat {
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

// fetched is what a slice has brought.
type fetched struct {
	samples, refused int64
	note             string
	lost, gone       bool     // Samples within the retention were refused, or the peer has only windows.
	skipped          []string // metrics
}

// fetch copies one slice of a job.
func (t *term) fetch(j job, slice span) (got fetched, err error) {
	digest, err := t.Digest(t.ctx, j.Peer, j.Tenant)
	if err != nil {
		return got, err
	}
	body, err := json.Marshal(readRequest{Tenant: j.Tenant, Digest: digest, Span: slice, Skipped: true})
	if err != nil {
		return got, err
	}
	var batch series.Batch
	err = t.o.Link.Stream(t.ctx, j.Peer, region.Request{Route: routeRead, Body: body}, func(frame []byte) error {
		t.mu.Lock()
		t.fetched[j.Peer] = t.o.Now()
		t.mu.Unlock()
		if len(frame) > 0 && frame[0] == frameSkipped {
			got.skipped = append(got.skipped, string(frame[1:]))
			return nil
		}
		if len(frame) > 0 && frame[0] == frameGone {
			got.gone = true
			got.note = fmt.Sprintf("%s has only downsampled windows of %s, which are not copied", j.Peer, frame[1:])
			return nil
		}
		outcome, err := t.store(j, digest, frame, &batch)
		got.samples += int64(outcome.Samples + outcome.Histograms)
		t.copied.WithLabelValues(j.Peer).Add(float64(outcome.Samples + outcome.Histograms))
		for _, r := range outcome.Refused.All() {
			got.lost = got.lost || r.Reason != series.ReasonTooOld
			got.refused += int64(r.Samples + r.Histograms)
			got.note = fmt.Sprintf("samples of %s were refused: %s", slice, outcome.Refused)
		}
		return err
	})
	return got, err
}

// store appends a frame's samples, unless a deletion has come since they were asked for.
func (t *term) store(j job, digest string, frame []byte, batch *series.Batch) (outcome series.Outcome, err error) {
	for try := 1; ; try++ {
		if err := unpack(batch, frame, j.Asked); err != nil {
			return outcome, err
		}
		done, err := t.Admit(j.Peer, j.Tenant, digest)
		if err != nil {
			return outcome, err
		}
		outcome, err = t.o.Samples.Append(t.ctx, j.Tenant, batch)
		done()
		if err == nil || try == appendTries || !sleep.For(t.ctx, time.Duration(try)*pause/10) {
			return outcome, err
		}
	}
}

// unpack makes batch the rows of a frame, with the label of a request for history.
func unpack(batch *series.Batch, frame []byte, asked *History) error {
	if len(frame) == 0 || frame[0] != frameRows {
		return errors.New("a frame of samples is of an unknown kind")
	}
	if size, err := s2.DecodedLen(frame[1:]); err != nil || size > frameBytesMax {
		return errors.New("a frame of samples is damaged or too large")
	}
	rows, err := s2.Decode(nil, frame[1:])
	if err != nil {
		return fmt.Errorf("a frame of samples: %w", err)
	}
	batch.Reset()
	if asked == nil || asked.Name == "" {
		return route.DecodeRows(batch, rows)
	}
	var plain series.Batch
	if err := route.DecodeRows(&plain, rows); err != nil {
		return err
	}
	var scratch labels.ScratchBuilder
	for r, row := range plain.Rows {
		ls, err := plain.Labels(r).Decode(&scratch)
		if err != nil {
			return err
		}
		if !ls.Has(asked.Name) {
			ls = labels.NewBuilder(ls).Set(asked.Name, asked.Value).Labels()
		}
		batch.AddEncodedRow(series.AppendLabels(nil, ls))
		for i := row.Samples.Start; i < row.Samples.End; i++ {
			batch.AddSample(plain.Timestamps[i], plain.StartOf(i), plain.Values[i])
		}
		for _, h := range plain.Histograms[row.Histograms.Start:row.Histograms.End] {
			batch.AddStoredHistogram(h)
		}
	}
	return nil
}
