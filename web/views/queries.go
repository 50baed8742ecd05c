package views

import "github.com/varve-db/varve/series"

// Queries returns the queries of all views of a tenant.
func (s *Store) Queries(tenant series.TenantID) (all []string, err error) {
	list, err := s.List(tenant)
	for _, entry := range list {
		view, err := s.Get(tenant, entry.Name)
		if err != nil {
			return nil, err
		}
		for _, panel := range view.Panels {
			all = append(all, panel.Queries...)
		}
	}
	return all, err
}
