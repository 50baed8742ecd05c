package offline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/relocated"
	"github.com/varve-db/varve/server/retain"
)

// Reset makes a member's folder, that no server uses, the founder of a new cluster, or that
// of a single node.
type Reset struct {
	Path   string // the data folder
	Alone  bool
	Random func() uint64
	// Agree is asked before anything changes.
	Agree func(Copy) error
}

// Copy is what a member's folder holds.
type Copy = join.Copy

// Run resets the folder and returns whose it is now.
func (r Reset) Run() (c Copy, err error) {
	dir := filepath.Join(r.Path, config.StoreFolder)
	if _, err := os.Stat(dir); err != nil {
		return c, fmt.Errorf("open data folder: %w", err)
	}
	store, err := retain.OpenStore(dir, pebblekv.Options{Reserve: -1})
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	was, replicated, err := join.Look(r.Path, store)
	if err != nil {
		return c, err
	}
	if !replicated {
		return c, fmt.Errorf("%s is of a single node: start it with --cluster.join to found a cluster with its data", r.Path)
	}
	if err := join.Whole(store); r.Alone && err != nil {
		return c, fmt.Errorf("--alone needs a cluster of one shard: %w. To export its data, run varve serve --read-only --storage.path=%s. "+
			"To go on with this shard, reset without --alone", err, terminal.ShellWord(r.Path))
	}
	if err := r.Agree(was); err != nil {
		return c, err
	}
	if r.Alone {
		err = relocated.NoteLeaving(store, was.Complete, time.Now())
	} else { // clients may have seen changes that this member lacks
		err = store.MarkRestored()
	}
	if err != nil {
		return c, err
	}
	return join.Reset(r.Path, store, join.ResetOptions{Alone: r.Alone, Random: r.Random})
}

// Outlook returns the retention settings of the folder's cluster, and what expires of its data.
func (r Reset) Outlook(ctx context.Context, now time.Time) (o Outlook, err error) {
	store, err := pebblekv.Open(filepath.Join(r.Path, config.StoreFolder), pebblekv.Options{ReadOnly: true, Reserve: -1})
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return outlookOf(ctx, store, now)
}

// Age says how old the data of a member's folder is.
func Age(c Copy, now time.Time) string {
	if c.Complete.IsZero() {
		return "it is not known how old its data is"
	}
	return fmt.Sprintf("its data was complete at %s, %s ago; what the cluster accepted later may be missing",
		c.Complete.Format("2006-01-02 15:04:05"), now.Sub(c.Complete).Round(time.Second))
}
