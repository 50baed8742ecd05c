package tenant

import "math"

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
