package fromgrafana

import (
	"math"
	"strconv"
	"strings"
	"unicode"

	"github.com/varve-db/varve/web/views"
)

// object is a JSON object that is read as loosely as JavaScript reads it. Real dashboards have numbers
// in strings, and fields whose type has changed between releases. A field of a useless type counts as absent.
type object map[string]any

// get follows a path of field names.
func (o object) get(path ...string) any {
	for _, name := range path[:len(path)-1] {
		o = asObject(o[name])
	}
	return o[path[len(path)-1]]
}

func (o object) child(path ...string) object    { return asObject(o.get(path...)) }
func (o object) text(path ...string) string     { return asText(o.get(path...)) }
func (o object) number(path ...string) *float64 { return asNumber(o.text(path...)) }

func (o object) flag(path ...string) bool {
	text := o.text(path...)
	return text != "" && text != "false" && text != "0"
}

func (o object) children(path ...string) (all []object) {
	for _, item := range asList(o.get(path...)) {
		if child := asObject(item); child != nil {
			all = append(all, child)
		}
	}
	return all
}

func (o object) texts(path ...string) (all []string) {
	for _, item := range asList(o.get(path...)) {
		all = append(all, asText(item))
	}
	return all
}

func asObject(value any) object {
	if made, ok := value.(object); ok {
		return made
	}
	fields, _ := value.(map[string]any)
	return fields
}

// asList takes a single value for a list of one.
func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

func asText(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case float64:
		return strconv.FormatFloat(value, 'g', 15, 64)
	case bool:
		return strconv.FormatBool(value)
	}
	return ""
}

// asNumber returns nil for a text that is no finite number.
func asNumber(text string) *float64 {
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return nil
	}
	return &n
}

// itemAt returns the zero value beyond the end of a list.
func itemAt[T any](list []T, i int) (item T) {
	if i < len(list) {
		return list[i]
	}
	return item
}

// clip shortens a text to runesMax characters.
func clip(text string, runesMax int) string {
	var count, previous int
	for at := range text {
		if count == runesMax {
			return text[:previous] + "…"
		}
		count++
		previous = at
	}
	return text
}

// oneLine makes a text fit for a title.
func oneLine(text string) string {
	isGap := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	return strings.Join(strings.FieldsFunc(clip(text, views.NameRunesMax), isGap), " ")
}
