package definition

import (
	"encoding/json"

	"go.yaml.in/yaml/v2"
	yaml3 "go.yaml.in/yaml/v3"
)

// Encode writes a group, or groups by namespace, as YAML. It uses version 2 of the library:
// version 3 garbles texts of several lines that begin with a blank or a line break.
func Encode[T Written | map[string][]Written](groups T) ([]byte, error) {
	return yaml.Marshal(groups)
}

// EncodeJSON writes the same fields as Encode, for clients without a YAML parser.
func EncodeJSON[T Written | map[string][]Written](groups T) ([]byte, error) {
	text, err := Encode(groups)
	if err != nil {
		return nil, err
	}
	// Only version 3 decodes mappings with keys that JSON takes.
	var fields map[string]any
	if err := yaml3.Unmarshal(text, &fields); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}
