package operator

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/util/strutil"
)

// findSelection turns each term of spec.selector into a step.
func (m *monitor) findSelection() error {
	selector := m.spec.Selector
	var terms []string
	add := func(path string, r requirement) error {
		rule, err := m.requirementRule(path, r)
		if err != nil {
			return err
		}
		terms = append(terms, r.String())
		// The earlier terms belong to the sentence: something else may well have this label alone.
		failed := terms
		why := func([]labels.Labels) string { return noneSelected(m.discoveries, failed) }
		m.selection = append(m.selection, step{rule: rule, why: why, selects: true})
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(selector.MatchLabels)) {
		if err := add("spec.selector.matchLabels", requirement{key, "In", []string{selector.MatchLabels[key]}}); err != nil {
			return err
		}
	}
	for i, r := range selector.MatchExpressions {
		if err := add(item("spec.selector.matchExpressions", i), r); err != nil {
			return err
		}
	}
	return nil
}

func (m *monitor) requirementRule(path string, r requirement) (*relabel.Config, error) {
	if r.Key == "" {
		return nil, refuse(path, "has an empty key")
	}
	name := strutil.SanitizeLabelName(r.Key)
	value := meta + m.selected() + "_label_" + name
	// A label with an empty value looks absent, so discovery has a second label for its presence.
	present := meta + m.selected() + "_labelpresent_" + name
	action := relabel.Keep
	if r.Operator == "NotIn" || r.Operator == "DoesNotExist" {
		action = relabel.Drop
	}
	switch r.Operator {
	case "Exists", "DoesNotExist":
		if len(r.Values) > 0 {
			return nil, refuse(path+".values", "must be empty with the operator %s", r.Operator)
		}
		return filter(action, relabel.MustNewRegexp("true"), present), nil
	case "In", "NotIn":
		if len(r.Values) == 0 {
			return nil, refuse(path+".values", "must not be empty with the operator %s", r.Operator)
		}
		var literals []string
		for _, v := range r.Values {
			literals = append(literals, regexp.QuoteMeta(v))
		}
		pattern, err := m.compile(path, "true;("+strings.Join(literals, "|")+")")
		return filter(action, pattern, present, value), err
	}
	return nil, refuse(path+".operator", "must be In, NotIn, Exists or DoesNotExist")
}

// String writes a valid requirement as kubectl's flag --selector takes it.
func (r requirement) String() string {
	switch {
	case r.Operator == "Exists":
		return r.Key
	case r.Operator == "DoesNotExist":
		return "!" + r.Key
	case r.Operator == "In" && len(r.Values) == 1:
		return r.Key + "=" + r.Values[0]
	}
	return fmt.Sprintf("%s %s (%s)", r.Key, strings.ToLower(r.Operator), strings.Join(r.Values, ","))
}
