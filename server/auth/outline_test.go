package auth

import (
	"strings"
	"testing"
)

func TestWhatAFileLeavesOutIsAnError(t *testing.T) {
	hashes := strings.ReplaceAll("basic_auth_users: {alice: HASH, bob: HASH}\n", "HASH", hashOf(t, "wonder"))
	const agent, everybody = "tokens:\n- name: agent\n  token_file: a.token\n", "would let everybody in"
	const role = "jwt:\n- issuer: https://id.example\n  audiences: [v]\n  roles:\n  - scopes: [read]\n    match: all\n"
	for _, c := range []struct {
		name, text string
		want       []string // nil: the file is valid
		prometheus bool     // varve prometheus takes it anyway
	}{
		{name: "Prometheus's file", text: hashes},
		{name: "open on purpose", text: "# for a test\n{}\n"},
		{name: "no users, in words", text: "basic_auth_users: {}\n"},
		{name: "a restricted token", text: agent + "  labels: {team: a}\n"},
		{name: "a user without an entry", text: hashes + "users: {alice: {scopes: [read]}}", want: []string{"users: bob needs scopes"}},
		{name: "entries without values", text: hashes + "users:\n  alice:\n  bob:\n", want: []string{"users: alice needs", "users: bob needs"}},
		{name: "all faults at once", text: hashes + "users:\n# alice: {}\n" + agent + "---\na: b\n",
			want: []string{"users: alice needs", "users: bob needs", "tokens: agent needs", "document"}},
		{name: "only tenants", text: agent + "  tenants: [a]\n", want: []string{"tokens: agent needs scopes"}},
		{name: "all series", text: agent + "  match: all\n", want: []string{"tokens: agent needs scopes"}},
		{name: "a scope in a comment", text: agent + "  scopes:\n  # - read\n", want: []string{"tokens: agent needs scopes"}},
		{name: "the same with labels", text: agent + "  labels: {team: a}\n  scopes:\n", want: []string{"tokens: agent needs scopes"}},
		{name: "an empty item", text: "tokens:\n-\n- {name: agent, token_file: a.token}\n", want: []string{"tokens: agent needs scopes"}},
		{name: "a tenant in a comment", text: agent + "  scopes: [read]\n  tenants:\n  # - a\n", want: []string{"tokens: agent: tenants has no value"}},
		{name: "the same in a role", text: role + "    tenants:\n", want: []string{"role 1: tenants has no value"}},
		{name: "a token in a comment", text: "rate_limit: {burst: 1}\ntokens:\n# - {}\n", want: []string{"tokens has no entries"}},
		{name: "a repeated key", text: hashes + hashes, want: []string{"basic_auth_users"}},
		{name: "nothing", want: []string{everybody}, prometheus: true},
		{name: "a user in a comment", text: "basic_auth_users:\n# alice: x\n", want: []string{everybody}, prometheus: true},
		{name: "a second document", text: "{}\n---\n" + hashes, want: []string{"document"}, prometheus: true},
	} {
		path := folder(t, "web.yml", c.text, "a.token", token)
		_, err := Open(path, Options{})
		if (err == nil) != (c.want == nil) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
			continue
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", c.name, err, want)
			}
		}
		if _, err := Open(path, Options{AsPrometheus: true}); (err == nil) != (c.want == nil || c.prometheus) {
			t.Errorf("%s, in place of Prometheus: %v", c.name, err)
		}
	}
}
