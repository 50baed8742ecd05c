package directory

import (
	"bytes"
	"fmt"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
)

// RowChecks are the checks of the family's rows, by kind.
type RowChecks map[byte]func(key, value []byte) error

// Check returns why a row is damaged, or nil. It knows the map by itself. Reading a row of a kind
// without a check has to do.
func (checks RowChecks) Check(key, value []byte) error {
	if len(key) < len(Key(KindMap)) {
		return fmt.Errorf("%w: the key has no kind", kv.ErrCorrupt)
	}
	if check := checks[key[1]]; check != nil {
		return check(key, value)
	}
	if key[1] != KindMap {
		return nil
	}
	if !bytes.Equal(key, Key(KindMap)) {
		return fmt.Errorf("%w: the key of the map is too long", kv.ErrCorrupt)
	}
	if _, err := placement.Decode(value); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrCorrupt, err)
	}
	return nil
}
