package samples

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// Hides reports whether a series is one of Varve's own about a tenant that a peer may not have, or not yet. Label
// returns the series's labels. The check is made where samples leave, so it covers any scraper and stored history.
func (s *Service) Hides(peer string, label func(name string) string) bool {
	name, own := namedTenant(label)
	if name == "" {
		return false
	}
	if !own {
		_, known := s.o.Storage.Find(name)
		own = known || s.o.Tenants()[name] != nil
	}
	return own && s.Reads(peer, name) != nil
}

// namedTenant returns the tenant that a series may be about. Unless own is set, the label may also be a target's, or
// that of another Alertmanager.
func namedTenant(label func(name string) string) (name string, own bool) {
	metric := label(series.MetricName)
	if !strings.HasPrefix(metric, "varve_") && !strings.HasPrefix(metric, "alertmanager_") {
		return "", false
	}
	own = label("job") == "varve" && strings.HasPrefix(metric, "alertmanager_")
	for _, prefix := range [...]string{"varve_tenant_", "varve_rules_", "varve_ha_uncertain_"} {
		own = own || strings.HasPrefix(metric, prefix)
	}
	return cmp.Or(label("exported_tenant"), label("tenant")), own
}

// reportHints warns of each peer that can confirm the name of a tenant which it must not have.
func (s *Service) reportHints(to *region.Status) {
	v, err := s.sharing()
	if err != nil {
		return
	}
	names := slices.Sorted(maps.Keys(s.o.Tenants()))
	for _, peer := range s.o.Link.Peers() {
		if i := slices.IndexFunc(names, func(name string) bool { return name != tenant.Default && v.hints(peer, name) }); i >= 0 {
			to.Warnings = append(to.Warnings, peer+" can confirm a guess of the tenant's name "+names[i]+
				", because region.tenants excepts it from the line *. If the name is secret, list the shared tenants in place of *. "+
				"Otherwise give "+peer+" the same lines")
		}
	}
}
