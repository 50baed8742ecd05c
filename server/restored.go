package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/moved"
	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/server/config"
)

// originKey holds the txn.Origin of a store that was restored: u64, big-endian.
var originKey = keyspace.AppendString([]byte{keyspace.Node}, "origin")

// originLeap exceeds the positions that a store uses while its clock is behind its origin.
const originLeap = 1 << 32

// loadOrigin returns the origin of the store's history. The first start of a restored store
// begins a new one, unless other members go on with the old one: the store is then their copy.
// Members that come later copy the row with the store, so all have the same origin.
func loadOrigin(ctx context.Context, n *Node, c config.Config, store *pebblekv.Store) (txn.Origin, error) {
	origin, err := storedOrigin(n, store)
	if err != nil {
		return 0, err
	}
	restored, err := store.Restored()
	if err != nil {
		return origin, err
	}
	dir := filepath.Join(c.Storage.Path, config.StoreFolder)
	folder := movedFolder(n, c, store)
	if !restored && n.folder.reading == nil && copied.Fresh(dir) {
		n.folder.moved = copied.LastStop(dir)
		err = folder.Mark(ctx, n.folder.moved.At)
	}
	if !restored {
		return origin, err
	}
	alone, err := folder.Alone()
	if err == nil && !alone {
		err = folder.Mark(ctx, time.Time{})
	}
	if err != nil {
		return 0, err
	}
	if alone {
		if now := txn.OriginAt(n.options.Now()); now > origin {
			origin = now
		} else {
			origin += originLeap
		}
		var b kv.Batch
		b.Set(originKey, binary.BigEndian.AppendUint64(nil, uint64(origin)))
		if n.folder.reading == nil {
			folder.NoteRestore(ctx, &b, backup.OldestLost(dir))
		}
		b.UseReserve() // a node starts on a full disk too
		if err := store.Apply(&b, kv.Sync); err != nil {
			return 0, fmt.Errorf("store the origin of a restored store: %w", err)
		}
		n.log.Info("the store is restored: watches, change streams and cursors from before have to begin anew", "first_position", uint64(origin))
	}
	return origin, errors.Join(store.ClearRestored(), backup.ForgetOldestLost(dir))
}

// noteStop records a clean stop, unless err has ended the node. A node that never was ready may not have noted its own copy.
func (n *Node) noteStop(err error) {
	if err != nil || n.folder.reading != nil || !sleep.Ended(n.ready) {
		return
	}
	// Without the record, as on a full disk, a copy of the folder only has a longer gap.
	_ = copied.NoteStop(filepath.Join(n.Config().Storage.Path, config.StoreFolder), n.options.Now())
}

func movedFolder(n *Node, c config.Config, store kv.Store) moved.Folder {
	return moved.Folder{
		Path: c.Storage.Path, Store: store, InCluster: c.Cluster.On(), InRegion: c.Cluster.Region.Name != "",
		Off: c.Storage.FutureBound, Now: n.options.Now, Log: n.log,
	}
}

// storedOrigin returns 0 for a store that was never restored. Damage must not stop a start.
func storedOrigin(n *Node, store kv.Reader) (txn.Origin, error) {
	row, err := store.Get(originKey)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return 0, nil
	case err == nil && len(row) == 8:
		return txn.Origin(binary.BigEndian.Uint64(row)), nil
	case err != nil && !errors.Is(err, kv.ErrCorrupt):
		return 0, fmt.Errorf("read the origin of the store: %w", err)
	}
	n.log.Error("the time of the last restore is damaged: positions from before it may be accepted", "error", err)
	return 0, nil
}
