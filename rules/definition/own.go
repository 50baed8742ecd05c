package definition

import (
	"slices"

	"github.com/prometheus/common/model"
)

// DefaultOwnAlerts is the pattern for Varve's own alerts where no setting asks for them. It stands for
// the file OwnAlerts without the alerts of severity info, and for nothing beside a copy of these alerts.
const DefaultOwnAlerts = OwnAlerts + ":default"

// HasOwnAlerts reports whether the program was built with the text of OwnAlerts.
func HasOwnAlerts() bool { return builtinTexts()[OwnAlerts] != "" }

func (p Parser) defaultOwnAlerts() File {
	f := p.builtin(OwnAlerts)
	for i, g := range f.Groups {
		kept := &f.Groups[i]
		kept.Rules, kept.Inputs = nil, nil
		// A global offset waits for late senders. It would let VarveDown fire on a new server, whose own metrics are never late.
		kept.QueryOffset = new(model.Duration)
		for j, rule := range g.Rules {
			if rule.Labels["severity"] == "info" {
				continue
			}
			inputs := g.Inputs[j]
			inputs.Reaches = nil // A short retention gets no warning about rules that nobody has asked for.
			kept.Rules = append(kept.Rules, rule)
			kept.Inputs = append(kept.Inputs, inputs)
		}
	}
	return f
}

// CopiesOwnAlerts reports whether a user's groups define VarveDown, as a copy of Varve's own alerts does.
// A group that replaces this one built-in alert relies on the others, and is no copy.
func CopiesOwnAlerts(groups []Group) bool {
	for _, g := range groups {
		if isBuiltin(g.Source) || g.IsReplacement() {
			continue
		}
		for _, rule := range g.Rules {
			if rule.Alert == "VarveDown" {
				return true
			}
		}
	}
	return false
}

// withoutRepeatedOwnAlerts removes the file of DefaultOwnAlerts if another file copies it. Each alert would page twice.
func withoutRepeatedOwnAlerts(patterns []string, files []File) []File {
	copied := slices.ContainsFunc(files, func(f File) bool { return CopiesOwnAlerts(f.Groups) })
	if !copied || !slices.Contains(patterns, DefaultOwnAlerts) {
		return files
	}
	return slices.DeleteFunc(files, func(f File) bool { return f.Path == OwnAlerts })
}
