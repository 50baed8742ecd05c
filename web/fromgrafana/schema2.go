package fromgrafana

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// schema2 rewrites a dashboard of Grafana's schema v2 as classic JSON. It also reads v2alpha1 and v2beta1.
type schema2 struct {
	elements          object
	placed            map[string]bool // the names of elements
	panels, variables []any
	definitions       map[string]string // of the variables, by name
	copiedBytes       int
	err               error
}

func isSchema2(spec object) bool { return spec.child("elements") != nil && spec.child("layout") != nil }

func fromSchema2(spec object, uid string) (object, error) {
	s := schema2{elements: spec.child("elements"), placed: map[string]bool{}, definitions: map[string]string{}}
	s.addVariables(spec)
	s.addLayout(spec.child("layout"), sectionPath{})
	var annotations []any
	for _, annotation := range spec.children("annotations") {
		annotations = append(annotations, annotation["spec"])
	}
	return object{
		"uid": uid, "title": spec["title"], "time": spec["timeSettings"], "refresh": spec.get("timeSettings", "autoRefresh"),
		"panels": s.panels, "templating": object{"list": s.variables}, "annotations": object{"list": annotations},
	}, s.err
}

// sectionPath is what the rows and tabs around a grid say about it.
type sectionPath struct {
	title       string
	repeats     []any // names of variables
	collapsed   bool
	conditional bool
	shadowed    string // a variable that the section defines in its own way
}

// addLayout makes one section of each grid, since sections do not nest.
func (s *schema2) addLayout(layout object, path sectionPath) {
	spec := layout.child("spec")
	for _, row := range spec.children("rows") {
		s.addSection(row.child("spec"), path)
	}
	for i, tab := range spec.children("tabs") {
		path.collapsed = path.collapsed || i > 0 // Grafana loads only the first tab too.
		s.addSection(tab.child("spec"), path)
	}
	var panels []any
	var oldRows []object
	for _, item := range spec.children("items") {
		if item.text("kind") == "GridLayoutRow" {
			oldRows = append(oldRows, item.child("spec"))
		} else {
			panels = append(panels, s.place(item.child("spec"), spec, path))
		}
	}
	if len(panels) > 0 {
		s.panels = append(s.panels, object{
			"type": "row", "title": path.title, "collapsed": path.collapsed, "repeat": path.repeats, "panels": panels,
			untitledRow: path.title == "",
		})
	}
	for _, row := range oldRows {
		s.addSection(object{
			"title": row["title"], "collapse": row["collapsed"], "repeat": row["repeat"],
			"layout": object{"spec": object{"items": row["elements"]}},
		}, path)
	}
}

func (s *schema2) addSection(spec object, path sectionPath) {
	if title := oneLine(spec.text("title")); title != "" && !spec.flag("hideHeader") {
		path.title = oneLine(strings.TrimPrefix(path.title+" / "+title, " / "))
	}
	if name := spec.text("repeat", "value"); name != "" {
		path.repeats = append([]any{name}, path.repeats...)
	}
	path.collapsed = path.collapsed || spec.flag("collapse")
	path.conditional = path.conditional || isConditional(spec)
	path.shadowed = cmp.Or(s.addVariables(spec), path.shadowed)
	s.addLayout(spec.child("layout"), path)
}

func isConditional(spec object) bool {
	return len(spec.children("conditionalRendering", "spec", "items")) > 0
}

// These fields carry what the classic schema cannot say.
const (
	untitledRow      = "v2Untitled"
	conditionalPanel = "v2Conditional"
	shadowedVariable = "v2Shadowed"
)

func (s *schema2) place(item, grid object, path sectionPath) object {
	if s.err != nil {
		return nil
	}
	name := item.text("element", "name")
	element := s.elements.child(name, "spec")
	if s.placed[name] {
		s.copiedBytes += max(encodedBytes(element), sharedBytesMax/itemsMax)
	}
	s.placed[name] = true
	switch {
	case element == nil:
		s.err = fmt.Errorf("the layout names the element %.60q, which the file lacks", name)
	case s.copiedBytes > sharedBytesMax || len(s.placed) > itemsMax:
		s.err = fmt.Errorf("the layout has more than %d panels, or %d MiB of copies", itemsMax, sharedBytesMax>>20)
	}
	panel := classicPanel(element)
	panel["repeat"] = item.get("repeat", "value")
	panel[conditionalPanel] = path.conditional || isConditional(item)
	panel[shadowedVariable] = path.shadowed
	panel["gridPos"] = object{"x": item["x"], "y": item["y"], "w": item["width"], "h": item["height"]}
	if item["width"] == nil { // An automatic grid has three columns unless it says otherwise.
		perLine := min(*cmp.Or(grid.number("maxColumnCount"), new(3.0)), float64(len(asList(grid["items"]))))
		panel["gridPos"] = object{"w": views.WidthMax / max(perLine, 1)}
	}
	return panel
}

