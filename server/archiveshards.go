package server

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/source"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/spread"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/shard/archived"
)

// shareArchive returns what changes the catalog, which in a cluster goes through shard 1. A single node has no service.
func shareArchive(b *base) (*archived.Service, archive.Publish) {
	if b.common == nil {
		return nil, b.archive.publish
	}
	shards := b.common.Shards()
	o := archived.Options{
		Directory: shards.Directory, Group: b.group, Call: shards.Client.Leader, Catalog: b.archive.catalog, Log: b.archive.publish,
		Deletions: b.common.Replica().Deletions, Deleted: b.db.Deleted, Logger: b.node.log,
		Adopt: func(name string) error {
			_, err := b.known.Adopt(name)
			return err
		},
	}
	if b.archive.bucket != nil {
		o.Place = b.archive.bucket.Address("")
	}
	s := archived.New(o, shards.Server)
	shards.TakeArchive = s.TakeBack
	return s, s.Publish
}

// pieceShard returns the catalog.Piece.Shard of this node's uploads.
func pieceShard(b *base) uint16 {
	if d := b.common.directory(); !d.InFirstShard() {
		return uint16(d.Shard())
	}
	return 0
}

// viewCatalog implements spread.Catalog.
type viewCatalog struct{ *catalog.Catalog }

func (c viewCatalog) Archived(tenant string) spread.Archived { return archivedIn(c.Snapshot(), tenant) }

func (c viewCatalog) Rows(tenant string, mint, maxt int64) ([]byte, error) {
	return json.Marshal(c.Snapshot().Between(tenant, mint, maxt))
}

func archivedIn(listed *catalog.Snapshot, tenant string) spread.Archived {
	a := spread.Archived{Revision: listed.Revision}
	if all := listed.Between(tenant, math.MinInt64, math.MaxInt64); len(all) > 0 {
		a.Until = all[len(all)-1].Start + all[len(all)-1].Width
	}
	return a
}

// archivedBeside returns the pieces that complete a tenant's samples in all shards.
func (r *sampleReads) archivedBeside(live *spread.Source) source.Tenant {
	name := live.Tenant()
	return source.Tenant{
		Archive: r.archive.reads,
		Number: func() (series.TenantID, error) {
			t, err := r.known.Register(name) // This shard may never have had a sample of it.
			if err != nil {
				return 0, api.Unavailable(err)
			}
			return t.ID, nil
		},
		Pieces: func(mint, maxt int64) (pieces []catalog.Piece, _ error) {
			own := new(catalog.Snapshot)
			if r.common.Shards().Closed() == nil { // A store of the past may list deleted samples. Then only the views count.
				own = r.archive.catalog.Snapshot()
			}
			newer, err := live.NewerRows(archivedIn(own, name), mint, maxt)
			if newer != nil {
				err = json.Unmarshal(newer, &pieces)
			} else if err == nil {
				pieces = slices.Clone(own.Between(name, mint, maxt))
			}
			// So a series stays in one layer from day to day.
			slices.SortStableFunc(pieces, func(a, b catalog.Piece) int {
				return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Shard, b.Shard))
			})
			return pieces, err
		},
	}
}
