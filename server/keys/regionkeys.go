package keys

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/antientropy"
	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region/homes"
	"github.com/varve-db/varve/region/recall"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/part"
)

// promoteMax bounds a promotion, with the search for its shard's leader.
const promoteMax = 30 * time.Second

// regionKeysPart serves the keyspaces with regions. Without a link it only reads those that a backup has brought.
func (v *values) regionKeysPart() (*homes.Service, part.Part) {
	n := v.node
	link := v.regions.Link
	conflicts := homes.NewConflicts(n.Now)
	store := crdt.New(v.transactions, crdt.Options{
		Family: keyspace.Regional, Now: n.Now, Units: v.units, Conflict: conflicts.Note, Memory: v.node.Memory.Use("keyspaces"),
	})
	o := homes.Options{
		Link: link, Store: store, Policies: v.policies, Units: v.units, Group: v.own, Conflicts: conflicts,
		Memory: v.node.Memory.Use("keyspaces"), Log: n.Log, CopyTag: v.regions.SoleCopyTag,
	}
	if v.cluster != nil {
		shards := v.cluster.Member.Shards()
		o.Shards = &homes.Shards{Directory: shards.Directory, Client: shards.Client, Server: shards.Server}
	}
	service := homes.New(o)
	v.regions.Board.Report(service.Report)
	promote := func(ctx *fasthttp.RequestCtx) { v.promote(ctx, service) }
	route := front.NodeAdmin.On("POST", "/api/v1/admin/regions/promote", promote).Accepting("keyspace prefix force").OnShard1()
	p := part.Part{Name: "keys of regions", Routes: []api.Route{route.At(api.AtLeader)}}
	if link == nil {
		return service, p
	}
	site := antientropy.New(store, service.Network(), antientropy.Options{
		Name: link.Name(), Now: n.Now, Believed: v.clock.Now, Logger: n.Log, ScrubRate: int64(v.node.Config.Storage.ScrubRate),
	})
	quorum := antientropy.NewQuorum(site, store)
	service.Connect(site, quorum)
	p.Close = part.Infallible(quorum.Close)
	n.Registry.MustRegister(site, service)
	p.Jobs = []part.Job{{Name: p.Name, Run: service.Lead}}
	return service, p
}

// recallParts takes the declarations back after the loss of a disk. A node without a region has no such part.
func (v *values) recallParts(
	spaces *keyspaces.Service, regions *homes.Service, handler *part.Circle[kvapi.Handler],
) (*recall.Service, part.List) {
	if v.regions.Link == nil {
		return nil, nil
	}
	s := recall.Open(recall.Options{
		Link: v.regions.Link, Own: v.store.Own, Rows: v.transactions, Policies: v.policies, CopyTag: v.regions.SoleCopyTag,
		Group: v.group, InFirstShard: v.cluster.member().InFirstShard, Serves: spaces.ServesLocally,
		Declare: func(ctx context.Context, name string, p policy.Policy) error {
			return handler.Get().Redeclare(homes.Recalled(ctx), name, p)
		},
		Released: spaces.FollowDatabases, DeclaredAt: regions.DeclaredAt,
		Now: v.node.Now, Log: v.node.Log,
	})
	v.regions.Board.Report(s.Report)
	return s, part.List{{Name: "declarations of regions", Jobs: []part.Job{{Name: "declarations of regions", Run: s.Run}}}}
}

// promote makes this region the home of a keyspace, or of one of its rules.
func (v *values) promote(request *fasthttp.RequestCtx, service *homes.Service) {
	args := request.QueryArgs()
	name, prefix := string(args.Peek("keyspace")), string(args.Peek("prefix"))
	force, err := strconv.ParseBool(string(args.Peek("force")))
	if err != nil && args.Has("force") {
		front.FailAPI(request, front.KindBadData, "force is neither true nor false")
		return
	}
	if p, _, damage := v.policies.Get(name); damage == nil && len(p.Regions) == 0 {
		front.FailAPICode(request, fasthttp.StatusNotFound, "not_found", "no keyspace with regions has the name "+strconv.Quote(name))
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), promoteMax)
	defer cancel()
	switch err := service.Promote(ctx, name, prefix, force); {
	case err == nil:
		front.SucceedAPI(request, map[string]string{"keyspace": name, "rule": prefix, "home": v.regions.Link.Name()})
	case errors.Is(err, record.ErrConflict):
		front.FailAPICode(request, fasthttp.StatusConflict, "conflict", err.Error())
	case errors.Is(err, crdt.ErrUnsupported):
		front.FailAPI(request, front.KindBadData, err.Error())
	default:
		front.FailAPI(request, front.KindUnavailable, err.Error())
	}
}

// mayKeep reports whether this region may keep the name of a key, as in its list of hot keys.
func (v *values) mayKeep(name string, key []byte) bool {
	p, _, damage := v.policies.Get(name)
	link := v.regions.Link
	if link == nil {
		return true
	}
	return damage == nil && (len(p.Regions) == 0 || slices.Contains(p.RuleFor(key).Regions, link.Name()))
}
