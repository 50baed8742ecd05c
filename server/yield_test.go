package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/bubble"
)

func TestYield(t *testing.T) { bubble.Test(t, testYield) }

func testYield(t *testing.T) {
	c := &courtesy{}
	yield := func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		err := c.yield(ctx)
		return time.Since(began), err
	}
	if took, err := yield(context.Background()); err != nil || took >= yieldMax {
		t.Errorf("without queries: %v, %v", took, err)
	}
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	c.query(func(*fasthttp.RequestCtx) {
		if took, err := yield(context.Background()); err != nil || took < yieldMax {
			t.Errorf("beside a query that goes on: %v, %v", took, err)
		}
		if _, err := yield(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("with a context that has ended: %v", err)
		}
	})(nil)
	if n := c.queries.Load(); n != 0 {
		t.Errorf("%d queries are left", n)
	}
	// A query that ends lets the work go on at once.
	ended := make(chan time.Time, 1)
	c.queries.Add(1)
	go func() {
		time.Sleep(2 * yieldLook)
		ended <- time.Now()
		c.queries.Add(-1)
	}()
	if err := c.yield(context.Background()); err != nil {
		t.Error(err)
	}
	if late := time.Since(<-ended); late >= yieldMax {
		t.Errorf("it went on %v after the query", late)
	}
}

func TestJobsPauseOnlyIfQueriesLackCores(t *testing.T) {
	for cores, fewest := range map[int]int64{1: 1, 2: 1, 3: 2, 4: 3, 6: 5, 64: 63} {
		bubble.Test(t, func(t *testing.T) {
			c := &courtesy{cores: cores}
			for queries, want := range map[int64]time.Duration{fewest - 1: 0, fewest: yieldMax} {
				c.queries.Store(queries)
				began := time.Now()
				if err := c.yield(t.Context()); err != nil || time.Since(began) != want {
					t.Errorf("%d queries on %d cores: a pause of %v, want %v; %v", queries, cores, time.Since(began), want, err)
				}
			}
		})
	}
}
