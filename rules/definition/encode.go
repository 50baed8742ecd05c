package definition

import (
	"go.yaml.in/yaml/v2"
)

// Encode writes a group, or groups by namespace, as YAML. It uses version 2 of the library:
// version 3 garbles texts of several lines that begin with a blank or a line break.
func Encode[T Written | map[string][]Written](groups T) ([]byte, error) {
	return yaml.Marshal(groups)
}
