package tenant

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/varve-db/varve/kv"
)

// Nodes that have a log in common register a tenant by an entry that has no number. Each
// gives it the next one when it applies the entry, and all have applied the same ones by
// then: so no number is given twice, whoever leads. The entry is
//
//	uvarint limit, and then the value of the tenant's row
//
// with the limit of the node that wrote it, so that all judge alike.

func encodeRegistration(limit int, name string, registered time.Time) []byte {
	return append(binary.AppendUvarint(nil, uint64(max(limit, 0))), encodeRow(name, registered)...)
}

// registerShared has all nodes register name.
func (r *Registry) registerShared(name string, registered time.Time, limit int) (*Tenant, error) {
	if _, err := r.next(limit); err != nil {
		return nil, err
	}
	if err := r.share(name, encodeRegistration(limit, name, registered)); err != nil {
		return nil, fmt.Errorf("register tenant %q: %w", name, err)
	}
	if t, ok := r.Find(name); ok {
		return t, nil
	}
	return nil, fmt.Errorf("%w: others came first", ErrTooMany)
}

// Follow applies a registration of the common log. It adds the row to b, which has the mark
// of how far the log is applied, and applies b; the log has the fsync. A name that is known,
// or one too many, changes nothing: an entry may come again. After an error the same entry
// has to come again, with a new batch.
func (r *Registry) Follow(registration []byte, b *kv.Batch) error {
	limit, n := binary.Uvarint(registration)
	if n <= 0 {
		return fmt.Errorf("registration of a tenant: bad limit: %w", kv.ErrCorrupt)
	}
	name, registered, wrong := decodeValue(registration[n:])
	if wrong != "" {
		return fmt.Errorf("registration of a tenant: %s: %w", wrong, kv.ErrCorrupt)
	}
	r.registerMu.Lock()
	defer r.registerMu.Unlock()
	if _, ok := r.Find(name); ok {
		return nil
	}
	id, err := r.next(int(limit))
	if err != nil {
		return nil // the same on all nodes
	}
	b.Set(rowKey(id), encodeRow(name, registered))
	if err := r.store.Apply(b, kv.NoSync); err != nil {
		return fmt.Errorf("register tenant %q: %w", name, err)
	}
	r.add(&Tenant{ID: id, Name: name, Registered: registered})
	return nil
}
