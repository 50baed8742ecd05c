package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

type (
	// ArchiveReport is what varve archive list shows.
	ArchiveReport = archive.Report
	// ArchiveRange is one of its lines.
	ArchiveRange = archive.Range
	// ArchiveOutcome is what varve archive attach and forget change.
	ArchiveOutcome = archive.Outcome
)

// archiveOrderMax bounds a request that audits the archive or changes its catalog.
const archiveOrderMax = 10 * time.Minute

// auditPart reports on the archive, and has the routes of varve archive list, attach and forget.
func (a *archiving) auditPart() part.Part {
	b, job := a.b, a.kept.retention.Job
	auditor := archive.NewAuditor(archive.AuditOptions{
		Bucket: b.archive.bucket, Writes: a.mover != nil, Catalog: b.archive.catalog, Waiting: a.mover.Waiting,
		Publish: a.publish, Retention: job.History, Log: b.node.log, Clocks: job.Clocks, Now: b.node.options.Now,
		Width: b.db.Width().Milliseconds(), Continues: b.continues, After: b.config.Archive.After,
		Register: func(name string) error {
			_, err := b.known.Register(name)
			return err
		},
		Lose: func(ctx context.Context, g gap.Gap) error {
			a.gaps.Lose(g)
			return a.gaps.Sync(ctx)
		},
	})
	b.node.registry.MustRegister(auditor)
	b.archive.auditor.Close(auditor)
	serving, drain := context.WithCancel(context.Background())
	door := archiveDoor{auditor, b.config, serving, a.lateDays}
	p := part.Part{Name: "audit of the archive", Findings: auditor.Findings, Routes: door.routes(), Drain: drain}
	if b.archive.bucket != nil && b.common.directory().InFirstShard() {
		p.Jobs = []part.Job{{Name: p.Name, Run: func(ctx context.Context) error {
			lead.While(ctx, b.group, auditor.Lead)
			return nil
		}}}
	}
	if b.archive.bucket != nil {
		p.Jobs = append(p.Jobs, a.watchJob(auditor))
	}
	return p
}

var methodConfirmLost = call.JSONMethod[[]archive.FailedRead, []string]{Name: "archive.lost", At: call.Leader}

// watchJob checks that this node can read the archive. The leader of shard 1 decides which objects are lost.
func (a *archiving) watchJob(auditor *archive.Auditor) part.Job {
	var tell func(context.Context, []archive.FailedRead) ([]string, error)
	if common := a.b.common; common != nil {
		methodConfirmLost.Serve(common.Shards().Server, auditor.ConfirmLost)
		tell = func(ctx context.Context, reads []archive.FailedRead) ([]string, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return methodConfirmLost.Ask(ctx, common.calls().Leader, placement.First, reads)
		}
	}
	return part.Job{Name: "reads of the archive", Run: func(ctx context.Context) error {
		auditor.Watch(ctx, tell)
		return nil
	}}
}

// lateDays counts the archived days that this node also has on its disk, and that wait for no upload.
func (a *archiving) lateDays() int {
	listed := a.b.archive.catalog.Snapshot()
	if len(listed.All()) == 0 {
		return 0
	}
	stored, _ := tsdb.NewOutgoing(a.b.db).Days() // The mover logs this error.
	waiting, starts := a.mover.Waiting(), map[int64]bool{}
	for _, d := range stored {
		name := a.b.tenantName(d.Tenant)
		waits := slices.ContainsFunc(waiting, func(w archive.WaitingDay) bool { return w.Tenant == name && w.Start == d.Start })
		if !waits && len(listed.Between(name, d.Start, d.Start)) > 0 {
			starts[d.Start] = true
		}
	}
	return len(starts)
}

type archiveDoor struct {
	auditor  *archive.Auditor
	config   config.Config
	serving  context.Context
	lateDays func() int
}

func (d archiveDoor) routes() []api.Route {
	status := front.NodeStatus.On("GET", "/api/v1/status/archive", d.handle(d.list)).Accepting("audit").At(api.AtLeader).OnShard1()
	admin, enabled := front.NodeAdmin.At(api.AtLeader).OnShard1(), d.config.Web.EnableAdminAPI
	attach := admin.On("POST", "/api/v1/admin/archive/attach", adminAPI(enabled, d.handle(d.attach))).Accepting("store dry_run")
	forget := admin.On("POST", "/api/v1/admin/archive/forget", adminAPI(enabled, d.handle(d.forget))).Accepting("start end dry_run")
	forget.Shared = false
	return []api.Route{status, attach, forget}
}

var errArchiveParameter = errors.New("wrong parameter")

func (d archiveDoor) handle(serve func(context.Context, *fasthttp.RequestCtx) (any, error)) fasthttp.RequestHandler {
	return front.AnswerAPI(func(request *fasthttp.RequestCtx) (any, *api.Refusal) {
		if len(request.PostBody()) > 0 { // An overlooked dry_run would change the catalog.
			return nil, api.BadRequest("the request has a body: put its parameters into the URL")
		}
		ctx, cancel := context.WithTimeout(d.serving, archiveOrderMax)
		defer cancel()
		switch data, err := serve(ctx, request); {
		case err == nil:
			return data, nil
		case errors.Is(err, errArchiveParameter), errors.Is(err, archive.ErrUnset):
			return nil, api.BadRequest("%v", err)
		case errors.Is(err, archive.ErrStore), errors.Is(err, tenant.ErrTooMany):
			return nil, api.Refuse(fasthttp.StatusConflict, "conflict", "%v", err)
		default:
			return nil, api.Unavailable("%v", err)
		}
	})
}

