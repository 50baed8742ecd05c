package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
)

// backups are a node's own backups into backup.to, and the snapshots that it lends to commands.
// Their routes need the scope admin, but not web.enable-admin-api: they delete no data, and the
// space that they take is bounded.
type backups struct {
	settings config.Backup
	admin    *admin
	job      *backup.Job // nil without backup.to
	loans    *loans

	stopping chan struct{}
	stop     func()
}

var errStopping = errors.New("the node stops")

func attachBackups(p *parts, n *Node, o opened, a *admin) {
	b := &backups{settings: n.Config().Backup, admin: a, loans: &loans{admin: a}, stopping: make(chan struct{})}
	o.damage.guardBackups(a, o.store)
	b.stop = sync.OnceFunc(func() { close(b.stopping) })
	b.loans.removeAll(ownPrefix) // of a process that was killed
	if b.settings.To != "" {
		b.job = b.newJob(n, o)
		p.jobs = append(p.jobs, job{"backups", func(ctx context.Context) error {
			ctx, end := b.untilStop(ctx)
			defer end()
			b.job.Run(ctx)
			return nil
		}})
	}
	n.registry.MustRegister(b.job.Collectors()...)
	p.jobs = append(p.jobs, job{"lent snapshots", b.loans.run})
	p.routes = append(p.routes, b.routes()...)
	leave := p.leave
	p.leave = func(ctx context.Context) {
		b.stop()
		leave(ctx)
	}
}

func (b *backups) newJob(n *Node, o opened) *backup.Job {
	options := backup.JobOptions{
		Open:     func() (backup.Repository, func() error, error) { return b.settings.Location().Open(true) },
		Schedule: b.settings.Schedule, Keep: b.settings.Keep, Source: o.db.Node().String(), Take: b.taker(tolerance{}),
		Leads:   func() bool { return o.common.group(join.GroupSamples).View().Here },
		Version: n.options.Build.Version, Now: n.options.Now, Random: n.options.Random, Log: n.log,
	}
	if o.common != nil {
		options.Source = o.common.ClusterID()
		options.Node = o.common.Name()
	}
	return backup.NewJob(options)
}

func (b *backups) routes() []route {
	const snapshots = "/api/v1/admin/backup/snapshots"
	source := strict.Parameters("stale damaged")
	return []route{
		{methods: get, path: "/api/v1/status/backup", handle: b.tell, scope: auth.Read, shared: true, bodyBytesMax: bodyless},
		{methods: post, path: "/api/v1/admin/backup", handle: b.backUpNow, scope: auth.Admin, shared: true, bodyBytesMax: bodyless, accepts: source},
		{methods: post, path: snapshots, handle: b.lend, scope: auth.Admin, shared: true, bodyBytesMax: bodyless, accepts: source},
		{methods: []string{fasthttp.MethodPut}, path: snapshots + "/{name}", handle: b.loans.renew, scope: auth.Admin, shared: true, bodyBytesMax: bodyless},
		{methods: []string{fasthttp.MethodDelete}, path: snapshots + "/{name}", handle: b.loans.takeBack, scope: auth.Admin, shared: true, bodyBytesMax: bodyless},
	}
}

// untilStop returns a context that ends as soon as the node begins to stop.
func (b *backups) untilStop(ctx context.Context) (context.Context, func()) {
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-b.stopping:
			end(errStopping)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { end(nil) }
}

func (b *backups) taker(allowed tolerance) backup.Take {
	return func(ctx context.Context) (backup.Snapshot, error) {
		if err := b.admin.verify(ctx); err != nil {
			return backup.Snapshot{}, err
		}
		taken, err := b.admin.take(ctx, allowed, ownPrefix)
		if err != nil {
			return backup.Snapshot{}, err
		}
		dir := filepath.Join(b.admin.folder, taken.Name)
		return backup.Snapshot{Files: os.DirFS(dir), Warnings: taken.Warnings, Remove: func() error { return os.RemoveAll(dir) }}, nil
	}
}

// lend verifies the store first. That takes long, so it must not hold up the renewal of loans.
func (b *backups) lend(ctx *fasthttp.RequestCtx) {
	running, end := b.untilStop(context.Background())
	defer end()
	if err := b.admin.verify(running); err != nil {
		comeAgain(ctx, "verify the store: "+err.Error())
		return
	}
	b.loans.lend(ctx)
}

func (b *backups) tell(ctx *fasthttp.RequestCtx) {
	succeedAPI(ctx, struct {
		To       string `json:"to"`
		Schedule string `json:"schedule"`
		Keep     int    `json:"keep"`
		backup.Status
	}{b.settings.To, b.settings.Schedule.String(), b.settings.Keep, b.job.Status()})
}

// backUpNow answers when the backup is complete. A client that leaves does not end it.
func (b *backups) backUpNow(ctx *fasthttp.RequestCtx) {
	allowed, err := parseTolerance(ctx)
	if err == nil && b.job == nil {
		err = errors.New("this server has no backup.to: set it, or name a place with varve backup --to=/mnt/backups")
	}
	if err != nil {
		failAPI(ctx, kindBadData, err.Error())
		return
	}
	running, end := b.untilStop(context.Background())
	defer end()
	result, err := b.job.Backup(running, b.taker(allowed))
	switch {
	case err == nil:
		succeedAPI(ctx, result)
	case running.Err() != nil:
		comeAgain(ctx, "the backup was ended: "+errStopping.Error())
	case errors.Is(err, backup.ErrBusy), errors.Is(err, errNoSnapshot):
		comeAgain(ctx, err.Error())
	default:
		failAPI(ctx, kindInternal, "back up: "+err.Error())
	}
}
