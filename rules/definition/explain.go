package definition

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"
)

// explainDuration adds the field and its line to an error about a duration, which names neither.
func explainDuration(text []byte, err error) error {
	var document yaml.Node
	if !strings.Contains(err.Error(), "duration") || yaml.Unmarshal(text, &document) != nil {
		return err
	}
	if key, value := findBadDuration(&document); key != nil {
		return fmt.Errorf("line %d: %s is %q: write a duration with its unit, such as 30s or 5m: %w", key.Line, key.Value, value.Value, err)
	}
	return err
}

func findBadDuration(node *yaml.Node) (key, value *yaml.Node) {
	fields := []string{"for", "keep_firing_for", "interval", "query_offset", "evaluation_delay"}
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 1 {
			name := node.Content[i-1]
			if name.Value == "labels" || name.Value == "annotations" {
				continue
			}
			if slices.Contains(fields, name.Value) && child.Decode(new(model.Duration)) != nil {
				return name, child
			}
		}
		if key, value = findBadDuration(child); key != nil {
			return key, value
		}
	}
	return nil, nil
}
