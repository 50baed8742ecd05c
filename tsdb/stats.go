package tsdb

import (
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// Stats describes the series in memory and the samples that wait to be flushed.
type Stats struct {
	index.Stats
	MinTime, MaxTime int64 // of the samples in memory, milliseconds; Min above Max if there are none
	Samples          int64 // that wait to be flushed
	Bytes            int64 // of the epochs
}

// SeriesByTenant counts the series in memory of each tenant.
func (c *catalog) SeriesByTenant() map[series.TenantID]int { return c.readable.Series.SeriesByTenant() }

// Counts returns what counts the series in memory for limits that hold over several shards.
func (c *catalog) Counts() index.Counts { return c.readable.Series.Counts() }

// Churn returns what series of a tenant came into memory in the last hour, at most
// limit entries a list.
func (c *catalog) Churn(tenant series.TenantID, limit int) index.Churn {
	return c.readable.Series.Churn(tenant, limit)
}

// Stats returns figures about a tenant's series in memory, at most limit entries a
// list, and about the epochs of all tenants.
func (c *catalog) Stats(tenant series.TenantID, limit int) Stats {
	s := Stats{Stats: c.readable.Series.Stats(tenant, limit), MinTime: 1}
	s.Samples, s.Bytes = c.unflushed()
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return s
	}
	defer c.readable.Views.Release(v)
	for _, e := range v.Epochs {
		lo, hi := e.Range()
		switch {
		case lo > hi:
		case s.MinTime > s.MaxTime:
			s.MinTime, s.MaxTime = lo, hi
		default:
			s.MinTime, s.MaxTime = min(s.MinTime, lo), max(s.MaxTime, hi)
		}
	}
	return s
}

func (c *catalog) generationCount() int {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return 0
	}
	defer c.readable.Views.Release(v)
	return len(v.Generations) + len(v.Derived)
}

// unflushed returns the samples that wait to be flushed, and the memory of all
// epochs.
func (c *catalog) unflushed() (samples, bytes int64) {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return 0, 0
	}
	defer c.readable.Views.Release(v)
	for _, e := range v.Epochs {
		if !e.Flushed {
			samples += e.Samples()
		}
		bytes += e.Bytes()
	}
	return samples, bytes
}
