package retain

import (
	"encoding/json"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/internal/regexlimit"
)

// checkPatterns bounds the selectors of a dry run, whose body is a list of policies or a JSON object of settings.
// The parser of the policies reports all other mistakes.
func checkPatterns(body []byte) error {
	var settings map[string]string
	if json.Unmarshal(body, &settings) == nil {
		body = []byte(settings["retention.policies"])
	}
	var document yaml.Node
	_ = yaml.Unmarshal(body, &document)
	return chargeScalars(new(regexlimit.Budget), &document)
}

func chargeScalars(budget *regexlimit.Budget, n *yaml.Node) error {
	for _, child := range n.Content {
		if err := chargeScalars(budget, child); err != nil {
			return err
		}
	}
	return budget.AddQuery(n.Value)
}
