package fromgrafana

import (
	"cmp"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/varve-db/varve/web/views"
)

const linkBytesMax = 2 << 10

var (
	// dashboardURL matches the address of a dashboard in Grafana. Its groups are the UID and the parameters.
	dashboardURL = regexp.MustCompile(`^(?:[^?]*/)?d/([\w-]{1,100})(?:/[^?]*)?(?:\?([^#]*))?(?:#.*)?$`)
	// cellReference matches the ways in which a link names a cell of its row. Its groups are the
	// name of a column, with or without brackets, and the place of a column. Without them it means the clicked cell.
	cellReference = regexp.MustCompile(`\$\{(?:__data\.fields|__field\.labels)(?:\.([^.:}]+)|\[["']?([^\]"']+)["']?\])(?:\.text)?(?::\w+)?\}` +
		`|\$\{__value\.(?:raw|text)(?::\w+)?\}|\$\{__cell(?:_(\d+))?(?::\w+)?\}|\$__cell(?:_(\d+))?`)
)

// convertLink returns the first data link of a column that opens a dashboard.
func (c *conversion) convertLink(p *panelDraft, d *columnDraft) *views.Link {
	settings := d.settings
	if d.query != nil {
		settings = d.query.settings
	}
	const linksMax = 5
	links := asList(settings["links"])
	for _, in := range links[:min(len(links), linksMax)] {
		address := asObject(in).text("url")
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

// linkVariables reads the parameters of a link. It fails if one of them needs a cell that is no label,
// since the link would then open another row's data.
func (c *conversion) linkVariables(parameters string, t *tableDraft, clicked *columnDraft) (variables map[string]string, ok bool) {
	variables = map[string]string{}
	for parameter := range strings.SplitSeq(parameters, "&") {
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

// fillCells writes each reference to a cell as {{label}}.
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

// column returns the column that Grafana knows by a name, or nil. A name that the file mentions nowhere else may be a label.
func (t *tableDraft) column(name string) *columnDraft {
	if at := t.find(name); name != "" && at >= 0 {
		return t.columns[at]
	}
	if label := labelField.FindStringSubmatch(name); label != nil && label[1] != "Time" && label[1] != "Value" && !t.namesLost {
		return labelColumn(label[1])
	}
	return nil
}

// oldColumn returns a column of an old table by its place, or nil. The time has the place 0.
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
