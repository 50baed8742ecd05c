package auth

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/server/auth/issuer/issuertest"
)

type claimSet = map[string]any

// trusting is a gate with one issuer.
type trusting struct {
	*Gate
	t      *testing.T
	clock  *clock
	issuer *issuertest.Issuer
}

func trust(t *testing.T, roles string) *trusting {
	g := &trusting{t: t, clock: newClock()}
	g.issuer = issuertest.Start(t, g.clock.now)
	g.Gate = open(t, g.clock, "web.yml", g.text(roles))
	return g
}

func (g *trusting) text(roles string) string {
	return "jwt:\n- issuer: " + g.issuer.URL + "\n  audiences: [varve]\n  roles: " + roles + "\n"
}

func (g *trusting) write(name, text string) error {
	if err := os.WriteFile(filepath.Join(filepath.Dir(g.path), name), []byte(text), 0o600); err != nil {
		g.t.Fatal(err)
	}
	return g.Reload()
}

func (g *trusting) login(claims claimSet) (*Identity, error) {
	return g.Identify([]byte("Bearer "+g.issuer.Token(claims)), here)
}

func (g *trusting) want(what, token string, want error) *Identity {
	g.t.Helper()
	who, err := g.Identify([]byte("Bearer "+token), here)
	if !errors.Is(err, want) || err != nil && who.Scopes != 0 {
		g.t.Fatalf("%s: got %v, want %v", what, err, want)
	}
	return who
}

const everybodyReads = "[{scopes: [read], match: all}]"

func TestRoles(t *testing.T) {
	g := trust(t, `
  - {when: {/groups: sre, /verified: true}, scopes: [read, admin], match: all}
  - {scopes: [read, write], labels: {ns: "${/kubernetes.io/namespace}"}}
  - {scopes: [read], match: all, tenants: ["${/https:~1~1id~1org}"]}
  - {scopes: [read], match: ['{team="${/groups}"}', '{team="shared"}']}
  - {scopes: [write], match: all, labels: {site: "s-${/sites/0}"}}`)
	for want, claims := range map[string]claimSet{
		`read, admin, keys []`:             {"groups": []string{"a", "sre"}, "verified": true},
		`read [] {team=~"shared|sre"} {}`:  {"groups": "sre", "verified": false},
		`read [] {team=~"a|b|shared"} {}`:  {"groups": []any{"b", "", nil, "a", []string{"c"}}},
		`read, write [] {ns="a"} {ns="a"}`: {"kubernetes.io": claimSet{"namespace": "a"}, "groups": "b"},
		`read [a b]`:                       {"https://id/org": []string{"b", "a", "a", "*", "anonymous", "c|d"}},
		`write []  {site="s-12345678901"}`: {"sites": []int64{12345678901, 2}},
	} {
		who, err := g.login(claims)
		got := fmt.Sprint(who.Scopes, who.Tenants)
		if r := who.Restriction; r != nil {
			got += fmt.Sprintf(" %s %s", r.Filter, r.Labels)
		}
		if err != nil || got != want || who.Name != "jwt:alice" {
			t.Errorf("%s has %s, want %s: %v", who.Name, got, want, err)
		}
	}
	for _, claims := range []claimSet{
		nil, {"groups": ""}, {"groups": []string{}}, {"groups": []string{""}}, {"groups": claimSet{"a": "b"}}, {"sites": []int{}},
		{"kubernetes.io": claimSet{"namespace": []string{"a"}}}, {"kubernetes.io": "a"},
		{"https://id/org": "*"}, {"https://id/org": "anonymous"}, {"https://id/org": "a|b"},
		{"groups": make([]int, combinationsMax+1), "sites": []int{1}},
	} {
		g.want(fmt.Sprint(claims), g.issuer.Token(claims), ErrNoRole)
	}
}

