package fromgrafana

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/varve-db/varve/web/views"
)

const columnsMax = 400

// otherLabels is the name of the column that stands for all labels that the file does not mention.
const otherLabels = "\x00"

var (
	// labelField matches a label's column. A join numbers the copies of a label, as in "job 2".
	labelField = regexp.MustCompile(`^([a-zA-Z_][\w.]{0,99})( \d+)?$`)
	word       = regexp.MustCompile(`[a-zA-Z_]\w*`)
)

// columnDraft is the values of a query, a label, or otherLabels.
type columnDraft struct {
	query    *queryDraft
	label    string
	original string // the label, perhaps with the number of its copy
	heading  string
	mappings []mappingRule
	settings object // of a label; see keptSettings
	removed  bool   // by a transformation, which no override undoes
	hidden   bool
	unplaced bool // The author has not ordered this label, so it is sorted by name among otherLabels.
}

// tableDraft follows the columns through Grafana's transformations and overrides. Only the data knows all labels,
// so a label is split off from otherLabels when the file first mentions it. The web UI skips a label that no row has.
type tableDraft struct {
	columns   []*columnDraft
	allKnown  bool // The queries tell all their labels.
	hasCopies bool // A join has numbered the labels that several queries have.
	namesLost bool // A transformation has made columns or names that are unknown here.
	overflows bool
}

func (d *columnDraft) names() []string {
	if d.query != nil {
		return d.query.names
	}
	return []string{d.label, d.original, d.heading}
}

func (d *columnDraft) shownNames() []string {
	if d.query != nil {
		return d.query.shownNames()
	}
	return d.names()
}

func (d *columnDraft) rename(name string) {
	if d.query != nil {
		d.query.rename(name)
	} else if d.label != otherLabels {
		d.heading = oneLine(name)
	}
}

func labelColumn(label string) *columnDraft {
	return &columnDraft{label: label, original: label, heading: label, settings: object{}}
}

func newTable(queries []*queryDraft) *tableDraft {
	t := &tableDraft{allKnown: true}
	for i, q := range queries {
		labels, known := q.resultLabels()
		t.allKnown = t.allKnown && known
		for _, label := range labels {
			if len(t.columns) < columnsMax && t.find(label) < 0 {
				t.columns = append(t.columns, labelColumn(label))
			}
		}
		if i == 0 {
			t.columns = append(t.columns, labelColumn(otherLabels))
		}
		t.columns = append(t.columns, &columnDraft{query: q})
	}
	return t
}

func (t *tableDraft) find(name string) int {
	return slices.IndexFunc(t.columns, func(d *columnDraft) bool { return slices.Contains(d.names(), name) })
}

// mention gives each name a column if it may be a label's.
func (t *tableDraft) mention(names ...string) {
	for _, name := range slices.Sorted(slices.Values(names)) {
		parts := labelField.FindStringSubmatch(name)
		isLabel := parts != nil && parts[1] != "Time" && parts[1] != "Value"
		switch {
		case !isLabel || t.find(name) >= 0:
		case len(t.columns) >= columnsMax:
			t.overflows = true
			return
		case parts[2] == "":
			t.splitOff(name, name)
		case t.hasCopies:
			t.mentionCopy(parts[1], name)
		}
	}
}

// mentionCopy relies on a label having at least two copies if it has any.
func (t *tableDraft) mentionCopy(label, name string) {
	for _, d := range t.columns {
		if d.original == label && d.heading == label {
			d.original = label + " 1"
			d.heading = d.original
		}
	}
	for _, copyName := range []string{label + " 1", label + " 2", name} {
		if t.find(copyName) < 0 {
			t.splitOff(label, copyName)
		}
	}
}

func (t *tableDraft) splitOff(label, name string) {
	at := t.find(otherLabels)
	split := *t.columns[at]
	if sibling := t.find(label); sibling >= 0 {
		split.removed = t.columns[sibling].removed
	}
	split.settings = maps.Clone(split.settings)
	split.label = label
	split.original = name
	split.heading = name
	split.unplaced = true
	for at > 0 && t.columns[at-1].unplaced && t.columns[at-1].original > name {
		at--
	}
	t.columns = slices.Insert(t.columns, at, &split)
}

func (t *tableDraft) joinBy(label string) {
	t.hasCopies = true
	t.order(object{label: 0.0})
}

// order puts the columns without a place last.
func (t *tableDraft) order(places object) {
	t.mention(slices.Collect(maps.Keys(places))...)
	found := map[*columnDraft]float64{}
	for _, d := range t.columns {
		found[d] = math.Inf(1)
		for _, name := range d.names() {
			if place := places.number(name); place != nil {
				found[d] = *place
				d.unplaced = false
			}
		}
	}
	slices.SortStableFunc(t.columns, func(a, b *columnDraft) int { return cmp.Compare(found[a], found[b]) })
}

