package retention

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
)

func TestFailingRetentionIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := &world{wall: epoch.Add(10 * day)}
		w.err = errors.New("disk on fire")
		w.fill(0, 10)
		var jobs health.Jobs
		j := w.job(Policy{Keep: 5 * day})
		go func() { _ = j.Run(jobs.Context(t.Context())) }()
		time.Sleep(stepInterval + time.Second)
		got := jobs.Failing()
		if len(got) == 0 || got[len(got)-1].Name != "retention" || !strings.Contains(got[0].Error, "on fire") {
			t.Errorf("%v", got)
		}
	})
}

type hangingStore struct{ Store }

func (hangingStore) Erase(ctx context.Context) (bool, error) {
	<-ctx.Done()
	return false, nil
}

func TestHangingRetentionIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var jobs health.Jobs
		j := (&world{wall: epoch}).job(Policy{Keep: 5 * day})
		j.store = hangingStore{j.store}
		go func() { _ = j.Run(jobs.Context(t.Context())) }()
		time.Sleep(time.Hour)
		if got := jobs.Stalled(); len(got) != 1 || got[0].Name != "removal of expired series" {
			t.Errorf("%v", got)
		}
	})
}
