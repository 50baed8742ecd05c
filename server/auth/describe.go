package auth

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// Digest is equal for two configurations that let the same callers do the same. It is empty if
// there are no users and no tokens. It depends on secrets, so it is not for users.
func (g *Gate) Digest() string {
	s := g.current.Load()
	var lines []string
	add := func(secret string, who *Identity) {
		line := fmt.Sprintf("%q %q %d %t %q", secret, who.Name, who.Scopes, who.Tenants == nil, slices.Sorted(slices.Values(who.Tenants)))
		if r := who.Restriction; r != nil { // Other lines equal those of nodes that know no restrictions.
			line += fmt.Sprintf(" %q %q", r.Filter, r.Labels)
		}
		lines = append(lines, line)
	}
	for name, who := range s.users {
		add(s.hashes[name], who)
	}
	for sum, who := range s.tokens {
		add(string(sum[:]), who)
	}
	for name, user := range s.certificates {
		add(fmt.Sprintf("certificate %d %q %q", user.place, name.commonName, name.san), user.Identity)
	}
	for name, p := range s.providers {
		lines = append(lines, fmt.Sprintf("jwt %q %s", name, p.describe()))
	}
	if len(lines) == 0 {
		return ""
	}
	slices.Sort(lines)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(lines, "\n"))))
}
