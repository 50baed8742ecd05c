package api

import (
	"slices"
	"strconv"
	"strings"
)

// VersionTag returns the entity tag of a version.
func VersionTag(version uint64) string { return `"` + strconv.FormatUint(version, 10) + `"` }

var encodings = []string{"gzip", "zstd", "br", "deflate"}

// OwnTag returns an entity tag as Varve has sent it. A proxy that compresses a response changes its tag: nginx
// turns "1" into W/"1", and Caddy and Apache into "1-gzip". Either still names exactly one version, so it
// satisfies If-Match too. No tag of Varve is weak or ends in the name of an encoding.
func OwnTag(tag string) string {
	tag = strings.TrimPrefix(strings.TrimSpace(tag), "W/")
	rest, quoted := strings.CutSuffix(tag, `"`)
	if !quoted {
		return tag
	}
	for { // Each proxy of a chain may add its encoding.
		dash := strings.LastIndexByte(rest, '-')
		if dash < 0 || !slices.Contains(encodings, rest[dash+1:]) {
			return rest + `"`
		}
		rest = rest[:dash]
	}
}

// NamesVersion reports whether a list of entity tags matches a version. Version 0 is of what does not exist.
func NamesVersion(tags string, version uint64) bool {
	return version > 0 && slices.ContainsFunc(strings.Split(tags, ","), func(tag string) bool {
		tag = strings.Trim(OwnTag(tag), `"`)
		return tag == "*" || tag == strconv.FormatUint(version, 10)
	})
}
