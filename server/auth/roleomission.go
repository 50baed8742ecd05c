package auth

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Roles have no names by which two versions of a file could be compared, and they may change places.
// But a cut can only shorten the last role, which then says a part of what a vanished role said.

// goneRole is a role that a former version of the file had.
type goneRole struct {
	issuer string
	role   *role
}

// rememberRoles keeps the roles that s has no more, for the same reason as remember.
func (s *state) rememberRoles(before *state) {
	var former []goneRole
	for name, p := range before.providers {
		for _, r := range p.roles {
			former = append(former, goneRole{name, r})
		}
	}
	for _, f := range append(former, before.goneRoles...) {
		if len(s.goneRoles) < rolesMax && !s.hasRole(f.issuer, f.role) {
			s.goneRoles = append(s.goneRoles, f)
		}
	}
}

func (s *state) hasRole(issuer string, r *role) bool {
	p := s.providers[issuer]
	return p != nil && slices.ContainsFunc(p.roles, func(own *role) bool { return slices.Equal(own.statements, r.statements) })
}

// roleOmission is an error if the last role looks like a cut one that allows more.
func (s *state) roleOmission(before *state) error {
	if len(s.file.JWT) == 0 {
		return nil
	}
	name := s.file.JWT[len(s.file.JWT)-1].Issuer
	roles := s.providers[name].roles
	last := roles[len(roles)-1]
	if before.hasRole(name, last) {
		return nil
	}
	whose := fmt.Sprintf("jwt: %s: role %d", name, len(roles))
	for _, gone := range s.goneRoles {
		isNew := func(statement string) bool { return !slices.Contains(gone.role.statements, statement) }
		if gone.issuer != name || slices.ContainsFunc(last.statements, isNew) {
			continue
		}
		// Conditions in braces are whole, since a cut would have removed the last brace.
		if len(last.when) < len(gone.role.when) && last.entry.When.Style&yaml.FlowStyle == 0 {
			return fmt.Errorf("%s: a condition is gone, and without it more tokens fit: "+
				"write the remaining conditions in braces, or when: {}, if that is meant", whose)
		}
		if err := last.entry.omission(gone.role.entry.powers, whose); err != nil {
			return err
		}
	}
	return nil
}