// filter removes the chosen columns, or with keep all others.
func (t *tableDraft) filter(chosen []*columnDraft, keep bool) {
	if keep && t.namesLost {
		return
	}
	for _, d := range t.columns {
		// The data names the values of a time series, so a list may include them under an unknown name.
		if keep && d.query != nil && d.query.isNamedByData() {
			continue
		}
		d.removed = d.removed || slices.Contains(chosen, d) != keep
	}
}

func (t *tableDraft) named(names []string) (chosen []*columnDraft) {
	t.mention(names...)
	for _, d := range t.columns {
		if slices.ContainsFunc(d.names(), func(name string) bool { return slices.Contains(names, name) }) {
			chosen = append(chosen, d)
		}
	}
	return chosen
}

// setNames returns the names that have a text or true.
func setNames(byName object) []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(byName)), func(name string) bool { return !byName.flag(name) })
}

func (t *tableDraft) organize(options object) {
	renamed := options.child("renameByName")
	t.mention(setNames(renamed)...)
	t.order(options.child("indexByName"))
	t.filter(t.named(setNames(options.child("excludeByName"))), false)
	if included := setNames(options.child("includeByName")); len(included) > 0 {
		t.filter(t.named(included), true)
	}
	for _, d := range t.columns {
		for _, name := range d.names() {
			if heading := renamed.text(name); heading != "" {
				d.rename(heading)
			}
		}
	}
}

// group keeps the columns that the transformation groupBy uses. Grafana adds the calculation to a column's name.
func (t *tableDraft) group(fields object) {
	var kept []*columnDraft
	keys := object{}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		calculation := itemAt(fields.texts(name, "aggregations"), 0)
		switch operation := fields.text(name, "operation"); {
		case len(kept) > columnsMax:
			t.overflows = true
		case operation == "groupby":
			keys[name] = 0.0
			kept = append(kept, t.named([]string{name})...)
		case operation == "aggregate" && calculation != "":
			for _, d := range t.named([]string{name}) {
				d.rename(name + " (" + calculation + ")")
				kept = append(kept, d)
			}
		}
	}
	if len(keys) > 0 {
		t.filter(kept, true)
		t.order(keys)
	}
}

// matchColumns returns the columns that a matcher chooses. It is not complete if it may choose further labels.
func (c *conversion) matchColumns(t *tableDraft, m fieldMatcher) (chosen []*columnDraft, complete bool) {
	c.matchWork += (matchOverhead + len(m.option)) * matchOverhead * len(t.columns)
	pattern, ok := c.compile(m)
	switch {
	case !ok:
		return nil, false
	case m.id == "byName":
		return t.named([]string{m.option}), true
	case m.id == "byType" && m.option == "string":
		return slices.DeleteFunc(slices.Clone(t.columns), func(d *columnDraft) bool { return d.query != nil }), true
	case pattern == nil:
		return nil, m.id == "byType" || m.id == "byFrameRefID"
	}
	t.mention(word.FindAllString(m.option, columnsMax)...)
	for _, d := range t.columns {
		if slices.ContainsFunc(d.shownNames(), pattern.MatchString) {
			chosen = append(chosen, d)
		}
	}
	globs := m.globs()
	isOpen := globs == nil || slices.ContainsFunc(globs, func(glob string) bool {
		return strings.ContainsAny(glob, "*?") && !strings.Contains(glob, "Value") && !strings.Contains(glob, "Time")
	})
	return chosen, t.allKnown || !isOpen || pattern.MatchString(otherLabels)
}

const patternIncomplete = "A pattern chooses its columns. It applies only to the labels that the file names."

// filterColumns follows the transformation filterFieldsByName.
func (c *conversion) filterColumns(p *panelDraft, options object) {
	if options.flag("byVariable") {
		p.showHidden()
		return
	}
	for _, side := range []string{"exclude", "include"} {
		names, pattern := options.texts(side, "names"), options.text(side, "pattern")
		chosen := p.table.named(names)
		if pattern != "" {
			matched, complete := c.matchColumns(p.table, fieldMatcher{"byRegexp", pattern})
			if !complete && len(matched) == 0 {
				p.showHidden()
				continue
			}
			if !complete {
				p.redrawings.addf(patternIncomplete)
			}
			chosen = append(chosen, matched...)
		}
		if len(names) > 0 || pattern != "" {
			p.table.filter(chosen, side == "include")
		}
	}
}

