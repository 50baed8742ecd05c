package spread

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
)

// abandonedAfter is how long a replica keeps a view whose coordinator is silent.
const abandonedAfter = time.Minute

// Storage is a snapshot of a tenant's samples in one shard. Its columns are windowed.
type Storage interface {
	query.Columnar
	// ExactColumns is Columns whose selections list the same series as those of Querier.
	ExactColumns(mint, maxt int64) (exec.Querier, error)
}

// windowed is a querier of a Storage.
type windowed interface {
	exec.Querier
	exec.Windowed
	CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage
	Earliest() int64
}

// opening asks for a view.
type opening struct {
	Tenant string        `json:"tenant"`
	Stale  time.Duration `json:"stale,omitempty"`
	// Tolerate takes a replica that has damage.
	Tolerate bool `json:"tolerate,omitempty"`
	// Known is the moment since which the coordinator wants to know the changes.
	Known moment `json:"known"`
	// Times, if there are any, are those whose extent it wants to know.
	Times *times `json:"times,omitempty"`
	// Gaps is the version of the coordinator's gaps.
	Gaps string `json:"gaps,omitempty"`
}

// times are a first and a last millisecond.
type times struct {
	Min int64 `json:"min"`
	Max int64 `json:"max"`
}

// opened describes a view.
type opened struct {
	ID     uint64        `json:"id"`
	Lag    time.Duration `json:"lag,omitempty"`
	Health Health        `json:"health"`
	Moment moment        `json:"moment"`
	Since  int64         `json:"since"` // the earliest time of what has changed since opening.Known
	Extent extent        `json:"extent"`
	// Gaps are the tenant's, if the replica has another version.
	Gaps []gap.Gap `json:"gaps,omitempty"`
	// Dialect and Resamples are always set. Without them, release 0.9.0 sends this shard no function of MetricsQL.
	Dialect   bool `json:"dialect,omitempty"`
	Resamples bool `json:"resamples,omitempty"`
	// Archived is the catalog by which the replica may have dropped days.
	Archived Archived `json:"archived,omitzero"`
}

// extent is what there is of some times.
type extent struct {
	Coverage []plan.Coverage `json:"coverage,omitempty"`
	Earliest int64           `json:"earliest"`
}

// View is a tenant's samples in this node's shard, at one moment and under one map.
type View struct {
	node    *Node
	id      uint64
	tenant  string
	placed  *placement.Map
	excess  placement.Set // see directory.Excess
	from    api.Source
	storage Storage
	users   int // guarded by node.mu

	mu     sync.Mutex
	ends   []func() // run in reverse order when the last user leaves
	pagers []*pager // by number, less one
}

