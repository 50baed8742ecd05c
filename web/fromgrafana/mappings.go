package fromgrafana

import (
	"maps"
	"slices"

	"github.com/varve-db/varve/web/views"
)

const mappingsMax = 100

// oldMappings returns those of a singlestat or of an old table's column. It keeps both lists, and uses one.
func oldMappings(in object) []object {
	if in.text("mappingType") == "2" {
		return in.children("rangeMaps")
	}
	return in.children("valueMaps")
}

func (p *panelDraft) convertMappings(list []object) (all []views.Mapping) {
	add := func(from, to, text string) {
		m := views.Mapping{From: asNumber(from), To: asNumber(to), Missing: from == "null" && to == "null", Text: oneLine(text)}
		switch {
		case m.Text == "": // It only sets a colour.
		case m.From != nil, m.To != nil, m.Missing:
			all = append(all, m)
		case from != "" && p.out.Layout != "":
			p.redrawings.addf("Its value mappings do not apply to labels.")
		}
	}
	for _, in := range list {
		options := in.child("options")
		switch kind := in.text("type"); {
		case kind == "value":
			for _, value := range slices.Sorted(maps.Keys(options)) {
				add(value, value, options.text(value, "text"))
			}
		case kind == "range":
			add(options.text("from"), options.text("to"), options.text("result", "text"))
		case kind == "special":
			if slices.Contains([]string{"null", "nan", "null+nan"}, options.text("match")) {
				add("null", "null", options.text("result", "text"))
			}
		case kind == "regex":
			if options.text("result", "text") != "" {
				p.changes.addf("It lacks its value mappings by regex.")
			}
		case kind == "2", in["value"] == nil: // The forms before Grafana 8 follow.
			add(in.text("from"), in.text("to"), in.text("text"))
		default:
			add(in.text("value"), in.text("value"), in.text("text"))
		}
	}
	// Each query has a copy of the mappings.
	if fitting := min(mappingsMax, 4*mappingsMax/len(p.queries)); len(all) > fitting {
		p.changes.addf("It has only its first %d value mappings.", fitting)
		return all[:fitting]
	}
	return all
}

// mapsValues ignores the text for a missing value, which most old panels have.
func (q *queryDraft) mapsValues() bool {
	return slices.ContainsFunc(q.style.Mappings, func(m views.Mapping) bool { return !m.Missing })
}
