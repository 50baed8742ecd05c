package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/keys/quorum"
	"github.com/varve-db/varve/region/catchup"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tenant"
)

// circles are the parts that something needs on which they stand themselves.
type circles struct {
	forwarder part.Circle[forward.Forwarder]
	catchUp   part.Circle[catchup.Service] // It stays open without a region.
	ruler     part.Circle[ruling]
}

// assembleStorage opens the store and lists the parts of a node, bottom-up. It also decides which
// log owns the requests of each part.
func assembleStorage(ctx context.Context, n *Node) (part.List, error) {
	later := new(circles)
	reloads := autoReloadParts(n)
	b, err := openBase(ctx, n, holdLog(&later.forwarder))
	if err != nil {
		return nil, err
	}
	s := assembleSamples(ctx, b, later)
	k, err := assembleKeys(ctx, b, s.believed)
	if b.config.Scrape.Forward.Agent {
		k.All = k.All.WithoutRoutes()
	}
	all := slices.Concat(
		part.List{k.Uploads, b.bottom.store, k.Transactions, b.bottom.log},
		s.all.OwnedBy(join.GroupSamples),
		k.All.OwnedBy(join.GroupValues))
	if err != nil {
		return nil, errors.Join(err, all.Close())
	}

	lineage := n.noteLineage(b.store, b.backupSource())
	taker := newTaker(b, all.Savers(), lineage, k)
	operations := operationsPart(b, newAdmin(b, taker), k.Copies)
	backups := backupsPart(b, taker, lineage, k, s.gaps)
	all = append(all, part.List{operations, b.damage.part(b), backups}.OwnedBy(join.GroupSamples)...)
	all = append(append(all, b.common.relayPart()), reloads...)
	shards := newControl(b, s.gaps, s.writes, k)
	// A circle: keys ask the control whether they fit a shard. The status, which serves from the start, asks all three.
	n.health.reporters.Store(&reporters{shards, k.Handler.Commits(), k.Copies})
	takeover := takeoverPart(b, s.gaps, s.forwarder, s.catchUp)
	all = append(all, part.List{takeover, controlPart(b, shards, k), forwardPart(b, s.forwarder)}.OwnedBy(join.GroupSamples)...)
	if b.config.SelfScrape.Interval > 0 {
		all = append(all, selfScrapePart(b, s.writes.appender))
	}
	grpc, err := otlpGRPCPart(ctx, b)
	if err != nil {
		return nil, errors.Join(err, all.Close())
	}
	all = append(all, grpc)
	linked, err := regionPart(ctx, b, s.peers)
	if err != nil {
		return nil, errors.Join(err, all.Close())
	}
	all = append(all, part.List{linked, certificatesPart(b)}.OwnedBy(join.GroupSamples)...)

	n.folder.reading.restrict(all)
	n.health.store.Store(b.store)
	n.health.attach(all, b.common)
	for _, p := range all {
		b.mount(p.Log, p.EarlyRoutes, s.queries)
		b.refuseOwn(p.EarlyRoutes)
		b.mount(p.Log, p.Routes, s.queries)
	}
	return all, nil
}

// sampleParts are the parts for metrics, and what the parts above need of them.
type sampleParts struct {
	all       part.List
	gaps      *gaps.Keeper
	writes    *writing
	queries   *querying
	forwarder *forward.Forwarder
	peers     *samples.Service // nil without a region
	catchUp   *catchup.Service // likewise
	believed  func() time.Time // by retention, when it looked last
}

// assembleSamples builds all that writes, reads and removes the samples of a store.
func assembleSamples(ctx context.Context, b *base, later *circles) sampleParts {
	b.node.registry.MustRegister(tenant.NewCollector(b.known, b.db.SeriesByTenant))
	b.standInGauges()
	keeper, listing := openGaps(b)
	outages := newWatch(b) // nil on a single node
	stored := newSampleReads(b, keeper, outages)
	kept := openUpkeep(ctx, b, keeper)
	archived := newArchiving(b, keeper, kept)
	space := newImportSpace(archived)
	writes := newWriting(b, stored, keeper)
	alerts := newAlerting(b, outages, writes.scraper)

	peers, sharing := newRegionSamples(b, keeper, writes, alerts, later)
	forwarder := newForwarder(b, peers)
	later.forwarder.Close(forwarder) // A circle: the log waits for the queues, and the status of a peer shows its queue.
	deleters, deleting := shardDeletions(b)
	catchUp := newCatchUp(newRegionStore(b, stored, peers, deleters, &later.ruler), keeper, forwarder)
	later.catchUp.Close(catchUp) // A circle: samples from and to a peer have to pass the deletions.

	recorder, recording := openRecorder(b, peers)
	from := readable{stored, keeper, kept.retention, recorder}
	ruler := newRuling(b, from, writes.appender, alerts, rulePeers(b, alerts, peers, catchUp))
	later.ruler.Close(ruler)                        // A circle: other regions learn which rules run here, and when.
	kept.retention.SetRules(ruler.Loaded)           // A circle: retention warns of rules that read further back than it keeps.
	writes.pairs.Recorded.Store(new(ruler.Metrics)) // A circle: the results of rules show no hole of a pair.
	queries := newQuerying(b, from, ruler, writes.scraper, archived.withDeletions(outsideDeps(b, deleters, catchUp, forwarder)))

	// Rules and alerts come first, so that a reload reaches them before it waits for scrapes.
	all := slices.Concat(part.List{listing}, sharing, part.List{
		ruler.part(), alerts.part(b, ruler, keeper), samplesPart(b, writes, space, ruler, queries),
		writes.pairs.part(), routerPart(writes.appender.router), watchPart(b, outages, keeper, ruler, peers),
		writes.pairs.appender.clock.part(), monitorsPart(b, writes, ruler),
		queries.part(deleting), catchUpPart(b, catchUp), recording, pressurePart(b), archived.part(), archived.auditPart(), space.part(),
	})
	return sampleParts{
		all: all, gaps: keeper, writes: writes, queries: queries, forwarder: forwarder, peers: peers, catchUp: catchUp,
		believed: kept.retention.Job.Believed,
	}
}

