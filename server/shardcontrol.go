package server

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/commit"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/diskuse"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/control"
	"github.com/varve-db/varve/shard/policies"
)

// What the commands of varve cluster read.
type (
	// Sharding is how the shards stand, in /api/v1/status/cluster.
	Sharding = control.Status
	// ShardOutcome is the response to a command for shards.
	ShardOutcome = control.Outcome
	// Layouts are those that were chosen for tenants.
	Layouts = control.LayoutList
	// KeyShare is some slots of a keyspace or database, in such a response.
	KeyShare = placement.KeyShare
)

// Slots is the number of slots that the shards share.
const Slots = placement.Slots

// Roughly returns an estimated time for a person.
func Roughly(seconds int64) string { return control.Roughly(seconds) }

const (
	// memoryPerSeries is twice what a series takes, since requests and caches need the other half.
	memoryPerSeries = 1600
	// commandMax is how long a command for shards may take.
	commandMax = time.Minute
)

// controlPart serves the commands for shards, and runs their job loop. A single node refuses the commands.
func controlPart(b *base, c *control.Control, k keys.Parts) part.Part {
	p := part.Part{Name: "shards"}
	enabled := b.config.Web.EnableAdminAPI
	if c != nil {
		c.Handle(b.common.Shards().Server)
		b.node.registry.MustRegister(c.Metrics())
		p.Jobs = []part.Job{{Name: "shards", Run: c.Run}}
	}
	commits := k.Handler.Commits()
	change := func(verb control.Verb) api.Route {
		return front.NodeAdmin.On("POST", "/api/v1/admin/cluster/"+string(verb), adminAPI(enabled, shardCommand(c, commits, verb)))
	}
	losses := policies.NewLosses(k.Placer, b.rows)
	losses.AcceptCopies = k.Copies.AcceptLosses
	layouts := func(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
		if who := front.CallerOf(ctx); who != nil {
			return c.ServeLayouts(ctx, who.Identity.Tenants)
		}
		return c.ServeLayouts(ctx, nil)
	}
	p.Routes = []api.Route{
		change(control.Grow).Accepting("history replicas spares dry_run"),
		change(control.Drain).Accepting("shard node spares lose_data dry_run"),
		front.NodeAdmin.On("POST", "/api/v1/admin/cluster/place", adminAPI(enabled, front.AnswerLine(k.Placer.PlaceDatabase))).
			Accepting("database shard").At(api.AtLeader).OnShard1(),
		front.NodeAdmin.On("POST", "/api/v1/admin/cluster/quarantine", adminAPI(enabled, front.AnswerLine(k.Placer.DecideQuarantine))).
			Accepting("shard name keys lose_data").At(api.AtLeader).OnShard1(),
		front.NodeAdmin.On("POST", "/api/v1/admin/cluster/accept_loss", front.AnswerLine(losses.Accept)).Accepting("name"),
		change(control.Cancel).Accepting("shard dry_run"),
		change(control.Layout).Accepting("tenant new_tenants layout by dry_run"),
		front.NodeStatus.On("GET", "/api/v1/admin/cluster/layout", front.AnswerLine(layouts)).Accepting("tenant"),
		change(control.Pause),
		change(control.Resume),
		front.NodeStatus.On("GET", "/api/v1/admin/cluster/plan", shardCommand(c, commits, control.Plan)).
			Accepting("nodes price history replicas"),
	}
	return p
}

