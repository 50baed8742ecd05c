package rules

import "github.com/varve-db/varve/series"

// TenantID returns, outside the first shard, the number under which a tenant's groups run. That is the first shard's
// number, and not this store's. An unknown name has no groups, and gets the default tenant's number.
func (r *Ruler) TenantID(name string) series.TenantID {
	for id, known := range r.env.Shards.names.Range {
		if known == name {
			return id.(series.TenantID)
		}
	}
	return series.DefaultTenant
}
