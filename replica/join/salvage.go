package join

import (
	"errors"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// HadLogs reports whether a store that may have lost rows was written by a cluster's logs.
func HadLogs(folder string, store kv.Store) (bool, error) {
	groups, err := log.Groups(store)
	row, unread := readMembership(store)
	i, unknown := readIdentity(folder)
	return len(groups) > 0 || row.Cluster != "" || i.Stage == stageMember, errors.Join(err, unread, unknown)
}

// WasReplica is HadLogs, and is also true for a store that has left its cluster or comes from a member's backup.
func WasReplica(folder string, store kv.Store) (bool, error) {
	for _, name := range []string{"settings", "levels"} { // Only members have written these rows, and nothing removes them.
		if _, err := store.Get(keyspace.AppendString([]byte{keyspace.Node}, name)); !errors.Is(err, kv.ErrNotFound) {
			return true, err
		}
	}
	return HadLogs(folder, store)
}

// SalvageLogs leaves both logs of a store that has lost rows of them so that Reset accepts it.
// Flushed is the last epoch whose samples are in partitions.
func SalvageLogs(folder string, store kv.Store, flushed uint64) error {
	i, err := readIdentity(folder)
	if err != nil {
		return err
	}
	own := log.Member{ID: max(i.ID, 1), Name: i.Name}
	return errors.Join(log.Salvage(store, GroupSamples, flushed+1, own), log.Salvage(store, GroupValues, flushed+1, own))
}
