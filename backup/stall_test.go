package backup

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
)

// The backup is one on request, whose context has no jobs. Its lock is renewed all the time.
func TestABackupStallsOnlyIfItMovesNoData(t *testing.T) {
	files := fstest.MapFS{}
	for i := range 20 {
		files[fmt.Sprint(i)] = &fstest.MapFile{Data: []byte{byte(i)}}
	}
	for upload, stalls := range map[time.Duration]bool{50 * time.Minute: false, 100 * time.Hour: true} {
		bubble.Test(t, func(t *testing.T) {
			in := newMemory()
			in.upload.Store(int64(upload))
			job := NewJob(JobOptions{
				Open: func() (Repository, func() error, error) { return in, func() error { return nil }, nil },
				Now:  time.Now, Log: slog.New(slog.DiscardHandler), Random: func() uint64 { return 1 },
			})
			var jobs health.Jobs
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { job.Run(jobs.Context(t.Context())) })
			time.Sleep(time.Second)
			running.Go(func() {
				_, _ = job.Backup(t.Context(), func(context.Context) (Snapshot, error) {
					return Snapshot{Files: files, Remove: func() error { return nil }}, nil
				})
			})
			for range 7 {
				time.Sleep(61 * time.Minute)
				got := jobs.Stalled()
				if !job.Status().Running || (len(got) > 0) != stalls || stalls && got[0].Name != "backup" {
					t.Fatalf("uploads of %s: %v, %+v", upload, got, job.Status())
				}
			}
		})
	}
}
