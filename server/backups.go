package server

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/backup/shards"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/control"
	"github.com/varve-db/varve/shard/keymove"
)

// RestoredShard says how a shard is restored.
type RestoredShard = shards.Plan

// newTaker takes the functions that run before each snapshot.
func newTaker(b *base, save []func() error, lineage backup.Lineage, k keys.Parts) *snapshot.Taker {
	tables := backup.NewTables(b.store, filepath.Join(b.config.Storage.Path, config.StoreFolder))
	o := snapshot.Options{
		Folder: filepath.Join(b.config.Storage.Path, config.SnapshotFolder), Save: save, Pending: b.damage.queue.Err,
		Now: b.node.options.Now, Random: b.node.options.Random, Log: b.node.log,
		Checkpoint: func(dir string) error { return b.store.Checkpoint(filepath.Join(dir, config.StoreFolder)) },
		Dropped:    func() []string { return blob.BackupLacks(b.store) },
		Notes:      func() []string { return blob.BackupNotes(b.store) },
		Server:     backup.Server(b.config.Blobs.S3), Late: b.db.LateWrites,
		Held: b.config.Backup.Location().Held, Sums: tables.Describe,
		Verify: func(ctx context.Context, held func(context.Context) backup.Held) error {
			flaws, err := tables.Verify(ctx, held)
			for _, f := range flaws {
				b.damage.queue.NoteFlaw(f)
			}
			return err
		},
		Objects: func(dir string) ([]string, error) {
			return pebblekv.ReadCheckpoint(filepath.Join(dir, config.StoreFolder), blob.Addresses)
		},
		About: func() backup.About {
			host, _ := os.Hostname() // Only lists show it.
			return snapshot.AboutRunning(lineage.After(keymove.Copies(b.store)), host, b.db)
		},
		Damage: func() ([]string, error) {
			known, err := damageOf(b.store, b.db)()
			return known.places(), err
		},
	}
	if b.common != nil {
		o.Member = b.common.Member
		o.Lacks = func() []string { return append(k.Copies.Lacks(), k.Placer.BackupWarnings()...) }
	}
	return snapshot.NewTaker(o)
}

// backupSource names the cluster or the single node in its backups.
func (b *base) backupSource() string {
	if b.common != nil {
		return b.common.ClusterID()
	}
	return b.db.Node().String()
}

func backupsPart(b *base, taker *snapshot.Taker, lineage backup.Lineage, k keys.Parts, keeper *gaps.Keeper) part.Part {
	n, c := b.node, b.common
	stopping := make(chan struct{})
	o := snapshot.BackupOptions{
		To: b.config.Backup.Location(), DataFolder: b.config.Storage.Path, InFirstShard: c.directory().InFirstShard(),
		SeveralShards: c.directory().SeveralShards, Watch: watch.New(watch.Options{}).Conn, Stopping: stopping,
		Job: backup.JobOptions{
			Schedule: b.config.Backup.Schedule, Keep: b.config.Backup.Keep, Source: b.backupSource(), Lineage: lineage,
			Leads: func() bool { return b.group.View().Here }, Lose: keeper.Lose, SyncGaps: keeper.Sync, Ran: n.folder.history.ran,
			Version: n.options.Build.Version, Now: n.options.Now, Random: n.options.Random, Log: n.log,
		},
	}
	var sharded *shards.Service
	if c != nil {
		sharded = newShardBackups(b, taker, k, stopping)
		o.Shards = sharded
		o.Job.Node = c.Name()
		o.Job.Yields = func() bool { return !c.directory().SeveralShards() && len(k.Copies.Lacks()) > 0 }
		o.Job.Copies = func() []time.Time { return keymove.Copies(b.store) }
		o.Job.Abstains = func() bool {
			if k.Moves.CopyUnrecorded() {
				return true
			}
			return c.directory().SeveralShards() && (!b.group.View().Here || c.Shards().Unsure())
		}
	}
	backups := snapshot.OpenBackups(taker, o)
	if c != nil {
		sharded.Serve(c.Shards().Server, backups.BackUp)
	}
	n.registry.MustRegister(backups.Job.Collectors()...)
	p := part.Part{Name: "backups", Jobs: []part.Job{{Name: "lent snapshots", Run: backups.Leases.Run}}, Leave: func() { close(stopping) }}
	if backups.Job != nil {
		p.Findings = func(context.Context) []health.Finding { return backups.Job.Findings(o.To) }
		p.Jobs = append(p.Jobs, part.Job{Name: "backups", Run: backups.Run})
	}
	// Only a restore needs web.enable-admin-api. The others delete no data, and the space that they take is bounded.
	const leases = "/api/v1/admin/backup/snapshots"
	lending := front.NodeAdmin
	lending.BodyBytesMax = backup.HeldBytesMax
	restore := adminAPI(b.config.Web.EnableAdminAPI, front.AnswerAPI(sharded.ServeRestore))
	p.Routes = []api.Route{
		front.NodeStatus.On("GET", "/api/v1/status/backup", front.AnswerAPI(backups.ServeStatus)).OnShard1(),
		front.NodeAdmin.On("POST", "/api/v1/admin/backup", front.AnswerAPI(backups.ServeBackUp)).Accepting("stale damaged"),
		front.NodeAdmin.On("GET", "/api/v1/admin/backup/list", front.AnswerAPI(backups.ServeList)),
		lending.On("POST", leases, front.AnswerAPI(backups.ServeLease)).Accepting("stale damaged"),
		front.NodeAdmin.On("PUT", leases+"/{name}", front.AnswerAPI(backups.Leases.ServeRenew)),
		front.NodeAdmin.On("DELETE", leases+"/{name}", front.AnswerAPI(backups.Leases.ServeRelease)),
		front.NodeAdmin.On("POST", "/api/v1/admin/cluster/restore", restore).Accepting("shard backup replicas dry_run"),
	}
	return p
}

func newShardBackups(b *base, taker *snapshot.Taker, k keys.Parts, stopping <-chan struct{}) *shards.Service {
	c := b.common
	return shards.New(c.Member, c.Shards().Directory, c.Shards().Client, taker, shards.Options{
		To: b.config.Backup.Location(), Barrier: b.group.Barrier, StopFirst: control.StopFirst, Stopping: stopping, Log: b.node.log,
		Hold: k.Handler.Commits().Hold, Unlisted: k.Copies.Unlisted, Now: b.node.options.Now,
		Deletions: func() (uint64, bool) {
			numbers := c.Replica().Deletions()
			return numbers.Logged, numbers.Busy
		},
		KeptDeletion: func(number uint64) error {
			_, err := c.Replica().KeptDeletion(number)
			return err
		},
		Spares: func() (spares []placement.Spare) {
			for _, s := range c.spares() {
				spares = append(spares, s.Spare)
			}
			return spares
		},
	})
}

// downloader returns join.ShardOptions.Download.
func downloader(settings config.Backup) func(context.Context, join.Download) error {
	return func(ctx context.Context, d join.Download) error {
		return shards.Download(d).Run(ctx, settings.Location(), config.StoreFolder)
	}
}
