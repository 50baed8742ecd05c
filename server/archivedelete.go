package server

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/archive/erase"
	"github.com/varve-db/varve/kv/pebblekv"
	queryapi "github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/tsdb"
)

// scratchMemoryBytes sizes the temporary store of a deletion, and bounds its jobs. They sort larger days on disk.
const scratchMemoryBytes = 64 << 20

// withDeletions lets the deletions of the query API meet the archive.
func (a *archiving) withDeletions(deps queryapi.Deps) queryapi.Deps {
	b := a.b
	spill := filepath.Join(b.config.Storage.Path, keys.SpillFolder)
	eraser := erase.New(erase.Options{
		Uploader: a.uploader, Catalog: b.archive.catalog, Publish: a.publish, Uploads: a.mover != nil,
		Folder: filepath.Join(spill, "deletion"), Open: a.openScratch,
		Memory: tsdb.Memory{JobBytes: scratchMemoryBytes, SpillFolder: spill}, Believed: a.kept.retention.Job.Believed, Log: b.node.log,
		Barrier: func(ctx context.Context) error {
			if b.common == nil {
				return nil
			}
			return b.common.Barrier(ctx, join.GroupSamples)
		},
	})
	if a.uploader != nil && !b.config.Storage.ReadOnly {
		if err := eraser.Clear(); err != nil {
			b.node.log.Warn("old temporary files of a deletion were not removed", "err", err)
		}
	}
	deps.Archive = func(rc *fasthttp.RequestCtx, selectors [][]*labels.Matcher, mint, maxt int64) queryapi.ArchiveDeletion {
		if a.uploader == nil && b.archive.catalog.Snapshot().Revision == 0 {
			return nil
		}
		return eraser.Begin(front.ForwardedCaller(rc).Tenant, tsdb.Deletion{Selectors: selectors, Min: mint, Max: maxt})
	}
	return deps
}

// openScratch makes a temporary store, if so many bytes fit above the disk's reserve.
func (a *archiving) openScratch(dir string, bytes int64) (tsdb.Store, error) {
	if spare, known := a.b.store.Spare(); known && a.b.store.Reserve() > 0 && spare < bytes {
		return nil, fmt.Errorf("the disk needs %s free above its reserve", config.FormatSize(uint64(bytes)))
	}
	return pebblekv.Open(dir, pebblekv.Options{MemoryBytes: scratchMemoryBytes, Reserve: -1})
}
