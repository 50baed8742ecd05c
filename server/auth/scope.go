package auth

import (
	"fmt"
	"strings"

	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/server/auth/issuer"
)

// Scope is what a route asks of its callers.
type Scope uint8

// The scopes. The zero value is no scope: nobody has it.
const (
	// Public needs no credentials.
	Public Scope = 1 << iota
	// Read asks: queries, series, federation, the node's own metrics.
	Read
	// Write stores: every door for samples, and changes of rules and dashboards.
	Write
	// Admin operates the node: flushes, snapshots, reloads, profiles.
	Admin
	// Keys extends Read and Write to keys, documents and topics. Admin includes it, since a snapshot has all keys.
	Keys
)

// all is what a user has in a file of Prometheus, which names no scopes.
const all = Read | Write | Admin | Keys

var scopeNames = []struct {
	scope Scope
	name  string
}{{Public, "public"}, {Read, "read"}, {Write, "write"}, {Admin, "admin"}, {Keys, "keys"}}

// String returns the scopes' names.
func (s Scope) String() string {
	var names []string
	for _, n := range scopeNames {
		if s&n.scope != 0 {
			names = append(names, n.name)
		}
	}
	if names == nil {
		return "none"
	}
	return strings.Join(names, ", ")
}

// parseScopes reads the names in an entry; none at all means all.
func parseScopes(names []string) (Scope, error) {
	if len(names) == 0 {
		return all, nil
	}
	var s Scope
	for _, name := range names {
		switch name {
		case "read":
			s |= Read
		case "write":
			s |= Write
		case "admin":
			s |= Admin | Keys
		case "keys":
			s |= Keys
		default:
			return 0, fmt.Errorf("scope %q is none of read, write, admin, keys", name)
		}
	}
	return s, nil
}

// Identity is who calls, and what it may do.
type Identity struct {
	// Name is the user's or the token's; empty for anybody.
	Name   string
	Scopes Scope
	// Tenants are the only ones that it may name; nil: all.
	Tenants []string
	// Restriction holds it to some series, and closes most routes and all keys to it; nil: none.
	Restriction *restrict.Restriction

	proof *issuer.Proof // nil unless it has sent a JWT
}

// anybody calls where the configuration names no users and no tokens.
var anybody = &Identity{Scopes: all}

// nobody calls without credentials.
var nobody = &Identity{}

// May reports whether the identity has scope.
func (i *Identity) May(scope Scope) bool {
	return scope == Public || i.Scopes&scope != 0
}
