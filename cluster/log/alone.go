package log

import (
	"fmt"

	"github.com/varve-db/varve/kv"
)

// Alone reports whether id is the only member of a group, in a store that no host uses.
func Alone(r kv.Reader, group uint16, id uint64) (bool, error) {
	row, err := r.Get(groupKey(group, rowMembers))
	if err != nil {
		return false, fmt.Errorf("read the members of group %d: %w", group, err)
	}
	m, err := decodeMembers(row)
	if err != nil {
		return false, err
	}
	return len(m.Voters) == 1 && m.Voters[0] == id && len(m.Learners)+len(m.Outgoing) == 0, nil
}
