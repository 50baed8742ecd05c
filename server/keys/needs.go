package keys

import (
	"context"
	"log/slog"
	"math"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/machine"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/relay"
	"github.com/varve-db/varve/server/agree"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member"
)

// Node is what the parts need of the process. All fields have to be set.
type Node struct {
	Config    config.Config // of the start
	Resources machine.Resources
	Memory    *memory.Budget // that all requests share
	Access    *front.Access
	Ready     <-chan struct{} // closed once the node serves
	Version   string

	Log      *slog.Logger
	Registry prometheus.Registerer
	Now      func() time.Time
	Believed func() time.Time // Keys expire by it, so it does not follow a clock that jumps ahead.
	Random   func() uint64
	Network  wire.Network
	Disk     func(folder string) (used, total int64)
}

// Store is the open store, and the ways to write to it.
type Store struct {
	Own        *pebblekv.Store // It writes to this node alone.
	Values     kv.Store        // It writes through the log of the keys.
	Replicated kv.Replicated   // of Values; nil on a single node
	Rows       kv.Store        // It writes through the log of the samples.

	Origin    txn.Origin // of the last restore
	Positions txn.Origin // that clients see; a plain copy of the folder changes it too
}

// Regions connects keyspaces to other regions and to quorums.
type Regions struct {
	Link  *region.Link // nil without a region
	Board *region.Board
	// CopyTag changes when the data folder is copied. SoleCopyTag is the same, but empty in a cluster.
	CopyTag, SoleCopyTag string
}

// Cluster is what the parts need of a member. A single node has nil.
type Cluster struct {
	Member    *member.Member
	Relay     *relay.Relay
	Agreement *agree.Agreement
	// WriteWait is how long a client waits for a majority.
	WriteWait time.Duration
	// StaleAllowed returns how old the answer to a request may be.
	StaleAllowed func(*fasthttp.RequestCtx) (time.Duration, error)
	// Fits returns why a keyspace or database does not fit where it is wanted, or nil.
	Fits func(ctx context.Context, name placement.Name, wanted placement.Number) error
}

// member returns nil on a single node, whose Group and Keyspaces always lead.
func (c *Cluster) member() *member.Member {
	if c == nil {
		return nil
	}
	return c.Member
}

func (c *Cluster) writeWait() time.Duration {
	if c == nil {
		return 0
	}
	return c.WriteWait
}

// relayToLeader returns nil for a node that is alone.
func (c *Cluster) relayToLeader() func(context.Context, *fasthttp.RequestCtx) (*http.Response, error) {
	if c == nil {
		return nil
	}
	return c.Relay.Poll
}

// touchAge is how long a stream of events trusts the last barrier.
const touchAge = 2 * time.Second

// inTouch fails if this node cannot know whether it misses writes to the keyspaces.
func (c *Cluster) inTouch(ctx context.Context) error {
	if c == nil || c.Member.Age(join.GroupValues) < touchAge {
		return nil
	}
	return c.Member.Barrier(ctx, join.GroupValues)
}

func signed(n uint64) int64 { return int64(min(n, math.MaxInt64)) }
