package join

import (
	"errors"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
)

// HadLogs reports whether a store that may have lost rows was written by a cluster's logs.
func HadLogs(folder string, store kv.Store) (bool, error) {
	groups, err := log.Groups(store)
	row, unread := readMembership(store)
	i, unknown := readIdentity(folder)
	return len(groups) > 0 || row.Cluster != "" || i.Stage == stageMember, errors.Join(err, unread, unknown)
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
