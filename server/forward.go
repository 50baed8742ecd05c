package server

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
)

// begin marks an empty store as begun by a release that forwards, and keeps an agent from any other store.
// It runs before anything else reads or writes the store.
func (b *base) begin() error {
	it, err := b.store.Scan(nil, nil)
	if err != nil {
		return err
	}
	empty := !it.SeekGE(nil) && it.Err() == nil
	if err := it.Close(); err != nil && !errors.Is(err, kv.ErrCorrupt) {
		return err
	}
	if empty {
		if err := backup.NoteBirth(b.store, b.node.options.Now()); err != nil {
			return err
		}
		return member.WriteBeginning(b.store, &member.Beginning{Agent: b.config.Scrape.Forward.Agent})
	}
	if !b.config.Scrape.Forward.Agent {
		return nil
	}
	began, err := member.ReadBeginning(b.store)
	if err == nil && (began == nil || !began.Agent) {
		err = fmt.Errorf("%s was not begun with --agent, or was served without it, and an agent's retention would delete its history: "+
			"give the agent an empty folder, or leave out --agent", b.config.Storage.Path)
	}
	return err
}

// noteBeginning tells the node's settings who began the open store. A store that is served as a
// database stops being an agent's.
func (b *base) noteBeginning() error {
	began, err := member.ReadBeginning(b.store)
	if err != nil { // Damage must not stop a start.
		b.node.log.Error("the store counts as begun by an earlier release, and forwards only with the section forward", "error", err)
	}
	b.node.config.earlier.Store(began == nil)
	if began != nil && began.Agent && !b.config.Scrape.Forward.Agent {
		return member.WriteBeginning(b.store, new(member.Beginning))
	}
	return nil
}

// holdLog returns tsdb.Options.LogHold. The log stays whole until the forwarder is there.
func holdLog(forwarder *part.Circle[forward.Forwarder]) func() uint64 {
	return func() uint64 {
		if !forwarder.Closed() {
			return 0
		}
		return forwarder.Get().Hold()
	}
}

// newForwarder returns what sends samples to the destinations of remote_write, and to the peers if there are any.
func newForwarder(b *base, peers *samples.Service) (f *forward.Forwarder) {
	n := b.node
	o := forward.Options{
		Group: b.group, ID: b.storeID, Origin: uint64(b.origin), Metadata: b.db.Metadata,
		TenantName: b.tenantName,
		Tenants: func() (all []series.TenantID) {
			for _, t := range b.known.List() {
				all = append(all, t.ID)
			}
			return all
		},
		UserAgent: "Varve/" + n.options.Build.Version, HTTP: n.options.clientOptions(),
		Now: n.options.Now, Log: n.log, Registerer: n.registry, EndEpoch: b.db.Flush, Pool: n.resources.Pool,
		CreateFile: func() (forward.File, error) {
			return spill.Folder(filepath.Join(b.config.Storage.Path, keys.SpillFolder)).Create()
		},
	}
	if peers != nil {
		o.Regions = peers
	}
	if c := b.common; c == nil {
		f = forward.New(b.db.OwnLog(), b.rows, o)
	} else {
		o.Cluster = forwardCluster{c}
		o.Problem = func(text string) { c.SetProblem(member.ProblemForward, text) }
		f = forward.New(c.Replica().Tail(), b.rows, o)
		c.Replica().HoldLog(f.Hold)
		c.serveForwarding(f)
	}
	b.node.applyForwarding(f, b.config)
	return f
}

func (n *Node) applyForwarding(f *forward.Forwarder, c config.Config) {
	_, disk := n.options.Disk(c.Storage.Path)
	f.Apply(c.Forwarding(uint64(disk)))
}

func forwardPart(b *base, f *forward.Forwarder) part.Part {
	tell := func(ctx *fasthttp.RequestCtx) { b.tellForwarding(ctx, f) }
	return part.Part{
		Name: "forward", EarlyJobs: []part.Job{{Name: "forward", Run: f.Run}},
		Routes: []api.Route{front.NodeStatus.On("GET", "/api/v1/status/forward", tell).At(api.AtLeader)},
		Reload: func(c config.Config) error {
			b.node.applyForwarding(f, c)
			return nil
		},
	}
}

// refuseOwn keeps samples from going round: the routes refuse what this store has forwarded.
func (b *base) refuseOwn(routes []api.Route) {
	for i, r := range routes {
		routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
			if by := ctx.Request.Header.Peek(forward.HeaderForwardedBy); len(by) > 0 && string(by) == b.storeID() {
				ctx.SetConnectionClose() // The body is not read.
				front.FailText(ctx, fasthttp.StatusLoopDetected, "this store has forwarded these samples itself: its remote_write points at it")
				return
			}
			r.Handle(ctx)
		}
	}
}

// forwardStatus lists each destination once for each shard.
type forwardStatus struct {
	Destinations []forward.Status `json:"destinations"`
	Warnings     []string         `json:"warnings"`
}

func (b *base) tellForwarding(ctx *fasthttp.RequestCtx, f *forward.Forwarder) {
	s := forwardStatus{Destinations: append([]forward.Status{}, b.common.withShard(f.Status())...), Warnings: []string{}}
	s.Warnings = append(s.Warnings, b.node.Config().ForwardWarnings()...)
	for _, other := range methodForwardStatus.AskOthers(b.common.calls(), shardCallMax, struct{}{}) {
		s.Destinations = append(s.Destinations, other.Reply...)
		if other.Err != nil && len(b.node.Config().Forwarding(0).Destinations) > 0 { // All shards have the same ones.
			s.Warnings = append(s.Warnings, fmt.Sprintf("The destinations of shard %d are not known: %v", other.From, other.Err))
		}
	}
	front.SucceedAPI(ctx, s)
}
