package server

import (
	"context"
	"net/http"
	"time"

	"github.com/valyala/fasthttp"

	topicsapi "github.com/varve-db/varve/door/topics"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/model/pubsub"
	"github.com/varve-db/varve/model/space"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/member"
)

// readersLook is how often a node looks whether its waiting readers have left. Each look costs
// two system calls for each reader, and there may be thousands.
const readersLook = 500 * time.Millisecond

// batchesShare is the part of the requests' memory that readers may hold in whole batches.
const batchesShare = 4

// attachTopics adds topics to the parts of a node.
func (v *values) attachTopics(_ context.Context, p *parts) error {
	memory := v.memory.Use("topics")
	broker := pubsub.New(v.topicsEngine, pubsub.Options{
		Memory: memory, BatchesBytesMax: v.memory.Limit() / batchesShare,
		Restored: v.origin.Time(),
	})
	door := topicsapi.New(broker, v.streams, topicsapi.Options{
		MessageBytesMax: int(v.config.Topics.MessageBytesMax), Memory: memory, Relay: v.common.relayToLeader(), OldNodes: v.common.hasOldNodes,
		Watch: watch.New(watch.Options{Every: readersLook}).Conn, Log: v.node.log, Registerer: v.node.registry,
	})
	for _, r := range door.Routes() {
		one := route{methods: []string{r.Method}, path: r.Path, handle: r.Handle, scope: auth.Read, shared: true, accepts: strict.Parameters(r.Parameters)}
		if !r.Relays {
			one.handle = v.lead(r.Handle)
		}
		if !r.Settles {
			one.handle = v.guardTopics(one.handle)
		}
		if r.Writes {
			one.scope, one.consumes = auth.Write, r.Reads
		}
		if r.Method == fasthttp.MethodGet || r.Method == fasthttp.MethodDelete {
			one.bodyBytesMax = bodyless
		}
		p.routes = append(p.routes, one)
	}
	leave := p.leave
	p.leave = func(ctx context.Context) {
		leave(ctx)
		door.Stop() // long polls would hold up the stop
	}
	return nil
}

// guardTopics applies the rates of the topics' database. A refused request has done nothing.
func (v *values) guardTopics(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		v.serveWithinRate(ctx, space.Name(v.redis.service.TopicsDatabase()), handle)
	}
}

func (v *values) topicsEngine(ctx context.Context) (pubsub.Engine, error) {
	term, err := v.redis.service.Term(ctx)
	if err != nil {
		return pubsub.Engine{}, err
	}
	return pubsub.Engine{Server: term.Server, Set: term.Set, Database: term.TopicsDatabase}, nil
}

// relayToLeader returns nil for a node that is alone.
func (c *clustered) relayToLeader() func(context.Context, *fasthttp.RequestCtx) (*http.Response, error) {
	if c == nil {
		return nil
	}
	return func(ctx context.Context, request *fasthttp.RequestCtx) (*http.Response, error) {
		who := callerOf(request).identity
		return c.Fetch(ctx, request, request.UserValue(passedKey{}) != nil, member.Caller{User: who.Name, Scopes: uint32(who.Scopes)})
	}
}
