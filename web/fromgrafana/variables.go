package fromgrafana

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/web/views"
)

var (
	identifier   = regexp.MustCompile(`^[a-zA-Z_]\w{0,99}$`)
	labelValues  = regexp.MustCompile(`(?s)^label_values\s*\((?:(.*),)?\s*"?([\w.]+)"?\s*\)$`)
	menuFunction = regexp.MustCompile(`(?s)^(query_result|metrics|label_names|label_values)\s*\((.*)\)$`)
	customOption = regexp.MustCompile(`(?:\\,|[^,])+`)
	slashedRegex = regexp.MustCompile(`(?s)^/(.*)/([gimsuy]*)$`)
)

const allValue = "$__all"

// listVariables returns the variables of a file. A constant among the inputs of an export gets its default value.
func listVariables(board object) []object {
	all := board.children("templating", "list")
	users := map[string][]object{}
	for _, v := range all {
		name := referredName(v.text("query"))
		users[name] = append(users[name], v)
	}
	for _, input := range board.children("__inputs") {
		name := input.text("name")
		if input.text("type") != "constant" || name == "" {
			continue
		}
		if len(users[name]) == 0 {
			all = append(all, object{"type": "constant", "name": name, "query": input["value"]})
		}
		for _, v := range users[name] {
			v["query"] = input["value"]
			delete(v, "current")
		}
		delete(users, name)
	}
	return all
}

// convertVariables puts each variable after those that it names.
func (c *conversion) convertVariables(all []object) {
	c.declared = map[string]object{}
	for _, in := range slices.Backward(all) {
		c.declared[in.text("name")] = in
	}
	visited := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		in := c.declared[name]
		if in == nil || visited[name] {
			return
		}
		visited[name] = true
		if len(menuQuery(in))+len(in.text("regex")) > queryBytesMax {
			c.report.noteVariable(LeftOut, name, fmt.Sprintf("Its definition has more than %d KiB.", queryBytesMax>>10))
			return
		}
		for _, other := range referredNames(menuQuery(in) + " " + in.text("regex")) {
			visit(other)
		}
		c.addVariable(name, in)
	}
	for _, in := range all {
		visit(in.text("name"))
	}
}

func menuQuery(in object) string {
	return cmp.Or(in.text("query"), in.text("query", "query"), in.text("definition"))
}

func (c *conversion) addVariable(name string, in object) {
	switch kind := in.text("type"); {
	case kind == "datasource":
	case kind == "adhoc" && len(in.children("filters")) > 0:
		c.filtered = true
		c.report.noteVariable(LeftOut, name, "Varve has no ad hoc filters. Write its filters into the queries.")
	case kind == "adhoc":
		c.report.noteVariable(Redrawn, name, "Varve has no menu for ad hoc filters. No filter was set.")
	case !identifier.MatchString(name):
		c.report.noteVariable(LeftOut, name, "A name needs a letter, and then only letters, digits or _.")
	case len(c.view.Variables) == views.VariablesMax:
		c.report.noteVariable(LeftOut, name, fmt.Sprintf("A dashboard may have %d variables.", views.VariablesMax))
	default:
		v, err := c.convertVariable(in)
		if err != nil {
			v = views.Variable{Kind: views.KindText, Values: []string{savedText(in)}}
			c.report.noteVariable(Changed, name, fmt.Sprintf("It is a text field instead of a menu, because %v.", err))
		}
		if c.namesVariable(v.All) {
			c.report.noteVariable(Changed, name, fmt.Sprintf(`"All" stands for the values in its menu instead of %.100s.`, v.All))
			v.All = ""
		}
		v.Name = name
		v.Title = oneLine(in.text("label"))
		c.view.Variables = append(c.view.Variables, v)
	}
}

// savedText writes the saved choice of a menu as a pattern.
func savedText(in object) string {
	chosen := in.texts("current", "value")
	if slices.Contains(chosen, allValue) || len(chosen) == 0 && in.flag("includeAll") {
		return cmp.Or(in.text("allValue"), ".*")
	}
	return strings.Join(chosen, "|")
}

func (c *conversion) convertVariable(in object) (v views.Variable, err error) {
	v.Hidden = in.text("hide") == "2"
	kind := cmp.Or(in.text("type"), "query")
	if kind == "query" || kind == "custom" {
		v.Multiple = in.flag("multi") || in.flag("includeAll")
		v.First = in.flag("multi") && !in.flag("includeAll")
		if in.flag("includeAll") {
			v.All = in.text("allValue")
		}
	}
	switch kind {
	case "query":
		err = c.convertMenuQuery(in, &v)
	case "custom", "interval", "switch":
		convertList(in, &v)
	case "constant":
		v.Kind = views.KindList
		v.Options = []string{menuQuery(in)}
		v.Hidden = true
	case "textbox":
		v.Kind = views.KindText
		v.Values = []string{cmp.Or(savedText(in), menuQuery(in))}
	default:
		err = fmt.Errorf("its type is %.40q", kind)
	}
	if c.namesVariable(strings.Join(v.Options, " ")) {
		return v, errors.New("its values name another variable")
	}
	return v, err
}

