package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// A key whose items are all commented out has no value. The decoder treats it like a missing key, which
// for scopes, tenants and users would allow more. So the file is read once more, for its keys alone.

// outline has the keys of a web configuration that may lack their values.
type outline struct {
	Users        map[string]entryOutline `yaml:"users"`
	Tokens       []entryOutline          `yaml:"tokens"`
	Certificates []entryOutline          `yaml:"client_certificates"`
	JWT          []struct {
		Issuer string         `yaml:"issuer"`
		Roles  []entryOutline `yaml:"roles"`
	} `yaml:"jwt"`

	sections map[string]yaml.Node // nil: the file has only comments
}

type entryOutline struct {
	Name    string    `yaml:"name"`
	Scopes  yaml.Node `yaml:"scopes"`
	Tenants yaml.Node `yaml:"tenants"`
}

func readOutline(content []byte) (o outline, err error) {
	err = errors.Join(yaml.Unmarshal(content, &o), yaml.Unmarshal(content, &o.sections))
	return o, err
}

func valueless(n yaml.Node) bool { return !n.IsZero() && n.ShortTag() == "!!null" }

// blank reports whether the file says nothing, as after a command that failed to write it. {} says that all is open.
func (o *outline) blank() bool {
	for _, section := range o.sections {
		if !valueless(section) {
			return false
		}
	}
	return o.sections == nil || len(o.sections) > 0
}

// check names each entry of f that would gain by what it leaves out.
func (o *outline) check(f *webFile) error {
	var errs []error
	// A file without the section users is Prometheus's, whose users may do everything.
	if _, hasUsers := o.sections["users"]; hasUsers {
		for _, name := range slices.Sorted(maps.Keys(f.Hashes)) {
			errs = append(errs, o.Users[name].check("users: "+name, f.Users[name].powers))
		}
	}
	for i, t := range f.Tokens { // Both readings have skipped the same empty items.
		errs = append(errs, o.Tokens[i].check("tokens: "+t.Name, t.powers))
	}
	for _, c := range o.Certificates {
		errs = append(errs, c.checkTenants("client_certificates: "+c.Name))
	}
	for _, e := range o.JWT {
		for i, r := range e.Roles {
			errs = append(errs, r.checkTenants(fmt.Sprintf("jwt: %s: role %d", e.Issuer, i+1)))
		}
	}
	for _, name := range []string{"users", "tokens", "client_certificates", "jwt"} {
		if valueless(o.sections[name]) && !f.closed() {
			errs = append(errs, fmt.Errorf("%s has no entries, which would let everybody in: add one, or remove the line", name))
		}
	}
	return errors.Join(errs...)
}

// check lets only a restricted caller leave out its scopes, since it can gain neither keys nor admin.
func (e entryOutline) check(whose string, p powers) error {
	var missing error
	restriction, invalid := p.restriction()
	unrestricted := restriction == nil && invalid == nil
	if valueless(e.Scopes) || p.Scopes == nil && unrestricted {
		missing = fmt.Errorf("%s needs scopes, such as scopes: [read]; [read, write, admin] allows everything", whose)
	}
	return errors.Join(missing, e.checkTenants(whose))
}

func (e entryOutline) checkTenants(whose string) error {
	if valueless(e.Tenants) {
		return fmt.Errorf("%s: tenants has no value: name a tenant, or remove the line to allow all tenants", whose)
	}
	return nil
}
