package fromgrafana

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/varve-db/varve/web/views"
)

const stepsMax = 40

// gradients stand in for the colour schemes that run into red. Their bounds are percentages.
var gradients = map[string]object{
	"continuous-GrYlRd": thresholdsOf([]string{"50", "85"}, []string{"green", "yellow", "red"}),
	"continuous-BlYlRd": thresholdsOf([]string{"50", "85"}, []string{"blue", "yellow", "red"}),
	"continuous-RdYlGr": thresholdsOf([]string{"15", "50"}, []string{"red", "yellow", "green"}),
}

// thresholdsOf reads the two lists of an old panel. The first colour has no bound.
func thresholdsOf(bounds, colours []string) object {
	var steps []any
	for i, bound := range bounds[:min(len(bounds), stepsMax)] {
		if asNumber(bound) != nil && i+1 < len(colours) {
			steps = append(steps, object{"value": bound, "color": colours[i+1]})
		}
	}
	if len(steps) == 0 {
		return nil
	}
	return object{"steps": slices.Insert(steps, 0, any(object{"color": colours[0]}))}
}

// showsColour reports whether Grafana colours the numbers of a query. Most graphs and tables have unused thresholds.
func (p *panelDraft) showsColour(q *queryDraft) bool {
	switch kind := p.in.text("type"); {
	case strings.HasPrefix(kind, "table"):
		return strings.HasPrefix(q.settings.text(cellType), "color") || p.showsBar(q)
	case strings.Contains(kind, "singlestat"):
		return p.in.flag("colorValue") || p.in.flag("colorBackground") || p.showsBar(q)
	case kind == "stat":
		return p.in.text("options", "colorMode") != "none"
	}
	return p.showsBar(q)
}

func (p *panelDraft) showsBar(q *queryDraft) bool {
	kind, cell := p.in.text("type"), q.settings.text(cellType)
	switch {
	case kind == "table":
		return strings.HasSuffix(cell, "gauge") || cell == "basic"
	case strings.Contains(kind, "singlestat"):
		return p.in.flag("gauge", "show")
	}
	return kind == "gauge" || kind == "bargauge"
}

// convertLevels turns the colours of a number into steps.
func (p *panelDraft) convertLevels(q *queryDraft) {
	if p.showsStates() && p.marksStates(q) {
		p.changes.addf("It does not mark the states that Grafana colours red, orange or yellow.")
	}
	if !p.showsColour(q) {
		return
	}
	switch mode := cmp.Or(q.settings.text("color", "mode"), "thresholds"); {
	case mode == "thresholds":
		q.style.Steps = p.convertSteps(q.settings["thresholds"])
		if q.settings.text("thresholds", "mode") == "percentage" {
			p.resolvePercentages(q)
		}
	case gradients[mode] != nil:
		q.style.Steps = p.convertSteps(gradients[mode])
		p.resolvePercentages(q)
		if q.style.Steps != nil {
			p.redrawings.addf("Its colour gradient becomes three levels.")
		}
	case isAlwaysMarked(q.settings):
		p.redrawings.addf("It is not marked, since Grafana colours it red, orange or yellow whatever its value.")
	}
}

// showsStates reports whether the panel is a state timeline, or a type like it. Varve draws these as lines.
func (p *panelDraft) showsStates() bool {
	return slices.Contains([]string{"state-timeline", "status-history", "natel-discrete-panel", "flant-statusmap-panel"}, p.in.text("type"))
}

// marksStates reports whether Grafana gives some state of a query the colour of a warning or worse.
func (p *panelDraft) marksStates(q *queryDraft) bool {
	if slices.ContainsFunc(q.mappings, func(m mappingRule) bool { return levelOf(m.result.text("color")) != views.Normal }) {
		return true
	}
	switch mode := q.settings.text("color", "mode"); mode {
	case "": // The default colours include red.
		return true
	case "thresholds":
		return len(p.convertSteps(q.settings["thresholds"])) > 0
	default:
		return gradients[mode] != nil || isAlwaysMarked(q.settings)
	}
}

// isAlwaysMarked reports whether Grafana colours every value red, orange or yellow.
func isAlwaysMarked(settings object) bool {
	mode := settings.text("color", "mode")
	return mode == "continuous-reds" || mode == "continuous-YlRd" || levelOf(fixedColour(settings)) != views.Normal
}

func fixedColour(settings object) string {
	if mode := settings.text("color", "mode"); mode != "fixed" && mode != "shades" {
		return ""
	}
	return settings.text("color", "fixedColor")
}

// convertSteps returns only the steps that change the level.
func (p *panelDraft) convertSteps(thresholds any) (all []views.Step) {
	list, isList := thresholds.([]any) // Grafana 6 has only the list.
	if !isList {
		list = asList(asObject(thresholds)["steps"])
	}
	if len(list) > stepsMax {
		p.changes.addf("It has only its first %d thresholds.", stepsMax)
		list = list[:stepsMax]
	}
	level := views.Normal
	var from *float64 // The first step has no bound, whatever the file says.
	for i, item := range list {
		step := asObject(item)
		if _, hasValue := step["value"]; i > 0 && !hasValue {
			break // No value reaches this step in Grafana, nor the later ones. A value of null counts as 0.
		}
		// Grafana stops at the first step that a value does not reach, so a bound never falls.
		if bound := cmp.Or(step.number("value"), new(0.0)); i > 0 && (from == nil || *bound > *from) {
			from = bound
		}
		if next := levelOf(step.text("color")); next != level {
			all = append(all, views.Step{From: from, Level: next})
			level = next
		}
	}
	return all
}

// resolvePercentages makes the bounds of steps absolute. Grafana takes a missing min or max from the data.
func (p *panelDraft) resolvePercentages(q *queryDraft) {
	if !slices.ContainsFunc(q.style.Steps, func(s views.Step) bool { return s.From != nil }) {
		return
	}
	whole := map[string]*float64{"percent": new(100.0), "percentunit": new(1.0)}[q.unit]
	low, high := q.limits()
	isGaugeOfShare := whole != nil && p.in.text("type") == "gauge" // It runs from 0 to 100 % by itself.
	assumed := (low == nil || high == nil) && !isGaugeOfShare
	low = cmp.Or(low, new(0.0))
	high = cmp.Or(high, whole)
	if high == nil || *high <= *low {
		p.changes.addf("It lacks its levels, which are percentages of the largest value shown. Set Max in Grafana.")
		q.style.Steps = nil
		return
	}
	if assumed {
		p.redrawings.addf("Its levels are percentages of %g to %g. Grafana takes a missing Min or Max from the data.", *low, *high)
	}
	for i, step := range q.style.Steps {
		if step.From != nil {
			bound := *low + (*high-*low)*(*step.From)/100
			q.style.Steps[i].From = asNumber(strconv.FormatFloat(bound, 'g', 15, 64)) // 99.9 % of 1 is 0.999, without a remainder.
		}
	}
}
