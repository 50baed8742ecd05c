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
		"tokens: [{name: a, sha256: SUM4, scopes: [read]}]":            false,
		"tokens: [{name: a, sha256: SUM3, scopes: [read, write]}]":     false,
	} {
		if (digest(text) == first) != equal {
			t.Errorf("%s: want equal %v", text, equal)
		}
	}
}
