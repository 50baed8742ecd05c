package fromgrafana

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// reference matches $name, ${name.field:format} and [[name:format]].
var reference = regexp.MustCompile(`\$(\w+)|\$\{(\w+)([.:][^${}]*)?\}|\[\[(\w+)(:\w+)?\]\]`)

// plainFormats are those that the web UI's filling replaces, since it goes by the place of a variable.
var plainFormats = []string{"", ":regex", ":pipe", ":raw", ":csv", ":glob", ":value", ":text"}

// keptFormats say whether the values of a menu are escaped, or stand for their names.
var keptFormats = []string{":regex", ":pipe", ":raw", ":csv", ":text"}

func splitReference(text string) (name, format string) {
	parts := reference.FindStringSubmatch(text)
	if parts == nil || parts[0] != text {
		return "", ""
	}
	return cmp.Or(parts[1], parts[2], parts[4]), parts[3] + parts[5]
}

// referredName returns the name of a variable if the whole text refers to it.
func referredName(text string) string {
	name, _ := splitReference(text)
	return name
}

func referredNames(text string) (names []string) {
	for _, found := range reference.FindAllString(text, -1) {
		names = append(names, referredName(found))
	}
	return names
}

// convertReferences writes variables as $name, ${name} or ${name:format}. It also returns the first one that the web UI cannot fill.
func (c *conversion) convertReferences(text string) (converted, unfillable string) {
	converted = reference.ReplaceAllStringFunc(text, func(found string) string {
		name, format := splitReference(found)
		known := views.IsBuiltIn(name) || c.variable(name) != nil
		switch {
		case known && found == "$"+name:
		case c.variable(name) != nil && slices.Contains(keptFormats, format):
			return "${" + name + format + "}"
		case known && slices.Contains(plainFormats, format):
			return "${" + name + "}"
		case views.IsBuiltIn(name) && format == ":date:seconds":
			return "($" + name + " / 1000)"
		case c.declared[name] != nil, strings.HasPrefix(name, "__"):
			unfillable = cmp.Or(unfillable, found)
		}
		return found // Grafana leaves an unknown name too, such as the $1 of label_replace.
	})
	return converted, unfillable
}

func (c *conversion) convertTitle(text string) string {
	text, _ = c.convertReferences(oneLine(text))
	return oneLine(text)
}

func (c *conversion) variable(name string) *views.Variable {
	for i := range c.view.Variables {
		if c.view.Variables[i].Name == name {
			return &c.view.Variables[i]
		}
	}
	return nil
}
