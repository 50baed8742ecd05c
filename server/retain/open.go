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

// openedFile is in the folder of a store that a release up to 0.9.0 has written, and holds the name of the engine's
// file OPTIONS-<number>. The engine writes that file anew whenever it opens the store for writing. So another number
// shows that a release which does not record its retention settings has opened the store since.
const openedFile = "OPENED"

// OpenStore opens a store for writing. Before a store of an earlier data format gets the current one, OpenStore
// removes what the oldest releases may have left outdated. Those cannot open the store afterwards.
func OpenStore(dir string, o pebblekv.Options) (*pebblekv.Store, error) {
	last, used := lastOpening(dir)
	o.BeforeRaise = func(store *pebblekv.Store) error {
		if err := voidNote(dir, last); err != nil {
			return err
		}
		recorded, _ := os.ReadFile(filepath.Join(dir, openedFile)) // Without it the store counts as opened by such a release.
		if used && string(recorded) != last {
			return forget(store) // That release may have kept more.
		}
		return nil
	}
	return pebblekv.Open(dir, o)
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
