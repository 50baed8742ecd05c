package main

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
)

var (
	untagged = regexp.MustCompile(`^([0-9a-f]{7,64}|development)$`)
	afterTag = regexp.MustCompile(`^(.+)-(\d+)-(g[0-9a-f]+)$`)
)

// semanticVersion turns the output of git describe into a version that package managers
// sort in the order of the history. A commit after a tag becomes a pre-release of the next
// version, like a pseudo-version of Go.
func semanticVersion(described string, date time.Time) (string, error) {
	tag, dirty := strings.CutSuffix(described, "-dirty")
	var suffix string
	if m := afterTag.FindStringSubmatch(tag); m != nil {
		tag, suffix = m[1], "."+m[2]+"."+m[3]
	} else if dirty {
		suffix = ".0"
	}
	if dirty {
		suffix += ".dirty"
	}
	if untagged.MatchString(tag) {
		return "0.0.0-" + date.Format("20060102150405") + suffix, nil
	}
	v, err := semver.StrictNewVersion(strings.TrimPrefix(tag, "v"))
	if err != nil || v.Metadata() != "" { // The tag of an image cannot hold a plus sign.
		return "", fmt.Errorf("the version is %q: write it as v1.2.0 or v1.2.0-rc.1", described)
	}
	if suffix != "" && v.Prerelease() == "" {
		return v.IncPatch().String() + "-0" + suffix, nil
	}
	return v.String() + suffix, nil
}