// samplesPart takes samples in and keeps them.
func samplesPart(b *base, writes *writing, space *importSpace, ruler *ruling, queries *querying) part.Part {
	n, kept := b.node, space.archived.kept
	settings := settingsDoor{kept.retention, n, b.common}
	return part.Part{
		Name: "samples",
		Findings: func(ctx context.Context) []health.Finding {
			return slices.Concat(b.db.ConflictFindings(ctx), kept.retention.Findings(),
				writes.handler.Findings(), n.falseResets.Findings(n.options.Now()))
		},
		EarlyRoutes: writeRoutes(b, writes.handler, writes.appender.router),
		EarlyJobs: []part.Job{
			{Name: "scrape", Run: b.regions.sources.Job(writes.scraper.Run, nil)},
			{Name: "pace", Run: func(ctx context.Context) error { return b.runPace(ctx, queries.engine) }},
			n.heapLimitJob(queries.engine), {Name: "shares", Run: b.memory.Run},
		},
		Routes: slices.Concat(settings.routes(), viewRoutes(b, queries), []api.Route{
			b.refusedRoute(), writableRoute(b, writes), overviewRoute(b, kept.retention, ruler, space),
		}),
		Jobs: slices.Concat(kept.jobs, []part.Job{b.common.serveWork(ruler, queries.api)}, kept.following),
		Reload: func(c config.Config) error {
			b.known.SetLimits(c.Tenants.Limits)
			if err := kept.retention.Follow(c); err != nil {
				return err
			}
			return applyScraping(c, writes.relabeler, writes.scraper)
		},
	}
}

// mount has routes run where they say, and charges their bodies to the node's memory.
func (b *base) mount(log uint16, routes []api.Route, queries *querying) {
	b.node.standIn(routes)
	if b.common != nil {
		for i, r := range routes {
			routes[i].Handle = queries.unlessSharded(r, b.common.place(log, r))
			if r.Over != nil {
				routes[i].Handle = b.common.relay.OverShards(r, routes[i].Handle)
				routes[i].Admit = nil
			} else if !b.common.InFirstShard() && atShard1(log, &r) {
				routes[i].Handle = b.common.relay.AtFirstShard
				routes[i].Admit = nil
			}
		}
	}
	chargeBodies(b.memory, routes)
}

// atShard1 reports whether only the first shard serves a route of a log.
func atShard1(log uint16, r *api.Route) bool {
	return r.AtShard1 || log == join.GroupValues && r.Over == nil
}

// assembleKeys gives the parts for keys and documents what they need. Believed is the time by which they expire.
func assembleKeys(ctx context.Context, b *base, believed func() time.Time) (keys.Parts, error) {
	n, o := b.node, &b.node.options
	node := keys.Node{
		Config: b.config, Resources: n.resources, Memory: b.memory, Access: n.access, Ready: n.ready, Version: o.Build.Version,
		Log: n.log, Registry: n.registry, Now: o.Now, Believed: o.notAhead(believed), Random: o.Random, Network: o.Network, Disk: o.Disk,
	}
	store := keys.Store{
		Own: b.store, Values: b.values, Replicated: b.replicated, Rows: b.rows, Origin: b.origin, Positions: n.folder.history.positions,
	}
	var common *keys.Cluster
	if c := b.common; c != nil {
		common = &keys.Cluster{
			Member: c.Member, Relay: c.relay, Agreement: b.agreement(), WriteWait: commitMax,
			StaleAllowed: c.staleAllowed, Fits: b.keysFit,
		}
	}
	r := b.regions
	return keys.Assemble(ctx, node, store, common, keys.Regions{
		Link: r.link, Board: &r.board, CopyTag: r.copyTag, SoleCopyTag: b.soleCopyTag(),
	})
}

func newAdmin(b *base, taker *snapshot.Taker) *admin {
	a := &admin{
		enabled: b.config.Web.EnableAdminAPI, taker: taker, flush: b.db.Flush, seal: b.db.Seal, thin: b.db.Downsample,
		blocks: b.db.Blocks, digest: b.db.SealedDigest, damage: damageOf(b.store, b.db), tenant: b.tenantName, log: b.node.log,
	}
	if b.common != nil {
		b.common.admin(a, b.db)
	}
	return a
}

func operationsPart(b *base, operate *admin, copied *quorum.Service) part.Part {
	remove := adminAPI(b.config.Web.EnableAdminAPI, func(ctx *fasthttp.RequestCtx) { b.removeNode(ctx, copied) })
	return part.Part{Name: "operations", Routes: append(b.common.ofThisNode(operate.routes()),
		front.NodeAdmin.On("DELETE", "/api/v1/admin/cluster/nodes/{name}", remove).Accepting("keep_voters force").At(api.AtLeader),
		b.common.compareRoute(),
		memoryRoute(b.memory, b.node.registry, b.node.memoryBasis()),
		diskRoute(b.config.Storage.Path, b.store, b.db.Blocks))}
}
