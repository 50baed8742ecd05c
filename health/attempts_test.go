package health

import (
	"context"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func wantStalled(t *testing.T, jobs *Jobs, after time.Duration, n int) {
	t.Helper()
	time.Sleep(after)
	if got := jobs.Stalled(); len(got) != n {
		t.Fatalf("stalled: %v, want %d", got, n)
	}
}

func TestAnAttemptStallsWithoutProgress(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var jobs Jobs
		term, lose := context.WithCancel(jobs.Context(t.Context()))
		ctx, a := BeginJob(term, "a", Long)
		for range 100 {
			wantStalled(t, &jobs, 59*time.Minute, 0)
			Progress(ctx)
		}
		done := Await(ctx)
		wantStalled(t, &jobs, 23*time.Hour, 0)
		wantStalled(t, &jobs, time.Hour, 1)
		done()
		wantStalled(t, &jobs, 0, 0)
		lose()
		wantStalled(t, &jobs, time.Hour, 1)
		a.End()
		wantStalled(t, &jobs, 0, 0)
	})
}

func TestOneStepStallsAmongManyThatOverlap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var jobs Jobs
		var work LastError
		stop := work.Watch(jobs.Context(t.Context()), "w")
		wantStalled(t, &jobs, time.Hour+time.Second, 0)
		step := work.Begin()
		overlap := func(stalled int) {
			for range 7 {
				next := work.Begin()
				time.Sleep(time.Minute)
				step.End()
				step = next
			}
			wantStalled(t, &jobs, 0, stalled)
		}
		overlap(0)
		hung := work.Begin()
		overlap(1)
		hung.End()
		overlap(0)
		stop()
		wantStalled(t, &jobs, time.Hour, 0)
	})
}
