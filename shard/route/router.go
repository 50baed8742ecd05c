package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// ErrRetry means that a shard has not confirmed its samples, and that sending them again may succeed.
var ErrRetry = errors.New("send the samples again")

var errOtherLayout = errors.New("has just got another layout")

const (
	// otherMapWait is how long a write follows maps that keep changing.
	otherMapWait = 4 * time.Second
	// A write that meets another version, but learns of no newer map, pauses ever longer.
	pauseMin, pauseMax = time.Millisecond, 100 * time.Millisecond
)

// Directory is a node's knowledge of the map; see directory.Directory.
type Directory interface {
	Shard() placement.Number
	Logged() *placement.Map
	Newest() *placement.Map
	Changed() <-chan struct{}
	FirstAway() bool
}

// Caller calls the leader of a shard; see call.Client.
type Caller interface {
	Leader(ctx context.Context, shard placement.Number, r call.Request) ([]byte, error)
}

// Store is the node's own database; see tsdb.DB.
type Store interface {
	AppendAt(ctx context.Context, version uint64, tenant series.TenantID, b *series.Batch) (series.Outcome, error)
	Recognize(series.TenantID) series.Known
}

// Ingest is the node's memory for writes; see ingest.Handler.
type Ingest interface {
	HoldParts(n int64) (release func())
	AdmitPart(ctx context.Context, n int64) (release func(), err error)
}

// Options connect a Router to its node.
type Options struct {
	Node      string // its name
	Directory Directory
	Caller    Caller
	Group     lead.Group // the log of the shard's samples
	Store     Store
	Counts    Counts
	Tenants   *tenant.Registry
	NewCutter func() Cutter
	Log       *slog.Logger
}

// Router is one node's way to all shards for writes.
type Router struct {
	deciding *semaphore.Weighted // see PauseTenants

	options Options
	ingest  Ingest
	writes  sync.Pool // *write
	landed  sync.Pool // *landing
	limits  limits
	totals  totals
}

// New returns a router, which takes over the registration of tenants.
func New(o Options) *Router {
	r := &Router{options: o, deciding: semaphore.NewWeighted(decidingMax)}
	r.writes.New = func() any { return &write{cutter: o.NewCutter()} }
	r.landed.New = func() any { return &landing{cutter: o.NewCutter()} }
	o.Tenants.SetDelegate(r.register)
	return r
}

// single reports whether this node's shard has all samples under m.
func (r *Router) single(m *placement.Map) bool {
	return r.options.Directory.Shard() == placement.First && m.Single()
}

// direct reports whether this node stores all samples itself under m. A cluster that has never grown
// has no map by which a follower could call its leader.
func (r *Router) direct(m *placement.Map) bool {
	return r.single(m) && (m.Revision == 0 || r.options.Group.View().Here)
}

// Append stores a batch of a local tenant. The outcome counts what the shards have confirmed, also
// with an error. The batch is changed.
func (r *Router) Append(ctx context.Context, id series.TenantID, b *series.Batch) (outcome series.Outcome, err error) {
	m := r.options.Directory.Newest()
	if r.direct(m) {
		if outcome, err = r.store(ctx, m.Version, id, b); !errors.Is(err, tsdb.ErrOtherMap) {
			return outcome, err
		}
	}
	t := r.options.Tenants.ByID(id)
	if t == nil {
		return outcome, fmt.Errorf("route samples: no tenant has the number %d", id)
	}
	b.Spell() // which leaves the local epoch: its flush must not wait for other shards
	w := r.begin(t.Name, formRows)
	defer r.end(w)
	w.head.source = b.Source
	w.head.check = b.Check
	w.addBatch(b)
	err = r.deliver(ctx, w)
	// Nobody repeats a scrape or a rule. A tenant had one owner before its layout changed, which has stored nothing.
	if errors.Is(err, errOtherLayout) {
		w.hashBy(r.options.Directory.Newest())
		w.addBatch(b)
		err = r.deliver(ctx, w)
	}
	sum, refused := w.sum()
	sum.Refused = inOrder(refused, b)
	outcome.Merge(sum)
	return outcome, err
}

// store appends to the local database, and counts the result for the tenant.
func (r *Router) store(ctx context.Context, version uint64, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	r.followOwners()
	outcome, err := r.options.Store.AppendAt(ctx, version, id, b)
	if t := r.options.Tenants.ByID(id); t != nil {
		t.Usage.Note(&outcome)
	}
	return outcome, err
}

// deliver sends each piece of w to its owner.
//
//  1. Cut the pieces into one part for each shard, by the newest map.
//  2. Send all parts at once. A shard stores its part only under that map's version.
//  3. Keep the pieces of the shards that have another version. Their response has brought its map.
//  4. Repeat with these pieces. What a shard has confirmed is not sent again, so counts stay exact.
func (r *Router) deliver(ctx context.Context, w *write) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	until := time.Now().Add(otherMapWait)
	for pause := pauseMin; ; pause = min(2*pause, pauseMax) {
		m := r.options.Directory.Newest()
		if !m.Layout(w.head.tenant).Equal(w.layout) { // A leader checks only the slots of series that are new to it.
			return fmt.Errorf("the tenant %q %w: %w", w.head.tenant, errOtherLayout, ErrRetry)
		}
		release := r.ingest.HoldParts(w.cut(m))
		r.sendAll(ctx, m.Version, w)
		release()
		again, err := w.settle(m)
		switch {
		case err != nil || again == nil:
			return err
		case time.Now().After(until):
			return again.failure()
		case r.options.Directory.Newest().Version == m.Version && !sleep.For(ctx, pause):
			return again.failure()
		}
	}
}

func (r *Router) sendAll(ctx context.Context, version uint64, w *write) {
	var others sync.WaitGroup
	var last *part
	for i := range w.parts {
		if len(w.parts[i].plain) == 0 {
			continue
		}
		if p := last; p != nil {
			others.Go(func() { p.outcome, p.err = r.send(ctx, version, w, p) })
		}
		last = &w.parts[i]
	}
	if last != nil {
		last.outcome, last.err = r.send(ctx, version, w, last)
	}
	others.Wait()
}

// send has a shard's leader store a part. This node's own part is neither compressed nor sent.
func (r *Router) send(ctx context.Context, version uint64, w *write, p *part) (series.Outcome, error) {
	d := r.options.Directory
	if p.shard == d.Shard() && d.Logged().Version == version && r.options.Group.View().Here {
		outcome, err := r.land(ctx, version, w.head, p.plain, false)
		if !errors.Is(err, call.ErrNotLeader) && !errors.Is(err, call.ErrUnavailable) {
			return outcome, err
		}
	}
	return r.call(ctx, version, w.head, p)
}

// call sends a part to the leader of its shard.
func (r *Router) call(ctx context.Context, version uint64, h head, p *part) (series.Outcome, error) {
	p.packed = appendPart(p.packed[:0], h, p.plain)
	reply, err := methodWrite.Ask(ctx, call.Under(version, r.options.Caller.Leader), p.shard, p.packed)
	if h.check != series.CheckNone && lacksChecks(err) {
		h.check = series.CheckNone
		return r.call(ctx, version, h, p)
	}
	return reply.outcome(), err
}
