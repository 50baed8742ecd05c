package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	queryapi "github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/relay"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
)

// member returns nil on a single node, whose Group and Keyspaces always lead.
func (c *clustered) member() *member.Member {
	if c == nil {
		return nil
	}
	return c.Member
}

// newRelay returns a member's way to the routes of other nodes.
func newRelay(n *Node, m *member.Member, shared *memory.Budget) *relay.Relay {
	limits := n.Config().HTTP
	return relay.New(relay.Options{
		Leaders: m.Shards().Leaders, Dial: m.Dial(), Caller: front.ForwardedCaller, Unavailable: front.ComeAgain,
		Watch:  watch.New(watch.Options{Every: front.ReadersLook}).Conn,
		Bodies: shared.Use("bodies"), Streams: sse.New(sse.Options{Permit: n.access.PermitStream}),
		ReadTimeout: limits.ReadTimeout, WriteTimeout: limits.WriteTimeout, RetryAfter: front.RetryAfter,
	})
}

func (c *clustered) relayPart() part.Part {
	if c == nil {
		return part.Part{Name: "relay"}
	}
	return part.Part{Name: "relay", Drain: c.relay.Drain, Cancel: c.relay.Close, Close: part.Infallible(c.relay.Close)}
}

// ofThisNode has routes say that they leave out the samples of other shards.
func (c *clustered) ofThisNode(routes []api.Route) []api.Route {
	for i, r := range routes {
		routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
			if r.Handle(ctx); c.directory().Sharded() {
				text := fmt.Sprintf("this covers only the node %s, which has the samples of shard %d", c.Name(), c.Shards().Shard())
				ctx.Response.Header.Set("Varve-Warning", text)
			}
		}
	}
	return routes
}

// place returns a handler that serves a route on the node that the route names. The log owns its data.
func (c *clustered) place(log uint16, r api.Route) fasthttp.RequestHandler {
	if hereIf := r.HereIf; hereIf != nil {
		r.HereIf = nil
		placed := c.place(log, r)
		return func(ctx *fasthttp.RequestCtx) {
			if hereIf(ctx) {
				r.Handle(ctx)
			} else {
				placed(ctx)
			}
		}
	}
	atLeader := c.lead(log, r.Handle)
	unlessAtLeader := func(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
		if r.AtLeaderIf == nil {
			return handle
		}
		return func(ctx *fasthttp.RequestCtx) {
			if r.AtLeaderIf(ctx) {
				atLeader(ctx)
			} else {
				handle(ctx)
			}
		}
	}
	// A barrier may change what AtLeaderIf says, so it is asked before and after one.
	here := unlessAtLeader(r.Handle)
	switch {
	case r.Runs == api.AtLeader:
		return atLeader
	case r.Runs == api.HereAfterBarrier:
		return unlessAtLeader(c.read(log, here))
	case r.Runs == api.AfterBarrier && log == join.GroupSamples:
		return unlessAtLeader(c.read(log, c.soundSamples(here)))
	case r.Runs == api.AfterBarrier:
		return unlessAtLeader(c.soundKeys(log, c.read(log, here)))
	}
	return here
}

// lead has the leader of a group serve a route.
func (c *clustered) lead(group uint16, handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		c.relay.AtLeader(ctx, c.Group(group), group == join.GroupSamples, handle)
	}
}

// staleHeader tells how old an answer may be.
const staleHeader = api.HeaderStale

// read has a route answer with everything that was acknowledged anywhere, or, where that
// cannot be had, with what is here if the request takes that.
func (c *clustered) read(group uint16, handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		allowed, wrong := c.staleAllowed(ctx)
		err := lead.ErrNoLeader
		// A node that knows that it has no leader does not make a stale read wait for one.
		if allowed == 0 || !c.Leaderless(group) || c.Age(group) > allowed {
			err = c.Barrier(context.Background(), group)
		}
		switch age := c.Age(group); {
		case err == nil:
		case wrong != nil:
			front.FailAPI(ctx, front.KindBadData, "stale: "+wrong.Error())
			return
		case age > allowed:
			front.ComeAgain(ctx, err.Error()+"; "+member.TooOld(age, allowed))
			return
		default:
			cause := lead.ErrNoLeader
			if errors.Is(err, member.ErrBehind) {
				cause = member.ErrBehind
			}
			noteStale(ctx, cause, age)
		}
		if who := front.CallerOf(ctx); who != nil && who.Tenant == nil { // The barrier may have brought a new tenant.
			who.Tenant, _ = c.node.access.Tenants.Load().Find(who.Name)
		}
		handle(ctx)
	}
}

// noteStale has an answer say how old it may be.
func noteStale(ctx *fasthttp.RequestCtx, cause error, age time.Duration) {
	age = member.WholeSeconds(age)
	ctx.SetUserValue(queryapi.Note{}, fmt.Errorf("%w: this answer may lack what came in the last %s", cause, age))
	ctx.Response.Header.Set(staleHeader, age.String())
}

// staleAllowed returns how old an answer to a request may be.
func (c *clustered) staleAllowed(ctx *fasthttp.RequestCtx) (time.Duration, error) {
	said := ctx.QueryArgs().Peek("stale")
	if len(said) == 0 {
		return c.node.config.Load().Cluster.StaleReads, nil
	}
	d, err := model.ParseDuration(string(said))
	return time.Duration(d), err
}

// deletionWait is how long a read at a follower waits for a deletion.
const deletionWait = time.Second

var errDeleting = errors.New("this node is still carrying out a deletion, so its answer may have deleted samples")

// deletedHere returns nil unless the leader may have responded to a deletion that this node has yet to carry out.
// It follows a barrier.
func (c *clustered) deletedHere(ctx context.Context) error {
	r := c.Replica()
	if !r.Deletions().Busy || c.Group(join.GroupSamples).View().Address == "" || r.AwaitDeletions(ctx, deletionWait) {
		return nil
	}
	return errDeleting
}

// soundSamples has another replica answer a read of samples that meets damage here.
func (c *clustered) soundSamples(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		if err := c.deletedHere(context.Background()); err != nil {
			ctx.SetUserValue(queryapi.Note{}, err)
		}
		if err := c.ReadSound(ctx, front.Forwarded(ctx), c.relay, handle); err != nil {
			ctx.SetConnectionClose() // the body may not have been read
			front.ComeAgain(ctx, err.Error())
		}
	}
}

// soundKeys has the leader answer a read that this node cannot because its keys await a repair.
func (c *clustered) soundKeys(log uint16, here fasthttp.RequestHandler) fasthttp.RequestHandler {
	atLeader := c.lead(log, here)
	passes := func() bool { return c.KeysDamaged() && c.Group(log).View().Address != "" }
	return func(ctx *fasthttp.RequestCtx) {
		switch {
		case front.Forwarded(ctx):
			here(ctx)
			if ctx.Response.IsBodyStream() { // the node between would hold all of it in memory
				ctx.Response.Reset()
				front.ComeAgain(ctx, "this node's copy of the keys needs a repair, and the response is too large to pass on: "+
					"try again or use another node")
			}
		case ctx.IsGet() || ctx.IsHead():
			here(ctx)
			if ctx.Response.StatusCode() == fasthttp.StatusServiceUnavailable && passes() {
				ctx.Response.Reset()
				atLeader(ctx)
			}
		case passes(): // a body can be read only once
			atLeader(ctx)
		default:
			here(ctx)
		}
	}
}
