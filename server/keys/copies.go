package keys

import (
	"context"
	"errors"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/quorum"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/region/homes"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
)

// singleSite is the name under which a single node holds copies.
const singleSite = "single"

// copiesPart serves the keyspaces with copies. They need no log, so it starts early.
func (v *values) copiesPart(regions *homes.Service, handler *part.Circle[kvapi.Handler]) (*quorum.Service, part.Part) {
	n := v.node
	o := quorum.Options{
		Name: singleSite, ID: strconv.FormatUint(uint64(v.store.Origin), 10), Policies: v.policies,
		ScrubRate: signed(v.node.Config.Storage.ScrubRate), Believed: v.clock.Now, Now: n.Now, Random: n.Random, Log: n.Log,
		Memory: v.node.Memory.Use("keyspaces"), Transactions: v.transactions,
	}
	c := v.cluster.member()
	if c != nil {
		o.Name = c.Name()
		o.ID = strconv.FormatUint(c.ID(), 10)
		o.CopyTag = v.regions.CopyTag
		o.Cluster = v.copiesCluster(handler)
	}
	s := quorum.New(v.store.Own, o)
	if c != nil {
		s.Handle(c.Shards().Server)
		c.KeepStoreWhile(s.HasRows)
	}
	n.Registry.MustRegister(s)
	repairs := v.repairHandler(s, regions)
	return s, part.Part{
		Name: "copies", EarlyJobs: []part.Job{{Name: "copies", Run: s.Maintain}}, Close: part.Infallible(s.Close),
		Routes: []api.Route{
			front.NodeStatus.On("GET", "/kv/repair/{name}", repairs),
			front.NodeAdmin.On("POST", "/kv/repair/{name}", repairs),
			front.NodeAdmin.On("DELETE", "/kv/repair/{name}", repairs).At(api.AtLeader),
		},
	}
}

func (v *values) copiesCluster(handler *part.Circle[kvapi.Handler]) *quorum.Cluster {
	c := v.cluster.member()
	return &quorum.Cluster{
		Shard: c.Shards().Shard(), Group: v.own, Client: c.Shards().Client, Heard: c.Heard, Map: c.Shards().Newest,
		Fenced: c.Shards().Fenced, Restored: v.losses.Covers,
		Settled: func() bool {
			replaced, _ := c.Replaced()
			return replaced == ""
		},
		Store: func(ctx context.Context, name string, p policy.Policy) error {
			return handler.Get().Records().CopyPolicy(ctx, record.NewKeyspace([]byte(name)), &p)
		},
		Spread: func(ctx context.Context, name string) {
			_ = v.placer.Settle(ctx, record.NewKeyspace([]byte(name))) // The shards also fetch the policies at intervals.
		},
	}
}

func (v *values) repairHandler(s *quorum.Service, regions *homes.Service) fasthttp.RequestHandler {
	return func(request *fasthttp.RequestCtx) {
		name, _ := request.UserValue("name").(string)
		ctx, cancel := context.WithTimeout(context.Background(), promoteMax)
		defer cancel()
		var k quorum.Keyspace
		p, _, err := v.policies.Get(name)
		switch {
		case request.IsDelete():
			err = s.Discard(ctx, name)
		case len(p.Regions) > 0:
			k, err = regions.Repair(ctx, name, request.IsPost())
		case err == nil && request.IsPost():
			k, err = s.Repair(ctx, name)
		case err == nil:
			k, err = s.Keyspace(ctx, name)
		}
		switch {
		case errors.Is(err, quorum.ErrNoCopies):
			front.FailAPICode(request, fasthttp.StatusNotFound, front.KindBadData, err.Error())
		case errors.Is(err, record.ErrConflict), errors.Is(err, crdt.ErrUnsupported):
			front.FailAPICode(request, fasthttp.StatusConflict, "conflict", err.Error())
		case err != nil:
			front.ComeAgain(request, err.Error())
		case request.IsDelete():
			request.SetStatusCode(fasthttp.StatusNoContent)
		default:
			front.SucceedAPI(request, k)
		}
	}
}