func (c *conversion) namesVariable(text string) bool {
	return slices.ContainsFunc(referredNames(clip(text, queryBytesMax)), func(name string) bool { return c.declared[name] != nil })
}

type listOption struct{ text, value string }

func listOptions(in object) (all []listOption) {
	query, saved := menuQuery(in), in.children("options")
	var decoded []object
	if in.text("valuesFormat") == "json" && json.Unmarshal([]byte(query), &decoded) == nil {
		query = ""
		saved = decoded
	}
	for _, option := range customOption.FindAllString(query, -1) {
		text, value, named := strings.Cut(strings.ReplaceAll(option, `\,`, ","), " : ")
		if !named {
			value = text
		}
		all = append(all, listOption{strings.TrimSpace(text), strings.TrimSpace(value)})
	}
	if len(all) == 0 {
		for _, option := range saved {
			all = append(all, listOption{option.text("text"), option.text("value")})
		}
	}
	return all
}

func convertList(in object, v *views.Variable) {
	v.Kind = views.KindList
	options := listOptions(in)
	if in.flag("auto") && in.text("type") == "interval" {
		v.Options = []string{autoInterval(in)}
	}
	offered := map[string]bool{}
	v.Names = map[string]string{}
	for _, named := range options {
		option := named.value
		if !offered[option] && option != allValue && !strings.HasPrefix(option, "$__auto") {
			offered[option] = true
			v.Options = append(v.Options, option)
			if named.text != "" && named.text != option {
				v.Names[option] = oneLine(named.text)
			}
		}
	}
	for _, value := range in.texts("current", "value") {
		if offered[value] && (v.Multiple || len(v.Values) == 0) {
			v.Values = append(v.Values, value)
		}
	}
}

// convertMenuQuery only prefers the saved choice, which may name a host of the dashboard's author.
func (c *conversion) convertMenuQuery(in object, v *views.Variable) error {
	if kind := c.sources.foreignType(in["datasource"]); kind != "" {
		return fmt.Errorf("it reads the data source %s", kind)
	}
	regex, unfillable := c.convertReferences(regexSource(in.text("regex")))
	if unfillable != "" {
		return fmt.Errorf("its regex names %.40s", unfillable)
	}
	for _, value := range in.texts("current", "value") {
		hasRoom := v.Multiple || len(v.Preferred) == 0
		if hasRoom && value != "" && value != allValue {
			v.Preferred = append(v.Preferred, value)
		}
	}
	if len(in.children("staticOptions")) > 0 {
		c.report.noteVariable(Changed, in.text("name"), "Its menu lacks the static options.")
	}
	v.Regex = regex
	v.Descending = slices.Contains([]string{"2", "4", "6", "8"}, in.text("sort"))
	v.Kind = views.KindLabel
	query := strings.TrimSpace(menuQuery(in))
	call := menuFunction.FindStringSubmatch(query)
	switch parts := labelValues.FindStringSubmatch(query); {
	case parts != nil:
		v.Label = parts[2]
		query = strings.TrimSpace(parts[1])
		if query == "" || query == "{}" {
			return nil
		}
	case call == nil: // A bare selector offers its series.
	case call[1] == "query_result":
		query = call[2]
	case call[1] == "metrics":
		v.Label = "__name__"
		query = `{__name__!="",__name__=~` + strconv.Quote(".*(?:"+call[2]+").*") + "}"
	default:
		return fmt.Errorf("no menu offers %.100s", query)
	}
	match, parsed, err := c.convertExpr(query)
	if err != nil {
		return err
	}
	v.Match = match
	if _, isSelector := parsed.(*parser.VectorSelector); !isSelector || v.Label == "" {
		v.Kind = views.KindQuery
	}
	return nil
}

// regexSource reads /pattern/flags. Grafana anchors a pattern without slashes.
func regexSource(text string) string {
	switch parts := slashedRegex.FindStringSubmatch(text); {
	case text == "":
		return ""
	case parts == nil:
		return "^" + text + "$"
	case strings.Contains(parts[2], "i"):
		return "(?i)" + parts[1]
	default:
		return parts[1]
	}
}
