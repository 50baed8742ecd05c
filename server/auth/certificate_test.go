package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	pemfile "encoding/pem"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/varve-db/varve/cluster/wire/wiretest"
)

// verifyingTLS returns a TLS section that verifies clients, and its authority.
func verifyingTLS(t *testing.T) (string, *x509.Certificate) {
	files := wiretest.NewAuthority(t).Issue(t.TempDir(), &x509.Certificate{})
	text, err := os.ReadFile(files.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pemfile.Decode(text)
	return "tls_server_config: {cert_file: '" + files.CertFile + "', key_file: '" + files.KeyFile + "', client_ca_file: '" + files.CAFile +
		"', client_auth_type: VerifyClientCertIfGiven}\n", &x509.Certificate{Raw: block.Bytes}
}

func TestCertificatesAreUsersOnlyByAnEntry(t *testing.T) {
	section, authority := verifyingTLS(t)
	_, foreign := verifyingTLS(t)
	chains := func(by *x509.Certificate, commonName string, sans ...string) [][]*x509.Certificate {
		return [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: commonName}, DNSNames: sans}, by}}
	}
	alice := "basic_auth_users: {alice: " + hashOf(t, "wonder") + "}\n"
	if who, err := open(t, newClock(), "web.yml", section+alice).Certified(chains(authority, "alice")); !errors.Is(err, ErrMissing) || who.May(Read) {
		t.Errorf("the name of a user gives %+v, %v", who, err)
	}
	entries := "client_certificates:\n- {name: first, san: a.example, scopes: [read]}\n- {name: second, common_name: api, scopes: [write]}\n"
	g := open(t, newClock(), "web.yml", section+entries)
	for _, c := range []struct {
		chains [][]*x509.Certificate
		name   string
		scopes Scope
	}{
		{chains(authority, "api"), "second", Write},
		{chains(authority, "api", "b.example", "a.example"), "first", Read},
		{chains(authority, "a.example", "api"), "", 0},
		{chains(authority, ""), "", 0},
		{chains(foreign, "api"), "", 0},
		{nil, "", 0},
	} {
		if who, err := g.Certified(c.chains); who.Name != c.name || who.Scopes != c.scopes || errors.Is(err, ErrMissing) != (c.name == "") {
			t.Errorf("got %+v, %v; want %q", who, err, c.name)
		}
	}
	if _, err := g.Identify(nil, netip.Addr{}); !errors.Is(err, ErrMissing) || !g.NeedsLogin() || g.Digest() == "" {
		t.Errorf("entries alone let a guest in: %v", err)
	}
	if err := os.WriteFile(g.path, []byte(section), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := g.Reload(); !errors.Is(err, errOpen) {
		t.Errorf("a file that was cut before its entries gives %v", err)
	}
}

func TestMistakesInCertificateEntries(t *testing.T) {
	const section = "tls_server_config: {client_auth_type: RequireAndVerifyClientCert}\n"
	const good = "client_certificates:\n- {name: a, san: a, scopes: [read]}\n"
	for text, want := range map[string]string{
		good: "needs client_auth_type",
		"tls_server_config: {client_auth_type: RequireAnyClientCert}\n" + good: "needs client_auth_type",
		section + good + "- {name: b, san: b}":                                 "b needs scopes",
		section + good + "- {name: b, scopes: [read]}":                         "needs one of common_name and san",
		section + good + "- {name: b, san: a, scopes: [read]}":                 "which no other entry has",
		section + good + "tokens: [{name: a, sha256: ff}]":                     "has it already",
	} {
		if _, err := parse("web.yml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v, want %s", text, err, want)
		}
	}
}
