package strict

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
)

// ErrTrailing means that text follows the JSON value.
var ErrTrailing = errors.New("more follows the end of its JSON")

// Decode reads one JSON value. An unknown field is an error that names the known ones. The
// caller checks that text is UTF-8.
func Decode(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return Explain(err, into)
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return ErrTrailing
	}
	return nil
}

// CheckRepeats refuses a field that is given twice, of which Decode would keep the last. It takes
// text that Decode has accepted. It looks at the outer object and at the objects in its lists:
// what lies deeper is the user's data.
func CheckRepeats(text []byte) error {
	const outer, listed = 1, 3
	var seen [listed + 1][][]byte
	var name []byte
	for i, depth := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '{', '[':
			if depth++; depth == listed {
				seen[depth] = seen[depth][:0]
			}
		case '}', ']':
			depth--
		case '"':
			start := i
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			name = text[start:min(i+1, len(text))]
		case ':':
			if depth != outer && depth != listed {
				continue
			}
			name = unescaped(name)
			if slices.ContainsFunc(seen[depth], func(other []byte) bool { return bytes.EqualFold(other, name) }) {
				return fmt.Errorf("the field %.64s is given twice", name)
			}
			seen[depth] = append(seen[depth], name)
		}
	}
	return nil
}

// unescaped returns a JSON string with its quotes and without its escapes.
func unescaped(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted
	}
	var text string
	if json.Unmarshal(quoted, &text) != nil {
		return quoted
	}
	return []byte(`"` + text + `"`)
}

// Explain rewords an error of encoding/json for people who do not know the Go type of into.
func Explain(err error, into any) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:]
		field = cmp.Or(field, "it")
		return fmt.Errorf("%.64s expects %s, and got %.64s", field, kindName(wrong.Type), wrong.Value)
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return fmt.Errorf("unknown field %.64s; the fields are %s", name, strings.Join(fieldNames(reflect.TypeOf(into)), ", "))
	}
	return err
}

func kindName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return "a string in base64"
		}
		return "a list"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	}
	return "an integer"
}

// fieldNames lists the tagged fields of a struct, each with those of the objects inside it.
func fieldNames(t reflect.Type) (names []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" || name == "-" || slices.Contains(names, name) {
			continue
		}
		if inner := fieldNames(field.Type); len(inner) > 0 {
			name += " (with " + strings.Join(inner, ", ") + ")"
		}
		names = append(names, name)
	}
	return names
}

// Text is a field that takes a string, or other JSON as it is written.
type Text string

// UnmarshalJSON implements json.Unmarshaler.
func (t *Text) UnmarshalJSON(text []byte) error {
	switch {
	case text[0] != '"':
		*t = Text(text)
	case bytes.IndexByte(text, '\\') < 0:
		*t = Text(text[1 : len(text)-1])
	default:
		return json.Unmarshal(text, (*string)(t))
	}
	return nil
}
