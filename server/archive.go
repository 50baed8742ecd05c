package server

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/source"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/archived"
	"github.com/varve-db/varve/tsdb"
)

// archiveBase is how a node reaches the archive.
type archiveBase struct {
	catalog *catalog.Catalog // also without archive.to
	bucket  *bucket.Bucket   // nil without archive.to
	reads   *source.Archive  // also without archive.to
	publish archive.Publish  // through this node's own log, which it has to lead
	// auditor stands on the base, whose forecast of the disk asks it. Failed reads tell it.
	auditor part.Circle[archive.Auditor]
}

// openArchive reads the catalog. It sends nothing to the bucket.
func (b *base) openArchive() (err error) {
	a := &b.archive
	if b.common != nil {
		logged := member.ArchiveOf(b.common.Member)
		a.catalog, a.publish = logged.Catalog(), logged.Publish
	} else {
		if a.catalog, err = catalog.Open(b.store); err != nil {
			return err
		}
		a.publish = func(_ context.Context, c catalog.Change) error { return a.catalog.Apply(c, new(kv.Batch)) }
	}
	a.catalog.Watch(func(c catalog.Change) {
		for _, p := range slices.Concat(c.Add, c.Remove) {
			if t, ok := b.known.Find(p.Tenant); ok {
				tsdb.NewOutgoing(b.db).NoteChange(t.ID, p.Start)
			}
		}
	})
	if b.config.Archive.To == "" {
		return nil
	}
	if b.config.Archive.InDirectory() {
		mayBegin := func() bool { return b.config.Archive.Uploads() && a.catalog.Snapshot().Revision == 0 }
		a.bucket, err = bucket.NewDirectory(b.config.Archive.To, mayBegin, b.node.registry)
		return err
	}
	s3 := b.node.options.s3Options(b.config.Archive.S3)
	s3.Encryption = b.config.Archive.Encryption
	a.bucket, err = bucket.New(b.config.Archive.To, s3, b.node.registry)
	return err
}

// archiving is what changes the archive.
type archiving struct {
	b        *base
	gaps     *gaps.Keeper
	kept     upkeep
	shards   *archived.Service // nil on a single node
	publish  archive.Publish   // in a cluster through shard 1
	uploader *archive.Uploader // nil without archive.to
	mover    *archive.Mover    // nil unless days leave the disk
}

func newArchiving(b *base, keeper *gaps.Keeper, kept upkeep) *archiving {
	shards, publish := shareArchive(b)
	a := &archiving{b: b, shards: shards, gaps: keeper, kept: kept, publish: publish}
	if b.archive.bucket == nil {
		return a
	}
	if b.common != nil {
		methodListUpload.Serve(b.common.Shards().Server, func(ctx context.Context, c catalog.Change) (call.None, error) {
			return call.None{}, a.publish(ctx, c)
		})
	}
	host, _ := os.Hostname() // It only helps a person to tell stores apart.
	a.uploader = &archive.Uploader{
		Bucket: b.archive.bucket, Folder: filepath.Join(b.config.Storage.Path, keys.SpillFolder, "archive"), // source.Open empties it.
		Room: a.room, Store: b.archiveStore, Host: host, Retention: kept.retention.Job.History,
	}
	if !b.config.Archive.Uploads() || b.config.Storage.ReadOnly {
		return a
	}
	o := archive.MoverOptions{
		Uploader: a.uploader, Days: tsdb.NewOutgoing(b.db), Catalog: b.archive.catalog, Shard: pieceShard(b),
		After: b.config.Archive.After, Quiet: cmp.Or(b.node.options.ArchiveQuiet, time.Hour), Believed: kept.retention.Job.Believed,
		Publish: a.publish, Leads: a.leads, Begin: a.begin, Awaited: a.awaited, TenantName: b.tenantName, Log: b.node.log,
	}
	a.mover = archive.NewMover(o)
	return a
}

func (a *archiving) part() part.Part {
	p := part.Part{Name: "archive"}
	if a.mover != nil {
		p.Jobs = append(p.Jobs, part.Job{Name: "archive", Run: a.mover.Run})
	}
	if a.shards != nil && a.b.archive.bucket != nil && a.b.common.InFirstShard() {
		p.Jobs = append(p.Jobs, part.Job{Name: "catalog of the archive", Run: a.shards.Run})
	}
	if a.b.archive.bucket != nil {
		p.Jobs = append(p.Jobs, part.Job{Name: "archive cache", Run: a.b.archive.tidy})
		p.Close = func() error {
			a.b.archive.bucket.Close()
			return a.b.archive.reads.Close()
		}
	}
	return p
}

func (a *archiving) leads() bool { return a.b.group.View().Here }

// begin lets an upload start once the day rests on its shard.
func (a *archiving) begin(ctx context.Context, start, end int64) (archive.Publish, error) {
	if a.b.common == nil {
		return a.publish, nil
	}
	return a.listUpload, a.shards.Ready(ctx, start, end)
}

var methodListUpload = call.JSONMethod[catalog.Change, call.None]{Name: "archive.uploaded", At: call.Leader}

// listUpload publishes through the leader of this node's shard.
func (a *archiving) listUpload(ctx context.Context, change catalog.Change) error {
	if a.leads() {
		return a.publish(ctx, change)
	}
	ctx, cancel := context.WithTimeout(ctx, shardCallMax)
	defer cancel()
	if _, err := methodListUpload.Ask(ctx, a.b.common.calls().Leader, a.b.common.Shards().Shard(), change); err != nil {
		return err
	}
	return a.b.group.Barrier(ctx)
}

func (a *archiving) awaited(tenant string, start, end int64) error {
	return awaitedAmong(a.gaps.Board().List().All(), tenant, start, end)
}

func awaitedAmong(listed []gap.Gap, tenant string, start, end int64) error {
	for _, g := range listed {
		// A shard that is away brings no samples to this one.
		bringsSamples := g.Pending() && g.Cause != gap.Shard
		// A correction goes on to older days, and has to delete there.
		reachesDay := (g.Min < end || g.Corrects()) && g.Max >= start
		if bringsSamples && g.Of(tenant) && reachesDay {
			return fmt.Errorf("samples of it may still come: %s", g.Text)
		}
	}
	return nil
}

// room lets a temporary file use the disk's reserve as flushes do, because an upload is what frees a full disk.
func (a *archiving) room(bytes int64) error {
	if free, needed := a.b.store.Needs(kv.Reserved); a.b.store.Room() >= kv.Reserved && free-bytes < needed {
		return fmt.Errorf("the disk lacks the free space for a copy of the day: the store needs the last %s", config.FormatSize(uint64(needed)))
	}
	return nil
}
