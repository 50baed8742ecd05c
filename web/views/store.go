package views

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// damagedVersion is the version of a row that cannot be decoded. Such a view can be replaced or deleted.
const damagedVersion = 1

// Store keeps the views of all tenants. In a cluster only the leader can edit them.
type Store struct {
	rows kv.Store
	now  func() time.Time
	turn chan struct{} // held during an edit, which may wait for other nodes
}

// New returns a Store.
func New(rows kv.Store, now func() time.Time) *Store {
	return &Store{rows: rows, now: now, turn: make(chan struct{}, 1)}
}

// Entry is what a list says of a view.
type Entry struct {
	Name    string    `json:"name"`
	Panels  int       `json:"panels"`
	Version uint64    `json:"version"`
	Changed time.Time `json:"changed,omitzero"`
	Author  string    `json:"author,omitempty"`
	UID     string    `json:"uid,omitempty"`   // in Grafana, if the view was imported
	Error   string    `json:"error,omitempty"` // why it cannot be read

	imported Origin // empty after an edit
}

// List returns a tenant's views in the order of their names.
func (s *Store) List(tenant series.TenantID) ([]Entry, error) {
	list := []Entry{}
	err := s.walk(tenant, func(key, value []byte) bool {
		list = append(list, summarize(key, value))
		return true
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

// withUID returns the views that have a UID of Grafana. It decodes only the rows that contain this text. Otherwise
// the time to import many dashboards would grow with the square of their number.
func (s *Store) withUID(tenant series.TenantID, uid string) ([]Entry, error) {
	text, _ := json.Marshal(uid) // A string cannot fail.
	var found []Entry
	err := s.walk(tenant, func(key, value []byte) bool {
		if !bytes.Contains(value, text[1:]) { // A search from the opening quote would stop at each string.
			return true
		}
		if entry := summarize(key, value); entry.UID == uid {
			found = append(found, entry)
		}
		return true
	})
	return found, err
}

// walk visits the rows of a tenant's views until visit returns false.
func (s *Store) walk(tenant series.TenantID, visit func(key, value []byte) bool) error {
	var damage error
	prefix := rowKey(tenant, "")
	err := kv.Walk(s.rows, prefix, keyspace.PrefixEnd(prefix), func(_ []byte, err error) { damage = err }, visit)
	if err = cmp.Or(err, damage); err != nil {
		return fmt.Errorf("list the views: %w", err)
	}
	return nil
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
	err := s.edit(ctx, e, func(present Entry, batch *kv.Batch) (err error) {
		if v.UID, err = s.uidAfterPut(e.Tenant, present, v.UID); err != nil {
			return err
		}
		return s.stage(e, &v, present.Version, batch)
	})
	return v, err
}

// uidAfterPut keeps the UID of a view that exists. A new view gets the UID that was sent, unless another
// view has it. So links find a deleted view that is put back, and do not turn to a copy.
func (s *Store) uidAfterPut(tenant series.TenantID, present Entry, sent string) (string, error) {
	if present.Version != 0 || sent == "" {
		return present.UID, nil
	}
	others, err := s.withUID(tenant, sent)
	if err != nil || len(others) > 0 {
		return "", err
	}
	return sent, nil
}

// stage gives a view its next version, and adds its row to a batch.
func (s *Store) stage(e Edit, v *View, present uint64, batch *kv.Batch) error {
	if err := s.checkRoom(e, v.Name, present); err != nil {
		return err
	}
	v.Author = e.Author
	v.Changed = s.now().UTC().Truncate(time.Millisecond)
	v.Version = max(present+1, uint64(max(v.Changed.UnixMilli(), damagedVersion+1)))
	value, err := encode(*v)
	if err != nil {
		return err
	}
	if len(value) > BytesMax { // JSON's escapes may have made it larger than the request
		return fmt.Errorf("%w: it uses more than %d KiB", ErrInvalid, BytesMax>>10)
	}
	if v.Name != e.Name {
		batch.Delete(rowKey(e.Tenant, e.Name))
	}
	batch.Set(rowKey(e.Tenant, v.Name), value)
	return nil
}

// checkRoom returns an error if an edit takes the name of another view, or makes one view too many.
func (s *Store) checkRoom(e Edit, name string, present uint64) error {
	if name != e.Name {
		other, err := s.entry(e.Tenant, name)
		if err != nil {
			return err
		}
		if other.Version != 0 {
			return fmt.Errorf("%w: %q", ErrTaken, name)
		}
	}
	if present != 0 {
		return nil
	}
	prefix := rowKey(e.Tenant, "")
	keys, err := s.rows.Scan(prefix, keyspace.PrefixEnd(prefix))
	if err != nil {
		return fmt.Errorf("count the views: %w", err)
	}
	defer keys.Close()
	count := 0
	for ok := keys.SeekGE(prefix); ok; ok = keys.Next() {
		count++
	}
	if err := keys.Err(); err != nil {
		return fmt.Errorf("count the views: %w", err)
	}
	if count >= PerTenantMax {
		return fmt.Errorf("%w: a tenant may have %d, so delete one first", ErrTooMany, PerTenantMax)
	}
	return nil
}

// entry returns what a list shows of a view. Its version is 0 if there is no such view.
func (s *Store) entry(tenant series.TenantID, name string) (Entry, error) {
	key := rowKey(tenant, name)
	value, err := s.rows.Get(key)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return Entry{}, nil
	case err != nil:
		return Entry{}, fmt.Errorf("read view %q: %w", name, err)
	}
	return summarize(key, value), nil
}

// Delete removes a view durably.
func (s *Store) Delete(ctx context.Context, e Edit) error {
	return s.edit(ctx, e, func(present Entry, batch *kv.Batch) error {
		if present.Version == 0 {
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
func (s *Store) edit(ctx context.Context, e Edit, change func(present Entry, batch *kv.Batch) error) error {
	if !sleep.Lock(ctx, s.turn) {
		return fmt.Errorf("wait for other edits of views: %w", ctx.Err())
	}
	defer func() { <-s.turn }()
	var probe, batch kv.Batch
	probe.Delete(rowKey(e.Tenant, ""))
	if err := s.rows.Apply(&probe, kv.Sync); err != nil {
		return fmt.Errorf("confirm earlier edits of views: %w", err)
	}
	present, err := s.entry(e.Tenant, e.Name)
	if err != nil {
		return err
	}
	if !e.Expects(present.Version) {
		if present.Version == 0 {
			return fmt.Errorf("%w: it does not exist", ErrVersion)
		}
		return fmt.Errorf("%w: it is %d", ErrVersion, present.Version)
	}
	if err := change(present, &batch); err != nil {
		return err
	}
	if err := s.rows.Apply(&batch, kv.Sync); err != nil {
		return fmt.Errorf("store view %q: %w", e.Name, err)
	}
	return nil
}
