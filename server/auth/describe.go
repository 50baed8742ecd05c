package auth

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Digest is equal for two configurations that let the same callers do the same. It is empty if
// there are no users and no tokens. It depends on secrets, so it is not for users.
// It leaves out the scope Keys, so that it equals the digest of a node that lacks this scope: see WithoutKeys.
func (g *Gate) Digest() string {
	s := g.current.Load()
	var lines []string
	add := func(secret string, who *Identity) {
		tenants := slices.Sorted(slices.Values(who.Tenants))
		line := fmt.Sprintf("%q %q %d %t %q", secret, who.Name, who.Scopes&^Keys, who.Tenants == nil, tenants)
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

// WithoutKeys names the entries that lack only the scope Keys in order to use keys, documents and topics.
func (g *Gate) WithoutKeys() (entries []string) {
	s := g.current.Load()
	add := func(whose string, who *Identity) {
		if _, err := ForKeys(who, nil); errors.Is(err, ErrNoKeys) {
			entries = append(entries, whose)
		}
	}
	for name, who := range s.users {
		add("users: "+name, who)
	}
	for _, who := range s.tokens {
		add("tokens: "+who.Name, who)
	}
	for _, user := range s.certificates {
		add("client_certificates: "+user.Name, user.Identity)
	}
	for name, p := range s.providers {
		for i, r := range p.roles {
			add(fmt.Sprintf("jwt: %s: role %d", name, i+1), r.entry.identity(""))
		}
	}
	slices.Sort(entries)
	return entries
}
