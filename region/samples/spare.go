package samples

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region/residency"
)

// spareKey holds Sharing.Ledgers a second time, in each node's own store. Peers cannot replace a lost ledger: a former
// writer may be gone, and the regions that it has not named do not keep its line.
var spareKey = keyspace.AppendString([]byte{keyspace.Node}, "ledgers")

// lostWriter stands for the writers of a ledger that is lost with its spare. It names no region, and none has its name.
const lostWriter = "a writer lost to damage"

type ledgers = map[string]residency.Ledger

// keepSpare stores ledgers that have changed.
func (s *Service) keepSpare(all ledgers) error {
	if last := s.view.Load(); all == nil || last != nil && maps.EqualFunc(last.Ledgers, all, residency.Ledger.Equal) {
		return nil
	}
	return put(s.o.Own, spareKey, all)
}

func put(store kv.Store, key []byte, value any) error {
	row, _ := json.Marshal(value) // No field can fail.
	var b kv.Batch
	b.UseReserve()
	b.Delete(key) // A batch that deletes passes on a full disk.
	b.Set(key, row)
	if err := store.Apply(&b, kv.Sync); err != nil {
		return fmt.Errorf("store the sharing: %w", err)
	}
	return nil
}

// fromSpare returns a sharing in place of a row that is damaged, or missing as after a repair.
func (s *Service) fromSpare(damaged bool) (*Sharing, error) {
	row, err := s.o.Own.Get(spareKey)
	missing := errors.Is(err, kv.ErrNotFound)
	if err != nil && !missing {
		return nil, fmt.Errorf("read the spare ledgers: %w", err)
	}
	n := &Sharing{Classes: map[string]map[string]standing{}}
	if json.Unmarshal(row, &n.Ledgers) != nil && (damaged || !missing) {
		n.Ledgers = ledgers{everyone: {lostWriter: residency.NewDeclaration([]string{lostWriter}, 0)}}
	}
	for class := range n.Ledgers {
		n.Classes[class] = nil
	}
	return n, nil
}

// NoteRepair leaves an unreadable spare in a region's store that has lost both rows. Else it would pass for a new one.
func NoteRepair(store kv.Store) error {
	for _, key := range [][]byte{RowKey, spareKey} {
		if _, err := store.Get(key); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
	}
	if regional, err := kv.Any(store, []byte{keyspace.Regional}, []byte{keyspace.Regional + 1}); !regional {
		return err
	}
	return put(store, spareKey, "lost")
}
