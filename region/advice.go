package region

import "github.com/varve-db/varve/tenant"

// TenantFlag returns what a printed command needs to act on a tenant.
func TenantFlag(name string) string { return tenant.Flag(name) }
