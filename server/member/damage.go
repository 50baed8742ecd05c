package member

import (
	"context"
	"errors"

	"github.com/varve-db/varve/cluster/mend"
)

// Damage returns the queue of what is damaged on this node.
func (m *Member) Damage() *mend.Queue { return m.options.Damage }

// repair has pending damage repaired until ctx ends, or the node needs another store.
func (m *Member) repair(ctx context.Context) error {
	tables, ok := m.store.(mend.Tables)
	if !ok {
		return errNoTables
	}
	return m.Damage().Run(ctx, tables)
}

var errNoTables = errors.New("the store does not tell which files it reads, so it cannot be repaired")
