package rules

import (
	"fmt"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

// replacementsLocked returns the groups in force that ask to replace built-in alerts. These alerts
// belong to the default tenant, so only its groups count.
func (r *Ruler) replacementsLocked() (found []definition.Group) {
	for _, f := range r.files {
		for _, g := range f.groups {
			if g.IsReplacement() {
				found = append(found, g)
			}
		}
	}
	for id, s := range r.leading.stored {
		_, shadowed := r.fileLocked(id)
		inEffect := s.err == nil && !shadowed
		if id.Tenant == series.DefaultTenant && inEffect && s.group.IsReplacement() {
			found = append(found, *s.group)
		}
	}
	return found
}

// checkReplacement refuses an empty group that would turn no built-in alert off. A group with rules may have any name,
// and the status reports a mistyped one.
func checkReplacement(id rows.GroupID, g definition.Group) error {
	if len(g.Rules) > 0 {
		return nil
	}
	if id.Tenant != series.DefaultTenant {
		return fmt.Errorf("%w: group %q has no rules, and only the default tenant has built-in alerts", ErrInvalid, g.Name)
	}
	if err := g.CheckReplacement(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}
