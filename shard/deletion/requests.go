package deletion

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/tsdb"
)

// Requests knows the deletions that this node is carrying out. No other node goes on with their steps.
// The zero value is ready.
type Requests struct {
	running sync.Map // of *[]tsdb.Deletion
}

// Run is remove.InSteps.
func (q *Requests) Run(ctx context.Context, remove Func, steps []tsdb.Deletion) (tsdb.DeletionReport, error) {
	q.running.Store(&steps, true)
	defer q.running.Delete(&steps)
	return remove.InSteps(ctx, steps)
}

func (q *Requests) all() (requests [][]tsdb.Deletion) {
	for steps := range q.running.Range {
		requests = append(requests, *steps.(*[]tsdb.Deletion))
	}
	return requests
}

// List returns the reports of read, the oldest first. If a request has ended before its last step, its newest report fails.
func (q *Requests) List(read func() ([]tsdb.DeletionReport, error)) ([]tsdb.DeletionReport, error) {
	running := q.all() // A request may end or begin during the read.
	list, err := read()
	running = append(running, q.all()...)
	for i, r := range list {
		if r.State != tsdb.DeletionDone || r.Step == r.Steps {
			continue
		}
		runs := func(steps []tsdb.Deletion) bool { return len(steps) == r.Steps && steps[r.Step-1].Min == r.Min }
		follows := func(next tsdb.DeletionReport) bool {
			return next.Steps == r.Steps && next.Step > r.Step && slices.Equal(next.Selectors, r.Selectors)
		}
		if !slices.ContainsFunc(running, runs) && !slices.ContainsFunc(list[i+1:], follows) {
			list[i].State = tsdb.DeletionFailed
			list[i].Error = fmt.Sprintf("interrupted after step %d of %d: repeat the request to delete the samples before %s",
				r.Step, r.Steps, time.UnixMilli(r.Min).UTC().Format(time.RFC3339))
		}
	}
	return append([]tsdb.DeletionReport{}, list...), err
}
