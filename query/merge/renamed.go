package merge

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/exec"
)

// Rename returns the new labels of a part's series. No two series of all parts may get the same.
type Rename func(part int, ls labels.Labels) labels.Labels

// Renamed returns the series of all selections under new labels, and in the order of those.
func Renamed(selections []exec.Selection, rename Rename) exec.Selection {
	union, parts := renamed(selections, rename)
	return &selection{Union: union, parts: parts}
}

// RenamedWindows is Renamed for windows. It needs no Fallback, since each series lies in one part.
func RenamedWindows(selections []exec.WindowSelection, rename Rename) exec.WindowSelection {
	union, parts := renamed(selections, rename)
	return &windowSelection{Union: union, parts: parts}
}

// renamed sorts all series, since a further label may change the order within a part too.
func renamed[S List](selections []S, rename Rename) (*Union, []Part[S]) {
	type named struct {
		place
		labels labels.Labels
	}
	var all []named
	parts := make([]Part[S], len(selections))
	for part, s := range selections {
		parts[part].Selection = s
		for i := range s.Len() {
			all = append(all, named{place{int32(part), int32(i)}, rename(part, s.Labels(i))})
		}
	}
	slices.SortFunc(all, func(a, b named) int { return labels.Compare(a.labels, b.labels) })
	u := &Union{labels: make([]labels.Labels, len(all)), places: make([]place, len(all)), ends: make([]int32, len(all))}
	for i, s := range all {
		u.labels[i] = s.labels
		u.places[i] = s.place
		u.ends[i] = int32(i + 1)
	}
	return u, parts
}
