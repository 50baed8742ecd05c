package samples

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// sourcesStopMax is how long Sources.Stop waits.
const sourcesStopMax = 2 * time.Second

// Sources are the jobs that write samples without a request, such as scrapes. They stop before the queues for other regions.
type Sources struct {
	stopping chan struct{}
	running  atomic.Int32
}

// NewSources returns sources without a job.
func NewSources() *Sources { return &Sources{stopping: make(chan struct{})} }

// Job returns a job that also ends at Stop, and then calls last, which may be nil. Nil Sources return run itself.
func (s *Sources) Job(run func(context.Context) error, last func() error) func(context.Context) error {
	if s == nil {
		return run
	}
	return func(ctx context.Context) error {
		s.running.Add(1)
		defer s.running.Add(-1)
		ctx, cancel := sleep.Until(ctx, s.stopping, context.Canceled)
		defer cancel()
		if err := run(ctx); err != nil || last == nil {
			return err
		}
		return last()
	}
}

// Stop ends the jobs, and waits briefly for their last writes. It is called once.
func (s *Sources) Stop() {
	close(s.stopping)
	for end := time.Now().Add(sourcesStopMax); s.running.Load() > 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}
