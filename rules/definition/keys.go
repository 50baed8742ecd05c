package definition

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// keysMax bounds the keys of a mapping. The YAML decoder compares all pairs of them, so the
// squares of all mappings of a group together have the bound of one and a half such mappings.
const (
	keysMax  = 4000
	pairsMax = keysMax * keysMax * 3 / 2
)

// checkKeys refuses a text that would take long to decode. It leaves syntax errors to the decoder.
func checkKeys(text []byte) error {
	var root yaml.Node
	if yaml.Unmarshal(text, &root) != nil {
		return nil
	}
	c := keyCounter{anchors: map[*yaml.Node]int{}}
	if pairs := c.pairs(&root); c.largest > keysMax {
		return fmt.Errorf("line %d: a mapping has %d keys, more than the %d that are accepted", c.line, c.largest, keysMax)
	} else if pairs > pairsMax {
		return fmt.Errorf("line %d: the group has too many large mappings, the largest with %d keys: split the group", c.line, c.largest)
	}
	return nil
}

type keyCounter struct {
	anchors       map[*yaml.Node]int // their pairs
	largest, line int
}

// pairs counts the pairs of keys below a node, with aliases expanded. It stops above pairsMax.
func (c *keyCounter) pairs(node *yaml.Node) (n int) {
	if node.Kind == yaml.AliasNode {
		return c.anchors[node.Alias]
	}
	if keys := len(node.Content) / 2; node.Kind == yaml.MappingNode {
		if keys > c.largest {
			c.largest, c.line = keys, node.Line
		}
		n = min(keys, keysMax) * min(keys, keysMax)
	}
	for _, child := range node.Content {
		n = min(n+c.pairs(child), pairsMax+1)
	}
	if node.Anchor != "" {
		c.anchors[node] = n
	}
	return n
}