// newControl returns nil on a single node.
func newControl(b *base, keeper *gaps.Keeper, writes *writing, k keys.Parts) *control.Control {
	n := b.node
	m := b.common
	if m == nil {
		return nil
	}
	shards := m.Shards()
	return control.New(control.Options{
		Shard: shards.Shard(), Group: m.Group(join.GroupSamples), Maps: shards.Directory, Calls: shards.Client,
		Measure: b.measurer(k), Spares: m.spares, Describe: m.Describe, Moves: m.Moves, Forwarded: m.forwardedAll,
		Roster: m.Roster, KeyMoves: k.Moves.Progress, Pinned: k.Copies.Pinned,
		Inquiry: control.Inquiry{
			Absent: m.Absent, Alone: k.Copies.Alone, GiveUp: keeper.GiveUp, Problems: n.health.problems,
			Layouts: control.LayoutOptions{Tenants: writes.appender.router, Turn: shards.Turn},
			Unended: writes.scraper.Unended, AtLimit: n.access.Refused.Ledger.AtSeriesLimit, Archives: b.config.Archive.To != "",
		},
		Deletions: func() (logged, done uint64) {
			numbers := m.Replica().Deletions()
			return numbers.Logged, numbers.Done
		},
		Now: n.options.Now, Random: n.options.Random, Log: n.log,
		Settings: func() control.Settings {
			c := m.obeyed(n.Config())
			return control.Settings{
				GrowAuto: c.Cluster.Grow == config.GrowAuto, DetourAfter: c.Cluster.DetourAfter, ReplaceAfter: c.Cluster.ReplaceAfter,
				BytesMax: signed(c.Retention.Size), CopyRate: signed(c.Cluster.CopyRate),
			}
		},
	})
}

func signed(n uint64) int64 { return int64(min(n, math.MaxInt64)) }

// machineDisk returns zeros if the disk does not tell.
func machineDisk(folder string) (used, total int64) {
	u, t, err := pebblekv.DiskBytes(folder)
	if err != nil {
		return 0, 0
	}
	return signed(u), signed(t)
}

func (c *clustered) spares() (spares []control.Spare) {
	for _, s := range c.Spares() {
		node := placement.Node{Name: s.Name, Address: s.Address, Zone: s.Place.Zone}
		spares = append(spares, control.Spare{
			Spare:    placement.Spare{Node: node, For: placement.Number(s.Place.For)},
			DiskUsed: s.Place.DiskUsed, DiskTotal: s.Place.DiskTotal,
		})
	}
	return spares
}

// measurer returns control.Options.Measure.
func (b *base) measurer(k keys.Parts) func(bool, []placement.Name) (placement.Usage, bool, error) {
	node := diskuse.Node{Store: b.store, DB: b.db, Tenants: b.known, Redis: k.Slots.Memory}
	return func(days bool, names []placement.Name) (placement.Usage, bool, error) {
		u, err := node.Usage(b.common.directory().Newest(), days, names)
		u.SeriesMax = signed(b.node.resources.Memory / memoryPerSeries)
		u.DiskUsed, u.DiskTotal = b.node.diskForPlans(b.config.Storage.Path)
		return u, b.common.OutOfSpace(), err
	}
}

// keysFit returns why a keyspace or database does not fit where it is wanted, or nil.
func (b *base) keysFit(ctx context.Context, name placement.Name, wanted placement.Number) error {
	if r := b.node.health.reporters.Load(); r != nil && r.control != nil {
		return r.control.KeysFit(ctx, name, wanted)
	}
	return nil
}

// shardCommand returns the handler of a command, which any node takes. A single node passes nil.
func shardCommand(c *control.Control, commits *commit.Service, verb control.Verb) fasthttp.RequestHandler {
	return func(request *fasthttp.RequestCtx) {
		if c == nil {
			front.FailAPICode(request, fasthttp.StatusNotFound, front.KindBadData, "this node is of no cluster")
			return
		}
		command, err := control.ReadCommand(verb, request.QueryArgs())
		if err != nil {
			front.FailAPI(request, front.KindBadData, err.Error())
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), commandMax)
		defer cancel()
		var aborted []string
		if command.LoseData { // They end with the command.
			aborted = commit.UndecidedBy(command.Shard, commits.Waiting(ctx))
		}
		switch outcome, err := c.Do(ctx, command); {
		case err == nil:
			outcome.Warnings = append(outcome.Warnings, aborted...)
			front.SucceedAPI(request, outcome)
		case errors.Is(err, control.ErrInvalid):
			front.FailAPI(request, front.KindBadData, err.Error())
		case errors.Is(err, control.ErrRefused):
			front.FailAPICode(request, fasthttp.StatusConflict, front.KindBadData, err.Error())
		default:
			front.ComeAgain(request, err.Error())
		}
	}
}
