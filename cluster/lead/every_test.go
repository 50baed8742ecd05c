package lead_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/internal/bubble"
)

func TestEveryStepsOnlyWhileThisNodeLeads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var g leadtest.Group
		var steps atomic.Int64
		wake := make(chan struct{}, 1)
		go lead.Every(t.Context(), &g, time.Minute, wake, func(context.Context) { steps.Add(1) })
		after := func(event string, wait time.Duration, want int64) {
			t.Helper()
			time.Sleep(wait)
			if got := steps.Swap(0); got != want {
				t.Errorf("%d steps after %s, want %d", got, event, want)
			}
		}
		after("an hour without a leader", time.Hour, 0)
		g.Lead()
		after("the election", time.Second, 1)
		after("two intervals", 2*time.Minute, 2)
		wake <- struct{}{}
		after("a wake-up", time.Second, 1)
		g.Follow("other", nil)
		after("an hour as a follower", time.Hour, 0)
		g.Lead()
		after("the next election", time.Second, 1)
	})
}
