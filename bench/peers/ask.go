package main

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"math"
	"net/url"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
)

// asked is one server's account of one question.
type asked struct {
	Server    string     `json:"server"`
	Millis    []float64  `json:"milliseconds"` // of every request, in order
	Median    float64    `json:"median_ms"`
	P99       float64    `json:"p99_ms"` // the slowest, with less than a hundred requests
	CPU       float64    `json:"cpu_ms"` // the mean over the requests
	FirstCPU  float64    `json:"first_cpu_ms,omitempty"`
	Bytes     int        `json:"reply_bytes"`
	Series    int        `json:"series"`
	Answer    comparison `json:"answer"` // against Prometheus's
	Error     string     `json:"error,omitempty"`
	cpuTotal  time.Duration
	callBytes float64 // between shards, of all requests
}

const (
	// quietLimit bounds how long one waits for a server's garbage collector.
	quietLimit = 200 * time.Millisecond
	// answerLimit is how long a server may take for an answer.
	answerLimit = 10 * minute
	// A question is asked up to rowMax times in a row, as the panels of a dashboard are,
	// where asking all servers takes less than rowTime: the first request of a row finds
	// their threads asleep, which takes longer than a small query.
	rowMax  = 10
	rowTime = 100 * time.Millisecond
	// warmingTurns is how many turns there are at most before any is measured.
	warmingTurns = 4
)

// askAll asks the question of every server in turn, again and again. The first turns are
// not measured: the answers of one are compared, the others tell how long a turn takes
// once servers have read what they keep.
func askAll(ctx context.Context, q question, servers []*running, o queryOptions, end time.Time) ([]asked, error) {
	results := make([]asked, len(servers))
	answers := make([]answer, len(servers))
	for i, s := range servers {
		results[i].Server = s.name
		var err error
		if answers[i], results[i].Bytes, err = s.answerTo(ctx, q, end); err != nil {
			results[i].Error = err.Error()
			continue
		}
		results[i].Series = answers[i].series()
	}
	compareAll(servers, results, answers)
	clear(answers)
	runtime.GC() // rather now than while a server is measured
	turn := time.Duration(math.MaxInt64)
	for range warmingTurns {
		took, err := askOnce(ctx, q, servers, results, end)
		if err != nil {
			return nil, err
		}
		turn = min(turn, took)
		if turn < rowTime/rowMax || turn > 4*rowTime {
			break
		}
	}
	turns := min(o.repeats, max(o.repeatsMin, int(o.budget/max(turn, time.Microsecond))))
	row := int(min(max(rowTime/max(turn, time.Microsecond), 1), rowMax))
	for range turns {
		for i, s := range servers {
			if results[i].Error != "" {
				continue
			}
			if err := s.measure(ctx, q, end, row, &results[i]); err != nil {
				return nil, fmt.Errorf("ask %s %q: %w", s.name, q.query, err)
			}
		}
	}
	for i := range results {
		results[i].sum()
	}
	return results, ctx.Err()
}

// answerTo returns the server's answer, and how many bytes it sent for it. The panels of a
// dashboard make one answer. The answer of an export is the checksum of its text.
func (s *running) answerTo(ctx context.Context, q question, end time.Time) (all answer, sent int, err error) {
	all.points = map[string][]point{}
	for part := range q.parts {
		if _, err := s.ask(ctx, part, end); err != nil {
			return all, 0, err
		}
		sent += len(s.client.reply.Body())
		body, err := s.client.reply.BodyUncompressed()
		if err != nil {
			return all, 0, err
		}
		if q.kind == export {
			all.points["text"] = []point{{value: float64(crc32.ChecksumIEEE(body) >> 8)}} // small enough to exceed the tolerance
			all.names = bytes.Count(body, []byte("\n"))
			continue
		}
		one, err := readAnswer(body, q.ties)
		if err != nil || q.panels == nil {
			return one, sent, err
		}
		for key, points := range one.points {
			all.points[key+part.query] = points
		}
	}
	return all, sent, nil
}

// askOnce asks every server that has answered before, and returns how long all took.
func askOnce(ctx context.Context, q question, servers []*running, results []asked, end time.Time) (time.Duration, error) {
	var turn time.Duration
	for i, s := range servers {
		if results[i].Error != "" {
			continue
		}
		took, err := s.ask(ctx, q, end)
		if err != nil {
			return 0, fmt.Errorf("ask %s %q: %w", s.name, q.query, err)
		}
		turn += took
	}
	return turn, nil
}

