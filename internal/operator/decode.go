package operator

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
)

// decodeSpec fills a type of spec.go. It differs from encoding/json in three ways: an error has the
// field's whole path, names are case-sensitive, and an unknown field passes if it is empty.
func decodeSpec(kind Kind, text json.RawMessage, spec any) error {
	if len(text) == 0 {
		return nil
	}
	var tree any
	reader := json.NewDecoder(bytes.NewReader(text))
	reader.UseNumber()
	if err := reader.Decode(&tree); err != nil {
		return refuse("spec", "cannot be read: %v", err)
	}
	return specDecoder{kind}.decode("spec", tree, reflect.ValueOf(spec).Elem())
}

// specDecoder copies decoded JSON into the fields that one kind has.
type specDecoder struct{ kind Kind }

func (d specDecoder) decode(path string, value any, into reflect.Value) error {
	if value == nil {
		return nil
	}
	switch into := into.Addr().Interface().(type) {
	case *model.Duration:
		return decodeDuration(path, value, into)
	case *numberOrText:
		return decodeNumberOrText(path, value, into)
	}
	switch into.Kind() {
	case reflect.Pointer:
		// Only a string has an empty text among its values.
		if value == "" && into.Type().Elem().Kind() != reflect.String {
			return nil
		}
		into.Set(reflect.New(into.Type().Elem()))
		return d.decode(path, value, into.Elem())
	case reflect.Struct:
		return d.decodeStruct(path, value, into)
	case reflect.Map:
		return d.decodeMap(path, value, into)
	case reflect.Slice:
		return d.decodeList(path, value, into)
	}
	return decodeScalar(path, value, into)
}

func (d specDecoder) decodeStruct(path string, value any, into reflect.Value) error {
	members, ok := value.(map[string]any)
	if !ok {
		return wrongType(path, value, "a map")
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		field, known := d.field(into, name)
		if known {
			if err := d.decode(path+"."+name, members[name], field); err != nil {
				return err
			}
		} else if !hasNoEffect(name, members[name]) {
			return refuse(path+"."+name, "is not supported: %s", d.advice())
		}
	}
	return nil
}

func (d specDecoder) field(parent reflect.Value, name string) (field reflect.Value, known bool) {
	for declared, field := range parent.Fields() {
		key, _, _ := strings.Cut(declared.Tag.Get("json"), ",")
		only := Kind(declared.Tag.Get("only"))
		if key == name && (only == "" || only == d.kind) {
			return field, true
		}
	}
	return reflect.Value{}, false
}

func (d specDecoder) advice() string {
	if d.kind == PrometheusRule {
		return "remove it"
	}
	return "remove it, or write a job in scrape_configs"
}

func (d specDecoder) decodeMap(path string, value any, into reflect.Value) error {
	members, ok := value.(map[string]any)
	if !ok {
		return wrongType(path, value, "a map")
	}
	into.Set(reflect.MakeMap(into.Type()))
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if members[name] == nil {
			continue // The API server removes such a key too.
		}
		member := reflect.New(into.Type().Elem()).Elem()
		if err := d.decode(path+"."+name, members[name], member); err != nil {
			return err
		}
		into.SetMapIndex(reflect.ValueOf(name), member)
	}
	return nil
}

func (d specDecoder) decodeList(path string, value any, into reflect.Value) error {
	entries, ok := value.([]any)
	if !ok {
		return wrongType(path, value, "a list")
	}
	if len(entries) == 0 {
		return nil // Prometheus tells an empty list from an absent one.
	}
	into.Set(reflect.MakeSlice(into.Type(), len(entries), len(entries)))
	for i, entry := range entries {
		if err := d.decode(item(path, i), entry, into.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

func decodeScalar(path string, value any, into reflect.Value) error {
	switch into.Kind() {
	case reflect.String:
		text, ok := value.(string)
		if !ok {
			return wrongType(path, value, "a string")
		}
		into.SetString(text)
	case reflect.Bool:
		on, ok := value.(bool)
		if !ok {
			return wrongType(path, value, "true or false")
		}
		into.SetBool(on)
	default:
		text, _ := value.(json.Number)
		number, err := strconv.Atoi(string(text))
		if err != nil || number < 0 {
			return wrongType(path, value, "a whole number of 0 or more")
		}
		into.Set(reflect.ValueOf(number).Convert(into.Type()))
	}
	return nil
}

func decodeDuration(path string, value any, into *model.Duration) error {
	text, _ := value.(string)
	duration, err := model.ParseDuration(text)
	if err != nil {
		return wrongType(path, value, "a duration such as 30s")
	}
	*into = duration
	return nil
}

func decodeNumberOrText(path string, value any, into *numberOrText) error {
	switch value := value.(type) {
	case string:
		*into = numberOrText{text: value}
	case json.Number:
		*into = numberOrText{text: string(value), isNumber: true}
	default:
		return wrongType(path, value, "a string or a number")
	}
	return nil
}

// wrongType refuses a value, unless it is empty. Helm renders an unset value as "" or {} whatever the field's type.
func wrongType(path string, value any, wanted string) error {
	if isEmpty(value) {
		return nil
	}
	return refuse(path, "must be %s", wanted)
}

// hasNoEffect reports whether the Operator would treat a field that Varve lacks as absent.
func hasNoEffect(name string, value any) bool {
	members, isMap := value.(map[string]any)
	switch {
	case isMap && name == "bearerTokenSecret":
		// A key alone names no Secret.
		return isEmpty(members["name"])
	case isMap && name == "authorization":
		// Bearer is the default type.
		scheme, _ := members["type"].(string)
		if strings.EqualFold(scheme, "Bearer") {
			members = maps.Clone(members)
			delete(members, "type")
		}
		return isEmpty(members)
	}
	return isEmpty(value)
}

// isEmpty reports whether a value is null, the zero of its type, or a map of such values.
func isEmpty(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		for _, member := range value {
			if !isEmpty(member) {
				return false
			}
		}
		return true
	case []any:
		return len(value) == 0
	}
	return value == nil || value == "" || value == false || value == json.Number("0")
}
