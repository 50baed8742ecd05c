package auth

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDigestTellsCallersApart(t *testing.T) {
	digest := func(text string) string {
		path := filepath.Join(t.TempDir(), "web.yml")
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "SUM", strings.Repeat("a", 63))), 0o600); err != nil {
			t.Fatal(err)
		}
		g, err := Open(path, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return g.Digest()
	}
	first := digest("tokens: [{name: a, sha256: SUM3, scopes: [read]}]")
	for text, equal := range map[string]bool{
		"tokens: [{scopes: [read], name: a, sha256: SUM3}] # the same": true,
		"tokens: [{name: a, sha256: SUM3, scopes: [read, keys]}]":      true, // as at a node that lacks this scope
		"tokens: [{name: a, sha256: SUM4, scopes: [read]}]":            false,
		"tokens: [{name: a, sha256: SUM3, scopes: [read, write]}]":     false,
	} {
		if (digest(text) == first) != equal {
			t.Errorf("%s: want equal %v", text, equal)
		}
	}
}

func TestEntriesWithoutKeysAreNamed(t *testing.T) {
	g := trust(t, strings.ReplaceAll(`[{scopes: [read], match: all}, {scopes: [read], match: [up]}, {scopes: [read, keys], match: all}]
tokens:
- {name: grafana, sha256: SUM1, scopes: [read]}
- {name: shop, sha256: SUM2, scopes: [write, keys]}
- {name: operator, sha256: SUM3, scopes: [admin]}
- {name: team, sha256: SUM4, scopes: [read], tenants: [a]}`, "SUM", strings.Repeat("a", 63)))
	if got := g.WithoutKeys(); len(got) != 2 || !strings.HasSuffix(got[0], ": role 1") || got[1] != "tokens: grafana" {
		t.Errorf("got %q", got)
	}
}
