package definition

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/internal/intake"
)

// operatorKind is the kind of Kubernetes object in which the Prometheus Operator keeps rule groups.
const operatorKind = "PrometheusRule"

// manifest collects the rule groups of a file with Kubernetes objects.
type manifest struct {
	groups   []*yaml.Node
	names    map[string]bool // of the groups of earlier objects
	others   []string        // the kinds that were skipped
	hasRules bool
	warnings []string
}

// readManifest returns nil for a text that does not begin with a Kubernetes object.
func readManifest(text []byte) (*manifest, error) {
	if !bytes.Contains(text, []byte("kind")) {
		return nil, nil
	}
	var m *manifest
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		switch {
		case err != nil && m == nil:
			return nil, nil // The parser of plain rule files explains the error.
		case errors.Is(err, io.EOF):
			return m, m.checkKinds()
		case err != nil:
			return nil, intake.ExplainYAML(text, err)
		case len(document.Content) == 0 || isNull(document.Content[0]):
			continue
		case m == nil && !beginsManifest(document.Content[0]):
			return nil, nil
		case m == nil:
			m = &manifest{names: map[string]bool{}}
		}
		if err := m.addDocument(document.Content[0]); err != nil {
			return nil, err
		}
	}
}

func beginsManifest(root *yaml.Node) bool {
	if root.Kind == yaml.SequenceNode && len(root.Content) > 0 {
		root = root.Content[0]
	}
	return !isNull(member(root, "kind")) && isNull(member(root, "groups"))
}

// addDocument takes an object, or a list of objects as kubectl and the API server write it.
func (m *manifest) addDocument(root *yaml.Node) error {
	objects := []*yaml.Node{root}
	itemKind, isList := strings.CutSuffix(member(root, "kind").Value, "List")
	if root.Kind == yaml.SequenceNode {
		objects = root.Content
	} else if isList {
		objects = member(root, "items").Content
	}
	for _, object := range objects {
		kind := member(object, "kind").Value
		if kind == "" && isList {
			kind = itemKind
		}
		switch {
		case kind == operatorKind:
			if err := m.addRules(object); err != nil {
				return err
			}
		case kind == "":
			return fmt.Errorf("line %d: this part has no kind: put plain rule groups into another file than Kubernetes objects", object.Line)
		case !isNull(member(member(object, "spec"), "groups")):
			warning := fmt.Sprintf("line %d: the groups of a %s are ignored: change its kind to %s", object.Line, kind, operatorKind)
			m.warnings = append(m.warnings, warning)
			fallthrough
		default:
			m.others = append(m.others, kind)
		}
	}
	return nil
}

// addRules takes the groups of a PrometheusRule.
func (m *manifest) addRules(object *yaml.Node) error {
	name, spec := member(member(object, "metadata"), "name").Value, member(object, "spec")
	groups := member(spec, "groups")
	isEmpty := spec.Kind != 0 && isNull(spec) || spec.Kind == yaml.MappingNode && len(spec.Content) == 0
	isList := groups.Kind == yaml.SequenceNode || groups.Tag == "!!null"
	if !isEmpty && (!isList || len(spec.Content) > 2) {
		return fmt.Errorf("line %d: the %s %q needs a spec with the list groups, and nothing else in it", object.Line, operatorKind, name)
	}
	m.hasRules = true
	var added []string
	for _, group := range groups.Content {
		// The Operator drops this field too, since only Thanos knows it.
		if i := keyIndex(group, "partial_response_strategy"); i >= 0 {
			group.Content = slices.Delete(group.Content, i, i+2)
		}
		// The Operator writes a file for each object, so two objects may have groups of one name.
		groupName := member(group, "name")
		for groupName.Value != "" && m.names[groupName.Value] {
			groupName.Value = name + "/" + groupName.Value
		}
		added = append(added, groupName.Value)
		m.groups = append(m.groups, group)
	}
	for _, groupName := range added {
		m.names[groupName] = true
	}
	return nil
}

func (m *manifest) checkKinds() error {
	if m.hasRules || len(m.others) == 0 {
		return nil
	}
	slices.Sort(m.others)
	return fmt.Errorf("the file has no %s, only the kinds %s", operatorKind, strings.Join(slices.Compact(m.others), ", "))
}

// ruleFile writes the groups as a plain rule file. Each value stays in its line, so errors point into the user's file.
func (m *manifest) ruleFile() []byte {
	w := flowWriter{line: 1, anchors: map[*yaml.Node]int{}}
	w.text.WriteString("{groups: ")
	w.write(&yaml.Node{Kind: yaml.SequenceNode, Content: m.groups})
	w.text.WriteString("}")
	return w.text.Bytes()
}

// flowWriter writes YAML with brackets, in which indentation has no meaning.
type flowWriter struct {
	text            bytes.Buffer
	line, lineStart int
	anchors         map[*yaml.Node]int
}

func (w *flowWriter) write(node *yaml.Node) {
	for ; w.line < node.Line; w.line++ {
		w.text.WriteByte('\n')
		w.lineStart = w.text.Len()
	}
	if node.Line == w.line {
		w.text.WriteString(strings.Repeat(" ", max(node.Column-1-(w.text.Len()-w.lineStart), 0)))
	}
	node = resolved(node) // Its anchor may be outside of the groups.
	if number, written := w.anchors[node]; written {
		fmt.Fprintf(&w.text, "*a%d ", number)
		return
	} else if node.Anchor != "" {
		w.anchors[node] = len(w.anchors)
		fmt.Fprintf(&w.text, "&a%d ", w.anchors[node])
	}
	switch {
	case node.Kind == yaml.MappingNode:
		w.writeAll("{", node.Content, ":,", "}")
	case node.Kind == yaml.SequenceNode:
		w.writeAll("[", node.Content, ",,", "]")
	case isNull(node):
		w.text.WriteString("null")
	case node.Style == 0 && node.Tag != "!!str":
		w.text.WriteString(node.Value)
	default:
		w.text.WriteString(strconv.Quote(node.Value))
	}
}

// writeAll puts the two separators after the nodes in turn.
func (w *flowWriter) writeAll(open string, nodes []*yaml.Node, separators, end string) {
	w.text.WriteString(open)
	for i, node := range nodes {
		w.write(node)
		fmt.Fprintf(&w.text, "%c ", separators[i%2])
	}
	w.text.WriteString(end)
}

// member returns the value of a key, or an empty node.
func member(mapping *yaml.Node, key string) *yaml.Node {
	mapping = resolved(mapping)
	if i := keyIndex(mapping, key); i >= 0 {
		return resolved(mapping.Content[i+1])
	}
	return &yaml.Node{}
}

func keyIndex(mapping *yaml.Node, key string) int {
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func resolved(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

func isNull(node *yaml.Node) bool { return node.Kind == 0 || node.Tag == "!!null" }
