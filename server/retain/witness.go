package retain

import (
	"strconv"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// A dedicated first shard has no samples that could bear witness against a wrong clock at a start, and
// would remove all keys that have a lifetime. So each of its nodes stores when it last ran.

// ranKey, N | "ran", holds that time in Unix milliseconds. Each node writes its own.
var ranKey = keyspace.AppendString([]byte{keyspace.Node}, "ran")

const ranEvery = time.Hour

// lastRan returns the zero time on all other nodes, and without a sound row.
func (r *Retention) lastRan() time.Time {
	var millis int64
	if !r.dedicated() || kv.GetJSON(r.keeper.Store, ranKey, &millis) != nil || millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

func (r *Retention) dedicated() bool {
	d := r.cluster.Directory
	return d.InFirstShard() && d.Logged().Shard(placement.First).Dedicated
}

func (r *Retention) noteRunning(believed time.Time) {
	if !r.dedicated() || believed.Sub(r.lastRan()).Abs() < ranEvery {
		return
	}
	var b kv.Batch
	b.UseReserve()
	b.Set(ranKey, strconv.AppendInt(nil, believed.UnixMilli(), 10))
	if err := r.keeper.Store.Apply(&b, kv.Sync); err != nil {
		r.o.Log.Warn("a restart will not know when this node last ran", "err", err)
	}
}

// Believe implements retention.Store.
func (r retained) Believe(now time.Time) {
	r.Store.Believe(now)
	r.running(now)
}
