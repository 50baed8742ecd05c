package auth

import (
	"errors"
	"slices"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/tenant"
)

// ErrTenant means that a user is bound to tenants that do not own the key-value data.
var ErrTenant = errors.New("the user is bound to another tenant than " + tenant.Default)

// ErrRestricted means that a user is held to some series. Keys have no labels by which it could be held.
var ErrRestricted = errors.New("the user is restricted by match or labels, so keys and documents are closed to it")

// ErrNoKeys means that the scopes of a user cover only metrics, rules and alerts.
var ErrNoKeys = errors.New("the user lacks the scope keys, which keys, documents and topics need: add it in web.config.file")

// ForKeys takes the result of a login and refuses users who may not name the default tenant.
// That tenant owns all key-value data. It also refuses restricted users, and those without the scope Keys.
func ForKeys(who *Identity, err error) (*Identity, error) {
	if err != nil {
		return nil, err
	}
	if who.Tenants != nil && !slices.Contains(who.Tenants, tenant.Default) {
		return nil, ErrTenant
	}
	if who.Restriction != nil {
		return nil, ErrRestricted
	}
	if !who.May(Keys) {
		return nil, ErrNoKeys
	}
	return who, nil
}

// Rights returns a user's scopes in the form that the doors use.
func Rights(who *Identity) (rights api.Rights) {
	for i, scope := range [...]Scope{Read, Write, Admin} {
		if who.May(scope) {
			rights |= api.Read << i
		}
	}
	return rights
}