// overrideLabels applies an override to the columns of labels.
func (c *conversion) overrideLabels(p *panelDraft, o override) {
	_, setsHidden := o.settings[hiddenField]
	hasUnit := !slices.Contains([]string{"short", "none"}, lookUpUnit(o.unit).name)
	hasSteps := len(asList(o.settings.get("thresholds", "steps"))) > 1
	hasRanges := slices.ContainsFunc(o.mappings, func(m mappingRule) bool { return m.from != m.to })
	readsNumber := o.matcher.id == "byName" && (hasUnit || hasSteps || hasRanges)
	changesText := o.name != "" || len(o.mappings) > 0
	changesColour := o.settings[cellType] != nil || o.settings["color"] != nil || o.settings["thresholds"] != nil
	_, setsLinks := o.settings["links"]
	concernsLabels := setsHidden || changesText || readsNumber || changesColour || setsLinks
	if !concernsLabels {
		return
	}
	chosen, complete := c.matchColumns(p.table, o.matcher)
	c.matchWork += len(chosen) * o.copyWork()
	missesLabels := len(chosen) == 0 && (setsHidden || changesText || readsNumber)
	if !complete && (o.settings.flag(hiddenField) || missesLabels) {
		p.redrawings.addf(patternIncomplete)
	}
	for _, d := range chosen {
		if d.query != nil {
			continue
		}
		if setsHidden {
			d.hidden = o.settings.flag(hiddenField)
		}
		if o.name != "" && !strings.Contains(o.name, "${__") {
			d.rename(o.name)
		}
		// A capitalized name that is no heading is that of a column that is long gone.
		mayExist := d.label == strings.ToLower(d.label) || d.heading != d.original
		if isShown := !d.removed && !d.hidden; readsNumber && mayExist && isShown {
			p.redrawings.addf("The label %s is shown as text, without a unit, thresholds or ranges.", oneLine(d.label))
		}
		d.mappings = joinMappings(o.mappings, d.mappings)
		maps.Copy(d.settings, o.settings)
	}
}

// noteUnmappedColour reports a column in which Grafana marks each text that has no colour of its own.
func (p *panelDraft) noteUnmappedColour(d *columnDraft) {
	colour := fixedColour(d.settings)
	if cmp.Or(d.settings.text("color", "mode"), "thresholds") == "thresholds" {
		colour = itemAt(d.settings.children("thresholds", "steps"), 0).text("color")
	}
	if !strings.HasPrefix(d.settings.text(cellType), "color") || levelOf(colour) == views.Normal {
		return
	}
	if len(d.mappings) > 0 {
		p.changes.addf("Only the mapped values of its labels have a level. Grafana colours all others red, orange or yellow.")
	} else {
		p.redrawings.addf("Its labels are not marked, since Grafana colours them red, orange or yellow whatever their value.")
	}
}

// shownCopies returns the column that stands for each visible label: its first renamed copy, or else its first.
func (t *tableDraft) shownCopies() map[string]*columnDraft {
	shown := map[string]*columnDraft{}
	for _, d := range t.columns {
		if d.query != nil || d.removed || d.hidden {
			continue
		}
		if first := shown[d.label]; first == nil || first.heading == first.original && d.heading != d.original {
			shown[d.label] = d
		}
	}
	return shown
}

func (c *conversion) convertColumns(p *panelDraft) {
	if p.table.overflows {
		p.changes.addf("It lacks the settings of some columns, because there are too many.")
	}
	shown := p.table.shownCopies()
	hidden := map[string]bool{}
	for _, d := range p.table.columns {
		var column views.Column
		switch {
		case d.query != nil && !d.removed && !d.query.settings.flag(hiddenField):
			column.Query = new(slices.Index(p.queries, d.query))
		case d.query != nil:
			continue
		case shown[d.label] != d:
			if shown[d.label] == nil && shown[otherLabels] != nil {
				hidden[d.label] = true
			}
			continue
		case d.label == otherLabels:
			column.Rest = true
			if !p.table.allKnown {
				column.Mappings = p.convertMappings(d.mappings, true, true)
				p.noteUnmappedColour(d)
			}
		default:
			column = views.Column{Label: d.label, Mappings: p.convertMappings(d.mappings, true, true)}
			p.noteUnmappedColour(d)
			column.Rest = d.unplaced && shown[otherLabels] != nil
			if d.heading != d.original {
				column.Name = d.heading
			}
		}
		column.Link = c.convertLink(p, d)
		p.out.Columns = append(p.out.Columns, column)
	}
	if len(p.out.Columns) == 0 {
		p.showHidden()
	}
	for _, label := range slices.Sorted(maps.Keys(hidden)) {
		p.out.Columns = append(p.out.Columns, views.Column{Label: label, Hidden: true})
	}
}
