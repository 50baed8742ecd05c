package query

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series"
)

// selectCounter counts the selections that reach the storage.
type selectCounter struct {
	Tracked
	selects *atomic.Int64
}

func (c selectCounter) Columns(mint, maxt int64) (exec.Querier, error) {
	q, err := c.Tracked.Columns(mint, maxt)
	return selectCounterView{q, c.selects}, err
}

type selectCounterView struct {
	exec.Querier
	selects *atomic.Int64
}

func (v selectCounterView) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	v.selects.Add(1)
	return v.Querier.Select(ctx, mint, maxt, ms)
}

// TestPanelsShareReads refreshes all panels at once, several times for each range, while
// late samples change what they have shared.
func TestPanelsShareReads(t *testing.T) {
	k := newKept(t, 24)
	defer func() { _ = k.db.Close() }()
	k.cached = New(Options{Timeout: time.Minute, CacheBytes: 16 << 20, CacheCostMin: -1})
	from := selectCounter{k.from.(Tracked), new(atomic.Int64)}
	ask := func(query string) {
		r := Request{Query: query, Start: k.now.Add(-200 * time.Minute), End: k.now, Step: time.Minute}
		got, gotErr := k.cached.Run(t.Context(), from, r)
		want, wantErr := k.plain.Run(t.Context(), k.from, r)
		if how := exactly(query, want, got, wantErr, gotErr); how != "" {
			t.Errorf("%s: %s", query, how)
		}
	}
	k.sent = k.now.Add(-20 * time.Minute)
	for round := range 7 {
		switch round {
		case 0, 1, 5:
			k.now = k.now.Add(time.Minute)
			k.send(k.sent, k.now, 15*time.Second, 0.9)
			k.sent = k.now
		case 4:
			k.send(k.now.Add(-30*time.Second), k.now, 13*time.Second, 1)
		}
		var panels sync.WaitGroup
		for first := range 4 {
			panels.Go(func() {
				for i := first; i < len(keptQueries); i += 4 {
					ask(keptQueries[i])
				}
			})
		}
		panels.Wait()
	}
	from.selects.Store(0)
	for _, query := range []string{`min(m)`, `min(m)`, `avg by (dc) (m)`, `m > 5`, `-m`, `sum without (h) (m)`} {
		ask(query)
	}
	if n := from.selects.Load(); n > 2 {
		t.Errorf("six panels of one selector made %d selections", n)
	}
}

func TestSharedReadsAreBounded(t *testing.T) {
	s := newSharedReads(4000)
	for i := range 3 * selectorUsesMax {
		key := readKey{selectorKey: selectorKey{matchers: fmt.Sprint(i)}}
		s.get(key, 0)
		s.put(&sharedRead{key: key, bytes: 100})
	}
	if s.bytes != 1000 || len(s.reads) != 10 || len(s.asked) > selectorUsesMax {
		t.Errorf("%d bytes in %d reads, %d selectors", s.bytes, len(s.reads), len(s.asked))
	}
}

// BenchmarkDashboard refreshes 20 panels over three metrics of 1,000 series, a step later
// each time, with shared reads and without.
func BenchmarkDashboard(b *testing.B) {
	db, end := openTable(b, true)
	defer end()
	var panels []string
	for _, input := range []string{`rate(c[5m])`, `irate(c[5m])`, `m`, `max_over_time(m[5m])`, `d`} {
		for _, outer := range []string{`sum(%s)`, `avg by (dc) (%s)`, `max by (dc) (%s)`, `min(%s)`} {
			panels = append(panels, fmt.Sprintf(outer, input))
		}
	}
	for _, shared := range []bool{false, true} {
		b.Run(fmt.Sprint("shared=", shared), func(b *testing.B) {
			const refreshes = 48
			var spent time.Duration
			for b.Loop() {
				engine := New(Options{CacheBytes: 256 << 20, CacheCostMin: -1})
				if !shared {
					engine.results.shared = newSharedReads(0)
				}
				for i := range refreshes + 1 {
					if i == 1 {
						spent -= ownProcessorTime(b)
					}
					at := tableEnd.Add(time.Duration(i-refreshes) * time.Minute)
					for _, query := range panels {
						result, err := engine.Run(b.Context(), Local(db, series.DefaultTenant), Request{Query: query, Start: at.Add(-5 * time.Hour), End: at, Step: time.Minute})
						if err != nil {
							b.Fatal(err)
						}
						result.Close()
					}
				}
				spent += ownProcessorTime(b)
			}
			b.ReportMetric(spent.Seconds()*1000/float64(b.N*refreshes), "cpu-ms/refresh")
		})
	}
}

func ownProcessorTime(b *testing.B) time.Duration {
	spent, err := bench.CPUTime(os.Getpid())
	if err != nil {
		b.Skip(err)
	}
	return spent
}
