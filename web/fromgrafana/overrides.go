package fromgrafana

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// override has those settings of some series that bear on their meaning. It has no colours or widths.
type override struct {
	matcher    fieldMatcher
	unit, name string
	mappings   []object
	thresholds object
	drawing    ownDrawing
}

// ownDrawing says how Grafana sets some series of a graph apart.
type ownDrawing struct{ mirrored, constant, offStack, hidden bool }

var (
	labelInName  = regexp.MustCompile(`\$\{__field\.labels\.(\w+)\}`)
	legendInName = regexp.MustCompile(`\$\{__(series\.name|field\.name|field\.displayName)\}`)
)

func (p *panelDraft) applyDefaults() {
	defaults := p.defaults()
	all := override{
		unit:     defaults.text("unit"),
		name:     cmp.Or(defaults.text("displayName"), defaults.text("title")),
		mappings: defaults.children("mappings"),
	}
	if p.isOld() {
		all.unit = cmp.Or(p.oldUnit(0), all.unit)
		all.mappings = oldMappings(p.in)
	} else {
		all.set(p, "custom.transform", object{"value": defaults.get("custom", "transform")})
	}
	if text := defaults.text("noValue"); text != "" {
		all.mappings = append(all.mappings, object{"value": "null", "text": text})
	}
	all.thresholds = p.shownThresholds()
	p.applyDrawing(all.drawing)
	p.applyStyle(all, p.queries)
}

func (c *conversion) applyOverrides(p *panelDraft) {
	const overridesMax = 100
	applied := 0
	for _, o := range p.overrides() {
		changesText := o.unit != "" || o.name != "" || len(o.mappings) > 0
		if !changesText && o.thresholds == nil && o.drawing == (ownDrawing{}) {
			continue
		}
		sure, possible := c.matchQueries(p, o.matcher)
		if len(sure)+len(possible) == 0 { // Dashboards keep the overrides of series that are long gone.
			continue
		}
		applied++
		if applied > overridesMax || c.matchWork > matchWorkMax {
			p.changes.addf("It lacks some of its overrides, because there are too many.")
			p.unstack()
			return
		}
		p.applyDrawing(o.drawing)
		p.applyStyle(o, sure)
		chosen := oneLine(cmp.Or(o.matcher.option, o.matcher.id))
		for _, q := range possible {
			if o.unit != "" && lookUpUnit(o.unit) != lookUpUnit(q.unit) {
				p.changes.addf("The series %q have the panel's unit instead of %.40s.", chosen, o.unit)
			}
			if len(o.mappings) > 0 {
				p.changes.addf("The series %q lack their value mappings.", chosen)
			}
			if o.name != "" {
				p.redrawings.addf("Single series are not renamed.")
			}
		}
	}
}

// overrides returns those of a panel. A later one wins.
func (p *panelDraft) overrides() (all []override) {
	for _, in := range p.in.children("fieldConfig", "overrides") {
		o := override{matcher: fieldMatcher{in.text("matcher", "id"), in.text("matcher", "options")}}
		for _, property := range in.children("properties") {
			o.set(p, property.text("id"), property)
		}
		all = append(all, o)
	}
	if !p.isOld() {
		return all
	}
	rightUnit := cmp.Or(p.oldUnit(1), "short")
	for _, in := range p.in.children("seriesOverrides") {
		o := override{matcher: patternMatcher(in.text("alias"))}
		o.set(p, "custom.transform", object{"value": in["transform"]})
		o.drawing.offStack = in["stack"] != nil && in.text("stack") != "true"
		if in.text("yaxis") == "2" {
			o.unit = rightUnit
			o.drawing.offStack = true
		}
		all = append(all, o)
	}
	for _, in := range slices.Backward(p.in.children("styles")) { // The first style that fits a column wins.
		o := override{matcher: patternMatcher(in.text("pattern")), name: in.text("alias"), unit: "short"}
		switch in.text("type") {
		case "number":
			o.unit = cmp.Or(in.text("unit"), o.unit)
		case "date":
			o.unit = "dateTimeAsIso"
		case "string":
			o.mappings = oldMappings(in)
		}
		if slices.Contains([]string{"Value", "Current", "Avg", "Min", "Max", "Total"}, o.matcher.option) && !p.queries[0].isTable() {
			o.matcher = fieldMatcher{"byType", "number"}
		}
		if o.matcher.option != "Time" && o.matcher.option != "Metric" {
			all = append(all, o)
		}
	}
	return all
}

func (o *override) set(p *panelDraft, id string, property object) {
	value := property.text("value")
	switch id {
	case "unit":
		o.unit = cmp.Or(value, "short")
	case "displayName":
		o.name = value
	case "mappings":
		o.mappings = property.children("value")
	case "thresholds":
		o.thresholds = property.child("value")
	case "custom.transform":
		o.drawing.mirrored = value == "negative-Y"
		o.drawing.constant = value == "constant"
	case "custom.stacking":
		sameGroup := cmp.Or(property.text("value", "group"), "A") == cmp.Or(p.defaults().text("custom", "stacking", "group"), "A")
		o.drawing.offStack = o.drawing.offStack || !sameGroup || property.text("value", "mode") != p.stacking()
	case "custom.axisPlacement":
		o.drawing.offStack = o.drawing.offStack || value == "right"
	case "custom.drawStyle": // Grafana stacks lines and bars apart.
		o.drawing.offStack = o.drawing.offStack || value != cmp.Or(p.defaults().text("custom", "drawStyle"), "line")
	case "custom.hideFrom", "custom.hideFrom.viz", "custom.hidden":
		o.drawing.hidden = property.flag("value") || property.flag("value", "viz")
	}
}

func (p *panelDraft) applyDrawing(d ownDrawing) {
	if d.hidden {
		p.showHidden()
	}
	if p.out.Layout != "" {
		return
	}
	if d.mirrored {
		p.redrawings.addf("The series that Grafana mirrors below the axis (negative Y) are drawn above it.")
	}
	if d.constant {
		p.changes.addf("It shows all values of the series that Grafana draws as constants.")
	}
	if d.mirrored || d.offStack {
		p.unstack()
	}
}

func (p *panelDraft) applyStyle(o override, queries []*queryDraft) {
	if len(queries) == 0 {
		return
	}
	mappings := p.convertMappings(o.mappings)
	name := labelInName.ReplaceAllString(clip(o.name, legendRunesMax), "{{$1}}")
	for _, q := range queries {
		q.unit = cmp.Or(oneLine(o.unit), q.unit)
		if len(mappings) > 0 {
			q.style.Mappings = mappings
		}
		if o.thresholds != nil && p.out.Layout != "" {
			q.convertThresholds(o.thresholds)
		}
		renamed := legendInName.ReplaceAllLiteralString(name, q.style.Name)
		if strings.Contains(renamed, "$__") || strings.Contains(renamed, "${__") {
			p.redrawings.addf("Its series keep the names of their queries.")
		} else if renamed != "" {
			q.rename(renamed)
		}
	}
}
