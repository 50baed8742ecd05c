package member

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb"
)

// Archive keeps the archive's catalog in the samples' log.
type Archive struct{ m *Member }

// ArchiveOf returns that of a member that has taken its store.
func ArchiveOf(m *Member) Archive { return Archive{m} }

// Catalog returns this node's copy.
func (a Archive) Catalog() *catalog.Catalog { return a.m.catalog }

// Publish makes a change on all nodes of the shard, and on this one before it returns. This node has to lead.
func (a Archive) Publish(ctx context.Context, change catalog.Change) error {
	body, err := json.Marshal(change)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, rowsWait)
	defer cancel()
	void, err := a.m.samples.Propose(ctx, append(entry.Begin(nil, entry.Archive), body...), nil)
	if void != nil {
		return catalog.ErrVoid
	}
	return err
}

func (a Archive) apply(e *log.Entry, body []byte) (void any, err error) {
	var change catalog.Change
	if err := json.Unmarshal(body, &change); err != nil || e.Again {
		return nil, err
	}
	if change.IfDeleted != nil && *change.IfDeleted != a.m.samples.LastDeletion() {
		return catalog.ErrVoid, nil
	}
	var b kv.Batch
	e.Mark(&b)
	if err = a.m.catalog.Apply(change, &b); errors.Is(err, catalog.ErrVoid) {
		return err, nil
	}
	return nil, err
}

// unarchived keeps archived partitions out of comparisons, because each replica drops them at its own time.
type unarchived struct {
	db *tsdb.DB
	m  *Member
}

// Contents implements compare.Source.
func (u unarchived) Contents(after *tsdb.PartitionKey, most int) (tsdb.Contents, error) {
	return u.db.Contents(after, most)
}

// Expiring implements compare.Source.
func (u unarchived) Expiring(p tsdb.PartitionKey) bool {
	return u.db.Expiring(p) || len(u.m.catalog.Snapshot().Between(u.m.known.NameOf(p.Tenant), p.Start, p.Start)) > 0
}