func TestRolesUniteOnlyWithTheSetting(t *testing.T) {
	const roles = `
  - {when: {/groups: A}, scopes: [read], match: ['{team="a"}']}
  - {when: {/groups: B}, scopes: [read], match: ['{team="b"}']}
  - {when: {/groups: scopes}, scopes: [read, admin], match: all}
  - {when: {/groups: tenants}, scopes: [read], match: all, tenants: [x]}
  - {when: {/groups: labels}, scopes: [read], labels: {team: c}}
  - {when: {/groups: all}, scopes: [read], match: all}`
	first, united := trust(t, roles), trust(t, roles+"\n  unite_roles: true")
	for groups, want := range map[string]string{"A": `{team="a"}`, "B A": `{team=~"a|b"}`, "A scopes tenants labels": `{team="a"}`, "A all": ""} {
		for g, want := range map[*trusting]string{first: `{team="a"}`, united: want} {
			who, err := g.login(claimSet{"groups": strings.Fields(groups)})
			if err != nil || who.Filter().String() != want || who.Scopes != Read || who.Tenants != nil {
				t.Errorf("%s, united %t: %+v reads %s, want %s: %v", groups, g == united, who, who.Filter(), want, err)
			}
		}
	}
	if (&provider{}).describe() == (&provider{unite: true}).describe() {
		t.Error("nodes would not notice that the setting differs")
	}
}

func TestUnitedRolesOverALimitAllowNothing(t *testing.T) {
	roles := ""
	for i := range restrict.AlternativesMax + 1 {
		roles += fmt.Sprintf("\n  - {scopes: [read], match: ['{l%d=\"a\"}']}", i)
	}
	g := trust(t, roles+"\n  unite_roles: true")
	g.want("too many selectors", g.issuer.Token(nil), ErrNoRole)
}

func TestConditionsReadScopesAndZitadelsRolesAsLists(t *testing.T) {
	const zitadel = "urn:zitadel:iam:org:project:roles"
	granted := claimSet{"a": claimSet{"1": "org.example"}, "b": claimSet{}}
	g := trust(t, everybodyReads)
	for _, c := range []struct {
		claim, when string
		value       any
		want        error
	}{
		{"scope", "metrics:write", "profile email metrics:write", nil},
		{"scp", "a", "a b", nil},
		{"scp", "a", []string{"b", "a"}, nil},
		{"scope", "a b", "a b", nil},
		{"scope", "a", "ab a:b", ErrNoRole},
		{"groups", "a", "a b", ErrNoRole},
		{zitadel, "a", granted, nil},
		{"urn:zitadel:iam:org:project:12:roles", "a", granted, nil},
		{zitadel, "b", granted, ErrNoRole},
		{"groups", "a", granted, ErrNoRole},
	} {
		if err := g.write("web.yml", g.text(fmt.Sprintf("[{when: {%q: %q}, scopes: [read], match: all}]", "/"+c.claim, c.when))); err != nil {
			t.Fatal(err)
		}
		g.want(fmt.Sprint(c), g.issuer.Token(claimSet{c.claim: c.value}), c.want)
	}
	g = trust(t, `[{scopes: [read], match: ['{team="${/`+zitadel+`}"}']}, {scopes: [read], labels: {team: "${/scope}"}}]`)
	if who, err := g.login(claimSet{"scope": "a b", zitadel: granted}); who.Filter().String() != `{team="a b"}` {
		t.Errorf("a template gives %s: %v", who.Filter(), err)
	}
}

