package server

import (
	"context"
	"math"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/source"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/local"
)

// openArchiveReads makes what reads pieces. A node without archive.to has it too, to refuse the days that its catalog lists.
func (b *base) openArchiveReads() {
	o := source.Options{
		Dir: filepath.Join(b.config.Storage.Path, keys.SpillFolder, "archive"), CacheBytes: func() int64 { return 0 },
		Local: b.db, Columns: local.Columns,
	}
	if b.archive.bucket != nil {
		o.Bucket, o.CacheBytes, o.Memory = &b.archive, b.archiveCacheLimit(), b.memory.Use("archive")
		o.Corrupt = func(name string, offset int64, content []byte) {
			b.archive.auditor.Get().NoteCorrupt(name, offset, content)
		}
	}
	var err error
	if b.archive.reads, err = source.Open(o); err != nil {
		b.node.log.Warn("old downloads from the archive were not removed", "err", err)
	}
}

// Get implements source.Bucket.
func (a *archiveBase) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	content, err := a.bucket.Get(ctx, name, offset, length)
	if err != nil && ctx.Err() == nil {
		a.auditor.Get().NoteFailure(name, offset, length, err)
	}
	return content, err
}

// archiveCacheLimit returns a function for the disk space of downloads. They take half of the room above the disk's
// reserve at most, so they are gone before a write is refused.
func (b *base) archiveCacheLimit() func() int64 {
	const diskShare = 10
	most := int64(min(b.config.Archive.CacheBytes, math.MaxInt64))
	_, total := b.node.diskForPlans(b.config.Storage.Path)
	if total > 0 {
		most = min(most, total/diskShare)
	}
	return func() int64 {
		b.store.Measure() // The store's own figure lacks the downloads of the last second.
		if b.store.Room() != kv.Plenty {
			return 0
		}
		spare, known := b.store.Spare()
		if !known {
			return most
		}
		return min(most, spare/2+b.archive.reads.CachedBytes()/2)
	}
}

// tidy removes the downloads of pieces that have left the catalog, and those for which the disk has no room.
func (a *archiveBase) tidy(ctx context.Context) error {
	const interval = 10 * time.Second
	for range sleep.Ticks(ctx, interval) {
		if !a.reads.Unused() {
			a.reads.Tidy(a.catalog.Snapshot().All())
		}
	}
	return nil
}

// archived returns a tenant's pieces in this node's catalog.
func (r *sampleReads) archived(id series.TenantID) source.Tenant {
	return source.Tenant{Archive: r.archive.reads, ID: id, Pieces: func(mint, maxt int64) ([]catalog.Piece, error) {
		listed := r.archive.catalog.Snapshot()
		if len(listed.All()) == 0 {
			return nil, nil
		}
		return listed.Between(r.known.NameOf(id), mint, maxt), nil
	}}
}
