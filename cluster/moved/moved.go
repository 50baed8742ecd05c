package moved

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/gaps"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/keymove"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/blob"
)

const (
	barrierMax = 5 * time.Second
	retryPause = 200 * time.Millisecond
)

// Folder is a data folder with its open store.
type Folder struct {
	Path                string
	Store               kv.Store
	InCluster, InRegion bool
	// Off is how far the timestamp of a sample may be off.
	Off time.Duration
	Now func() time.Time
	Log *slog.Logger
}

// Alone reports whether no other node has the store's history.
func (f Folder) Alone() (bool, error) {
	if !f.InCluster {
		return true, nil
	}
	own, err := join.Read(f.Path)
	if err != nil {
		return false, err
	}
	return log.Alone(f.Store, join.GroupValues, own.ID)
}

// Mark records that the folder is a copy. Its original may have later writes, and use the same objects in S3.
func (f Folder) Mark(ctx context.Context) error {
	alone, err := f.Alone()
	if err != nil {
		return err
	}
	var was join.Copy
	if f.InCluster {
		if was, _, err = join.Look(f.Path, f.Store); err != nil {
			return err
		}
	}
	lost := gaps.OfCopy(ctx, f.Store, f.Off, f.Now())
	if !was.Complete.IsZero() {
		lost.Min = min(was.Complete.UnixMilli(), lost.Max) - f.Off.Milliseconds()
		lost.WrittenAfter = lost.Min
	}
	if !alone {
		marked, err := log.MarkDoubt(f.Store, was.ID, lost.Min)
		if marked {
			f.Log.Warn("the data folder is a copy: until this node has caught up, it votes only if the others elect no leader")
		}
		return err
	}
	var b kv.Batch
	b.UseReserve()
	if f.InCluster || !f.InRegion { // A single node's region lists a gap of its own.
		gaps.Write(&b, lost, f.Now())
	}
	if blob.HasObjects(f.Store) {
		keymove.SetBack(&b, f.Now())
	}
	return f.Store.Apply(&b, kv.Sync)
}

// Settle ends the doubts of a member's logs, and lists the gap of a vote first. It returns when ctx has ended.
func (f Folder) Settle(ctx context.Context, groups map[uint16]*log.Group, list *gaps.Keeper) error {
	var all sync.WaitGroup
	for _, g := range groups {
		all.Go(func() { f.settle(ctx, g, list) })
	}
	all.Wait()
	<-ctx.Done()
	return nil
}

func (f Folder) settle(ctx context.Context, g *log.Group, list *gaps.Keeper) {
	for noted := false; g.Doubt() != nil && ctx.Err() == nil; sleep.For(ctx, retryPause) {
		limited, cancel := context.WithTimeout(ctx, barrierMax)
		err := g.Barrier(limited)
		cancel()
		if d := g.Doubt(); d.Voted && !noted {
			noted = true
			lost := gaps.OfCopy(ctx, f.Store, f.Off, f.Now())
			lost.Min = min(d.Since, lost.Max)
			lost.WrittenAfter = lost.Min
			lost.Source = "copy"
			lost.Opened = f.Now().Truncate(time.Minute) // So the voters of one election share a gap.
			list.Lose(lost)
		}
		if err != nil || noted && list.Sync(ctx) != nil {
			continue
		}
		if err := g.Trust(); err != nil {
			f.Log.Warn("the next start treats the data folder as a copy again", "error", err)
		}
	}
}
