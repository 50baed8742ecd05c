package directory

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// ErrCutOff is why a node without its lease serves neither samples nor keys.
var ErrCutOff = errors.New("this node reaches no other shard that has a majority, so other nodes may have taken the place of its shard")

// Lease is the time in which no other nodes take the place of a shard. Package join renews it.
type Lease struct {
	Until time.Time
	Now   func() time.Time
	// Led reports whether this node's shard has a leader here. It must not block. A minority needs no lease:
	// it serves only stale reads and keyspaces whose quorums allow that, as in a cluster of one shard.
	Led func() bool

	// lapsed stays set if the leader goes, because the age of a stale read would count from that leader.
	lapsed atomic.Bool
}

// Renew has this node serve under a lease. With nil it needs none.
func (d *Directory) Renew(l *Lease) {
	if old := d.fence.Swap(l); old != nil && !old.Now().Before(old.Until) {
		d.wake()
	}
}

// Lapsed returns ErrCutOff if this node lacks its lease. Changed is closed when that ends. Each request
// has to ask: a process that was frozen gets its requests before any timer of it fires.
func (d *Directory) Lapsed() error {
	for {
		l := d.fence.Load()
		if l == nil || l.Now().Before(l.Until) || !l.lapsed.Load() && !l.Led() {
			return nil
		}
		l.lapsed.Store(true)
		if d.fence.Load() == l { // Else Renew may have found the lease still running, and has told nobody.
			return ErrCutOff
		}
	}
}

// Fenced returns why other nodes may have taken the place of this node's shard, or nil. It goes by the newest
// map, because a shard never logs the map that names its successor.
func (d *Directory) Fenced() error {
	if err := d.Lapsed(); err != nil {
		return err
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
