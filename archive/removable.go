package archive

import (
	"slices"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb/need"
)

// removable returns the addresses of the expired objects that an operator may remove, and of the receipts of wholly expired pieces.
// It names only pieces of the catalog: a new server with the default retention must not condemn a history that it has yet to attach.
func (a *Auditor) removable(s *survey, rows []catalog.Piece) (addresses []string) {
	kept, policies := a.kept(s), a.o.Retention().Policies()
	for _, p := range rows {
		if _, lost := s.describe(p); len(lost) > 0 { // An expired object may be all that is left of the day.
			continue
		}
		var names []string
		for _, o := range p.Objects {
			if !kept.anyNeeds(policies, p, o) {
				names = append(names, o.Name)
			}
		}
		if len(names) > 0 && len(names) == len(p.Objects) {
			receipt, _, _ := receiptOf(p) // The catalog has encoded the row before.
			names = append(names, receipt)
		}
		for _, name := range names {
			if _, exists := s.objects[name]; exists {
				addresses = append(addresses, a.o.Bucket.Address(name))
			}
		}
	}
	slices.Sort(addresses)
	return addresses
}

// anyNeeds reports whether one of some policies needs an object, with or without the objects that the listing lacks.
func (k keeping) anyNeeds(policies []retention.Policy, p catalog.Piece, o catalog.Object) bool {
	return slices.ContainsFunc(policies, func(policy retention.Policy) bool {
		k.policy = policy
		return k.why(p, o.Resolution) != need.None || k.why(k.remains(p), o.Resolution) != need.None
	})
}
