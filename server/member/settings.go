package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/server/config"
)

// settingsKey, N | "settings", holds what all nodes of the cluster obey, in JSON. The
// founder writes it before others copy its store, an entry of the log changes it.
var settingsKey = keyspace.AppendString([]byte{keyspace.Node}, "settings")

// settings are those of the row.
type settings struct {
	mu      sync.Mutex
	common  *config.Common // nil: there is no row
	changed func()
}

// Founds reports whether the store that Take gets begins a new cluster.
func (m *Member) Founds() bool { return m.node.Founds() }

// Found writes what the nodes of a new cluster obey into the store of its founder. A store that
// was restored from a member's backup keeps the width of its partitions.
func Found(store kv.Store, c config.Common) error {
	before, err := StoredSettings(store)
	if err != nil {
		return err
	}
	if before != nil {
		c.PartitionWidth = before.PartitionWidth
	}
	var b kv.Batch
	if err := setSettings(&b, c); err != nil {
		return err
	}
	if err := store.Apply(&b, kv.Sync); err != nil {
		return fmt.Errorf("store the cluster's settings: %w", err)
	}
	return nil
}

func setSettings(b *kv.Batch, c config.Common) error {
	row, err := json.Marshal(c)
	if err == nil {
		b.Set(settingsKey, row)
	}
	return err
}

// StoredSettings returns what the cluster obeys whose logs a store has; nil: the store is of a
// single node.
func StoredSettings(store kv.Store) (*config.Common, error) {
	groups, err := log.Groups(store)
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	var c *config.Common
	if err := kv.GetJSON(store, settingsKey, &c); err != nil {
		return nil, fmt.Errorf("read the cluster's settings: %w", err)
	}
	return c, nil
}

// readSettings takes over what the store has, before its database is opened.
func (m *Member) readSettings() (err error) {
	m.settings.mu.Lock()
	defer m.settings.mu.Unlock()
	m.settings.common, err = StoredSettings(m.store)
	return err
}

// Settings returns what all nodes obey; false: the cluster says nothing of it.
func (m *Member) Settings() (config.Common, bool) {
	s := &m.settings
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.common == nil {
		return config.Common{}, false
	}
	return *s.common, true
}

// OnSettings has f called whenever other settings have come.
func (m *Member) OnSettings(f func()) {
	m.settings.mu.Lock()
	defer m.settings.mu.Unlock()
	m.settings.changed = f
}

// Settle has all nodes obey c; this one has to lead.
func (m *Member) Settle(ctx context.Context, c config.Common) error {
	body, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if _, err := m.samples.Propose(ctx, append(entry.Begin(nil, entry.Settings), body...), nil); err != nil {
		return fmt.Errorf("change the cluster's settings: %w", err)
	}
	return nil
}

// settle applies an entry of Settle. In an earlier life it went to the store, which may have
// later ones.
func (m *Member) settle(e *log.Entry, body []byte) (any, error) {
	if e.Again {
		return nil, nil
	}
	var c config.Common
	err := json.Unmarshal(body, &c)
	if errors.Is(err, config.ErrNewer) {
		err = fmt.Errorf("%w: %w", entry.ErrUnknown, err)
	}
	var b kv.Batch
	if err == nil {
		err = setSettings(&b, c)
	}
	if err == nil {
		e.Mark(&b)
		err = m.store.Apply(&b, kv.NoSync)
	}
	if err != nil {
		return nil, fmt.Errorf("settings: %w", err)
	}
	s := &m.settings
	s.mu.Lock()
	s.common = &c
	changed := s.changed
	s.mu.Unlock()
	if changed != nil {
		changed()
	}
	return nil, nil
}

// AnyFull reports whether a running member has reached its disk reserve.
func (m *Member) AnyFull() bool {
	return slices.ContainsFunc(m.Status().Nodes, func(n NodeStatus) bool { return n.Full && n.State == cluster.Up.String() })
}
