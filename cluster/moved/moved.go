package moved

import (
	"context"
	"log/slog"
	"time"

	"github.com/varve-db/varve/cluster/gaps"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/keymove"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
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
	keymove.SetCopied(&b, f.Now())
	return f.Store.Apply(&b, kv.Sync)
}
