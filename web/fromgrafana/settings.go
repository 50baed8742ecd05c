package fromgrafana

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// keptSettings are Grafana's names of those that count only once all overrides are applied.
var keptSettings = []string{"decimals", "min", "max", "thresholds", "color", "noValue", "links"}

// Two further settings stand for several of Grafana's.
const (
	cellType    = "cellType"
	hiddenField = "hidden"
)

// composedUnit matches the units in which Grafana's decimals are no decimal places.
var composedUnit = regexp.MustCompile(`^(dt|clock|dateTime|time:|sci$|hex|bool|string$|locale$)`)

func (p *panelDraft) defaultSettings() object {
	if p.isOld() {
		return p.oldSettings()
	}
	defaults := p.defaults()
	all := object{
		cellType:     cmp.Or(defaults.text("custom", "cellOptions", "type"), defaults.text("custom", "displayMode")),
		hiddenField:  defaults.flag("custom", "hidden") || defaults.flag("custom", "hideFrom", "viz"),
		"thresholds": p.in.get("options", "fieldOptions", "thresholds"), // Grafana 6.2
	}
	for _, name := range keptSettings {
		if defaults[name] != nil {
			all[name] = defaults[name]
		}
	}
	return all
}

func (p *panelDraft) oldSettings() object {
	all := object{"decimals": p.in["decimals"]}
	switch p.out.Layout {
	case numbers:
		all["thresholds"] = thresholdsOf(strings.Split(oneLine(p.in.text("thresholds")), ","), p.in.texts("colors"))
		all["min"] = p.in.get("gauge", "minValue")
		all["max"] = p.in.get("gauge", "maxValue")
	case "":
		axis := itemAt(p.in.children("yaxes"), 0)
		maps.Copy(all, object{"min": axis["min"], "max": axis["max"]})
	}
	return all
}

func (q *queryDraft) limits() (low, high *float64) {
	low, high = q.settings.number("min"), q.settings.number("max")
	if low != nil && high != nil && *low > *high {
		return high, low
	}
	return low, high
}

// applySettings puts the settings of a query into its style. The values are still in Grafana's unit.
func (p *panelDraft) applySettings(q *queryDraft) {
	if places := q.settings.number("decimals"); places != nil && *places >= 0 && !composedUnit.MatchString(q.unit) {
		q.style.Decimals = new(int(min(*places, views.DecimalsMax)))
	}
	if p.out.Layout == "" {
		q.style.Colour = seriesColour(fixedColour(q.settings))
	}
	if p.showsBar(q) && q.style.Text == "" {
		q.style.Bar = true
		q.style.Min, q.style.Max = q.limits()
	}
	// A label that Grafana shows as a field has no number that a threshold could judge.
	if !q.showsLabel {
		p.convertLevels(q)
	}
	list := q.mappings
	if text := q.settings.text("noValue"); text != "" {
		list = append(slices.Clip(list), mappingRule{from: "null", to: "null", result: object{"text": text}})
	}
	coloured := p.showsColour(q) || p.out.Layout == columns
	q.style.Mappings = p.convertMappings(list, q.showsLabel, coloured)
}
