package config

import "slices"

// Allows reports whether a region may have a tenant's samples.
func (h Holders) Allows(tenantName, region string) bool {
	regions, named := h[tenantName]
	if !named {
		regions = h[Everyone]
	}
	return slices.Contains(regions, region) || slices.Contains(regions, Everyone)
}
