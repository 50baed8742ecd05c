package main

import (
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/Masterminds/semver/v3"
)

func TestVersionsSortAsTheHistory(t *testing.T) {
	released := semver.MustParse("0.3.0")
	previous := released.String()
	for i, c := range []struct{ described, want string }{
		{"fedcba9", "0.3.1-dev.20260102030400.gfedcba9"},
		{"0123456-dirty", "0.3.1-dev.20260102030401.g0123456.dirty"},
		{"development", "0.3.1-dev.20260102030402"},
		{"v0.2.0-900-gabcdef0", "0.3.1-dev.20260102030403.gabcdef0"},
		{"v0.3.0-9-g0123456", "0.3.1-dev.20260102030404.g0123456"},
		{"v0.3.1-rc.1", "0.3.1-rc.1"},
		{"v0.3.1-rc.1-3-gabcdef0", "0.3.1-rc.1.20260102030406.gabcdef0"},
		{"v0.3.1", "0.3.1"},
		{"v0.3.1-dirty", "0.3.2-dev.20260102030408.dirty"},
		{"v0.3.1-10-g0123456-dirty", "0.3.2-dev.20260102030409.g0123456.dirty"},
		{"1.2.1", "1.2.1"},
	} {
		got, err := semanticVersion(c.described, time.Date(2026, 1, 2, 3, 4, i, 0, time.UTC), released)
		if err != nil || got != c.want {
			t.Fatalf("%s becomes %q (%v), want %s", c.described, got, err, c.want)
		}
		if !semver.MustParse(previous).LessThan(semver.MustParse(got)) {
			t.Errorf("%s does not sort after %s", got, previous)
		}
		wantPackagesInOrder(t, previous, got)
		previous = got
	}
	if _, err := lastRelease(); err != nil {
		t.Error(err)
	}
}

// wantPackagesInOrder asks the package managers that are installed. Packages write a pre-release with a tilde.
func wantPackagesInOrder(t *testing.T, older, newer string) {
	t.Helper()
	older, newer = strings.Replace(older, "-", "~", 1)+"-1", strings.Replace(newer, "-", "~", 1)+"-1"
	if _, err := exec.LookPath("dpkg"); err == nil {
		command(t, "dpkg", "--compare-versions", older, "lt", newer)
	}
	if _, err := exec.LookPath("rpm"); err == nil {
		if got := command(t, "rpm", "--eval", `%{lua:print(rpm.vercmp("`+older+`", "`+newer+`"))}`); strings.TrimSpace(got) != "-1" {
			t.Errorf("rpm does not sort %s after %s: %s", newer, older, got)
		}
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
