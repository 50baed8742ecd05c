package tsdb

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv/memkv"
)

func TestWorkThatRestsAfterAFailureStillFails(t *testing.T) {
	for _, name := range []string{"seals", "downsampling", "monthly copies"} {
		bubble.Test(t, func(t *testing.T) {
			var jobs health.Jobs
			ctx, stop := context.WithCancel(jobs.Context(t.Context()))
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			store := &faultyStore{Store: memkv.New(memkv.Options{})}
			f := newMonthFixture(t, store, 1)
			f.must(nil, f.db.Close())
			o, began := testOptions(), time.Now()
			o.Now = func() time.Time { return testNow.Add(time.Since(began)) }
			f.db = openDB(t, store, o)
			f.must(nil, f.db.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}))
			run := NewMonths(f.db, func() bool { return true }).Run
			switch name {
			case "seals":
				f.write("late", f.from, f.from+monthDay)
				mustFlush(t, f.db)
				run = f.db.RunSeals
			case "downsampling":
				run = func(ctx context.Context) error {
					for range sleep.Ticks(ctx, time.Minute) {
						_, _ = f.db.DownsampleDue(ctx)
					}
					return nil
				}
			}
			store.setFault(func(what string) (before, after bool) { return what == "ingest", false })
			running.Go(func() { _ = run(ctx) })
			time.Sleep(30 * time.Minute)
			if got := jobs.Failing(); len(got) != 1 || got[0].Name != name || !strings.Contains(got[0].Error, errInjected.Error()) {
				t.Errorf("%s fail: %v", name, got)
			}
			store.setFault(nil)
			time.Sleep(time.Hour)
			if got := jobs.Failing(); len(got) > 0 {
				t.Errorf("%s work: %v", name, got)
			}
		})
	}
}
