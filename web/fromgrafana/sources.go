package fromgrafana

import (
	"cmp"
	"regexp"
	"strings"
)

// dataSources tells the data sources that speak PromQL from the others.
type dataSources struct {
	types map[string]string // of the inputs and variables that stand for a data source
	used  map[string]bool   // the names of those that the converted queries read
}

var promQLType = regexp.MustCompile(`(?i)prometheus|^victoriametrics(-metrics)?-datasource$|^\$`)

func newDataSources(board object, variables []object) dataSources {
	s := dataSources{types: map[string]string{}, used: map[string]bool{}}
	for _, input := range board.children("__inputs") {
		s.types[input.text("name")] = input.text("pluginId")
	}
	for _, v := range variables {
		if v.text("type") == "datasource" {
			s.types[v.text("name")] = v.text("query")
		}
	}
	return s
}

// sourceName reads a reference to a data source, which is a name, or an object since Grafana 8.3.
func sourceName(source any) string {
	name := oneLine(cmp.Or(asText(source), asObject(source).text("uid")))
	return cmp.Or(referredName(name), name)
}

// querySource returns the data source of a query. The panel's wins, since queries often keep outdated ones.
func querySource(panel, target object) any {
	name := sourceName(panel["datasource"])
	isUnset := name == "" && panel.text("datasource", "type") == ""
	if isUnset || name == "-- Mixed --" || isExpression(target["datasource"]) {
		return target["datasource"]
	}
	return panel["datasource"]
}

func isExpression(source any) bool {
	return sourceName(source) == "__expr__" || asObject(source).text("type") == "__expr__"
}

// foreignType names a data source that does not speak PromQL. It returns "" for one that may.
func (s dataSources) foreignType(source any) string {
	name := sourceName(source)
	kind := oneLine(cmp.Or(s.types[name], asObject(source).text("type")))
	switch {
	case strings.HasPrefix(name, "-- "):
		return name
	case kind == "" && strings.Contains(strings.ToLower(name), "loki"): // Some of LogQL would parse.
		return name
	case promQLType.MatchString(kind):
		return ""
	}
	return kind
}
