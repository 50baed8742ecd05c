package config

import (
	"slices"

	"github.com/varve-db/varve/ingest/scrape/discoveries"
)

// Allows reports whether a region may have a tenant's samples.
func (h Holders) Allows(tenantName, region string) bool {
	regions, named := h[tenantName]
	if !named {
		regions = h[Everyone]
	}
	return slices.Contains(regions, region) || slices.Contains(regions, Everyone)
}

// Discoveries returns the kinds of service discovery in this build.
func Discoveries() []string { return discoveries.Linked() }
