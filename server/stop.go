package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// stopGraceMax is how long a stop may take beyond http.shutdown-timeout. With the default of that,
// it ends before systemd's unit and the chart kill the process, after two minutes.
const stopGraceMax = time.Minute

// ErrStopTimeout means that Serve has given up a stop. The store is still open, so the process
// has to end. That is as safe as a kill: the next start replays the logs.
var ErrStopTimeout = errors.New("the stop did not finish in time")

// progress lists what a node is doing, so that a stop that hangs can say why.
type progress struct {
	stopping chan struct{} // closed when the node begins to stop, for whatever reason

	mu   sync.Mutex
	step string
	jobs []string // that have not returned
}

func (p *progress) enter(step string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.step = step
}

// track lists a job until done is called.
func (p *progress) track(job string) (done func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.jobs = append(p.jobs, job)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		i := slices.Index(p.jobs, job)
		p.jobs = slices.Delete(p.jobs, i, i+1)
	}
}

// stepJobs is the step in which a stop waits for the jobs.
const stepJobs = "these jobs: "

func (p *progress) awaited() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.step == stepJobs {
		return p.step + strings.Join(p.jobs, ", ")
	}
	return p.step
}

// serveUntilStopped runs serve, and gives it up if a stop takes too long.
func (n *Node) serveUntilStopped(ctx context.Context) error {
	p := &n.health.progress
	served := make(chan error, 1)
	go func() { served <- n.serve(ctx) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	case <-n.quit:
	case <-p.stopping:
	}
	limit := n.Config().HTTP.ShutdownTimeout + stopGraceMax
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case err := <-served:
		return err
	case <-late.C:
		return fmt.Errorf("%w: after %v (http.shutdown-timeout and a minute) it still waited for %s", ErrStopTimeout, limit, p.awaited())
	}
}
