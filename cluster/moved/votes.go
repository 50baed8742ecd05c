package moved

import (
	"context"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/gaps"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/keymove"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	attemptMax = 5 * time.Second
	retryPause = 200 * time.Millisecond
)

// Votes reports the votes that a member gives while its folder is in doubt.
type Votes struct {
	Folder Folder
	Logs   map[uint16]*log.Group
	Gaps   *gaps.Keeper
	Shard  placement.Number
	Leader call.Send
}

// Watch comes before the logs run. It has this node show the gap before its vote counts, or before it reads after another's.
func (v Votes) Watch() {
	for _, g := range v.Logs {
		g.OnVote(func(d log.Doubt) {
			lost := gaps.OfCopySince(d.Since, d.Voted)
			lost.Source = "copy"
			lost.Opened = d.Voted.Truncate(time.Minute) // So the voters of one election share a gap.
			v.Gaps.Lose(lost)
		})
	}
}

// Settle ends the doubts of the logs, once the cluster has stored what a vote may have lost. It returns when ctx has ended.
func (v Votes) Settle(ctx context.Context) error {
	var all sync.WaitGroup
	for id, g := range v.Logs {
		if g.Doubt() != nil {
			all.Go(func() { v.settle(ctx, id, g) })
		}
	}
	all.Wait()
	<-ctx.Done()
	return nil
}

func (v Votes) settle(ctx context.Context, id uint16, g *log.Group) {
	retry(ctx, g.Barrier)
	if voted := g.VotedInDoubt(); !voted.IsZero() {
		if id == join.GroupValues && keymove.HasKeys(v.Folder.Store) {
			retry(ctx, func(ctx context.Context) error { return keymove.ReportCopied(ctx, v.Leader, v.Shard, voted) })
			retry(ctx, v.Logs[join.GroupSamples].Barrier) // That log brings the row.
		}
		retry(ctx, v.Gaps.Sync)
	}
	if ctx.Err() != nil {
		return
	}
	if err := g.Trust(); err != nil {
		v.Folder.Log.Warn("the next start treats the data folder as a copy again", "error", err)
	}
}

// retry returns when a step has succeeded, or ctx has ended.
func retry(ctx context.Context, step func(context.Context) error) {
	for ; ctx.Err() == nil; sleep.For(ctx, retryPause) {
		limited, cancel := context.WithTimeout(ctx, attemptMax)
		err := step(limited)
		cancel()
		if err == nil {
			return
		}
	}
}
