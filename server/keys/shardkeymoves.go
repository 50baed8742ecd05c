package keys

import (
	"cmp"
	"context"
	"errors"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/api/mongo"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/commit"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/region/homes"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/keymove"
	"github.com/varve-db/varve/shard/policies"
)

// keyMovesPart moves keyspaces and databases between shards. It also has the shards follow the policies.
func (v *values) keyMovesPart(
	records *record.Store, documents *document.Store, spaces *keyspaces.Service, sites *crdt.Services,
) (*keymove.Mover, part.Part) {
	p := part.Part{Name: "moves of keys", Findings: v.losses.Findings}
	c, n := v.cluster.member(), v.node
	if c == nil {
		return nil, p
	}
	kinds := map[placement.Kind]unit.Kind{
		placement.Keyspace: homes.Mover(records.Mover(blob.RowsOf), v.transactions),
		placement.Database: documents.Mover(mongo.NewerReceipt),
		placement.Redis:    keyspaces.NewSlots(spaces),
	}
	shards := c.Shards()
	mover := keymove.New(keymove.Options{
		Directory: shards.Directory, Client: shards.Client, Samples: c.Group(join.GroupSamples), Keys: v.own,
		Replicated: v.transactions.Replicated(), Units: v.units, Kinds: kinds, Rows: v.store.Rows, Replica: c.Values(),
		Prepare: func(ctx context.Context, name placement.Name) error {
			if name.Kind != placement.Keyspace {
				return nil
			}
			return v.placer.Copy(ctx, records)
		},
		Disk:     v.store.Own,
		Leftover: leftover, Rate: c.CopyLimiter(), Log: n.Log, Registerer: n.Registry,
	})
	mover.Handle(shards.Server)
	own := v.placer.Serve(shards.Server, policies.Stores{
		Records: records, Documents: documents, Kinds: kinds, Mover: mover, Replicated: v.transactions.Replicated(),
		CatchUp: c.CatchUp, DropCopies: sites.Drop, DropMemory: keyspaces.NewEngine(spaces).Drop,
	})
	shards.ReturnKeys(own)
	report := func(ctx context.Context) error { return own.ReportQuarantine(ctx, c.SetProblem) }
	p.Jobs = []part.Job{{Name: "quarantine", Run: report}, {Name: "places of keyspaces", Run: own.Run}, {Name: p.Name, Run: mover.Run}}
	return mover, p
}

// leftover implements keymove.Options.Leftover.
func leftover(r kv.Reader) (unit.Span, error) {
	if unfinished, err := commit.Unfinished(r); unfinished || err != nil {
		return unit.Span{}, cmp.Or(err, errors.New("transactions over shards have yet to finish"))
	}
	return blob.Retired(r)
}
