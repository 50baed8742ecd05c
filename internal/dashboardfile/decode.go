package dashboardfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/internal/intake"
)

const (
	depthMax = 200
	// Aliases may add so many values and bytes to a file.
	aliasValuesMax = 50_000
	aliasBytesMax  = 1 << 20
)

// decodeDocuments reads a stream of JSON or YAML into the types of encoding/json.
func decodeDocuments(text []byte) (all []any, err error) {
	inJSON := isJSON(text)
	decode := json.NewDecoder(bytes.NewReader(text)).Decode
	if !inJSON {
		decode = yaml.NewDecoder(bytes.NewReader(text)).Decode
	}
	var walker yamlWalker
	for {
		var document any
		var node yaml.Node
		if inJSON {
			err = decode(&document)
		} else {
			err = decode(&node)
			document = walker.value(&node, 0, false)
		}
		switch {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil && bytes.Contains(text, []byte("{{-")):
			return nil, errors.New("the file is a template of Helm: import the output of helm template")
		case err != nil:
			return nil, fmt.Errorf("the file is neither JSON nor YAML: %.300s", intake.ExplainYAML(text, err).Error())
		case walker.err != nil:
			return nil, walker.err
		}
		all = append(all, document)
	}
}

// yamlWalker replaces the decoder of the YAML package, which compares each key with all others, and keeps keys that are no strings.
type yamlWalker struct {
	aliasValues, aliasBytes int
	err                     error
}

func (w *yamlWalker) admit(n *yaml.Node, depth int, inAlias bool) bool {
	if inAlias {
		w.aliasValues++
		w.aliasBytes += len(n.Value)
	}
	if depth > depthMax || w.aliasValues > aliasValuesMax || w.aliasBytes > aliasBytesMax {
		w.err = errors.New("the YAML is nested too deeply, or its aliases repeat too much")
	}
	return w.err == nil
}

func (w *yamlWalker) value(n *yaml.Node, depth int, inAlias bool) any {
	if !w.admit(n, depth, inAlias) {
		return nil
	}
	switch n.Kind {
	case yaml.AliasNode:
		return w.value(n.Alias, depth+1, true)
	case yaml.MappingNode:
		return w.mapping(n, depth, inAlias)
	case yaml.DocumentNode, yaml.SequenceNode:
		list := []any{}
		for _, item := range n.Content {
			list = append(list, w.value(item, depth+1, inAlias))
		}
		return list
	}
	var scalar any
	if n.ShortTag() == "!!timestamp" || n.Decode(&scalar) != nil {
		return n.Value
	}
	return scalar
}

func (w *yamlWalker) mapping(n *yaml.Node, depth int, inAlias bool) map[string]any {
	own := map[string]any{}
	var merged map[string]any
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if !w.admit(key, depth, inAlias) {
			return nil
		}
		if _, twice := own[key.Value]; twice && depth == 1 { // cat joins manifests in this way, and only the last would count.
			w.err = fmt.Errorf("line %d: the key %.40q appears twice: put a line --- between resources", key.Line, key.Value)
		}
		value := w.value(n.Content[i+1], depth+1, inAlias)
		if key.ShortTag() == "!!merge" {
			merged = asObject(value)
		} else {
			own[key.Value] = value
		}
	}
	if merged == nil {
		return own
	}
	maps.Copy(merged, own)
	return merged
}
