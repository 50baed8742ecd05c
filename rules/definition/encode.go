package definition

import (
	"github.com/prometheus/prometheus/model/rulefmt"
	"go.yaml.in/yaml/v2"
)

// Encode writes a group, or groups by namespace, as YAML. It uses version 2 of the library:
// version 3 garbles texts of several lines that begin with a blank or a line break.
func Encode[T rulefmt.RuleGroup | map[string][]rulefmt.RuleGroup](groups T) ([]byte, error) {
	return yaml.Marshal(groups)
}
