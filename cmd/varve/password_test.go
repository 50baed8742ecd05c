package main

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/auth"
)

func printEntries(t *testing.T, saved string, args ...string) (string, error) {
	var out bytes.Buffer
	p := program{stdout: &out, readFile: func(string) ([]byte, error) { return []byte(saved), nil }}
	cmd := p.passwordCommand()
	if err := cmd.Flags().Set("password-file", "password.txt"); err != nil {
		t.Fatal(err)
	}
	err := cmd.RunE(cmd, args)
	return out.String(), err
}

//test:unraced
func TestPasswordPrintsAWebConfiguration(t *testing.T) {
	entries, err := printEntries(t, "\xff\xfes\x00#\x00c\x00\r\x00\n\x00", "no") // UTF-16, and a name that YAML may take for false
	path := filepath.Join(t.TempDir(), "web.yml")
	if err := errors.Join(err, os.WriteFile(path, []byte(entries), 0o600)); err != nil {
		t.Fatal(err)
	}
	gate, err := auth.Open(path, auth.Options{})
	if err == nil {
		_, err = gate.Login("no", "s#c", netip.Addr{})
	}
	if err != nil || !strings.Contains(entries, "scram_sha256: SCRAM-SHA-256$15000:") {
		t.Errorf("%v with\n%s", err, entries)
	}
}

func TestCheckConfigNamesTheEntriesToChange(t *testing.T) {
	for tokens, want := range map[string][]string{
		"[{name: a, sha256: SUM1}, {name: b, sha256: SUM2}]": {"tokens: a needs scopes", "tokens: b needs scopes"},
		"[{name: a, sha256: SUM1, scopes: [read]}]":          {"web.yml: ok", "tokens: a lacks the scope keys"},
	} {
		path := filepath.Join(t.TempDir(), "web.yml")
		if err := os.WriteFile(path, []byte("tokens: "+strings.ReplaceAll(tokens, "SUM", strings.Repeat("a", 63))), 0o600); err != nil {
			t.Fatal(err)
		}
		_, out, errs := call(t, nil, "check-config", "--web.config.file="+path)
		for _, text := range want {
			if !strings.Contains(out+errs, text) {
				t.Errorf("%s: got %q, want %q", tokens, out+errs, text)
			}
		}
	}
}

func TestPasswordRefusesWhatCannotLogIn(t *testing.T) {
	for saved, args := range map[string][]string{
		"\n": {"alice"}, "a\nb": {"alice"}, strings.Repeat("a", 73): {"alice"}, "a\x07": {"alice"}, "a": {"a:b"}, "b": {"alice", "secret"}, "c": nil,
	} {
		if entries, err := printEntries(t, saved, args...); !errors.Is(err, errUsage) || entries != "" {
			t.Errorf("%q for %q: %v, printed %q", saved, args, err, entries)
		}
	}
}