func (d archiveDoor) list(ctx context.Context, request *fasthttp.RequestCtx) (_ any, err error) {
	if api.Argument(request.QueryArgs(), "audit", strconv.ParseBool, &err) {
		_ = d.auditor.Audit(ctx) // The report has the error.
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", errArchiveParameter, err)
	}
	r := d.auditor.Report()
	r.LateDays = d.lateDays()
	if r.To = d.config.Archive.To; r.To != "" {
		r.After = d.config.Values()["archive.after"]
	}
	if r.Directory {
		r.Lifecycle = archive.Lifecycle{}
	}
	return r, nil
}

func (d archiveDoor) attach(ctx context.Context, request *fasthttp.RequestCtx) (_ any, err error) {
	dryRun := api.Argument(request.QueryArgs(), "dry_run", strconv.ParseBool, &err)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errArchiveParameter, err)
	}
	return d.auditor.Attach(ctx, string(request.QueryArgs().Peek("store")), dryRun)
}

func (d archiveDoor) forget(ctx context.Context, request *fasthttp.RequestCtx) (_ any, err error) {
	args := request.QueryArgs()
	dryRun := api.Argument(args, "dry_run", strconv.ParseBool, &err)
	start, startErr := time.Parse(time.RFC3339, string(args.Peek("start")))
	end, endErr := time.Parse(time.RFC3339, string(args.Peek("end")))
	if startErr != nil || endErr != nil || end.Before(start) {
		err = errors.New("start and end must be times such as 2026-03-01T00:00:00Z, in this order")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errArchiveParameter, err)
	}
	caller := front.CallerOf(request).Name
	out, err := d.auditor.Forget(ctx, caller, start.UnixMilli(), end.UnixMilli(), dryRun)
	if caller != tenant.Default { // Other tenants do not see archive.to.
		out.Objects = nil
	}
	return out, err
}

// fitsArchive refuses retention.size and regions on a node that has archive.to or archived days.
func (b *base) fitsArchive(c config.Config) error {
	err := c.FitsArchive()
	switch {
	case err == nil, b.config.Archive.To != "":
		return err
	case len(b.archive.catalog.Snapshot().All()) > 0:
		return fmt.Errorf("the store has archived days, until varve archive forget removes them: %w", err)
	}
	return nil
}

// checkArchive refuses a start, and later each reload, that does not fit the archive.
func (b *base) checkArchive() error {
	b.node.config.fits.Store(new(b.fitsArchive))
	if err := b.common.obeyed(b.config).FitsArchive(); err != nil && b.config.Archive.To != "" {
		return fmt.Errorf("%w. The cluster has that setting: start without archive.to, and run varve cluster settings --apply", err)
	}
	return b.fitsArchive(b.config)
}

// archivedPartitions returns one for each object of a catalog.
func archivedPartitions(c *catalog.Catalog) (all []retention.Partition) {
	for _, p := range c.Snapshot().All() {
		for _, o := range p.Objects {
			all = append(all, retention.Partition{
				Tenant: p.Tenant, Resolution: retain.ResolutionOf(o.Resolution), Start: p.Start, End: p.Start + p.Width,
			})
		}
	}
	return all
}

// effect says what a change of the retention does to the archive.
func (a *archiveBase) effect(before, after retention.Policy, now time.Time) (expiring int, longer []string) {
	expiring, longer = archive.Effect(a.catalog.Snapshot().All(), before, after, now)
	if a.bucket != nil && a.bucket.IsDirectory() {
		longer = nil // It has no lifecycle rules.
	}
	return expiring, longer
}

// onDisk returns the policy by which partitions leave the disk, for the forecast.
func (b *base) onDisk(p retention.Policy) retention.Policy {
	if !b.config.Archive.Uploads() || b.archive.auditor.Get().Stuck() {
		return p
	}
	return p.AtMost(b.config.Archive.After)
}

// archiveStore names this store in its objects. A restored store has another name, and so has the copy of a single node's folder.
func (b *base) archiveStore() string {
	if b.common != nil {
		return b.storeID()
	}
	return singleStoreName(backup.StoreID{Source: b.backupSource(), Origin: uint64(b.node.folder.history.positions)})
}

func singleStoreName(id backup.StoreID) string { return fmt.Sprintf("%s-%x", id.Source, id.Origin) }

// continues reports whether this store has or had a name.
func (b *base) continues(store string) bool {
	lineage, _ := backup.ReadLineage(b.store) // Without one, attach asks for --store.
	return store == b.archiveStore() || slices.ContainsFunc(lineage.Earlier, func(a backup.Ancestor) bool {
		return store == a.Source || store == singleStoreName(a.StoreID)
	})
}
