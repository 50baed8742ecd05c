package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/regexlimit"
)

// readBytesMax bounds a remote read request, compressed and not.
const readBytesMax = 32 << 20

const (
	// readMessageBytes is what a decoded query or matcher takes, with its result.
	readMessageBytes = 192
	// readUnchargedBytes is what each step of decoding may take without the node's budget.
	readUnchargedBytes = 256 << 10
)

// read answers a remote read: samples in one message, or chunks in a stream of
// frames, whichever the client names first.
func (a *API) read(ctx context.Context, c *call) error {
	if c.read == nil {
		decoded, err := a.decodeRead(ctx, c)
		if err != nil {
			return err
		}
		c.read = decoded
	}
	request := c.read
	kind, err := readKind(request.AcceptedResponseTypes)
	if err != nil {
		return badData(err)
	}
	lacks, err := newMissing(c)
	if err != nil {
		return err
	}
	if kind == prompb.ReadRequest_STREAMED_XOR_CHUNKS {
		ctx, budget, leave, err := a.deps.Engine.AdmitStream(ctx)
		if err != nil {
			return err
		}
		c.atEnd(leave) // storage is read as the body is written
		return a.readChunks(ctx, c, budget.Streaming(), request, lacks)
	}
	ctx, budget, leave, err := a.deps.Engine.Admit(ctx, 0)
	if err != nil {
		return err
	}
	defer leave()
	return a.readSamples(ctx, c, budget, request, lacks)
}

func (a *API) decodeRead(ctx context.Context, c *call) (*prompb.ReadRequest, error) {
	if err := a.holdRead(ctx, c, 2*min(c.http.Request.Header.ContentLength(), readBytesMax)); err != nil {
		return nil, err
	}
	body, err := readBody(c.http, readBytesMax)
	if err != nil {
		return nil, badData(err)
	}
	size, err := snappy.DecodedLen(body)
	if err != nil {
		return nil, badData(err)
	}
	if size > readBytesMax {
		return nil, badData(fmt.Errorf("snappy: decoded length %d exceeds limit %d", size, readBytesMax))
	}
	if err := a.holdRead(ctx, c, 3*size); err != nil {
		return nil, err
	}
	raw, err := snappy.Decode(nil, body)
	if err != nil {
		return nil, badData(err)
	}
	const queryTag, matcherTag = 0x0a, 0x1a
	messages := bytes.Count(raw, []byte{queryTag}) + bytes.Count(raw, []byte{matcherTag}) // at most
	if err := a.holdRead(ctx, c, messages*readMessageBytes); err != nil {
		return nil, err
	}
	request := &prompb.ReadRequest{}
	if err := request.Unmarshal(raw); err != nil {
		return nil, badData(err)
	}
	if err := checkReadPatterns(request); err != nil {
		return nil, badData(err)
	}
	return request, nil
}

// checkReadPatterns bounds the regular expressions of all queries together.
func checkReadPatterns(request *prompb.ReadRequest) error {
	var budget regexlimit.Budget
	for _, q := range request.Queries {
		for _, m := range q.Matchers {
			if m.Type != prompb.LabelMatcher_RE && m.Type != prompb.LabelMatcher_NRE {
				continue
			}
			if err := budget.AddPattern(m.Value); err != nil {
				return err
			}
		}
	}
	return nil
}

// holdRead charges the memory of a large request until it is answered.
func (a *API) holdRead(ctx context.Context, c *call, size int) error {
	if size <= readUnchargedBytes {
		return nil
	}
	release, err := a.deps.Engine.HoldRequest(ctx, int64(size))
	c.atEnd(release)
	return err
}

// readKind chooses the kind of answer; old clients name none and want samples.
func readKind(accepted []prompb.ReadRequest_ResponseType) (prompb.ReadRequest_ResponseType, error) {
	if len(accepted) == 0 {
		return prompb.ReadRequest_SAMPLES, nil
	}
	for _, kind := range accepted {
		if kind == prompb.ReadRequest_SAMPLES || kind == prompb.ReadRequest_STREAMED_XOR_CHUNKS {
			return kind, nil
		}
	}
	return 0, fmt.Errorf("server does not support any of the requested response types: %v; supported: %v",
		accepted, []prompb.ReadRequest_ResponseType{prompb.ReadRequest_SAMPLES, prompb.ReadRequest_STREAMED_XOR_CHUNKS})
}

// sendRead sends the answer of a remote read. Prometheus reads no header, takes every 2xx, and
// shows an error as a warning in place of all samples. So an incomplete answer is an error if it
// is empty, which costs no client a sample, and has the status 206 otherwise.
func (a *API) sendRead(c *call, body source, lacks *missing, empty func() bool) error {
	informed := len(c.http.Request.Header.Peek(headerAccept)) > 0
	checked := &thenSource{from: body, then: func() error {
		if empty() && !informed {
			return lacks.refusal()
		}
		return nil
	}}
	err := lacks.send(checked, func(s source) error { return a.buffers.send(c.http, s, packNothing, c.end) })
	if err == nil && lacks.refusal() != nil {
		c.http.SetStatusCode(fasthttp.StatusPartialContent)
	}
	return err
}

// selectedRead is selected for a query of a remote read.
func (m *missing) selectedRead(ctx context.Context, set warner, q *prompb.Query, ms []*labels.Matcher) error {
	if q.Hints != nil && q.Hints.Func == "series" { // it wants no samples
		m.sets = append(m.sets, selectedSet{set, gap.Selection{Min: q.StartTimestampMs, Max: q.EndTimestampMs, Matchers: ms}})
		return nil
	}
	return m.selected(ctx, set, q.StartTimestampMs, q.EndTimestampMs, ms)
}

func readHints(q *prompb.Query) *storage.SelectHints {
	if q.Hints == nil {
		return nil
	}
	return &storage.SelectHints{
		Start: q.Hints.StartMs, End: q.Hints.EndMs, Step: q.Hints.StepMs, Range: q.Hints.RangeMs,
		Func: q.Hints.Func, Grouping: q.Hints.Grouping, By: q.Hints.By,
	}
}

// readMatchers converts matchers.
func readMatchers(from []*prompb.LabelMatcher) ([]*labels.Matcher, error) {
	types := map[prompb.LabelMatcher_Type]labels.MatchType{
		prompb.LabelMatcher_EQ: labels.MatchEqual, prompb.LabelMatcher_NEQ: labels.MatchNotEqual,
		prompb.LabelMatcher_RE: labels.MatchRegexp, prompb.LabelMatcher_NRE: labels.MatchNotRegexp,
	}
	matchers := make([]*labels.Matcher, 0, len(from))
	for _, m := range from {
		kind, ok := types[m.Type]
		if !ok {
			return nil, errors.New("invalid matcher type")
		}
		matcher, err := labels.NewMatcher(kind, m.Name, m.Value)
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, matcher)
	}
	return matchers, nil
}

// forRead returns the labels in order.
func (x externalLabels) forRead() []prompb.Label {
	var list []prompb.Label
	for name, value := range x {
		list = append(list, prompb.Label{Name: name, Value: value})
	}
	slices.SortFunc(list, byName)
	return list
}

func byName(x, y prompb.Label) int { return strings.Compare(x.Name, y.Name) }

// readLabels returns the labels of a series, and the external labels that it lacks, in the memory of old.
func readLabels(old []prompb.Label, own labels.Labels, external []prompb.Label) []prompb.Label {
	merged := prompb.FromLabels(own, old)
	for _, l := range external {
		if at, found := slices.BinarySearchFunc(merged, l, byName); !found {
			merged = slices.Insert(merged, at, l)
		}
	}
	return merged
}
