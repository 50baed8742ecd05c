package relocated

import (
	"context"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/shard/keymove"
)

const (
	// attemptMax outlasts an exchange with a silent shard 1, for which the storing of a gap may wait.
	attemptMax = 10 * time.Second
	retryPause = 200 * time.Millisecond
)

// Votes reports the votes that the members of a shard give while their folders are in doubt.
type Votes struct {
	Folder Folder
	Logs   map[uint16]*log.Group
	Gaps   *gaps.Keeper
	Shard  placement.Number
	Leader call.Send
}

// Watch comes before the logs run. It has this node show the gap as soon as it knows of a vote.
// The returned job has the shard record each vote, and ends this member's doubts. It returns when ctx has ended.
func (v Votes) Watch(calls call.Registry) (settle func(ctx context.Context) error) {
	v.Gaps.ServeHeld(calls)
	news := map[uint16]chan struct{}{}
	for id, g := range v.Logs {
		wake := make(chan struct{}, 1)
		news[id] = wake
		g.OnVote(wake, func(d log.Doubt) {
			lost := gaps.OfCopySince(d.Since, d.Voted)
			lost.Source = "copy"
			lost.Opened = d.Voted.Truncate(time.Minute) // So the voters of one election share a gap.
			v.Gaps.Hold(lost)
		})
	}
	return func(ctx context.Context) error {
		var all sync.WaitGroup
		for id, g := range v.Logs {
			all.Go(func() { v.settle(ctx, id, g, news[id]) })
		}
		all.Wait()
		return nil
	}
}

func (v Votes) settle(ctx context.Context, id uint16, g *log.Group, news <-chan struct{}) {
	if g.Doubt() != nil && retry(ctx, g.Barrier) {
		if err := g.Trust(); err != nil {
			v.Folder.Log.Warn("the next start treats the data folder as a copy again", "error", err)
		}
	}
	for {
		if d := g.OpenVotes(); d != nil && v.record(ctx, id, d.Voted) {
			g.CloseVotes(d)
		}
		select {
		case <-ctx.Done():
			return
		case <-news:
		}
	}
}

// record returns once this node has applied the records of a vote. Each log has the record of its own loss, because a read
// waits for only one log.
func (v Votes) record(ctx context.Context, id uint16, voted time.Time) bool {
	if id == join.GroupValues {
		retry(ctx, func(ctx context.Context) error { return keymove.ReportCopied(ctx, v.Leader, v.Shard, voted) })
		retry(ctx, v.Logs[id].Barrier)
	}
	return retry(ctx, func(ctx context.Context) error { return v.Gaps.StoreHeld(ctx, v.Shard) })
}

// retry returns true when a step has succeeded, or false when ctx has ended.
func retry(ctx context.Context, step func(context.Context) error) bool {
	for ; ctx.Err() == nil; sleep.For(ctx, retryPause) {
		limited, cancel := context.WithTimeout(ctx, attemptMax)
		err := step(limited)
		cancel()
		if err == nil {
			return true
		}
	}
	return false
}
