package tsdb

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// TestPatientBatchesShareACommit has batches come a millisecond apart, on virtual time.
func TestPatientBatchesShareACommit(t *testing.T) {
	const ms, long = time.Millisecond, time.Second
	for _, c := range []struct {
		name     string
		patience []time.Duration
		commits  int32
		took     time.Duration
		fail     bool
		large    bool
	}{
		{name: "one alone does not wait", patience: []time.Duration{long}, commits: 1},
		{name: "the first is alone, the others share", patience: []time.Duration{long, long, long, long}, commits: 2, took: ms + long},
		{name: "the least patient decides", patience: []time.Duration{long, long, 5 * ms, long}, commits: 2, took: 7 * ms},
		{name: "the impatient go ahead", patience: []time.Duration{0, 0, 0}, commits: 3, took: 2 * ms},
		{name: "large records share with long patience", patience: []time.Duration{long, long, long}, commits: 2, took: ms + long, large: true},
		{name: "and not with short", patience: []time.Duration{5 * ms, 5 * ms, 5 * ms}, commits: 3, took: 2 * ms, large: true},
		{name: "all learn of a failure", patience: []time.Duration{long, long, long}, commits: 2, took: ms + long, fail: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				store := &faultyStore{Store: memkv.New(memkv.Options{})}
				o, began := testOptions(), time.Now()
				o.Now = func() time.Time { return testNow.Add(time.Since(began)) }
				db := openDB(t, store, o)
				var commits atomic.Int32
				store.setFault(func(string) (before, after bool) {
					commits.Add(1)
					return c.fail, false
				})
				var all sync.WaitGroup
				for i, patience := range c.patience {
					all.Go(func() {
						time.Sleep(time.Duration(i) * ms)
						b := series.Batch{Patience: patience}
						b.AddSeries(labels.FromStrings("__name__", fmt.Sprint("m", i)))
						b.AddSample(testNow.UnixMilli(), 0, 1)
						for n := int64(1); c.large && n < 2000; n++ {
							b.AddSample(testNow.UnixMilli()+n, 0, 1/float64(n))
						}
						if _, err := db.Append(t.Context(), series.DefaultTenant, &b); (err != nil) != c.fail {
							t.Errorf("batch %d: error %v", i, err)
						}
					})
				}
				all.Wait()
				if took := time.Since(began); took != c.took || commits.Load() != c.commits {
					t.Errorf("%d commits in %v, want %d in %v", commits.Load(), took, c.commits, c.took)
				}
				store.setFault(nil)
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
				if found := len(readAll(t, openDB(t, store, o), series.DefaultTenant)); !c.fail && found != len(c.patience) {
					t.Errorf("the log has %d series", found)
				}
			})
		})
	}
}
