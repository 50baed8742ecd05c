package changes

import (
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

func TestChangesBeforeTheOriginAreRemoved(t *testing.T) {
	now, old := time.Unix(1e9, 0), New([]byte("U"))
	restored := old.From(1000)
	appendTo := func(l Log) func(*txn.Tx) error {
		return func(tx *txn.Tx) error { _, err := l.Append(tx, now, []byte("a"), []byte("b")); return err }
	}
	for name, c := range map[string]struct {
		change func(*txn.Tx) error
		last   uint64
	}{
		"append": {appendTo(restored), 1002},
		"trim":   {func(tx *txn.Tx) error { return restored.Trim(tx, now, Limits{time.Hour, 1 << 20}) }, 1000},
	} {
		rows := memkv.New(memkv.Options{})
		store := txn.New(rows, nil, txn.Options{})
		err := errors.Join(store.Update(t.Context(), "lane", appendTo(old)), store.Update(t.Context(), "lane", c.change))
		store.Close()
		if h, failed := old.Head(rows); err != nil || failed != nil || h.Dropped != 1000 || h.Last != c.last {
			t.Errorf("%s: stored head %+v, %v, %v", name, h, err, failed)
		}
		if _, err := rows.Get(old.appendKey(nil, 2)); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("%s: an old change is left: %v", name, err)
		}
	}
}
