package rules

import (
	"slices"

	"github.com/varve-db/varve/rules/definition"
)

// dropRepeatedOwnAlerts removes the default alerts for Varve itself beside a copy of them. The parser does that
// too, but it does not know the last good groups of a broken file, which stay in force.
func dropRepeatedOwnAlerts(patterns []string, files map[string]file) {
	if !slices.Contains(patterns, definition.DefaultOwnAlerts) {
		return
	}
	for _, f := range files {
		if definition.CopiesOwnAlerts(f.groups) {
			delete(files, definition.OwnAlerts)
		}
	}
}