// pluginOf returns the name of a panel type, data source type or transformation. Early versions of v2 have it as the kind.
func pluginOf(in object) string {
	if kind := in.text("kind"); kind != "DataQuery" {
		return cmp.Or(in.text("group"), kind)
	}
	return in.text("group")
}

// classicSource returns the data source of a panel's query, or of a variable.
func classicSource(spec object) object {
	query := spec.child("query")
	return object{
		"type": cmp.Or(spec.text("datasource", "type"), pluginOf(query)),
		"uid":  cmp.Or(spec.text("datasource", "uid"), query.text("datasource", "name")),
	}
}

func classicPanel(element object) object {
	data := element.child("data", "spec")
	panel := object{}
	maps.Copy(panel, element)
	maps.Copy(panel, data.child("queryOptions"))
	maps.Copy(panel, element.child("vizConfig", "spec"))
	panel["type"] = pluginOf(element.child("vizConfig"))
	var targets, transformations []any
	// One query beyond the limit lets the report mention the limit. Hidden ones do not count.
	for _, query := range data.children("queries") {
		spec := query.child("spec")
		if spec.child("query") == nil || spec.flag("hidden") || len(targets) > views.QueriesMax {
			continue
		}
		target := object{}
		maps.Copy(target, spec.child("query", "spec"))
		target["refId"] = spec["refId"]
		target["datasource"] = classicSource(spec)
		targets = append(targets, target)
	}
	for _, transformation := range data.children("transformations") {
		if spec := transformation.child("spec"); spec != nil {
			spec["id"] = cmp.Or(spec.text("id"), pluginOf(transformation))
			transformations = append(transformations, spec)
		}
	}
	panel["targets"] = targets
	panel["transformations"] = transformations
	// Grafana's API leaves the settings of an old panel type for the browser to migrate.
	if old := panel.child("options", "__angularMigration"); old != nil {
		maps.Copy(panel, old.child("originalOptions"))
		panel["type"] = old["autoMigrateFrom"]
	}
	return panel
}

// addVariables makes the variables of a section those of the dashboard. It returns a name that has another definition already.
func (s *schema2) addVariables(owner object) (shadowed string) {
	for _, in := range owner.children("variables") {
		v := in.child("spec")
		if v == nil {
			continue
		}
		rewriteVariable(v, strings.ToLower(strings.TrimSuffix(in.text("kind"), "Variable")))
		name := v.text("name")
		definition := fmt.Sprint(v["query"], v["regex"], v["current"])
		earlier, taken := s.definitions[name]
		if !taken {
			s.definitions[name] = definition
			s.variables = append(s.variables, v)
		} else if earlier != definition {
			shadowed = name
		}
	}
	return shadowed
}

func rewriteVariable(v object, kind string) {
	v["type"] = kind
	switch kind {
	case "text":
		v["type"] = "textbox"
	case "datasource":
		v["query"] = v["pluginId"]
	case "switch":
		v["options"] = []any{object{"value": v["enabledValue"]}, object{"value": v["disabledValue"]}}
		v["current"] = object{"value": v["current"]}
	case "query":
		v["datasource"] = classicSource(v)
		spec := v.child("query", "spec")
		v["query"] = cmp.Or(v.text("query"), spec.text("query"), spec.text("__legacyStringValue"), spec.text("expr"))
	}
	if v.text("hide") == "hideVariable" {
		v["hide"] = "2"
	}
	if strings.HasSuffix(v.text("sort"), "Desc") {
		v["sort"] = "2"
	}
}

func (p *panelDraft) noteSchema2() {
	if p.in.flag(conditionalPanel) {
		p.redrawings.addf("It is always shown. Grafana shows it under a condition.")
	}
	if name := p.in.text(shadowedVariable); name != "" {
		p.changes.addf("Its section has a variable %.40s of its own. Varve uses the first variable of that name.", name)
	}
}
