package query

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/query/cache"
	"github.com/varve-db/varve/query/exec"
)

// pausedSource lets selections wait until resume is closed, and counts them.
type pausedSource struct {
	Columnar
	resume   chan struct{}
	selected atomic.Int64
}

func (s *pausedSource) Changes() cache.Changes { return s.Columnar.(Tracked).Changes() }

func (s *pausedSource) Columns(mint, maxt int64) (exec.Querier, error) {
	view, err := s.Columnar.Columns(mint, maxt)
	return pausedView{view, s}, err
}

type pausedView struct {
	exec.Querier
	source *pausedSource
}

func (v pausedView) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	v.source.selected.Add(1)
	select {
	case <-v.source.resume:
	case <-ctx.Done():
	}
	return v.Querier.Select(ctx, mint, maxt, ms)
}

func TestEqualQueriesAreComputedOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := newKept(t, 1)
		defer func() { _ = k.db.Close() }()
		k.send(k.sent, k.now, 15*time.Second, 1)
		from := &pausedSource{Columnar: k.from, resume: make(chan struct{})}
		e := New(Options{CacheBytes: 1 << 20, CacheCostMin: -1, ConcurrentMax: 3})
		r := Request{Query: `sum(max by (dc) (m))`, Start: k.now.Add(-2 * time.Hour), End: k.now, Step: time.Minute}
		answers := make(chan answer, 8)
		begin := func(ctx context.Context, r Request, selections int64, why string) {
			go func() { answers <- ask(ctx, e, from, r) }()
			synctest.Wait()
			if got := from.selected.Load(); got != selections {
				t.Errorf("%s: %d selections have begun, want %d", why, got, selections)
			}
		}

		first, closeTab := context.WithCancel(t.Context())
		begin(first, r, 1, "the first query")
		for range 4 {
			begin(t.Context(), r, 1, "an equal query waits")
		}
		hurried := r
		hurried.Timeout = time.Second
		if _, err := e.Run(t.Context(), from, hurried); !errors.As(err, new(promql.ErrQueryTimeout)) {
			t.Errorf("a wait ends with %v", err)
		}
		short, leave := r, make(chan struct{})
		short.Start = k.now.Add(-10 * time.Minute)
		go func() { ask(t.Context(), e, from, short); close(leave) }()
		synctest.Wait()
		if got := from.selected.Load(); got != 2 {
			t.Errorf("a short range waits for a long one, or for the slots of those that wait: %d selections", got)
		}

		closeTab()
		if a := <-answers; a.err == "" {
			t.Error("a cancelled query has an answer")
		}
		synctest.Wait()
		close(from.resume)
		want := ask(t.Context(), k.plain, k.from, r)
		for range 4 {
			if how := difference(want, <-answers); how != "" {
				t.Error(how)
			}
		}
		<-leave
	})
}

func TestWaitingQueriesFindTheResult(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := newKept(t, 1)
		defer func() { _ = k.db.Close() }()
		k.send(k.sent, k.now, 15*time.Second, 1)
		from := &pausedSource{Columnar: k.from, resume: make(chan struct{})}
		r := Request{Query: `sum(max by (dc) (m))`, Start: k.now.Add(-2 * time.Hour), End: k.now, Step: time.Minute}
		for range 5 {
			go ask(t.Context(), k.cached, from, r)
			synctest.Wait()
		}
		close(from.resume)
		synctest.Wait()
		m := k.cached.results.metrics
		if misses, waits, hits := counterOf(m.misses), counterOf(m.waits), counterOf(m.hits); misses != 1 || waits != 4 || hits != 4 {
			t.Errorf("%v misses, %v waits and %v hits", misses, waits, hits)
		}
	})
}
