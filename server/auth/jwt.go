package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/varve-db/varve/server/auth/issuer"
)

// The further ways in which a JWT fails.
var (
	// ErrNoRole means that a token is valid, but allows nothing.
	ErrNoRole = errors.New("the token is valid, but gets no role of the web configuration")
	// ErrIssuer means that a token cannot be judged now. Its sender should try again.
	ErrIssuer = issuer.ErrUnavailable
)

const (
	issuersMax   = 100
	rolesMax     = 1000 // of one issuer
	nameRunesMax = 200
	// jwtPrefix begins the names of callers. No user of basic_auth_users has a colon.
	jwtPrefix = "jwt:"
)

// issuerEntry makes logins of the tokens of an identity provider.
type issuerEntry struct {
	Issuer    string      `yaml:"issuer"`
	KeysFile  string      `yaml:"jwks_file"`
	CAFile    string      `yaml:"ca_file"`
	TokenFile string      `yaml:"token_file"`
	Audiences []string    `yaml:"audiences"`
	NameClaim string      `yaml:"name_claim"`
	Unite     bool        `yaml:"unite_roles"`
	Roles     []roleEntry `yaml:"roles"`
}

// provider is an issuerEntry in force.
type provider struct {
	keys      *issuer.Issuer
	audiences []string
	nameClaim string
	unite     bool
	roles     []*role
}

// addProviders reads the section jwt, and takes over the keys that were fetched before.
func (g *Gate) addProviders(s, before *state, dir string) error {
	if n := len(s.file.JWT); n > issuersMax {
		return fmt.Errorf("%s: jwt: %d issuers, the limit is %d", g.path, n, issuersMax)
	}
	s.providers = map[string]*provider{}
	for _, e := range s.file.JWT {
		if e.Issuer == "" || s.providers[e.Issuer] != nil {
			return fmt.Errorf("%s: jwt: issuer %q is empty or used twice", g.path, e.Issuer)
		}
		p, err := g.openProvider(e, dir)
		if err != nil {
			return fmt.Errorf("%s: jwt: %s: %w", g.path, e.Issuer, err)
		}
		if former := before.providers[e.Issuer]; former != nil {
			p.keys.Inherit(former.keys)
		}
		s.providers[e.Issuer] = p
	}
	s.rememberRoles(before)
	return s.roleOmission(before)
}

func (g *Gate) openProvider(e issuerEntry, dir string) (_ *provider, err error) {
	if len(e.Audiences) == 0 || slices.Contains(e.Audiences, "") {
		return nil, errors.New("audiences needs a list of names, or tokens for other services would be logins")
	}
	if len(e.Roles) == 0 || len(e.Roles) > rolesMax {
		return nil, fmt.Errorf("roles has %d entries, and needs 1 to %d", len(e.Roles), rolesMax)
	}
	p := &provider{audiences: e.Audiences, nameClaim: cmp.Or(e.NameClaim, "/sub"), unite: e.Unite}
	if err := issuer.CheckPointer(p.nameClaim); err != nil {
		return nil, fmt.Errorf("name_claim: %w", err)
	}
	for i, entry := range e.Roles {
		r, err := newRole(entry, fmt.Sprintf("role %d", i+1))
		if err != nil {
			return nil, err
		}
		p.roles = append(p.roles, r)
	}
	p.keys, err = issuer.Open(issuer.Source{
		Name: e.Issuer, KeysFile: within(dir, e.KeysFile), CAFile: within(dir, e.CAFile), TokenFile: within(dir, e.TokenFile),
	}, g.log, g.now)
	return p, err
}

// describe is equal for providers that let the same callers do the same.
func (p *provider) describe() string {
	var roles [][]string
	for _, r := range p.roles {
		isKeys := func(statement string) bool { return statement == "scopes keys" } // See Gate.Digest.
		roles = append(roles, slices.DeleteFunc(slices.Clone(r.statements), isKeys))
	}
	if p.unite { // Without it, the text equals that of a node which lacks the setting.
		roles = append(roles, []string{"unite_roles"})
	}
	return fmt.Sprintf("%q %q %q", slices.Sorted(slices.Values(p.audiences)), p.nameClaim, roles)
}

// identifyJWT tells whose token it is. An admitted request never waits for the issuer, because a reload may wait for the request.
func (s *state) identifyJWT(text []byte, admitted bool) (*Identity, error) {
	if len(s.providers) == 0 {
		return nobody, ErrWrong
	}
	sum := sha256.Sum256(text)
	if who := s.verified.find(sum); who != nil && !who.Stale() {
		return who, nil
	}
	who, err := s.verify(string(text), admitted)
	switch {
	case err == nil:
		s.verified.keep(sum, who)
		return who, nil
	case errors.Is(err, issuer.ErrMalformed): // It may be a mistyped static token.
		return nobody, ErrWrong
	case errors.Is(err, ErrIssuer), errors.Is(err, ErrNoRole):
		return nobody, err
	}
	return nobody, fmt.Errorf("%w: %w", ErrWrong, err)
}

func (s *state) verify(text string, admitted bool) (*Identity, error) {
	token, err := issuer.Parse(text)
	if err != nil {
		return nil, err
	}
	p := s.providers[token.Issuer()]
	if p == nil {
		return nil, fmt.Errorf("the token's issuer %.200q is not in the web configuration", token.Issuer())
	}
	var claims issuer.Claims
	var proof *issuer.Proof
	if admitted {
		claims, proof, err = p.keys.VerifyOffline(token, p.audiences)
	} else {
		claims, proof, err = p.keys.Verify(context.Background(), token, p.audiences) // The fetch serves other requests too.
	}
	if err != nil {
		return nil, err
	}
	who, err := firstRole(p.roles, claims)
	if err == nil && p.unite {
		err = uniteRoles(who, p.roles, claims)
	}
	if err != nil {
		return nil, err
	}
	who.Name = p.callerName(claims)
	who.proof = proof
	return who, nil
}

// callerName is short and printable, since it goes into logs and into a header between nodes.
func (p *provider) callerName(claims issuer.Claims) string {
	names, _ := claims.Values(p.nameClaim)
	if len(names) == 0 {
		names, _ = claims.Values("/sub")
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, fmt.Sprintf("%s%.*s", jwtPrefix, nameRunesMax, cmp.Or(names...)))
}

// Stale reports whether the caller has to be identified again: its JWT has expired, or its issuer's keys were replaced.
func (i *Identity) Stale() bool { return i.proof != nil && !i.proof.Holds() }
