package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
)

var (
	untagged = regexp.MustCompile(`^(?:([0-9a-f]{7,64})|development)$`)
	afterTag = regexp.MustCompile(`^(.+)-\d+-g([0-9a-f]+)$`)
)

// lastRelease reads the last release from the source, since a checkout need not have git's tags.
func lastRelease() (*semver.Version, error) {
	text, err := os.ReadFile(filepath.Join(repository, "cmd", "varve", "released.txt"))
	if err != nil {
		return nil, err
	}
	return semver.StrictNewVersion(strings.TrimSpace(string(text)))
}

// semanticVersion turns the output of git describe into a version that package managers sort in the
// order of the history. A commit without a tag of its own becomes a pre-release of the version after
// its last tag, or after the last release if that is later. The commit's time orders those.
func semanticVersion(described string, date time.Time, released *semver.Version) (string, error) {
	tag, dirty := strings.CutSuffix(described, "-dirty")
	var commit string
	if m := untagged.FindStringSubmatch(tag); m != nil {
		tag, commit = released.String(), m[1]
	} else if m := afterTag.FindStringSubmatch(tag); m != nil {
		tag, commit = m[1], m[2]
	}
	v, err := semver.StrictNewVersion(strings.TrimPrefix(tag, "v"))
	if err != nil || v.Metadata() != "" { // The tag of an image cannot hold a plus sign.
		return "", fmt.Errorf("the version is %q: write it as v1.2.0 or v1.2.0-rc.1", described)
	}
	if tag == described {
		return v.String(), nil
	}
	if v.LessThan(released) {
		v = released
	}
	version := v.String()
	if v.Prerelease() == "" {
		version = v.IncPatch().String() + "-dev"
	}
	version += date.Format(".20060102150405")
	if commit != "" {
		version += ".g" + commit
	}
	if dirty {
		version += ".dirty"
	}
	return version, nil
}
