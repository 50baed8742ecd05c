package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/model/commit"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/config"
)

// backups are a node's own backups into backup.to, and the snapshots that it lends to commands.
// Their routes need the scope admin, but not web.enable-admin-api: they delete no data, and the
// space that they take is bounded.
type backups struct {
	settings config.Backup
	admin    *admin
	cluster  *clustered  // nil: the node is alone
	job      *backup.Job // nil without backup.to, and on further shards
	loans    *loans
	clients  *watch.Watch
	commits  *commit.Service // nil: the node is alone
	stopping chan struct{}   // closed as soon as the node begins to stop
}

var errStopping = errors.New("the node stops")

func backupsPart(on *base, group lead.Group, a *admin) part {
	b := &backups{settings: on.config.Backup, admin: a, cluster: on.common, stopping: make(chan struct{})}
	b.clients = watch.New(watch.Options{})
	b.commits = on.node.health.commits.Load()
	b.loans = &loans{admin: a, cluster: on.common}
	b.loans.removeAll(ownPrefix) // of a process that was killed
	p := part{name: "backups", routes: b.routes(), jobs: []job{{"lent snapshots", b.loans.run}}, leave: func() { close(b.stopping) }}
	if b.settings.To != "" && (on.common == nil || !on.common.Relays()) {
		b.job = b.newJob(on, group)
		p.jobs = append(p.jobs, job{"backups", b.run})
	}
	if on.common != nil {
		calls := on.common.Shards().Server
		calls.Handle(methodBackup, call.Method{At: call.Leader, Serve: b.serveBackup})
		calls.Handle(methodBackupPart, call.Method{Serve: b.servePart})
		calls.Handle(methodRestore, call.Method{At: call.Leader, Serve: b.serveRestore})
	}
	on.node.registry.MustRegister(b.job.Collectors()...)
	return p
}

func (b *backups) run(ctx context.Context) error {
	ctx, end := sleep.Until(ctx, b.stopping, errStopping)
	defer end()
	b.job.Run(ctx)
	return nil
}

func (b *backups) newJob(o *base, group lead.Group) *backup.Job {
	n := o.node
	options := backup.JobOptions{
		Open:     func() (backup.Repository, func() error, error) { return b.settings.Location().Open(true) },
		Schedule: b.settings.Schedule, Keep: b.settings.Keep, Source: o.db.Node().String(), Take: b.taker(tolerance{}),
		Leads:   func() bool { return group.View().Here },
		Version: n.options.Build.Version, Now: n.options.Now, Random: n.options.Random, Log: n.log,
	}
	options.Remembered, options.Remember = seenBackups(o.config.Storage.Path, b.settings.Location())
	if o.common != nil {
		options.Source = o.common.ClusterID()
		options.Node = o.common.Name()
		options.Yields = func() bool { return !o.common.severalShards() && len(b.admin.lacks()) > 0 }
		options.Abstains = func() bool { return o.common.severalShards() && (!group.View().Here || o.common.Shards().Unsure()) }
	}
	return backup.NewJob(options)
}

func (b *backups) routes() []door.Route {
	const snapshots = "/api/v1/admin/backup/snapshots"
	return []door.Route{
		nodeStatus.On("GET", "/api/v1/status/backup", b.tell).OnShard1(),
		nodeAdmin.On("POST", "/api/v1/admin/backup", b.backUpNow).Accepting("stale damaged"),
		nodeAdmin.On("GET", "/api/v1/admin/backup/list", b.list),
		nodeAdmin.On("POST", snapshots, b.lend).Accepting("stale damaged"),
		nodeAdmin.On("PUT", snapshots+"/{name}", b.loans.renew),
		nodeAdmin.On("DELETE", snapshots+"/{name}", b.loans.takeBack),
		nodeAdmin.On("POST", "/api/v1/admin/cluster/restore", adminAPI(b.admin.enabled, b.restoreShards)).
			Accepting("shard backup replicas dry_run"),
	}
}

