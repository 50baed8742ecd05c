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
	base := itemAt(p.in.children("yaxes"), 0).number("logBase")
	if base != nil && *base > 1 || strings.HasSuffix(p.defaults().text("custom", "scaleDistribution", "type"), "log") {
		p.redrawings.addf("Its axis is linear instead of logarithmic.")
	}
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
