package fromgrafana

import (
	"maps"
	"slices"

	"github.com/varve-db/varve/web/views"
)

// Limits of the mappings of one query or column, and of their copies in one panel.
const (
	mappingsMax      = 100
	panelMappingsMax = 1000
)

// oldMappings returns those of a singlestat or of an old table's column. It keeps both lists, and uses one.
func oldMappings(in object) []object {
	if in.text("mappingType") == "2" {
		return in.children("rangeMaps")
	}
	return in.children("valueMaps")
}

// mappingRule is one mapping in any of Grafana's forms.
type mappingRule struct {
	from, to string // "null" stands for a missing value.
	isRegex  bool
	result   object // with text and color
}

func readMappings(list []object) (all []mappingRule) {
	add := func(from, to string, result object) {
		all = append(all, mappingRule{from: from, to: to, result: result})
	}
	for _, in := range list {
		options := in.child("options")
		switch kind := in.text("type"); {
		case kind == "value":
			for _, value := range slices.Sorted(maps.Keys(options)) {
				add(value, value, options.child(value))
			}
		case kind == "range":
			add(options.text("from"), options.text("to"), options.child("result"))
		case kind == "special":
			switch match := options.text("match"); match {
			case "null", "nan", "null+nan":
				add("null", "null", options.child("result"))
			case "true", "false":
				add(match, match, options.child("result"))
			case "empty":
				add("", "", options.child("result"))
			}
		case kind == "regex":
			all = append(all, mappingRule{isRegex: true, result: options.child("result")})
		case kind == "2", in["value"] == nil: // The forms before Grafana 8 follow.
			add(in.text("from"), in.text("to"), in)
		default:
			add(in.text("value"), in.text("value"), in)
		}
	}
	return joinMappings(all, nil)
}

// joinMappings puts those of an override first, as Grafana does. One mapping beyond the limit stays, so that the report can tell.
func joinMappings(first, second []mappingRule) []mappingRule {
	if len(first) == 0 {
		return second
	}
	all := slices.Concat(first, second)
	return all[:min(len(all), mappingsMax+1)]
}

// convertMappings returns those that can match a number, or those that can match a label.
func (p *panelDraft) convertMappings(list []mappingRule, ofLabel, coloured bool) (all []views.Mapping) {
	for i, rule := range list {
		if i == mappingsMax || p.mappings == panelMappingsMax {
			p.changes.addf("It lacks some of its value mappings, because there are too many.")
			break
		}
		m := views.Mapping{Text: oneLine(rule.result.text("text"))}
		if colour := rule.result.text("color"); coloured && colour != "" {
			m.Level = levelOf(colour)
		}
		switch {
		case m.Text == "" && m.Level == "":
			continue
		case rule.from == "null" && rule.to == "null":
			m.Missing = true
		case !ofLabel:
			m.From = asNumber(rule.from)
			m.To = asNumber(rule.to)
		case rule.isRegex: // Grafana applies a regex to no number.
			p.changes.addf("Its labels lack their value mappings by regex.")
		case rule.from == rule.to:
			m.Value = new(clip(rule.from, legendRunesMax))
		}
		hasBound := m.From != nil || m.To != nil
		if hasBound || m.Missing || m.Value != nil {
			all = append(all, m)
			p.mappings++
		}
	}
	return all
}

// mapsValues ignores the text for a missing value, which most old panels have.
func (q *queryDraft) mapsValues() bool {
	return slices.ContainsFunc(q.mappings, func(m mappingRule) bool { return m.from != "null" && m.result.text("text") != "" })
}
