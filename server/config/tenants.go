package config

import "github.com/varve-db/varve/tenant"

// Tenants bounds the tenants.
type Tenants struct {
	Max int
	// Limits stand in the file only; nil: there are none.
	Limits *tenant.LimitSet
}

func (t *Tenants) settings() []Setting {
	return []Setting{
		{Name: "tenants.max", Default: "1000", Help: "Maximum number of tenants besides the default one. A tenant is created by its first write, which names it in X-Scope-OrgID.",
			value: countValue{&t.Max}},
	}
}

// validate accepts all values.
func (*Tenants) validate(*Config) error { return nil }
