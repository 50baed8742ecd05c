package fromgrafana

import (
	"slices"
	"strings"
)

const distributionLost = "It shows the values over time. Grafana shows their distribution."

func (p *panelDraft) chooseGraphForm() {
	if p.stacking() != "none" {
		p.out.Drawing = "stacked"
	}
	if !p.isOld() {
		return
	}
	switch p.in.text("xaxis", "mode") {
	case "series":
		p.out.Drawing = ""
		p.out.Layout = numbers
		p.reducers = p.in.texts("xaxis", "values")
		p.redrawings.addf("Its bars are shown as numbers.")
	case "histogram":
		p.changes.addf(distributionLost)
	}
}

// stacking returns none, normal or percent.
func (p *panelDraft) stacking() string {
	mode := p.defaults().text("custom", "stacking", "mode")
	switch {
	case !p.isOld() && mode != "":
		return mode
	case !p.isOld() || !p.in.flag("stack"):
		return "none"
	case p.in.flag("percentage"):
		return "percent"
	}
	return "normal"
}

// unstack is for a graph with series outside of its stack. Varve would stack them all, and so put a total on top of its parts.
func (p *panelDraft) unstack() {
	if p.out.Drawing == "stacked" {
		p.out.Drawing = ""
		p.redrawings.addf("It is drawn as lines, since Grafana does not put all its series on one stack.")
	}
}

func (p *panelDraft) convertGraph() {
	if p.out.Drawing == "heatmap" {
		p.convertHeatmap()
		return
	}
	if p.stacking() == "percent" {
		const reason = "It shows the values themselves. Grafana stretches their stack to 100 %%."
		if strings.HasPrefix(p.queries[0].unit, "percent") { // They are shares already.
			p.redrawings.addf(reason)
		} else {
			p.changes.addf(reason)
		}
	}
	p.convertLegend()
	p.convertAxis()
	base := itemAt(p.in.children("yaxes"), 0).number("logBase")
	if base != nil && *base > 1 || strings.HasSuffix(p.defaults().text("custom", "scaleDistribution", "type"), "log") {
		p.redrawings.addf("Its axis is linear instead of logarithmic.")
	}
}

// legendCalculations returns Grafana's names of the figures in a visible legend.
func (p *panelDraft) legendCalculations() []string {
	if !p.isOld() {
		legend := p.in.child("options", "legend")
		if legend.text("showLegend") == "false" || legend.text("displayMode") == "hidden" {
			return nil
		}
		return legend.texts("calcs")
	}
	legend := p.in.child("legend")
	if legend.text("show") == "false" || !legend.flag("values") {
		return nil
	}
	return slices.DeleteFunc([]string{"min", "max", "avg", "current", "total"}, func(name string) bool { return !legend.flag(name) })
}

func (p *panelDraft) convertLegend() {
	for _, calculation := range p.legendCalculations() {
		reducer := reducers[calculation]
		if reducer == "" {
			p.redrawings.addf("Its legend lacks the calculation %.40q.", calculation)
		} else if !slices.Contains(p.out.Legend, reducer) {
			p.out.Legend = append(p.out.Legend, reducer)
		}
	}
}

// convertAxis keeps the limits only if they apply to all series, since they would cut off the others.
func (p *panelDraft) convertAxis() {
	first := p.queries[0]
	differs := slices.ContainsFunc(p.queries, func(q *queryDraft) bool {
		sameLimits := q.settings.text("min") == first.settings.text("min") && q.settings.text("max") == first.settings.text("max")
		return !sameLimits || q.finalUnit() != first.finalUnit()
	})
	if differs || p.secondAxis || p.stacking() == "percent" {
		return
	}
	unit := first.finalUnit()
	low, high := first.limits()
	p.out.Min = unit.scale(low)
	p.out.Max = unit.scale(high)
	p.out.SoftMin = unit.scale(p.defaults().number("custom", "axisSoftMin"))
	p.out.SoftMax = unit.scale(p.defaults().number("custom", "axisSoftMax"))
}

func (p *panelDraft) convertHeatmap() {
	first := p.queries[0]
	countsValues := p.in.flag("options", "calculate") || p.in["options"] == nil && p.in.text("dataFormat") == "timeseries"
	switch {
	case countsValues:
		p.changes.addf(distributionLost)
	case !hasBuckets(first) && first.in.text("format") != "heatmap": // Native histograms have only the format.
		p.redrawings.addf("The rows of its heatmap are drawn as lines.")
	default:
		if len(p.queries) > 1 {
			p.changes.addf("The heatmap shows only its first query.")
		}
		if first.in.text("format") != "heatmap" {
			p.changes.addf("Each bucket excludes the lower buckets, which Grafana includes.")
		}
		first.unit = p.in.text("options", "yAxis", "unit")
		if first.unit == "" {
			first.unit = p.in.text("yAxis", "format")
		}
		first.unit = withoutFactor(first.unit) // It is the unit of the bounds, which a factor would not reach.
		p.queries = p.queries[:1]
		return
	}
	p.out.Drawing = ""
}

func hasBuckets(q *queryDraft) bool {
	if strings.Contains(q.expr, "histogram_quantile") {
		return false
	}
	if labels, grouped := groupingLabels(q.parsed); grouped {
		return slices.Contains(labels, "le")
	}
	return strings.Contains(q.expr, "_bucket")
}
