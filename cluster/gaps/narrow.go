package gaps

import (
	"context"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

// Narrow replaces a stored gap, most of whose samples have come back, with the lost gaps of the rest.
// This node has to lead the first shard.
func (k *Keeper) Narrow(ctx context.Context, id string, rest []gap.Gap) error {
	if !sleep.Lock(ctx, k.writing) {
		return ctx.Err()
	}
	defer k.writing.Unlock()
	return k.edit(func(rows map[string]row) {
		old, stored := rows[id]
		if !stored {
			return
		}
		delete(rows, id)
		for _, g := range rest {
			if g.Tenant != "" && g.Spares(g.Tenant) {
				continue
			}
			r := lostRow(g, old.Ended)
			rows[r.ID] = r
		}
	})
}