func (b *backups) taker(allowed tolerance) backup.Take {
	return func(ctx context.Context) (backup.Snapshot, error) {
		if b.cluster.severalShards() {
			return b.takeShards(ctx, allowed)
		}
		if err := b.admin.verify(ctx); err != nil {
			return backup.Snapshot{}, err
		}
		taken, err := b.admin.take(ctx, allowed, ownPrefix)
		if err != nil {
			return backup.Snapshot{}, err
		}
		if b.cluster.severalShards() {
			b.discard(taken)
			return backup.Snapshot{}, fmt.Errorf("%w: the cluster has grown during the backup", errNoSnapshot)
		}
		dir := filepath.Join(b.admin.folder, taken.Name)
		return backup.Snapshot{Files: os.DirFS(dir), Warnings: taken.Warnings, Remove: func() error { return os.RemoveAll(dir) }}, nil
	}
}

// lend verifies the store first. That takes long, so it must not hold up the renewal of loans.
func (b *backups) lend(ctx *fasthttp.RequestCtx) {
	if b.cluster.severalShards() {
		failAPICode(ctx, fasthttp.StatusConflict, kindBadData, errOneShard.Error())
		return
	}
	running, end := sleep.Until(context.Background(), b.stopping, errStopping)
	defer end()
	running, cancel := context.WithCancel(running)
	defer cancel()
	defer b.clients.Conn(ctx.Conn(), cancel)()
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

// listMax bounds a request for the list of backups.
const listMax = 10 * time.Minute

// list surveys backup.to. It ends when its client leaves.
func (b *backups) list(ctx *fasthttp.RequestCtx) {
	if b.settings.To == "" {
		failAPI(ctx, kindBadData, errNoBackupTo.Error())
		return
	}
	running, end := sleep.Until(context.Background(), b.stopping, errStopping)
	defer end()
	running, cancel := context.WithTimeout(running, listMax)
	defer cancel()
	defer b.clients.Conn(ctx.Conn(), cancel)()
	survey := backup.Survey
	if b.job != nil {
		survey = b.job.Survey
	}
	var entries []backup.Entry
	in, done, err := b.settings.Location().Open(false)
	if err == nil {
		entries, err = survey(running, in)
		err = errors.Join(err, done())
	} else {
		b.job.NoteUnreadable(running, err)
	}
	if err != nil {
		comeAgain(ctx, err.Error())
		return
	}
	succeedAPI(ctx, map[string]any{"backups": entries})
}

// backUpNow answers when the backup is complete. A client that leaves does not end it.
func (b *backups) backUpNow(ctx *fasthttp.RequestCtx) {
	allowed, err := parseTolerance(ctx)
	several := b.cluster.severalShards()
	switch {
	case err != nil || b.settings.To != "":
	case several:
		err = errShardsNeed
	default:
		err = errNoBackupTo
	}
	if err != nil {
		failAPI(ctx, kindBadData, err.Error())
		return
	}
	running, end := sleep.Until(context.Background(), b.stopping, errStopping)
	defer end()
	backUp := b.backUp
	if several {
		backUp = b.askLeader
	}
	switch r := backUp(running, allowed); {
	case r.Error == "":
		succeedAPI(ctx, r.Result)
	case r.Again:
		comeAgain(ctx, r.Error)
	default:
		failAPI(ctx, kindInternal, r.Error)
	}
}

func (b *backups) backUp(ctx context.Context, allowed tolerance) backupReply {
	switch result, err := b.job.Backup(ctx, b.taker(allowed)); {
	case err == nil:
		return backupReply{Result: result}
	case ctx.Err() != nil:
		return backupReply{Error: "the backup was ended: " + errStopping.Error(), Again: true}
	case errors.Is(err, backup.ErrBusy), errors.Is(err, errNoSnapshot):
		return backupReply{Error: err.Error(), Again: true}
	default:
		return backupReply{Error: "back up: " + err.Error()}
	}
}