// measure asks so many times in a row and adds what that took to r.
func (s *running) measure(ctx context.Context, q question, end time.Time, row int, r *asked) error {
	bytesBefore, err := s.callBytes(ctx)
	if err != nil {
		return err
	}
	before, err := addUp(s.process, cpuOnceQuiet)
	if err != nil {
		return err
	}
	for range row {
		took, err := s.ask(ctx, q, end)
		if err != nil {
			return err
		}
		r.Millis = append(r.Millis, took.Seconds()*1000)
	}
	after, err := addUp(s.process, cpuOnceQuiet)
	if err != nil {
		return err
	}
	r.cpuTotal += after - before
	bytesAfter, err := s.callBytes(ctx)
	r.callBytes += bytesAfter - bytesBefore
	return err
}

func (r *asked) sum() {
	if len(r.Millis) == 0 {
		return
	}
	sorted := slices.Sorted(slices.Values(r.Millis))
	r.Median = sorted[len(sorted)/2]
	r.P99 = sorted[(len(sorted)*99+99)/100-1]
	r.CPU = r.cpuTotal.Seconds() * 1000 / float64(len(sorted))
}

// client is a connection to one server, and what is sent and received on it. All of it
// happens in the goroutine that asks: a client with goroutines of its own takes longer
// than a small query, on the processors that the server needs.
type client struct {
	host    fasthttp.HostClient
	request fasthttp.Request
	reply   fasthttp.Response
}

// ask sends the question and reads the whole reply, which stays in s.client until the
// next one. Decompression is no part of the measurement.
func (s *running) ask(ctx context.Context, q question, end time.Time) (all time.Duration, err error) {
	for part := range q.parts {
		took, err := s.askPart(ctx, part, end)
		if err != nil {
			return 0, err
		}
		all += took
	}
	return all, nil
}

func (s *running) askPart(ctx context.Context, q question, end time.Time) (time.Duration, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	c := &s.client
	c.host.Addr, c.host.MaxConns = strings.TrimPrefix(s.process.base, "http://"), 1
	s.prepare(&c.request, q, end)
	began := time.Now()
	err := c.host.DoTimeout(&c.request, &c.reply, answerLimit)
	took := time.Since(began)
	if err != nil {
		return took, err
	}
	if code := c.reply.StatusCode(); code != fasthttp.StatusOK {
		return took, fmt.Errorf("%d: %s", code, tail(c.reply.Body()))
	}
	return took, nil
}

// prepare makes r the request for a question.
func (s *running) prepare(r *fasthttp.Request, q question, end time.Time) {
	seconds := func(t time.Time) string { return strconv.FormatFloat(float64(t.UnixMilli())/1000, 'f', -1, 64) }
	form := url.Values{}
	for name, values := range s.params {
		form[name] = values
	}
	r.Reset()
	end = end.Add(-q.ago)
	if q.gzip {
		r.Header.Set(fasthttp.HeaderAcceptEncoding, "gzip")
	}
	switch q.kind {
	case export:
		r.SetRequestURI(s.process.base + "/api/v1/export?" + url.Values{"match[]": {q.query}}.Encode())
		return
	case federation:
		r.SetRequestURI(s.process.base + "/federate?" + url.Values{"match[]": {q.query}}.Encode())
		return
	case readSamples, readChunks:
		s.prepareRead(r, q, end)
		return
	}
	if q.kind == labelValues || q.kind == labelNames || q.kind == seriesList {
		path := "/api/v1/labels?"
		if q.kind == labelValues {
			path = "/api/v1/label/" + q.label + "/values?"
		}
		if q.kind == seriesList {
			path = "/api/v1/series?"
		}
		if q.query != "" {
			form.Set("match[]", q.query)
		}
		if q.limit > 0 {
			form.Set("limit", strconv.Itoa(q.limit))
		}
		form.Set("start", seconds(end.Add(-q.span)))
		form.Set("end", seconds(end))
		r.SetRequestURI(s.process.base + path + form.Encode())
		return
	}
	form.Set("query", q.query)
	path := "/api/v1/query"
	if q.kind == rangeQuery {
		path = "/api/v1/query_range"
		form.Set("start", seconds(end.Add(-q.span)))
		form.Set("end", seconds(end))
		form.Set("step", strconv.FormatFloat(q.step.Seconds(), 'f', -1, 64))
	} else {
		form.Set("time", seconds(end))
	}
	r.Header.SetMethod(fasthttp.MethodPost)
	r.Header.SetContentType("application/x-www-form-urlencoded")
	r.SetRequestURI(s.process.base + path)
	r.SetBodyString(form.Encode())
}