// open takes a view under a version of the map. The caller releases it.
func (n *Node) open(ctx context.Context, version uint64, o opening) (*View, opened, error) {
	replica := n.options.Replica
	if replica.Health().Damaged && !o.Tolerate {
		return nil, opened{}, errDamaged
	}
	lag, err := n.catchUp(ctx, version, o.Stale)
	if err != nil {
		return nil, opened{}, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	// What is yet to be erased now includes all that the snapshot has in excess.
	placed := n.options.Directory.Logged()
	excess := n.options.Directory.Excess(placed)
	id, changes := replica.Tenant(o.Tenant)
	reply := opened{Lag: lag, Health: replica.Health(), Since: math.MinInt64, Dialect: true, Resamples: true}
	reply.Moment = moment{Origin: n.origin + uint64(id), Version: version, Mark: changes.Mark()}
	if list := n.options.Gaps.List(); list.Version() != o.Gaps {
		reply.Gaps = list.Since(o.Tenant)
	}
	from, release, err := replica.Snapshot(ctx, id)
	if err != nil {
		return nil, opened{}, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	// The comparison follows the snapshot: a newer map may have erased samples before it.
	if placed.Version != version || n.options.Directory.Logged().Version != version {
		release()
		return nil, opened{}, call.ErrOtherMap
	}
	if catalog := n.options.Catalog; catalog != nil { // It follows the snapshot too: a day is listed before it is dropped.
		reply.Archived = catalog.Archived(o.Tenant)
	}
	if o.Known.sameOrigin(reply.Moment) {
		reply.Since = changes.Since(o.Known.Mark)
	}
	v := &View{node: n, tenant: o.Tenant, placed: placed, excess: excess, from: from, storage: from.Queryable.(Storage), users: 1}
	v.ends = []func(){release}
	n.mu.Lock()
	n.lastView++
	v.id = n.lastView
	n.views[v.id] = v
	n.mu.Unlock()
	reply.ID = v.id
	if o.Times != nil {
		if reply.Extent, err = v.extent(ctx, *o.Times); err != nil {
			v.release()
			return nil, opened{}, err
		}
	}
	return v, reply, nil
}

func (v *View) extent(ctx context.Context, t times) (_ extent, err error) {
	defer v.node.guard(&err)
	return v.views(ctx, nil).querier(nil, t).extent(nil)
}

// catchUp passes the barrier, and has the shard log a version that it lacks.
func (n *Node) catchUp(ctx context.Context, version uint64, stale time.Duration) (lag time.Duration, err error) {
	o := &n.options
	lag, err = o.Replica.Barrier(ctx, stale)
	if err != nil || o.Directory.Logged().Version >= version {
		return lag, err
	}
	if err := o.Caller.Bring(ctx, o.Directory.Shard()); err != nil {
		return 0, err
	}
	return o.Replica.Barrier(ctx, 0)
}

// serveView holds a view for another node, and answers its pings, until that node ends the call.
func (n *Node) serveView(ctx context.Context, c *call.Call) error {
	var o opening
	if err := json.Unmarshal(c.Body, &o); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	v, reply, err := n.open(ctx, c.Version, o)
	if err != nil {
		return err
	}
	defer v.release()
	frame, err := json.Marshal(reply)
	for ; err == nil; frame = nil {
		if err = c.Send(frame); err == nil {
			waiting, cancel := context.WithTimeout(ctx, abandonedAfter)
			_, err = c.Receive(waiting)
			cancel()
		}
	}
	return err
}

func (v *View) release() {
	n := v.node
	n.mu.Lock()
	v.users--
	last := v.users == 0
	if last {
		delete(n.views, v.id)
	}
	n.mu.Unlock()
	if last {
		for _, end := range slices.Backward(v.ends) {
			end()
		}
	}
}

func (v *View) atEnd(end func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ends = append(v.ends, end)
}

// share is some slots of a view, of which the samples up to a time count.
type share struct {
	slots *placement.Set // nil: no series is hidden
	maxt  int64
}

// shares divides the wanted slots by how far they are read; nil wants all. A shard has samples that
// its map does not give it only in the slots that it has yet to erase.
func (v *View) shares(wanted *placement.Set, t times) []share {
	shard := v.node.options.Directory.Shard()
	var all, whole placement.Set
	var cut []share
	for _, h := range v.placed.Gives(shard) {
		all = all.Union(h.Slots)
		if wanted != nil {
			h.Slots = h.Slots.Intersect(*wanted)
		}
		switch {
		case h.Before > t.Max || h.Before == placement.Unbounded || h.Slots.Intersect(v.excess).Empty():
			whole = whole.Union(h.Slots)
		case h.Before > t.Min:
			cut = append(cut, share{&h.Slots, h.Before - 1})
		}
	}
	switch {
	case whole.Empty():
		return cut
	case whole == all.Union(v.excess):
		return []share{{nil, t.Max}}
	}
	return append(cut, share{&whole, t.Max})
}

// keep returns the filter of a share for one goroutine, or nil.
func (v *View) keep(s share) func(labels.Labels) bool {
	if s.slots == nil {
		return nil
	}
	hasher := v.placed.Hasher(v.tenant)
	return func(ls labels.Labels) bool { return s.slots.Has(hasher.Labels(ls)) }
}

// views returns this view together with those of other shards, which a coordinator holds.
func (v *View) views(ctx context.Context, pull []Ref) *Views {
	own := &handle{Ref: Ref{Shard: v.node.options.Directory.Shard(), ID: v.id}, local: v}
	views := &Views{Map: v.placed, Tenant: v.tenant, node: v.node, fixed: true, handles: map[placement.Number]*handle{own.Shard: own}}
	views.ctx, views.fail = context.WithCancelCause(context.WithoutCancel(ctx))
	for _, ref := range pull {
		views.handles[ref.Shard] = &handle{Ref: ref}
	}
	v.atEnd(views.close)
	return views
}

// Source returns the samples of a task's slots: those of this view, and those that it pulls.
func (v *View) Source(ctx context.Context, task Task) query.Columnar {
	return evaluated{v.views(ctx, task.Pull), &task.Slots}
}

// evaluated is what an evaluator reads.
type evaluated struct {
	views *Views
	slots *placement.Set
}

// Querier implements storage.Queryable.
func (e evaluated) Querier(mint, maxt int64) (storage.Querier, error) {
	return newSeriesQuerier(e.views, e.slots, times{mint, maxt}), nil
}

// Columns implements query.Columnar.
func (e evaluated) Columns(mint, maxt int64) (exec.Querier, error) {
	t := times{mint, maxt}
	if handles, err := e.views.present(t, e.slots); err == nil && len(handles) == 1 && handles[0].local != nil {
		if shares := handles[0].local.shares(e.slots, t); len(shares) == 1 && shares[0].slots == nil {
			return handles[0].local.storage.Columns(mint, maxt)
		}
	}
	return e.views.querier(e.slots, t), nil
}
