package directory

import (
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/placement"
)

// Fence closes this node's shard for a reason, or opens it again with nil. See Closed.
func (d *Directory) Fence(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if (d.fence.Load() == nil) == (why == nil) {
		return
	}
	if why == nil {
		d.fence.Store(nil)
	} else {
		d.fence.Store(&why)
	}
	close(d.changed)
	d.changed = make(chan struct{})
}

// Fenced returns why other nodes may have taken the place of this node's shard, or nil. It goes by the newest
// map, because a shard never logs the map that names its successor.
func (d *Directory) Fenced() error {
	if why := d.fence.Load(); why != nil {
		return *why
	}
	m := d.Newest()
	s := m.Shard(d.Shard())
	switch {
	case s == nil || d.options.ID == "":
		return nil
	case s.State == placement.Ended && s.Lost, slices.Contains(s.Retired, d.options.ID):
		return fmt.Errorf("shard %d has ended", s.Number)
	case s.Restore != "":
		return fmt.Errorf("shard %d is being restored from the backup %s", s.Number, s.Restore)
	}
	return d.Foreign(m)
}
