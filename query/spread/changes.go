package spread

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query/cache"
)

const (
	// changedTenantsMax bounds the tenants whose changes a coordinator follows, and pastMax the changes of each.
	changedTenantsMax = 1024
	pastMax           = 512
)

// moment is a mark in the changes of one tenant at one replica, under one version of the map.
type moment struct {
	Origin  uint64 `json:"origin"`
	Version uint64 `json:"version"`
	Mark    uint64 `json:"mark"`
}

func (m moment) sameOrigin(other moment) bool {
	return m.Origin == other.Origin && m.Version == other.Version
}

// changes implements cache.Changes for a tenant's samples in all shards. Each view reports what has
// changed since the latest moment that the coordinator knew of its shard, so the reports have no gap.
// A report from another replica or version says that anything may have changed.
type changes struct {
	mu     sync.Mutex
	number uint64 // of the next report
	latest map[placement.Number]moment
	past   []change // by rising number and time
}

type change struct {
	number   uint64
	earliest int64
}

// Changes returns those of a tenant, after each shard with samples from a time on has reported.
func (n *Node) Changes(ctx context.Context, tenant string, from int64) (cache.Changes, error) {
	s := n.Source(ctx, Request{Tenant: tenant})
	defer s.Close()
	err := s.Run(func() error {
		handles, err := s.views.present(times{from, from}, s.views.selected(nil))
		if err == nil {
			s.views.changes.report(handles, s.views.began)
		}
		return err
	})
	return s.Changes(), err
}

func (n *Node) changesOf(tenant string) *changes {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changes[tenant] == nil {
		if len(n.changes) == changedTenantsMax {
			clear(n.changes)
		}
		n.changes[tenant] = &changes{latest: map[placement.Number]moment{}}
	}
	return n.changes[tenant]
}

func (c *changes) known(shard placement.Number) moment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest[shard]
}

// report takes what views have said, and returns the mark of their query. Began is the mark before
// they were opened. It stands if a later view has reported first, since these may lack its changes.
func (c *changes) report(handles []*handle, began uint64) (mark uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earliest, overtaken := int64(math.MaxInt64), false
	for _, h := range handles {
		latest, now := c.latest[h.Shard], h.opened.Moment
		earliest = min(earliest, h.opened.Since)
		if !latest.sameOrigin(now) || h.asked.Known.Mark > latest.Mark {
			earliest = math.MinInt64
		} else if latest.Mark > now.Mark {
			overtaken = true
			continue
		}
		c.latest[h.Shard] = now
	}
	if earliest < math.MaxInt64 {
		for n := len(c.past); n > 0 && c.past[n-1].earliest >= earliest; n-- {
			c.past = c.past[:n-1]
		}
		if len(c.past) == pastMax {
			c.past[1].earliest = c.past[0].earliest
			c.past = slices.Delete(c.past, 0, 1)
		}
		c.past = append(c.past, change{c.number, earliest})
		c.number++
	}
	if overtaken {
		return began
	}
	return c.number
}

// Mark implements cache.Changes.
func (c *changes) Mark() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.number
}

// Since implements cache.Changes. It is right for a query whose views have reported.
func (c *changes) Since(mark uint64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.past, func(p change) bool { return p.number >= mark }); i >= 0 {
		return c.past[i].earliest
	}
	return math.MaxInt64
}
