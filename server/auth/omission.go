package auth

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// A web configuration may be read while somebody writes it, and may stay cut. What such a
// file lacks must open nothing: a running server takes back a restriction only where the
// file says so, or where all of its text is openToAll. A restart takes the file as it is.

// openToAll is the text of a configuration that lets everybody in on purpose.
const openToAll = "{}"

var errOpen = errors.New("the file names neither users nor tokens, which would let everybody in: write {} and nothing else if that is meant")

// omission is an error if f leaves out what restricted callers in before.
func (f *webFile) omission(before *webFile) error {
	if before.closed() && !f.closed() {
		return errOpen
	}
	errs := []error{f.TLS.omission(&before.TLS)}
	own, former := f.callers(), before.callers()
	maps.Copy(former, before.gone)
	for _, whose := range slices.Sorted(maps.Keys(own)) {
		errs = append(errs, own[whose].omission(former[whose], whose))
	}
	return errors.Join(errs...)
}

// remember keeps the restrictions of callers that f has no more: a file that is written
// slowly loses them at first, and has them back before it says again what they may do.
func (f *webFile) remember(before *webFile) {
	own := f.callers()
	f.gone = map[string]powers{}
	for _, former := range []map[string]powers{before.callers(), before.gone} {
		for whose, p := range former {
			if _, there := own[whose]; !there && p.stated() && len(f.gone) < entriesMax {
				f.gone[whose] = p
			}
		}
	}
}

// callers are the powers of all users and tokens, by the place in the file that has them.
func (f *webFile) callers() map[string]powers {
	all := map[string]powers{}
	for name := range f.Hashes {
		all["users: "+name] = f.Users[name].powers
	}
	for _, t := range f.Tokens {
		all["tokens: "+t.Name] = t.powers
	}
	for _, c := range f.Certificates {
		all["client_certificates: "+c.Name] = c.powers
	}
	return all
}

// closed reports whether callers need credentials.
func (f *webFile) closed() bool { return f.entries() > 0 }

func (f *webFile) entries() int {
	return len(f.Hashes) + len(f.Tokens) + len(f.Certificates) + len(f.JWT)
}

// stated reports whether the entry has any key that a cut could remove.
func (p powers) stated() bool {
	return p.Scopes != nil || p.Tenants != nil || !p.Match.IsZero() || !p.Labels.IsZero()
}

func (p powers) omission(before powers, whose string) error {
	var errs []error
	// A file that is cut before its section users looks like Prometheus's, and a restricted caller needs no scopes.
	if before.Scopes != nil && p.Scopes == nil {
		errs = append(errs, fmt.Errorf("%s: there were scopes, and without them more is allowed: name the scopes that are meant", whose))
	}
	if before.Tenants != nil && p.Tenants == nil {
		errs = append(errs, fmt.Errorf("%s: there were tenants, and without them all are allowed: restart if that is meant", whose))
	}
	if !before.Match.IsZero() && !before.matchesAll() && p.Match.IsZero() {
		errs = append(errs, fmt.Errorf("%s: there was match, and without it more series may be read: write selectors or match: all", whose))
	}
	return errors.Join(append(errs, p.labelsOmission(before, whose))...)
}

// labelsOmission is an error if a label is gone. Labels in braces are whole, since a cut would have removed the last brace.
func (p powers) labelsOmission(before powers, whose string) error {
	own, _ := p.forcedLabels() // Both have passed check.
	former, _ := before.forcedLabels()
	for _, name := range slices.Sorted(maps.Keys(former)) {
		if own[name] == "" && p.Labels.Style&yaml.FlowStyle == 0 {
			return fmt.Errorf("%s: there was the label %q, and without it more series are allowed: "+
				"write the remaining labels in braces, or labels: {} beside match, if that is meant", whose, name)
		}
	}
	return nil
}

// omission compares what the sections ask of clients. Without a section TLS stays as it
// is until a restart.
func (t *tlsSection) omission(before *tlsSection) error {
	switch {
	case !t.wanted():
		return nil
	case clientAuths[before.ClientAuth] >= tls.RequireAnyClientCert && t.ClientAuth == "":
		return errors.New("tls_server_config: clients needed a certificate: write client_auth_type: NoClientCert if they need none")
	case before.AllowedSANs != nil && t.AllowedSANs == nil:
		return errors.New("tls_server_config: there were client_allowed_sans, and without them every certificate is allowed: write client_allowed_sans: [] if that is meant")
	}
	return nil
}
