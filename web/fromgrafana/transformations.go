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
func (c *conversion) convertTransformations(p *panelDraft) {
	const transformationsMax = 50
	for i, t := range p.transformations() {
		if i == transformationsMax {
			p.changes.addf("It ignores all but its first %d transformations.", transformationsMax)
			return
		}
		options := t.child("options")
		switch id := t.text("id"); id {
		case "sortBy":
			by := itemAt(options.children("sort"), 0)
			p.sorted = p.sortByName(by.text("field"), by.flag("desc"))
		case "order", "prepareTimeSeries":
		case "joinByField", "seriesToColumns":
			if field := oneLine(options.text("byField")); field != "Time" {
				p.join = cmp.Or(field, p.join)
			}
			if p.table != nil && len(p.queries) > 1 {
				p.table.joinBy(p.join)
			}
			if options.text("mode") == "inner" && p.join != "" {
				p.redrawings.addf("It also shows the rows that only some of its queries have.")
			}
		case "joinByLabels":
			p.join = commonLabels
		case "merge":
			p.merged = true
			p.join = cmp.Or(p.join, commonLabels)
		case "seriesToRows":
			p.merged = true
		case "labelsToFields":
			p.labelsToFields(options)
		case "organize":
			p.organize(options)
		case "filterFieldsByName", "filterByRefId":
			if p.table != nil && id == "filterFieldsByName" {
				c.filterColumns(p, options)
			} else {
				p.showHidden()
			}
		case "renameByRegex":
			p.redrawings.addf("Its names are not rewritten by a regex.")
			p.loseNames()
		case "reduce":
			if p.out.Layout == "" {
				p.noteTransformation(id)
			}
			p.reducers = options.texts("reducers")
			if len(p.reducers) == 1 {
				p.nameValues(reducedColumns[p.reducers[0]])
			}
		case "groupBy":
			p.groupBy(options)
		case "calculateField":
			p.calculateField(options)
		default:
			p.noteTransformation(id)
		}
	}
}

func (p *panelDraft) labelsToFields(options object) {
	p.labelsAsText = true
	p.nameValues("Value")
	if p.table == nil || p.queries[0].isTable() {
		return
	}
	p.table.order(object{"Value": 0.0}) // The labels follow the values.
	if kept := options.texts("keepLabels"); len(kept) > 0 {
		p.table.filter(p.table.named(append(kept, "Value")), true)
	}
	switch label := oneLine(options.text("valueLabel")); {
	case options.text("mode") == "rows":
		p.redrawings.addf("It has a column for each label. Grafana has a row for each.")
		p.loseNames()
	case label != "":
		p.changes.addf("It has a row for each value of the label %.60s. Grafana has a column for each, with its own settings.", label)
		p.loseNames()
	case p.hasTransformation("merge"):
		p.redrawings.addf("It has a row for each series. Grafana merges the rows that agree in their value and their common labels.")
	}
}

// reducedColumns are the names of the columns that the transformation reduce makes.
var reducedColumns = map[string]string{"last": "Last", "lastNotNull": "Last *", "mean": "Mean", "min": "Min", "max": "Max", "sum": "Total"}

// nameValues adds a name by which later settings know the values of time series.
func (p *panelDraft) nameValues(name string) {
	for _, q := range p.queries {
		if name != "" && !q.isTable() {
			q.names = append(q.names, name)
		}
	}
}

func (p *panelDraft) calculateField(options object) {
	// The inputs would stand under the title and in the unit of the result. That is fair only for their mean and the like.
	ofSameKind := options.text("mode") == "reduceRow" &&
		slices.Contains([]string{"mean", "min", "max", "last", "lastNotNull"}, options.text("reduce", "reducer"))
	if options.flag("replaceFields") && !ofSameKind {
		p.omissions.addf("It shows only the result of the transformation calculateField. Write the calculation in PromQL.")
	}
	p.noteTransformation("calculateField")
}

func (p *panelDraft) noteTransformation(id string) {
	p.changes.addf("It shows the results of its queries without the transformation %.40s.", id)
	if !slices.Contains([]string{"filterByValue", "limit", "convertFieldType"}, id) {
		p.loseNames()
	}
}

func (p *panelDraft) loseNames() {
	if p.table != nil {
		p.table.namesLost = true
	}
}

func (p *panelDraft) organize(options object) {
	if p.table != nil {
		p.table.organize(options)
		return
	}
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
		return
	}
	p.redrawings.addf("It has a row for each series instead of each group.")
	if p.table != nil {
		p.table.group(options.child("fields"))
	}
}
