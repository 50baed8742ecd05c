package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/Masterminds/semver/v3"
)

func TestVersionsSortAsTheHistory(t *testing.T) {
	previous := semver.MustParse("0.0.0-0")
	for _, c := range []struct{ described, want string }{
		{"0123456", "0.0.0-20260102030405"},
		{"abcdef0-dirty", "0.0.0-20260102030405.0.dirty"},
		{"v1.2.0-rc.1", "1.2.0-rc.1"},
		{"v1.2.0-rc.1-3-gabcdef0", "1.2.0-rc.1.3.gabcdef0"},
		{"v1.2.0", "1.2.0"},
		{"v1.2.0-dirty", "1.2.1-0.0.dirty"},
		{"v1.2.0-9-gabcdef0", "1.2.1-0.9.gabcdef0"},
		{"v1.2.0-10-g0123456-dirty", "1.2.1-0.10.g0123456.dirty"},
		{"1.2.1", "1.2.1"},
	} {
		got, err := semanticVersion(c.described, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
		if err != nil || got != c.want {
			t.Fatalf("%s becomes %q (%v), want %s", c.described, got, err, c.want)
		}
		if !previous.LessThan(semver.MustParse(got)) {
			t.Errorf("%s does not sort after %s", got, previous)
		}
		previous = semver.MustParse(got)
	}
}

func TestBadArgumentsAreNamed(t *testing.T) {
	for argument, want := range map[string]string{
		"-version=1.2":       "write it as v1.2.0",
		"-version=v1.2.0+x":  "write it as v1.2.0",
		"-targets=linux/386": `unknown target "linux/386"`,
		"-targets=":          "empty",
		"-date=today":        "read -date",
	} {
		if err := run(t.Context(), []string{argument}, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", argument, err, want)
		}
	}
}
