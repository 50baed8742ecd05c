package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
)

// A first shard that was reset or restored may lack maps and deletions that other shards have. It has a
// new id, so its own map tells it so. It regains its say in these steps:
//
//  1. Its leader asks all other shards, and logs the newest map as it is (Regain).
//  2. It carries out the deletions that they have, and reports the shards that it still awaits (Await).
//  3. Once it awaits none, the next change records the new id.
//
// Until then it serves no samples, gives no turn, and only takes a change that gives up an awaited shard.

// revisionsSkipped puts the maps of a new first shard above any that the old one has made while it was cut off.
// The higher revision decides which of the two ends when they meet.
const revisionsSkipped = 1 << 20

// awaited are the shards whose map or deletions the first shard may lack, under one revision.
type awaited struct {
	revision uint64
	shards   []placement.Number
}

// Unsure reports whether this node is of a first shard that has yet to regain its say.
func (d *Directory) Unsure() bool { return d.unsureOf(d.Logged()) }

func (d *Directory) unsureOf(m *placement.Map) bool {
	id := m.Shards[0].ID
	return d.Shard() == placement.First && id != "" && d.options.ID != "" && id != d.options.ID
}

// Regain logs the newest map, which another shard has brought. This node has to lead.
func (d *Directory) Regain(ctx context.Context) error { return d.take(ctx, d.Newest()) }

// Await records which shards of a map have not shown that the first one has all that they have.
func (d *Directory) Await(m *placement.Map, shards []placement.Number) {
	d.awaited.Store(&awaited{m.Revision, shards})
}

// Closed returns why this node's shard serves no samples, or nil.
func (d *Directory) Closed() error {
	if err := d.displaced(); err != nil {
		return err
	}
	return d.Behind()
}

// displaced returns why the maps do not count on this node's logs, or nil.
func (d *Directory) displaced() error {
	if err := d.Fenced(); err != nil {
		return err
	}
	m := d.Logged()
	if s := m.Shard(d.Shard()); s != nil && s.Restore != "" {
		return fmt.Errorf("shard %d is being restored from the backup %s", s.Number, s.Restore)
	}
	if d.unsureOf(m) && d.Grown() { // With one shard left, others may have been formed since.
		return d.whyUnsure(m)
	}
	return nil
}

func (d *Directory) whyUnsure(m *placement.Map) error {
	if absent := m.Absent(); len(absent) > 0 {
		return fmt.Errorf("the restored cluster lacks %s: wait if its nodes run, or else start spares, and run varve cluster restore",
			named(absent))
	}
	whom := "the other shards"
	if a := d.awaited.Load(); a != nil && len(a.shards) > 0 {
		whom = named(a.shards)
	}
	return fmt.Errorf("shard 1 was reset or restored, and waits for the map and the deletions of %s "+
		"(for a shard that is lost: varve cluster reset, restore --shard, or drain --lose-data)", whom)
}

func named(shards []placement.Number) string {
	names := make([]string, len(shards))
	for i, n := range shards {
		names[i] = "shard " + strconv.Itoa(int(n))
	}
	return strings.Join(names, ", ")
}

// admit returns an error unless next may follow the present map, and records the new id once no shard is awaited.
func (d *Directory) admit(present, next *placement.Map) error {
	if !d.unsureOf(present) {
		if err := d.Behind(); errors.Is(err, ErrOldFolders) { // Its maps would contradict those that it has lost.
			return err
		}
		return nil
	}
	a := d.awaited.Load()
	if a == nil || a.revision != present.Revision || d.Newest().Revision > present.Revision {
		return d.whyUnsure(present)
	}
	left := slices.DeleteFunc(slices.Clone(a.shards), func(n placement.Number) bool {
		return next.Shard(n).State == placement.Ended || next.Shard(n).Restore != ""
	})
	switch {
	case len(left) == 0:
		next.Shards[0].ID = d.options.ID
		next.Revision += revisionsSkipped
	case len(left) < len(a.shards):
		next.Shards[0].ID = present.Shards[0].ID
	default:
		return d.whyUnsure(present)
	}
	return nil
}

// EditStored replaces the map of a store that no directory has opened. One that has never grown stays as it is.
func EditStored(store kv.Store, edit func(*placement.Map)) (*placement.Map, error) {
	m, err := Stored(store)
	if err != nil || m.Revision == 0 {
		return m, err
	}
	edit(m)
	var b kv.Batch
	b.Set(Key(KindMap), m.Encode())
	if err := m.Check(); err != nil {
		return nil, err
	}
	return m, store.Apply(&b, kv.Sync)
}

// ErrPart means that a store has only the samples of one shard among several.
var ErrPart = errors.New("it is only one shard of its cluster")
