package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestACutFileOpensNothing cuts a configuration after each of its bytes, and writes it byte
// by byte, with a look at each.
func TestACutFileOpensNothing(t *testing.T) {
	text := fmt.Sprintf(`http_server_config:
  headers: {X-Frame-Options: DENY}
basic_auth_users:
  operator: %s
  reader: %s
users:
  operator: {scopes: [read, write, admin]}
  reader: {scopes: [read]}
tokens:
  - name: agent
    token_file: agent.token
    scopes: [write]
    tenants: [team-a]
`, hashOf(t, "builder"), hashOf(t, "wonder"))
	path := folder(t, "web.yml", text, "agent.token", token)
	g, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	write := func(text string) error {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return g.Reload()
	}
	for _, slowly := range []bool{false, true} {
		for n := range len(text) {
			_ = write(text[:n]) // refused or not
			if who, err := g.Identify(nil, here); !errors.Is(err, ErrMissing) {
				t.Fatalf("cut after %d bytes: without credentials %+v, %v", n, who, err)
			}
			if who, err := g.Identify([]byte(basic("reader", "wonder")), here); err == nil && who.Scopes != Read {
				t.Fatalf("cut after %d bytes: the reader has %s", n, who.Scopes)
			}
			if who, err := g.Identify([]byte("Bearer "+token), here); err == nil && (who.Scopes != Write || !slices.Equal(who.Tenants, []string{"team-a"})) {
				t.Fatalf("cut after %d bytes: the token has %s for %q", n, who.Scopes, who.Tenants)
			}
			if slowly {
				continue
			}
			if err := write(text); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := write(text); err != nil {
		t.Fatal(err)
	}
}

func TestWhatLiftsARestriction(t *testing.T) {
	certificate, key := selfSigned(t)
	hash := hashOf(t, "wonder")
	users, agent := "basic_auth_users: {alice: "+hash+"}\n", "tokens: [{name: agent, scopes: [read], token_file: agent.token"
	pair := "tls_server_config:\n  cert_file: tls.crt\n  key_file: tls.key\n"
	clients := pair + "  client_ca_file: tls.crt\n  client_auth_type: RequireAndVerifyClientCert\n"
	for _, c := range []struct{ name, before, after, refused string }{
		{"all", users, "{}\n", ""},
		{"nothing", users, "", "names neither users nor tokens"},
		{"a comment", users, "# {}\n", "names neither users nor tokens"},
		{"headers alone", agent + "}]", "http_server_config: {headers: {X-Frame-Options: DENY}}", "names neither users nor tokens"},
		{"nothing was closed", "{}", "basic_auth_users: {}\n", ""},
		{"another kind of credentials", users, agent + "}]", ""},
		{"no scopes", users + "users: {alice: {scopes: [read]}}", users, "users: alice: there were scopes"},
		{"all scopes", users + "users: {alice: {scopes: [read]}}", users + "users: {alice: {scopes: [read, write, admin]}}", ""},
		{"no tenants", agent + ", tenants: [a]}]", agent + "}]", "tokens: agent: there were tenants"},
		{"another tenant", agent + ", tenants: [a]}]", agent + ", tenants: [b]}]", ""},
		{"no match", agent + ", labels: {team: a}, match: [up]}]", agent + ", labels: {team: a}}]", "tokens: agent: there was match"},
		{"all series", agent + ", match: [up]}]", agent + ", match: all}]", ""},
		{"no labels", agent + ", labels: {team: a}}]", agent + "}]", `there was the label "team"`},
		{"no labels, in words", agent + ", labels: {team: a}}]", agent + ", labels: {}, match: all}]", ""},
		{"fewer labels", agent + ", labels: {team: a, site: b}}]", agent + ", labels: {team: a}}]", ""},
		{"no certificates", clients, pair, "clients needed a certificate"},
		{"no certificates, in words", clients, pair + "  client_auth_type: NoClientCert\n", ""},
		{"no names", clients + "  client_allowed_sans: [a]\n", clients, "there were client_allowed_sans"},
		{"any name, in words", clients + "  client_allowed_sans: [a]\n", clients + "  client_allowed_sans: []\n", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := folder(t, "web.yml", c.before, "agent.token", token, "tls.crt", certificate, "tls.key", key)
			changes := 0
			g, err := Open(path, Options{Changed: func() { changes++ }})
			if err != nil || changes != 0 {
				t.Fatal(err, changes)
			}
			if err := os.WriteFile(path, []byte(c.after), 0o600); err != nil {
				t.Fatal(err)
			}
			err = g.Reload()
			if c.refused == "" && (err != nil || changes != 1) || c.refused != "" && (err == nil || !strings.Contains(err.Error(), c.refused) || changes != 0) {
				t.Errorf("got %v and %d changes, want %q", err, changes, c.refused)
			}
		})
	}
}

// TestFilesAreReadWhenTheyAreWritten has a file that changes at the moment of a look.
func TestFilesAreReadWhenTheyAreWritten(t *testing.T) {
	for name, ahead := range map[string]time.Duration{"same clock": 0, "the disk's clock is ahead": time.Hour} {
		c := newClock()
		path := folder(t, "web.yml", "tokens: [{name: a, token_file: a.token, scopes: [read]}]", "a.token", token, "b.token", "another "+token)
		g, err := Open(path, Options{Now: c.now})
		if err != nil {
			t.Fatal(err)
		}
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			c.advance(lookEvery)
			if err := os.Chtimes(path, time.Time{}, c.now().Add(ahead)); err != nil {
				t.Fatal(err)
			}
		}
		known := func() bool {
			_, err := g.Identify([]byte("Bearer another "+token), here)
			return err == nil
		}
		write("tokens: [{name: a, token_file: a.token, scopes: [read]}, {name: b, token_file: b.token, scopes: [read]}]")
		if known() {
			t.Errorf("%s: a token counts while its tenants may be missing", name)
		}
		write("tokens: [{name: a, token_file: a.token, scopes: [read]}, {name: b, token_file: b.token, scopes: [read], tenants: [a]}]")
		if known() {
			t.Errorf("%s: a file counts that has changed between two looks", name)
		}
		c.advance(lookEvery)
		if !known() {
			t.Errorf("%s: the new token is not known", name)
		}
	}
}

// TestTimeDoesNotTellUsers expects a guess for an unknown name to cost a comparison with a hash of the file.
func TestTimeDoesNotTellUsers(t *testing.T) {
	hash := hashOf(t, "wonder")
	g := open(t, newClock(), "web.yml", "basic_auth_users: {alice: "+hash+"}")
	if _, err := g.Identify([]byte(basic("mallory", "wonder")), netip.MustParseAddr("192.0.2.3")); !errors.Is(err, ErrWrong) {
		t.Errorf("another user's password: %v", err)
	}
	lent := g.current.Load().hashes["alice"]
	if _, compared := g.passwords.verdicts[wrong][g.passwords.key("mallory", "wonder", lent)]; !compared {
		t.Error("the guess was not compared with the hash of a user")
	}
}