func TestAClaimIsOnlyAValue(t *testing.T) {
	g := trust(t, `[{scopes: [read], match: ['{team="${/groups}",user="${/sub}"}']}]`)
	for _, value := range []string{".*", "a|b", "|", `a"} or {team="b`, `\`, "${/sub}", "b\n", "(?i)B"} {
		for _, claim := range []any{value, []string{value, "c"}} {
			who := g.want(value, g.issuer.Token(claimSet{"groups": claim}), nil)
			for _, team := range []string{value, "a", "b", "alice", ""} {
				if sees := who.Filter().Matches(labels.FromStrings("team", team, "user", "alice")); sees != (team == value) {
					t.Errorf("the claim %q sees the team %q: %t", claim, team, sees)
				}
			}
		}
	}
}

func TestNamesOfJWTs(t *testing.T) {
	g := trust(t, everybodyReads+"\n  name_claim: /email")
	long := strings.Repeat("é", nameRunesMax)
	for email, want := range map[string]string{"a@b": "a@b", "": "alice", "a\r\nB: 1": "a??B: 1", long + "x": long} {
		if who, _ := g.login(claimSet{"email": email}); who.Name != "jwt:"+want {
			t.Errorf("%q is called %q", email, who.Name)
		}
	}
}

func TestWrongIssuersAndRoles(t *testing.T) {
	g := trust(t, everybodyReads)
	good := g.text(everybodyReads)
	role := func(text string) string { return g.text("[{" + text + "}]") }
	for _, c := range [][2]string{
		{role(`match: all`), "needs scopes"},
		{role(`scopes: [], match: all`), "empty list"},
		{role(`scopes: [read]`), "match or labels"},
		{role(`scopes: [read], match: ['{}']`), "every series"},
		{role(`scopes: [admin], labels: {a: "${/a}"}`), "admin"},
		{role(`scopes: [write], match: ['{a="${/a}"}']`), "needs labels"},
		{role(`scopes: [read], match: ['{a=~"${/a}"}']`), "only after ="},
		{role(`scopes: [read], match: ['{a!="${/a}"}']`), "only after ="},
		{role(`scopes: [read], labels: {"${/a}": a}`), "only after ="},
		{role(`scopes: [read], labels: {a: "${a}"}`), "JSON pointer"},
		{role(`scopes: [read], labels: {a: "${/a}-${/b}"}`), "one claim"},
		{role(`scopes: [read], match: all, tenants: []`), "empty list"},
		{role(`scopes: [read], match: all, tenants: ["a|${/a}"]`), "several tenants"},
		{role(`scopes: [read], match: all, when: {groups: a}`), "JSON pointer"},
		{role(`scopes: [read], match: all, when: {/groups: [a]}`), "one value"},
		{role(`scopes: [read], match: all, when: {/groups: null}`), "one value"},
		{role(`scopes: [read], match: all, when: null`), "one value"},
		{role(`scopes: [read], match: all, wehn: {/a: b}`), "wehn"},
		{g.text("[]"), "roles has 0"},
		{strings.Replace(good, "[varve]", "[]", 1), "audiences"},
		{strings.Replace(good, g.issuer.URL, "http://id.invalid", 1), "use https"},
		{good + strings.TrimPrefix(good, "jwt:"), "twice"},
		{good + "  jwks_file: absent", "jwks_file"},
		{good + "  ca_file: web.yml", "no certificate"},
	} {
		if _, err := Open(folder(t, "web.yml", c[0]), Options{}); !errors.Is(err, ErrSettings) || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", c[0], err, c[1])
		}
	}
}

func TestAnIssuerAloneClosesTheGate(t *testing.T) {
	g := trust(t, everybodyReads)
	if _, err := g.Identify(nil, here); !errors.Is(err, ErrMissing) || !g.Guarded() || len(g.Challenges()) != 2 {
		t.Errorf("%v, %q", err, g.Challenges())
	}
	if who, err := g.Identify([]byte(basic("", g.issuer.Token(nil))), here); err != nil || who.Scopes != Read {
		t.Errorf("a JWT in a browser's prompt: %+v, %v", who, err)
	}
	if _, err := g.Login(defaultUser, g.issuer.Token(nil), here); !errors.Is(err, ErrWrong) {
		t.Errorf("a port for keys: %v", err)
	}
}

func TestTheIDTokenIsTriedLast(t *testing.T) {
	g := trust(t, fmt.Sprintf("[{when: {/groups: a}, scopes: [read], match: all}]\ntokens: [{name: static, sha256: %x, scopes: [read]}]", sha256.Sum256([]byte(token))))
	id := []byte(g.issuer.Token(claimSet{"sub": "id", "groups": "a"}))
	for _, c := range [][2]string{
		{"opaque", "jwt:id"}, {g.issuer.Token(nil), "jwt:id"}, {g.issuer.Token(claimSet{"aud": "account", "groups": "a"}), "jwt:id"},
		{g.issuer.Token(claimSet{"groups": "a"}), "jwt:alice"}, {token, "static"},
	} {
		for _, identify := range []func(Request) (*Identity, error){g.IdentifyRequest, g.ReidentifyRequest} {
			if who, err := identify(Request{Authorization: []byte("Bearer " + c[0]), IDToken: id}); who.Name != c[1] {
				t.Errorf("got %q, want %s: %v", who.Name, c[1], err)
			}
		}
	}
	if _, err := g.IdentifyRequest(Request{IDToken: []byte(token)}); !errors.Is(err, ErrWrong) {
		t.Errorf("a static token as an ID token: %v", err)
	}
}

func TestAVerifiedTokenEnds(t *testing.T) {
	g := trust(t, everybodyReads)
	text := g.issuer.Token(nil)
	who := g.want("new", text, nil)
	if g.want("again", text, nil) != who || who.Stale() {
		t.Error("the token was verified twice")
	}
	g.clock.advance(61 * time.Minute)
	g.want("expired", text, ErrWrong)

	text = g.issuer.Token(nil)
	g.want("renewed", text, nil)
	g.issuer.Key.Add(1)
	g.clock.advance(5 * time.Minute)
	if err := g.refreshKeys(t.Context()); err != nil {
		t.Fatal(err)
	}
	g.want("its key is withdrawn", text, ErrWrong)

	text = g.issuer.Token(nil)
	g.want("the next key", text, nil)
	g.issuer.Down.Store(true)
	digest := g.Digest()
	if err := g.write("web.yml", g.text("[{scopes: [write], match: all}]")); err != nil || g.Digest() == digest {
		t.Fatalf("the reload has changed nothing: %v", err)
	}
	if who := g.want("a reload in an outage", text, nil); who.Scopes != Write {
		t.Errorf("it has %s", who.Scopes)
	}
	g.clock.advance(5 * time.Minute)
	if err := g.refreshKeys(t.Context()); err == nil || !strings.Contains(err.Error(), g.issuer.URL) {
		t.Errorf("the outage is not reported: %v", err)
	}
}

func TestOnlyALastingOutageIsAFinding(t *testing.T) {
	g := trust(t, everybodyReads) // The issuer stays outside the bubble.
	bubble.Test(t, func(t *testing.T) {
		gate, err := Open(g.path, Options{})
		if err != nil {
			t.Fatal(err)
		}
		var jobs health.Jobs
		defer gate.KeepKeys(jobs.Context(t.Context()))()
		time.Sleep(time.Second)
		for i, step := range []struct {
			down              bool
			minutes, findings int
		}{{true, 1, 0}, {false, 10, 0}, {true, 2, 1}, {false, 1, 0}} {
			g.issuer.Down.Store(step.down)
			time.Sleep(time.Duration(step.minutes) * time.Minute)
			if got := jobs.Failing(); len(got) != step.findings {
				t.Errorf("step %d: %v", i, got)
			}
		}
	})
	if n := g.issuer.Fetches.Load(); n != 3 {
		t.Errorf("%d fetches in 11 good minutes", n)
	}
}

func TestAFileOfKeysIsFollowed(t *testing.T) {
	g := trust(t, everybodyReads)
	g.Gate = open(t, g.clock, "web.yml", g.text(everybodyReads)+"  jwks_file: keys", "keys", g.issuer.Keys())
	old := g.issuer.Token(nil)
	g.want("the first key", old, nil)
	g.issuer.Key.Add(10)
	if err := os.WriteFile(filepath.Join(filepath.Dir(g.path), "keys"), []byte(g.issuer.Keys()), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		g.clock.advance(lookEvery)
		g.Revision()
	}
	g.want("the second key", g.issuer.Token(nil), nil)
	g.want("the withdrawn key", old, ErrWrong)
	if err := g.refreshKeys(t.Context()); err != nil || g.issuer.Fetches.Load() != 0 {
		t.Errorf("%d fetches, %v", g.issuer.Fetches.Load(), err)
	}
}

func TestACutRoleAllowsNoMore(t *testing.T) {
	const first = "\n  - {when: {/groups: sre}, scopes: [admin], match: all}"
	const second = `
  - scopes: [read]
    labels:
      a: b
      c: d
    match: ['{e="f"}']
    tenants: [t]`
	const when = "\n    when:\n      /groups: g\n      /site: s"
	g := trust(t, first+second+when)
	whole := g.text(first + second + when)
	for n := range len(whole) {
		_ = g.write("web.yml", whole[:n]) // Some cuts are valid files.
		if _, err := g.login(claimSet{"groups": "g"}); !errors.Is(err, ErrNoRole) {
			t.Fatalf("%s\nlets a stranger in: %v", whole[:n], err)
		}
	}
	for _, meant := range []string{second + when + first, first + second + "\n    when: {}", first + second} {
		if err := g.write("web.yml", g.text(meant)); err != nil {
			t.Errorf("%s: %v", meant, err)
		}
	}
	for _, key := range []string{"tenants", "match", "c:"} {
		if cut, _, _ := strings.Cut(second, key); g.write("web.yml", g.text(first+cut+"\n    when: {}")) == nil {
			t.Errorf("the role has lost %s", key)
		}
	}
}

func TestVerifiedTokensAreBounded(t *testing.T) {
	var v verifiedTokens
	room := verifiedBytesMax / estimateBytes(nobody)
	for i := range 3 * room {
		v.keep(sha256.Sum256(fmt.Append(nil, i/2)), nobody)
	}
	if len(v.byHash) != room || v.bytes != verifiedBytesMax {
		t.Errorf("%d tokens in %d bytes", len(v.byHash), v.bytes)
	}
}
