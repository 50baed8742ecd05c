package tenant

import (
	"math"

	"github.com/varve-db/varve/series"
)

// Delegate registers a tenant in place of Register, and returns it once this registry has it. Without
// a tenant or an error, Register goes on by itself.
type Delegate func(name string) (*Tenant, error)

// SetDelegate has Register ask d for every new name.
func (r *Registry) SetDelegate(d Delegate) { r.delegate.Store(&d) }

// Decide is Register without the delegate, on the node that decides for all shards.
func (r *Registry) Decide(name string) (*Tenant, error) { return r.register(name, r.max) }

// Adopt registers a tenant that another shard has admitted, however many there are here.
func (r *Registry) Adopt(name string) (*Tenant, error) { return r.register(name, math.MaxInt32) }

// Limits returns the limits in force.
func (t *Tenant) Limits() Limits { return *t.limits.Load() }

// Elsewhere is what has to be added to this node's series to get those of all shards. A number is
// below zero while more series have moved away than other shards have reported.
type Elsewhere struct {
	Series   int
	ByMetric map[string]int
}

// SetElsewhere has the limits of series count e, which nobody changes afterwards. It may be nil.
func (t *Tenant) SetElsewhere(e *Elsewhere) { t.elsewhere.Store(e) }

// Caps holds a shard to its part of each tenant's SeriesMax. It replaces Elsewhere.Series.
type Caps interface {
	// Judge is Registry.Admit for that limit. Its reason counts only for a tenant that is capped.
	Judge(t *Tenant, limit, have int) (reason series.Reason, capped bool)
	// Doubt says why the tenant's series may be refused below its limit, or is empty.
	Doubt(t *Tenant) string
}

// SetCaps has Admit ask c.
func (r *Registry) SetCaps(c Caps) { r.caps.Store(&c) }

// LimitsSeries reports whether any tenant has a SeriesMax, also one that does not exist yet.
func (r *Registry) LimitsSeries() bool {
	set := r.limits.Load()
	for _, l := range set.Tenants {
		if l.SeriesMax > 0 {
			return true
		}
	}
	return set.Default.SeriesMax > 0
}

// Demand returns how many samples the rate limit has judged since the last call.
func (t *Tenant) Demand() int {
	t.pace.mu.Lock()
	defer t.pace.mu.Unlock()
	n := t.pace.demand
	t.pace.demand = 0
	return n
}

// SetRateShare gives this node a part, above 0 and up to 1, of the tenant's rate and burst.
func (t *Tenant) SetRateShare(share float64) {
	t.pace.mu.Lock()
	defer t.pace.mu.Unlock()
	t.pace.ceded = 1 - share
}
