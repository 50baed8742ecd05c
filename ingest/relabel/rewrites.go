package relabel

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/relabel"
)

// Rewrites reports whether a stored series may have another value for a label than its sender gave it.
func (r Rules) Rewrites(label string) bool {
	return r.file != nil && slices.ContainsFunc(r.file.List, func(rule *relabel.Config) bool {
		switch rule.Action {
		case relabel.Keep, relabel.Drop, relabel.KeepEqual, relabel.DropEqual:
			return false
		case relabel.LabelDrop, relabel.LabelKeep:
			return rule.Regex.MatchString(label) == (rule.Action == relabel.LabelDrop)
		}
		return rule.Action == relabel.LabelMap || rule.TargetLabel == label || strings.Contains(rule.TargetLabel, "$")
	})
}
