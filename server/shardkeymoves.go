package server

import (
	"cmp"
	"context"
	"errors"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/keymove"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door/mongo"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/blob"
	"github.com/varve-db/varve/model/commit"
	"github.com/varve-db/varve/model/unit"
	"github.com/varve-db/varve/region/homes"
)

// keyMovesPart moves keyspaces and databases between shards. The builders before it have added their kinds.
func (v *values) keyMovesPart(context.Context) (part, error) {
	p := part{name: "moves of keys"}
	c, n := v.base.common, v.base.node
	if c == nil {
		return p, nil
	}
	v.kinds[placement.Keyspace] = homes.Mover(v.keys.Records().Mover(blob.RowsOf), v.transactions)
	v.kinds[placement.Database] = v.documents.Mover(mongo.NewerReceipt)
	shards := c.Shards()
	c.keyMoves = keymove.New(keymove.Options{
		Directory: shards.Directory, Client: shards.Client, Samples: c.group(join.GroupSamples), Keys: v.own,
		Replicated: v.transactions.Replicated(), Units: v.units, Kinds: v.kinds,
		Prepare: func(ctx context.Context, name placement.Name) error {
			if name.Kind != placement.Keyspace {
				return nil
			}
			return v.placer.copyPolicies(ctx)
		},
		Disk:     func() (free, reserve int64) { return v.base.store.Needs(kv.Plenty) },
		Upgraded: feature.Fleet.Bind(c.Use), Leftover: leftover, Rate: c.CopyLimiter(), Log: n.log, Registerer: n.registry,
	})
	c.keyMoves.Handle(shards.Server)
	shards.ReturnKeys(v.placer)
	p.jobs = []job{{p.name, c.keyMoves.Run}}
	return p, nil
}

// leftover implements keymove.Options.Leftover.
func leftover(r kv.Reader) (unit.Span, error) {
	if unfinished, err := commit.Unfinished(r); unfinished || err != nil {
		return unit.Span{}, cmp.Or(err, errors.New("transactions over shards have yet to finish"))
	}
	return blob.Retired(r)
}
