package retention

import (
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
