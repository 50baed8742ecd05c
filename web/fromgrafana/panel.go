package fromgrafana

import (
	"cmp"
	"slices"
	"strings"

	"github.com/varve-db/varve/web/views"
)

const descriptionRunesMax = 1000

// The layouts of a views.Panel. A graph has none.
const (
	numbers = "number"
	columns = "columns"
)

// panelDraft is a panel during its conversion.
type panelDraft struct {
	in      object
	section *section
	queries []*queryDraft
	out     views.Panel

	table      *tableDraft // nil unless the columns of Grafana's table are labels and queries
	mappings   int         // counts those of all queries and columns
	secondAxis bool
	ownTitle   string // for the report, if the title names a second menu

	// The transformations set these.
	reducers     []string // by Grafana's names
	join         string   // as in views.Style
	labelsAsText bool     // Labels have become fields.
	merged       bool     // Several series may have become one field.
	grouped      bool     // The rows of several times have become one.
	sorted       *views.Sort

	omissions, changes, redrawings reasons
}

// convertPanel follows Grafana's order: queries, transformations, defaults, overrides, and the reduction to one number.
func (c *conversion) convertPanel(p *panelDraft) {
	p.out.Title = c.convertTitle(cmp.Or(p.in.text("title"), p.in.text("libraryPanel", "name")))
	p.out.Description = clip(strings.TrimSpace(p.in.text("description")), descriptionRunesMax)
	p.section.title = c.convertTitle(p.section.title)
	p.out.Width = p.width()
	p.chooseForm()
	if len(p.omissions) > 0 {
		return
	}
	c.convertQueries(p)
	if len(p.queries) == 0 {
		p.omissions.addf("%s", cmp.Or(p.changes.String(), "It has no visible query."))
		return
	}
	if c.filtered {
		p.changes.addf("The dashboard's ad hoc filters do not apply.")
	}
	p.noteSchema2()
	p.beginTable()
	c.convertTransformations(p)
	p.applyDefaults()
	c.applyOverrides(p)
	switch p.out.Layout {
	case numbers:
		c.convertNumbers(p)
	case columns:
		c.convertTable(p)
	default:
		p.convertGraph()
	}
	p.convertOwnTime()
	c.convertStep(p)
	p.assemble()
}

// chooseForm decides between a graph, numbers and a table.
func (p *panelDraft) chooseForm() {
	if p.showsStates() {
		p.redrawings.addf("Its states are drawn as lines.")
		return
	}
	switch kind := p.in.text("type"); kind {
	case "graph", "timeseries":
		p.chooseGraphForm()
	case "heatmap", "heatmap-new":
		p.out.Drawing = "heatmap"
	case "histogram":
		p.changes.addf(distributionLost)
	case "stat", "singlestat", "grafana-singlestat-panel", "gauge", "bargauge":
		p.out.Layout = numbers
	case "piechart", "grafana-piechart-panel":
		p.out.Layout = numbers
		p.redrawings.addf("The pie's values are shown as numbers, without their shares.")
	case "table", "table-old":
		p.out.Layout = columns
	case "barchart":
		instant := slices.ContainsFunc(p.in.children("targets"), func(in object) bool { return in.flag("instant") })
		if instant || p.hasTransformation("reduce") {
			p.out.Layout = columns
			p.redrawings.addf("Its bars are shown as a table.")
		}
	default:
		if kind == "" && p.in["libraryPanel"] != nil {
			p.omissions.addf("The file does not include this library panel. Export the dashboard for sharing externally.")
		} else {
			p.omissions.addf("Varve has no panel of the type %.40q.", kind)
		}
	}
}

// isOld reports whether the panel keeps its settings in fields of its own. Newer types have fieldConfig.
// A panel that has changed its type may have both.
func (p *panelDraft) isOld() bool {
	switch p.in.text("type") {
	case "graph", "singlestat", "grafana-singlestat-panel", "grafana-piechart-panel", "table-old", "natel-discrete-panel":
		return true
	case "table":
		return p.in["styles"] != nil
	case "stat", "gauge", "bargauge", "timeseries":
		return false
	}
	return p.defaults() == nil && p.in["options"] == nil
}

func (p *panelDraft) defaults() object {
	if old := p.in.child("options", "fieldOptions", "defaults"); old != nil && p.in["fieldConfig"] == nil { // Grafana 6
		return old
	}
	return p.in.child("fieldConfig", "defaults")
}

func (p *panelDraft) assemble() {
	if p.out.Layout != "" {
		p.out.Show = "table"
	}
	for _, q := range p.queries {
		if q.in.text("format") == "heatmap" && p.out.Drawing != "heatmap" && hasBuckets(q) {
			p.changes.addf("Each bucket includes the lower buckets, which Grafana subtracts.")
		}
		p.applySettings(q)
		q.convertUnit(p.out.Layout != "" || len(p.out.Legend) > 0)
		p.out.Unit = cmp.Or(p.out.Unit, q.style.Unit)
		if q.style.Unit == p.out.Unit {
			q.style.Unit = ""
		}
		p.out.Queries = append(p.out.Queries, q.expr)
		p.out.Styles = append(p.out.Styles, q.style)
	}
	// The syntax trees of the queries are large.
	p.queries = nil
	p.table = nil
}
