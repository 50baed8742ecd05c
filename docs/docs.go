// Package docs is the user manual, as the binary carries it: no internals and no pictures.
//
// Above: only cmd/varve, so that an edit of a page rebuilds no other package. Below: nothing.
package docs

import "embed"

// Manual has the pages under their paths in this folder.
//
//go:embed README.md alerts.yml start/*.md metrics/*.md keys/*.md operating/*.md reference/*.md releases/*.md
var Manual embed.FS

// Alerts is the rule file with the alerts for Varve itself.
//
//go:embed alerts.yml
var Alerts string
