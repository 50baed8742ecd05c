package auth

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

func tokenWith(keys string) string {
	return "tokens: [{name: a, token_file: a.token, " + keys + "}]\n"
}

func describeGrant(who *Identity) string {
	if who.Restriction == nil {
		return who.Scopes.String()
	}
	return fmt.Sprintf("%s | %s | %s", who.Scopes, who.Filter(), who.Restriction.Labels)
}

func TestWhatMatchAndLabelsGrant(t *testing.T) {
	digests := map[string]string{}
	for keys, want := range map[string]string{
		`match: all, scopes: [read, keys]`:      `read, keys`,
		`labels: {team: a, floor: 2}`:           `read, write | {floor="2",team="a"} | {floor="2", team="a"}`,
		`labels: {team: a}, scopes: [write]`:    `write | {team="a"} | {team="a"}`,
		`labels: {team: a}, match: all`:         `read, write |  | {team="a"}`,
		`labels: {team: b}, match: all`:         `read, write |  | {team="b"}`,
		`labels: {team: a}, match: [up]`:        `read, write | {__name__="up"} | {team="a"}`,
		`match: ['{team="b"}', '{job="node"}']`: `read | {job="node"} or {team="b"} | {}`,
	} {
		g := open(t, newClock(), "web.yml", tokenWith(keys), "a.token", token)
		who, err := g.Identify([]byte("Bearer "+token), here)
		if got := describeGrant(who); err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", keys, got, err, want)
		}
		if _, err := ForKeys(g.Login("a", token, here)); errors.Is(err, ErrRestricted) != (who.Restriction != nil) {
			t.Errorf("%s: the login for keys returns %v", keys, err)
		}
		if other, taken := digests[g.Digest()]; taken {
			t.Errorf("%s and %s have one digest", keys, other)
		}
		digests[g.Digest()] = keys
	}
}

func TestAMistakeInARestrictionIsRefused(t *testing.T) {
	for keys, want := range map[string]string{
		`match: `:                            "match needs a list",
		`match: []`:                          "match needs a list",
		`match: [null]`:                      "match needs a list",
		`match: '{team="a"}'`:                "match needs a list",
		`match: [{team="a"}]`:                "quoted selectors",
		`match: [all]`:                       "write match: all",
		`match: [up, '{}']`:                  "write match: all",
		`match: ['']`:                        "match: selector",
		`match: ['rate(up[1m])']`:            "match: selector",
		`match: ['{__tenant_id__!="b"}']`:    "under tenants",
		`match: [up], scopes: [write]`:       "needs labels",
		`labels: {team: a}, scopes: [admin]`: "the scope admin",
		`labels: `:                           "labels needs",
		`labels: {}`:                         "labels needs",
		`labels: [team]`:                     "labels needs",
		`labels: {team: , site: a}`:          "not empty",
		`labels: {__name__: up}`:             "reserved",
	} {
		_, err := Open(folder(t, "web.yml", tokenWith(keys), "a.token", token), Options{})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "tokens: a: ") {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}

func TestUsersShareARestrictionByAnAnchor(t *testing.T) {
	text := fmt.Sprintf("basic_auth_users: {a: %s, b: %[1]s, c: %[1]s}\n", hashOf(t, "wonder")) +
		"users: {a: &user {match: &list [up]}, b: {match: *list}, c: {<<: *user}}\n"
	g := open(t, newClock(), "web.yml", text)
	for _, name := range []string{"a", "b", "c"} {
		if who, err := g.Identify([]byte(basic(name, "wonder")), here); describeGrant(who) != `read | {__name__="up"} | {}` {
			t.Errorf("%s: got %s, %v", name, describeGrant(who), err)
		}
	}
}

func TestACutFileKeepsTheRestriction(t *testing.T) {
	const start = "tokens:\n- {name: other, token_file: other.token, scopes: [read]}\n"
	const forced, match = "  labels:\n    team: a\n    site: b\n", "  match:\n  - '{job=\"c\"}'\n"
	for _, keys := range []string{forced, match, forced + match, match + forced} {
		text := start + "- name: a\n  token_file: a.token\n" + keys
		g := open(t, newClock(), "web.yml", text, "a.token", token, "other.token", token+"2")
		whole, err := g.Identify([]byte("Bearer "+token), here)
		if err != nil || whole.Restriction == nil {
			t.Fatal(whole, err)
		}
		for n := len(start); n < len(text); n++ {
			if err := os.WriteFile(g.path, []byte(text[:n]), 0o600); err != nil {
				t.Fatal(err)
			}
			_ = g.Reload() // refused or not
			if who, err := g.Identify([]byte("Bearer "+token), here); err == nil && describeGrant(who) != describeGrant(whole) {
				t.Fatalf("%q grants %s", text[:n], describeGrant(who))
			}
		}
	}
}
