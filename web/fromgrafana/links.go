package fromgrafana

import (
	"cmp"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// This package converts a Grafana dashboard into a Varve dashboard. This file converts the data links of a table, so
// that a click on a cell still opens another dashboard for that row. columns.go calls convertLink for each column.
//
// For example, /d/abc/pods?var-pod=${__data.fields.pod} becomes a link to the UID abc, with the variable pod set to
// {{pod}}. The web UI replaces {{pod}} with that label of the clicked row. The types panelDraft, tableDraft and
// columnDraft hold a panel, its table and a column during the conversion. A column shows either a label or the values
// of a query.

// linkBytesMax is the length of the longest URL that is converted.
const linkBytesMax = 2 << 10

var (
	// dashboardURL matches the address of a dashboard in Grafana. Its groups are the UID and the parameters.
	dashboardURL = regexp.MustCompile(`^(?:[^?]*/)?d/([\w-]{1,100})(?:/[^?]*)?(?:\?([^#]*))?(?:#.*)?$`)
	// cellReference matches the ways in which a Grafana link refers to a cell of its row:
	//   - by the column's name: ${__data.fields.pod} or ${__field.labels.pod} (group 1), ${__data.fields["pod"]} (group 2)
	//   - by the column's index, in the old table panel: ${__cell_2} (group 3), $__cell_2 (group 4)
	//   - the clicked cell itself: ${__value.raw}, ${__value.text}, ${__cell} or $__cell (no group)
	// A format such as :raw may stand before the closing brace.
	cellReference = regexp.MustCompile(`\$\{(?:__data\.fields|__field\.labels)(?:\.([^.:}]+)|\[["']?([^\]"']+)["']?\])(?:\.text)?(?::\w+)?\}` +
		`|\$\{__value\.(?:raw|text)(?::\w+)?\}|\$\{__cell(?:_(\d+))?(?::\w+)?\}|\$__cell(?:_(\d+))?`)
)

// convertLink returns the first data link of a column that opens a dashboard and can be converted, or nil.
func (c *conversion) convertLink(p *panelDraft, d *columnDraft) *views.Link {
	settings := d.settings
	if d.query != nil {
		settings = d.query.settings
	}
	const linksMax = 5
	links := asList(settings["links"])
	for _, in := range links[:min(len(links), linksMax)] {
		address := asObject(in).text("url")
		// matchWork is a budget for the whole dashboard, so that a huge file cannot keep the conversion busy.
		if len(address) > linkBytesMax || c.matchWork > matchWorkMax {
			continue
		}
		c.matchWork += len(address) * len(p.table.columns)
		parts := dashboardURL.FindStringSubmatch(strings.TrimSpace(address))
		if parts == nil {
			continue
		}
		if variables, ok := c.linkVariables(parts[2], p.table, d); ok {
			return &views.Link{UID: parts[1], Variables: variables}
		}
	}
	return nil
}

// linkVariables turns the var-NAME=VALUE parameters of a link into the variables of the target dashboard. It skips
// values that Varve cannot fill in. It fails if a value needs a cell that is not a label, because the link would then
// open another row's data.
func (c *conversion) linkVariables(parameters string, t *tableDraft, clicked *columnDraft) (variables map[string]string, ok bool) {
	variables = map[string]string{}
	for parameter := range strings.SplitSeq(parameters, "&") {
		// ${name:queryparam} is Grafana's short form of var-name=$name.
		if name, format := splitReference(parameter); format == ":queryparam" {
			parameter = "var-" + name + "=$" + name
		}
		key, value, _ := strings.Cut(parameter, "=")
		name, isVariable := strings.CutPrefix(key, "var-")
		if !isVariable || !identifier.MatchString(name) || c.declared[name].text("type") == "datasource" {
			continue
		}
		if plain, err := url.QueryUnescape(value); err == nil {
			value = plain
		}
		value, ok = t.fillCells(value, clicked)
		// A value is either a variable of this dashboard, whose current choice is passed on, or All, or a text without
		// variables.
		switch menu := referredName(value); {
		case !ok:
			return nil, false
		case c.variable(menu) != nil:
			variables[name] = "$" + menu
		case value == allValue, value != "" && !reference.MatchString(value):
			variables[name] = value
		}
	}
	return variables, true
}

// fillCells replaces each reference to a cell in text with {{label}}. ok is false if a cell is not a known label, or if
// another of Grafana's built-in variables remains.
func (t *tableDraft) fillCells(text string, clicked *columnDraft) (filled string, ok bool) {
	ok = true
	filled = cellReference.ReplaceAllStringFunc(text, func(found string) string {
		parts := cellReference.FindStringSubmatch(found)
		name := cmp.Or(parts[1], parts[2])
		column := clicked
		if place, err := strconv.Atoi(cmp.Or(parts[3], parts[4])); err == nil {
			column = t.oldColumn(place)
		} else if name != "" {
			column = t.column(name)
		}
		if column == nil || column.query != nil || column.label == otherLabels {
			ok = false
			return found
		}
		return "{{" + column.label + "}}"
	})
	return filled, ok && !strings.Contains(filled, "${__")
}

// column returns the column that has this name in Grafana, or nil. The dashboard's JSON does not list all labels. So an
// unknown name counts as a label, unless it is Time or Value, or a transformation has made the names unknown.
func (t *tableDraft) column(name string) *columnDraft {
	if at := t.find(name); name != "" && at >= 0 {
		return t.columns[at]
	}
	if label := labelField.FindStringSubmatch(name); label != nil && label[1] != "Time" && label[1] != "Value" && !t.namesLost {
		return labelColumn(label[1])
	}
	return nil
}

// oldColumn returns a column by its index, as Grafana's old table panel refers to it. Index 0 is the time, which has no
// column here. It returns nil for that index, and if the queries do not tell which labels the table has.
func (t *tableDraft) oldColumn(place int) *columnDraft {
	if !t.allKnown {
		return nil
	}
	for _, d := range t.columns {
		if d.label == otherLabels || d.unplaced { // The queries have no such labels.
			continue
		}
		if place--; place == 0 {
			return d
		}
	}
	return nil
}
