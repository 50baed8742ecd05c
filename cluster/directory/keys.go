package directory

import (
	"context"
	"fmt"
	"sync"

	"github.com/varve-db/varve/cluster/placement"
)

// keyTurns is how many moves of keys may have their turn together.
const keyTurns = 1 << 10

// KeyTurn waits until moves of keys may change the map, at the first shard's leader. A backup takes the turn
// alone. It is apart from Turn, which a move of history holds for minutes.
func (d *Directory) KeyTurn(ctx context.Context, alone bool) (done func(), err error) {
	weight := int64(1)
	if alone {
		weight = keyTurns
	}
	if err := d.keyTurn.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	return sync.OnceFunc(func() { d.keyTurn.Release(weight) }), nil
}

// Listed returns nil if the logged map was made for these logs. Otherwise the shard was reset or restored,
// and its map may be of the past.
func (d *Directory) Listed() error {
	if err := d.displaced(); err != nil {
		return err
	}
	if s := d.Logged().Shard(d.Shard()); s == nil || d.options.ID != "" && s.ID != d.options.ID {
		return fmt.Errorf("shard %d waits for a map that lists its logs", d.Shard())
	}
	return nil
}

// KeysClosed returns why this node's shard does not know which keys it has, or nil.
func (d *Directory) KeysClosed() error {
	m := d.Logged()
	if d.Shard() == placement.First && len(m.Serving()) == 1 && (!d.unsureOf(m) || !d.SeveralShards()) {
		return nil
	}
	if err := d.Listed(); err != nil {
		return err
	}
	if s := d.Newest().Shard(d.Shard()); s != nil && s.State == placement.Ended {
		return fmt.Errorf("shard %d has ended", d.Shard())
	}
	if m.Unsettled(d.Shard()) {
		return fmt.Errorf("shard %d is new, or was reset or restored, and has yet to learn from shard 1 which keys it has", d.Shard())
	}
	return nil
}
