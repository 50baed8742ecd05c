package fromgrafana

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// override has the settings of some series or columns.
type override struct {
	matcher    fieldMatcher
	unit, name string
	mappings   []mappingRule
	settings   object // see keptSettings
	drawing    ownDrawing
}

// ownDrawing says how Grafana sets some series of a graph apart.
type ownDrawing struct{ mirrored, constant, offStack, secondAxis bool }

var (
	labelInName  = regexp.MustCompile(`\$\{__field\.labels\.(\w+)\}`)
	legendInName = regexp.MustCompile(`\$\{__(series\.name|field\.name|field\.displayName)\}`)
)

func (p *panelDraft) applyDefaults() {
	defaults := p.defaults()
	all := override{
		unit:     defaults.text("unit"),
		name:     cmp.Or(defaults.text("displayName"), defaults.text("title")),
		mappings: readMappings(append(defaults.children("mappings"), p.in.children("options", "fieldOptions", "mappings")...)),
		settings: p.defaultSettings(),
	}
	if p.isOld() {
		all.unit = cmp.Or(p.oldUnit(0), all.unit)
		all.mappings = readMappings(oldMappings(p.in))
	} else {
		all.set(p, "custom.transform", object{"value": defaults.get("custom", "transform")})
	}
	p.applyDrawing(all.drawing)
	p.applyStyle(all, p.queries)
	if p.table != nil {
		for _, d := range p.table.columns {
			d.mappings = all.mappings
			d.settings = maps.Clone(all.settings)
			d.hidden = all.settings.flag(hiddenField)
		}
	}
}

func (c *conversion) applyOverrides(p *panelDraft) {
	const overridesMax = 200
	applied := 0
	for _, o := range p.overrides() {
		changesText := o.unit != "" || o.name != "" || len(o.mappings) > 0
		if !changesText && len(o.settings) == 0 && o.drawing == (ownDrawing{}) {
			continue
		}
		sure, possible := c.matchQueries(p, o.matcher)
		if len(sure)+len(possible) == 0 && p.table == nil { // Dashboards keep the overrides of series that are long gone.
			continue
		}
		applied++
		if applied > overridesMax || c.matchWork > matchWorkMax {
			p.changes.addf("It lacks some of its overrides, because there are too many.")
			p.unstack()
			return
		}
		switch {
		case p.table != nil:
			c.overrideLabels(p, o)
		case p.out.Layout == "":
			c.addSeriesRule(p, o, len(possible) > 0)
		case p.out.Layout == columns && o.settings.flag(hiddenField):
			p.showHidden()
		}
		p.applyDrawing(o.drawing)
		p.applyStyle(o, sure)
		c.matchWork += len(sure) * o.copyWork()
		for _, q := range possible {
			p.noteLostOverride(o, q)
		}
	}
}

// addSeriesRule leaves it to the browser to find the series of an override by their names.
func (c *conversion) addSeriesRule(p *panelDraft, o override, dataDecides bool) {
	rule := views.SeriesRule{Hidden: o.settings.flag(hiddenField)}
	if dataDecides { // Otherwise the styles of the queries have both.
		rule.Colour = seriesColour(fixedColour(o.settings))
		rule.Mirror = o.drawing.mirrored
	}
	if !rule.Hidden && !rule.Mirror && rule.Colour == "" {
		return
	}
	rule.Names = o.matcher.globs()
	c.matchWork += (len(rule.Names) + len(o.matcher.option)) * len(o.matcher.option) * matchOverhead // Each character may copy all globs.
	switch {
	case rule.Names != nil:
		p.out.Series = append(p.out.Series, rule)
	case rule.Hidden:
		p.showHidden()
	case rule.Mirror:
		p.redrawings.addf("The series that Grafana mirrors below the axis (negative Y) are drawn above it.")
		p.unstack()
	}
}

// noteLostOverride is for an override that may choose some series of a query. All of them share one style.
func (p *panelDraft) noteLostOverride(o override, q *queryDraft) {
	chosen := oneLine(cmp.Or(o.matcher.option, o.matcher.id))
	differs := func(name string) bool {
		return o.settings[name] != nil && o.settings.text(name) != q.settings.text(name)
	}
	if o.unit != "" && lookUpUnit(o.unit) != lookUpUnit(q.unit) {
		p.changes.addf("The series %q have the panel's unit instead of %.40s.", chosen, o.unit)
	}
	if len(o.mappings) > 0 {
		p.changes.addf("The series %q lack their value mappings.", chosen)
	}
	ownScale := o.settings.child("thresholds") != nil || differs("min") || differs("max")
	coloured := p.showsColour(q) || o.settings.text(cellType) != ""
	if coloured && ownScale {
		p.changes.addf("The series %q lack their own thresholds or limits.", chosen)
	}
	if coloured && fixedColour(o.settings) != "" {
		p.redrawings.addf("Single series lack their fixed colours.")
	}
	if differs("decimals") {
		p.redrawings.addf("The series %q have the panel's decimals.", chosen)
	}
	if o.name != "" {
		p.redrawings.addf("Single series are not renamed.")
	}
}

