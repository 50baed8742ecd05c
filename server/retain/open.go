package retain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/member"
)

// openedFile is in the store's folder and holds the name of the engine's file OPTIONS-<number>.
// The engine writes that file anew whenever it opens the store for writing. So another number
// shows that a version which does not record its retention settings has opened the store.
const openedFile = "OPENED"

// OpenStore opens a store for writing. It forgets a single node's stored retention settings if an
// earlier version has opened the store since: that one may have kept more.
func OpenStore(dir string, o pebblekv.Options) (*pebblekv.Store, error) {
	path := filepath.Join(dir, openedFile)
	recorded, _ := os.ReadFile(path) // without it the store counts as opened by another version
	before, used := lastOpening(dir)
	note := ReadNote(dir)
	store, err := pebblekv.Open(dir, o)
	if err != nil {
		return nil, err
	}
	if used && string(recorded) != before {
		err = forget(store)
	}
	if err == nil {
		now, _ := lastOpening(dir)
		err = os.WriteFile(path, []byte(now), 0o600)
	}
	if note != nil {
		err = errors.Join(err, WriteNote(dir, note))
	}
	// No such failure may keep a full or damaged store from being opened. The next start tries again.
	if err != nil && o.Logger != nil {
		o.Logger.Warn("opening of the store not recorded", "err", err)
	}
	return store, nil
}

// lastOpening returns the name of the newest OPTIONS file, and whether the store was ever opened
// in this folder. A snapshot or a restored backup was not.
func lastOpening(dir string) (name string, used bool) {
	entries, _ := os.ReadDir(dir) // opening the store tells what is wrong with its folder
	for _, entry := range entries {
		n := entry.Name()
		used = used || n == "LOCK"
		if strings.HasPrefix(n, "OPTIONS-") && len(n) >= len(name) { // they come sorted
			name = n
		}
	}
	return name, used
}

// forget removes the history of a single node. A member's store has the cluster's settings,
// which every version keeps current.
func forget(store kv.Store) error {
	if common, err := member.StoredSettings(store); err != nil || common != nil {
		return err
	}
	if _, err := store.Get(historyKey); errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	var b kv.Batch
	b.Delete(historyKey)
	b.UseReserve()
	if err := store.Apply(&b, kv.Sync); err != nil {
		return fmt.Errorf("forget the stored retention settings: %w", err)
	}
	return nil
}
