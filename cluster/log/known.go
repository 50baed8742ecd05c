package log

import (
	"fmt"

	"github.com/varve-db/varve/kv"
)

// Members returns the members of a group, as a store that no host uses has them.
func Members(r kv.Reader, group uint16) ([]Member, error) {
	row, err := r.Get(groupKey(group, rowMembers))
	if err != nil {
		return nil, fmt.Errorf("read the members of group %d: %w", group, err)
	}
	m, err := decodeMembers(row)
	if err != nil {
		return nil, fmt.Errorf("read the members of group %d: %w", group, err)
	}
	return m.Known, nil
}
