package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

func numbersOfVersion(t *testing.T, version string) []int {
	t.Helper()
	n := make([]int, 3)
	if _, err := fmt.Sscanf(version, "%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
		t.Fatalf("%q is no version: %v", version, err)
	}
	return n
}

func TestVersionComesFromTheLinkerThenTheModuleThenTheSource(t *testing.T) {
	const date = "2026-01-02T04:04:05+01:00"
	last := numbersOfVersion(t, released)
	next := fmt.Sprintf("%d.%d.%d-dev", last[0], last[1], last[2]+1)
	for _, c := range []struct{ linker, date, module, want string }{
		{"v1.2.0", date, "v1.1.1-0.20260101000000-0123456789ab", "v1.2.0"},
		{"", "", "v1.1.0", "v1.1.0"},
		{"", "", "(devel)", next},
		{"", "", "", next},
		{"development", "", "(devel)", next},
		{"0123abcd-dirty", date, "(devel)", next + ".20260102030405.g0123abcd.dirty"},
		{"", date, "v0.0.0-20260102030405-0123456789ab", next + ".20260102030405.g0123456789ab"},
	} {
		if got := describeBuild(c.linker, c.date, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got.Version != c.want {
			t.Errorf("linker %q, module %q: version %q, want %q", c.linker, c.module, got.Version, c.want)
		}
	}
}

func TestTheSourceKnowsEveryReleaseOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	newest := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+) `).FindSubmatch(changelog)
	if newest == nil || slices.Compare(numbersOfVersion(t, released), numbersOfVersion(t, string(newest[1]))) < 0 {
		t.Errorf("released.txt says %s, and the changelog %q", strings.TrimSpace(released), newest)
	}
}
