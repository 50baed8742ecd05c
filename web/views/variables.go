package views

import (
	"fmt"
	"regexp"
	"slices"
)

// The kinds of variables. They follow Grafana's rules: a variable may stand anywhere in a query, and
// an empty menu gives an empty text. A variable without a kind keeps the rules of release 0.6.0.
const (
	KindLabel = "label" // offers the values of Label in the series of Match
	KindQuery = "query" // offers the series of the expression in Match, or their values of Label
	KindList  = "list"  // offers Options
	KindText  = "text"  // is a text field
)

// Variable is a menu of a label's values. Queries name it in the value of a matcher, as in
// instance="$host". The web UI fills in the chosen values: see web/ui/src/graph/variables.ts.
type Variable struct {
	Name     string   `json:"name"`
	Label    string   `json:"label"`
	Match    string   `json:"match,omitempty"` // a selector, which may name earlier variables
	Multiple bool     `json:"multiple,omitempty"`
	Values   []string `json:"values,omitempty"` // none means all values if Multiple, and else the first

	Kind       string   `json:"kind,omitempty"`
	Title      string   `json:"title,omitempty"`
	Options    []string `json:"options,omitempty"`
	Regex      string   `json:"regex,omitempty"` // in JavaScript's syntax; it filters the values, and its group cuts them
	All        string   `json:"all,omitempty"`   // a pattern that stands for all values
	First      bool     `json:"first,omitempty"` // no Values means the first value, even if Multiple
	Hidden     bool     `json:"hidden,omitempty"`
	Descending bool     `json:"descending,omitempty"`

	Preferred []string          `json:"preferred,omitempty"` // stands in for Values, as far as the menu offers it
	Names     map[string]string `json:"names,omitempty"`     // what the menu shows for a value
}

var (
	variableName = regexp.MustCompile(`^[a-zA-Z_]\w*$`)
	reference    = regexp.MustCompile(`\$(\w+)|\$\{(\w+)(?::\w+)?\}`)
	// literal matches a comment, or a string with the operator of its matcher, if it has one.
	literal = regexp.MustCompile(`#.*|(?:(?:=~|!~|!=|=)\s*)?(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|` + "`[^`]*`)")
)

func checkVariables(all []Variable) error {
	if len(all) > VariablesMax {
		return fmt.Errorf("it has %d variables, and may have %d", len(all), VariablesMax)
	}
	for i, v := range all {
		needsLabel := v.Kind == "" || v.Kind == KindLabel
		switch {
		case !slices.Contains([]string{"", KindLabel, KindQuery, KindList, KindText}, v.Kind):
			return fmt.Errorf("kind of variable %d is not label, query, list or text", i+1)
		case !variableName.MatchString(v.Name), v.Kind == "" && v.Name[0] == '_':
			return fmt.Errorf("the name of variable %d needs a letter, and then only letters, digits or _", i+1)
		case hasVariable(all[:i], v.Name):
			return fmt.Errorf("variable %d has the name of an earlier one", i+1)
		case v.Label == "" && needsLabel:
			return fmt.Errorf("variable %d has no label", i+1)
		case len(v.Values) > 1 && !v.Multiple:
			return fmt.Errorf("variable %d has %d values, which needs multiple", i+1, len(v.Values))
		case namesVariable(v.Match, all[i:]):
			return fmt.Errorf("match of variable %d may name only earlier variables", i+1)
		}
	}
	return nil
}

func hasVariable(all []Variable, name string) bool {
	return slices.ContainsFunc(all, func(v Variable) bool { return v.Name == name })
}

func namesVariable(text string, all []Variable) bool {
	return slices.ContainsFunc(reference.FindAllStringSubmatch(text, -1), func(found []string) bool {
		return hasVariable(all, found[1]+found[2])
	})
}
