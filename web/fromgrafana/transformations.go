package fromgrafana

import (
	"cmp"
	"slices"
	"strings"
)

func (p *panelDraft) transformations() []object {
	return slices.DeleteFunc(p.in.children("transformations"), func(t object) bool { return t.flag("disabled") })
}

func (p *panelDraft) hasTransformation(id string) bool {
	return slices.ContainsFunc(p.transformations(), func(t object) bool { return t.text("id") == id })
}

// convertTransformations runs none of them. It tells those that only tidy from those that compute or filter.
func (p *panelDraft) convertTransformations() {
	for _, t := range p.transformations() {
		options := t.child("options")
		switch id := t.text("id"); id {
		case "sortBy", "order", "prepareTimeSeries":
		case "joinByField", "seriesToColumns":
			if field := oneLine(options.text("byField")); field != "Time" {
				p.join = cmp.Or(field, p.join)
			}
		case "joinByLabels":
			p.join = commonLabels
		case "merge":
			p.merged = true
			p.join = cmp.Or(p.join, commonLabels)
		case "seriesToRows":
			p.merged = true
		case "labelsToFields":
			p.labelsAsText = true
		case "organize":
			p.organize(options)
		case "filterFieldsByName", "filterByRefId":
			p.showHidden()
		case "renameByRegex":
			p.redrawings.addf("Its names are not rewritten by a regex.")
		case "reduce":
			if p.out.Layout == "" {
				p.noteTransformation(id)
			}
			p.reducers = options.texts("reducers")
		case "groupBy":
			p.groupBy(options)
		case "calculateField":
			// The inputs would stand under the title and in the unit of the result. That is fair only for their mean and the like.
			ofSameKind := options.text("mode") == "reduceRow" &&
				slices.Contains([]string{"mean", "min", "max", "last", "lastNotNull"}, options.text("reduce", "reducer"))
			if options.flag("replaceFields") && !ofSameKind {
				p.omissions.addf("It shows only the result of the transformation calculateField. Write the calculation in PromQL.")
			}
			p.noteTransformation(id)
		default:
			p.noteTransformation(id)
		}
	}
}

func (p *panelDraft) noteTransformation(id string) {
	p.changes.addf("It shows the results of its queries without the transformation %.40s.", id)
}

func (p *panelDraft) organize(options object) {
	for _, q := range p.queries {
		for _, name := range q.names {
			if renamed := options.text("renameByName", name); renamed != "" {
				q.rename(renamed)
			}
		}
	}
	for name := range options.child("excludeByName") {
		if options.flag("excludeByName", name) && !strings.HasPrefix(name, "Time") {
			p.showHidden()
		}
	}
}

func (p *panelDraft) showHidden() {
	if p.out.Layout == columns {
		p.redrawings.addf("It also shows the columns that Grafana hides.")
		return
	}
	p.redrawings.addf("It also shows the series that Grafana hides.")
	p.unstack()
}

// groupBy only tidies a table if it computes nothing.
func (p *panelDraft) groupBy(options object) {
	p.grouped = true
	computes := p.out.Layout != columns
	for name := range options.child("fields") {
		field := options.child("fields", name)
		for _, calculation := range field.texts("aggregations") {
			picks := slices.Contains([]string{"last", "lastNotNull", "uniqueValues", "allValues"}, calculation)
			computes = computes || field.text("operation") == "aggregate" && !picks
		}
	}
	if computes {
		p.noteTransformation("groupBy")
	} else {
		p.redrawings.addf("It has a row for each series instead of each group.")
	}
}
