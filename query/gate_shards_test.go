package query

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/query/exec"
)

// busyShard takes a second for each selection of more than one series.
type busyShard struct{ Columnar }

type busyQuerier struct{ exec.Querier }

func (s busyShard) Columns(mint, maxt int64) (exec.Querier, error) {
	q, err := s.Columnar.Columns(mint, maxt)
	return busyQuerier{q}, err
}

func (q busyQuerier) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	selection, err := q.Querier.Select(ctx, mint, maxt, ms)
	if err != nil || selection.Len() <= 1 {
		return selection, err
	}
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
	}
	return selection, ctx.Err()
}

func TestSmallQueriesPassWideOnesOverShards(t *testing.T) {
	// The limit of series is exact, so a query fails if its new start counts them again.
	const count = 300
	withCrowd(t, Options{ConcurrentMax: 4, SeriesMax: count}, 1<<30, func(c *crowd) {
		w := tableWorld(hosts(count, "a"), 1, func(int, int) float64 { return 1 })
		f := newFleet(c.t, w, w.local(c.t), 2, New(Options{TurnsMax: 2}))
		for k := range f.shards {
			f.shards[k] = busyShard{f.shards[k]}
		}
		ask := func(text string, series int64) {
			result, err := c.engine.Run(c.ctx, f, instant(text))
			if err != nil {
				t.Error(err)
				return
			}
			defer result.Close()
			if got := result.Value.(promql.Vector); got[0].F != float64(series) || result.Work.Series != series {
				t.Errorf("%s: %v of %d series", text, got, result.Work.Series)
			}
		}
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() { ask(`sum(sum_over_time(a[7d]))`, count) })
		}
		time.Sleep(9 * reportEvery)
		c.wantLoad(2, 8)
		began := time.Now()
		ask(`sum(a{host="7"})`, 1)
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the small query took %s", waited)
		}
		all.Wait()
	})
}
