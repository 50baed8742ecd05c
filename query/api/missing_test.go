package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"
)

const damageText = "incomplete answer: a day is damaged and left out"

// damagedSet has n series, and finds damage at its end.
type damagedSet struct {
	storage.Querier
	n, at int
}

func (s *damagedSet) Select(context.Context, bool, *storage.SelectHints, ...*labels.Matcher) storage.SeriesSet {
	return s
}
func (s *damagedSet) Close() error { return nil }
func (s *damagedSet) Err() error   { return nil }

func (s *damagedSet) Next() bool {
	s.at++
	return s.at <= s.n
}

func (s *damagedSet) At() storage.Series {
	return storage.NewListSeries(labels.FromStrings("__name__", "g", "pad", strings.Repeat("x", 10_000)), chunks.GenerateSamples(500_000, 1))
}

func (s *damagedSet) Warnings() annotations.Annotations {
	if s.at <= s.n {
		return nil
	}
	return annotations.New().Add(errors.New(damageText))
}

func TestDoorsTellOfDamage(t *testing.T) {
	for _, c := range []struct {
		path    string
		series  int
		status  int
		trailer bool
		body    string
	}{
		{"/api/v1/export?match[]=g", 1, http.StatusOK, false, `"g"`},
		{"/api/v1/export?match[]=g", 200, http.StatusOK, true, `"g"`},
		{"/api/v1/export?match[]=g&deny_partial_response=1", 1, http.StatusUnprocessableEntity, false, damageText},
		{"/federate?match[]=g", 1, http.StatusOK, false, metricIncomplete + `{instance=""} 1`},
		{"/federate?match[]=g", 200, http.StatusOK, false, metricIncomplete},
	} {
		s := serve(t, depsOf(storage.QueryableFunc(func(_, _ int64) (storage.Querier, error) { return &damagedSet{n: c.series}, nil })), Options{}, false)
		reply, err := s.Get(s.base + c.path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		told := reply.Header
		if c.trailer {
			told = reply.Trailer
		}
		if err != nil || reply.StatusCode != c.status || told.Get(headerDamaged) != damageText || !strings.Contains(string(body), c.body) {
			t.Errorf("%+v: got %s, %v, trailers %v, %.100q, %v", c, reply.Status, reply.Header, reply.Trailer, body, err)
		}
	}
}
