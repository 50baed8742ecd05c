package placement

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// alternativesMax bounds the combinations of values by which a selector names its slots.
const alternativesMax = 64

// Selected returns the slots of a tenant's series that may satisfy any of the selectors; nil means all slots.
// Without selectors it returns those of all its series. A further matcher never adds a slot.
func (m *Map) Selected(tenant string, selectors ...[]*labels.Matcher) *Set {
	l := m.Layout(tenant)
	if l.Whole {
		return new(m.TenantSlots(tenant))
	}
	if len(l.By) == 0 || len(selectors) == 0 {
		return nil
	}
	slots := new(Set)
	hasher := m.Hasher(tenant)
	for _, ms := range selectors {
		texts, fixed := fixedTexts(l.By, ms)
		if !fixed {
			return nil
		}
		for _, text := range texts {
			slots.Add(hasher.Key(text))
		}
	}
	return slots
}

// fixedTexts returns what is hashed of the series that satisfy ms, if ms allow few values for each name.
func fixedTexts(names []string, ms []*labels.Matcher) (texts [][]byte, fixed bool) {
	texts = [][]byte{nil}
	for _, name := range names {
		values, fixed := fixedValues(name, ms)
		if !fixed || len(texts)*len(values) > alternativesMax {
			return nil, false
		}
		var longer [][]byte
		for _, text := range texts {
			for _, value := range values {
				longer = append(longer, appendLabel(slices.Clip(text), name, value))
			}
		}
		texts = longer
	}
	return texts, true
}

// fixedValues returns the values that ms allow for a label, if they list them, and the label has to be there.
func fixedValues(name string, ms []*labels.Matcher) (values []string, fixed bool) {
	for _, m := range ms {
		switch {
		case m.Name != name || len(values) > 0:
		case m.Type == labels.MatchEqual:
			values = []string{m.Value}
		case m.Type == labels.MatchRegexp:
			values = slices.Clone(m.SetMatches())
		}
	}
	if len(values) == 0 {
		return nil, false
	}
	values = slices.DeleteFunc(values, func(value string) bool {
		return slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return m.Name == name && !m.Matches(value) })
	})
	return values, !slices.Contains(values, "")
}
