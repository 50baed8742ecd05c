package views

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// damagedVersion is the version of a row that cannot be decoded. Such a view can be replaced or deleted.
const damagedVersion = 1

// Store keeps the views of all tenants. In a cluster only the leader can edit them.
type Store struct {
	rows  kv.Store
	allow func() error
	now   func() time.Time
	turn  chan struct{} // held during an edit, which may wait for other nodes
}

// New returns a Store. It calls allow before it writes a row, and gives up if that fails.
func New(rows kv.Store, allow func() error, now func() time.Time) *Store {
	return &Store{rows: rows, allow: allow, now: now, turn: make(chan struct{}, 1)}
}

// Entry is what a list says of a view.
type Entry struct {
	Name    string    `json:"name"`
	Panels  int       `json:"panels"`
	Version uint64    `json:"version"`
	Changed time.Time `json:"changed,omitzero"`
	Author  string    `json:"author,omitempty"`
	Error   string    `json:"error,omitempty"` // why it cannot be read
}

// List returns a tenant's views in the order of their names.
func (s *Store) List(tenant series.TenantID) ([]Entry, error) {
	list := []Entry{}
	var damage error
	prefix := rowKey(tenant, "")
	err := kv.Walk(s.rows, prefix, keyspace.PrefixEnd(prefix), func(_ []byte, err error) { damage = err }, func(key, value []byte) bool {
		v, err := decode(key, value)
		entry := Entry{Name: v.Name, Panels: len(v.Panels), Version: v.Version, Changed: v.Changed, Author: v.Author}
		if err != nil {
			entry.Version = damagedVersion
			entry.Error = err.Error()
		}
		list = append(list, entry)
		return true
	})
	if err = cmp.Or(err, damage); err != nil {
		return nil, fmt.Errorf("list the views: %w", err)
	}
	return list, nil
}

// Get returns a view, or ErrNotFound.
func (s *Store) Get(tenant series.TenantID, name string) (View, error) {
	key := rowKey(tenant, name)
	value, err := s.rows.Get(key)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return View{}, ErrNotFound
	case err != nil:
		return View{}, fmt.Errorf("read view %q: %w", name, err)
	}
	return decode(key, value)
}

// Edit names the view that somebody changes.
type Edit struct {
	Tenant       series.TenantID
	Name, Author string
	// Expects judges the present version, which is 0 if there is no such view.
	Expects func(version uint64) bool
}

// Put stores a view durably, and returns it with its version. If the view has another name than the
// edit, Put renames it in the same batch.
func (s *Store) Put(ctx context.Context, e Edit, v View) (View, error) {
	v.Name = cmp.Or(v.Name, e.Name)
	if err := checkName(v.Name); err != nil {
		return View{}, err
	}
	err := s.edit(ctx, e, func(present uint64, others []Entry, batch *kv.Batch) error {
		for _, other := range others {
			if other.Name == v.Name {
				return fmt.Errorf("%w: %q", ErrTaken, v.Name)
			}
		}
		if present == 0 && len(others) >= PerTenantMax {
			return fmt.Errorf("%w: a tenant may have %d, so delete one first", ErrTooMany, PerTenantMax)
		}
		v.Author = e.Author
		v.Changed = s.now().UTC().Truncate(time.Millisecond)
		v.Version = max(present+1, uint64(max(v.Changed.UnixMilli(), damagedVersion+1)))
		value, err := encode(v)
		if err != nil {
			return err
		}
		if len(value) > BytesMax { // JSON's escapes may have made it larger than the request
			return fmt.Errorf("%w: it takes more than %d KiB", ErrInvalid, BytesMax>>10)
		}
		if v.Name != e.Name {
			batch.Delete(rowKey(e.Tenant, e.Name))
		}
		batch.Set(rowKey(e.Tenant, v.Name), value)
		return s.allow()
	})
	return v, err
}

// Delete removes a view durably.
func (s *Store) Delete(ctx context.Context, e Edit) error {
	return s.edit(ctx, e, func(present uint64, _ []Entry, batch *kv.Batch) error {
		if present == 0 {
			return ErrNotFound
		}
		batch.Delete(rowKey(e.Tenant, e.Name))
		return nil
	})
}

// edit checks the version of a view, has change fill a batch, and applies it.
//
// It first has a batch confirmed that changes nothing. Batches are applied in order, so the rows then
// show the outcome of every earlier edit, also of one that timed out or that another leader made.
func (s *Store) edit(ctx context.Context, e Edit, change func(present uint64, others []Entry, batch *kv.Batch) error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return fmt.Errorf("wait for other edits of views: %w", ctx.Err())
	}
	var probe, batch kv.Batch
	probe.Delete(rowKey(e.Tenant, ""))
	if err := s.rows.Apply(&probe, kv.Sync); err != nil {
		return fmt.Errorf("confirm earlier edits of views: %w", err)
	}
	all, err := s.List(e.Tenant)
	if err != nil {
		return err
	}
	var present uint64
	others := all[:0]
	for _, entry := range all {
		if entry.Name == e.Name {
			present = entry.Version
		} else {
			others = append(others, entry)
		}
	}
	if !e.Expects(present) {
		if present == 0 {
			return fmt.Errorf("%w: it does not exist", ErrVersion)
		}
		return fmt.Errorf("%w: it is %d", ErrVersion, present)
	}
	if err := change(present, others, &batch); err != nil {
		return err
	}
	if err := s.rows.Apply(&batch, kv.Sync); err != nil {
		return fmt.Errorf("store view %q: %w", e.Name, err)
	}
	return nil
}