// overrides returns those of a panel. A later one wins.
func (p *panelDraft) overrides() (all []override) {
	for _, in := range p.in.children("fieldConfig", "overrides") {
		if in["properties"] == nil {
			continue
		}
		o := override{matcher: fieldMatcher{in.text("matcher", "id"), in.text("matcher", "options")}, settings: object{}}
		for _, property := range in.children("properties") {
			o.set(p, property.text("id"), property)
		}
		all = append(all, o)
	}
	switch {
	case !p.isOld():
		return all
	case p.out.Layout == columns:
		return append(all, p.oldColumnStyles()...)
	}
	return append(all, p.oldSeriesOverrides()...)
}

func colourSettings(colour string) object {
	if colour == "" {
		return nil
	}
	return object{"color": object{"mode": "fixed", "fixedColor": colour}}
}

func (p *panelDraft) oldSeriesOverrides() (all []override) {
	if colours := p.in.child("aliasColors"); p.out.Layout == "" && len(colours) <= itemsMax {
		for _, name := range slices.Sorted(maps.Keys(colours)) {
			all = append(all, override{matcher: fieldMatcher{"byName", name}, settings: colourSettings(colours.text(name))})
		}
	}
	rightUnit := cmp.Or(p.oldUnit(1), "short")
	for _, in := range p.in.children("seriesOverrides") {
		o := override{matcher: patternMatcher(in.text("alias")), settings: colourSettings(in.text("color"))}
		o.set(p, "custom.transform", object{"value": in["transform"]})
		// Mirrored series have a stack of their own anyway.
		o.drawing.offStack = in["stack"] != nil && in.text("stack") != "true" && !o.drawing.mirrored
		if in.text("yaxis") == "2" {
			o.unit = rightUnit
			o.drawing.secondAxis = true
		}
		all = append(all, o)
	}
	return all
}

func (p *panelDraft) oldColumnStyles() (all []override) {
	styles := p.in.children("styles")
	for _, in := range slices.Backward(styles[:min(len(styles), columnsMax)]) { // The first style that fits a column wins.
		o := override{matcher: patternMatcher(in.text("pattern")), name: in.text("alias"), unit: "short"}
		o.settings = object{hiddenField: in.text("type") == "hidden", "decimals": nil, cellType: "", "links": nil}
		if in.text("colorMode") != "" {
			o.settings[cellType] = "color-text"
			o.settings["thresholds"] = thresholdsOf(in.texts("thresholds"), in.texts("colors"))
		}
		if in.flag("link") {
			o.settings["links"] = object{"url": in["linkUrl"]}
		}
		switch in.text("type") {
		case "number":
			o.unit = cmp.Or(in.text("unit"), o.unit)
			o.settings["decimals"] = in["decimals"]
		case "date":
			o.unit = "dateTimeAsIso"
		case "string":
			o.mappings = readMappings(oldMappings(in))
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

// copyWork is the cost of applying an override to one query or column, in the measure of matchWorkMax.
func (o *override) copyWork() int { return min(len(o.mappings), 1) * mappingsMax * matchOverhead }

func (o *override) set(p *panelDraft, id string, property object) {
	value := property.text("value")
	switch id {
	case "unit":
		o.unit = cmp.Or(value, "none")
	case "displayName":
		o.name = value
	case "mappings":
		o.mappings = readMappings(property.children("value"))
	case "custom.cellOptions", "custom.displayMode":
		o.settings[cellType] = cmp.Or(value, property.text("value", "type"))
	case "custom.transform":
		o.drawing.mirrored = value == "negative-Y"
		o.drawing.constant = value == "constant"
	case "custom.stacking":
		sameGroup := cmp.Or(property.text("value", "group"), "A") == cmp.Or(p.defaults().text("custom", "stacking", "group"), "A")
		o.drawing.offStack = o.drawing.offStack || !sameGroup || property.text("value", "mode") != p.stacking()
	case "custom.axisPlacement":
		o.drawing.secondAxis = value == "right"
	case "custom.drawStyle": // Grafana stacks lines and bars apart.
		o.drawing.offStack = o.drawing.offStack || value != cmp.Or(p.defaults().text("custom", "drawStyle"), "line")
	case "custom.hideFrom", "custom.hideFrom.viz", "custom.hidden":
		o.settings[hiddenField] = property.flag("value") || property.flag("value", "viz")
	default:
		if slices.Contains(keptSettings, id) {
			o.settings[id] = property["value"]
		}
	}
}

func (p *panelDraft) applyDrawing(d ownDrawing) {
	if p.out.Layout != "" {
		return
	}
	p.secondAxis = p.secondAxis || d.secondAxis
	if d.constant {
		p.changes.addf("It shows all values of the series that Grafana draws as constants.")
	}
	if d.secondAxis || d.offStack {
		p.unstack()
	}
}

func (p *panelDraft) applyStyle(o override, queries []*queryDraft) {
	if len(queries) == 0 {
		return
	}
	name := labelInName.ReplaceAllString(clip(o.name, legendRunesMax), "{{$1}}")
	for _, q := range queries {
		q.unit = cmp.Or(oneLine(o.unit), q.unit)
		q.mappings = joinMappings(o.mappings, q.mappings)
		maps.Copy(q.settings, o.settings)
		q.style.Mirror = q.style.Mirror || o.drawing.mirrored && p.out.Layout == ""
		renamed := legendInName.ReplaceAllLiteralString(name, q.style.Name)
		if strings.Contains(renamed, "$__") || strings.Contains(renamed, "${__") {
			p.redrawings.addf("Its series keep the names of their queries.")
		} else if renamed != "" {
			q.rename(renamed)
			q.renamed = !p.isOld() // The patterns of an old table match the original names.
		}
	}
}
