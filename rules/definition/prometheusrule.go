package definition

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/internal/intake"
)

// This file lets rule_files name Kubernetes manifests with PrometheusRule objects of the Prometheus Operator, such as
// the output of kubectl get prometheusrules -o yaml. files.go calls readManifest for each rule file. If the file is a
// manifest, ruleFile rewrites its groups as a plain Prometheus rule file, which the usual parser then reads.

// operatorKind is the kind of Kubernetes object in which the Prometheus Operator keeps rule groups.
const operatorKind = "PrometheusRule"

// manifest collects the rule groups of a file with Kubernetes objects.
type manifest struct {
	groups   []*yaml.Node
	names    map[string]bool     // of the groups of earlier objects
	repeats  map[string]int      // how many numbers each name has got
	taken    map[*yaml.Node]bool // the groups in the file that an object has
	others   []string            // the kinds that were skipped
	hasRules bool
	warnings []string
	ignored  error // the first repeated key that may hide rules
}

// readManifest collects the rule groups from all YAML documents in text. It returns nil and no error if the text does
// not begin with a Kubernetes object, and so is a plain rule file.
func readManifest(text []byte) (*manifest, error) {
	if !bytes.Contains(text, []byte("kind")) {
		return nil, nil
	}
	// m stays nil until the first document has shown that the text is a manifest.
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
			m = &manifest{names: map[string]bool{}, repeats: map[string]int{}, taken: map[*yaml.Node]bool{}}
		}
		if err := m.addDocument(document.Content[0]); err != nil {
			return nil, err
		}
	}
}

// beginsManifest reports whether a document is a Kubernetes object, or a list that starts with one. Such an object has
// the key kind, and lacks the key groups of a plain rule file.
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
	m.noteRepeatedKey(topKeys(root), hasKind(root, "List"))
	for _, object := range objects {
		kind := member(object, "kind").Value
		// The items of a list such as PrometheusRuleList may omit their kind.
		if kind == "" && isList {
			kind = itemKind
		}
		m.noteRepeatedKey(resolved(object), kind == operatorKind || hasKind(object, operatorKind))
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
			m.others = append(m.others, kind)
		default:
			if line := nestedRules(object); line > 0 {
				warning := fmt.Sprintf("line %d: the rules inside a %s are ignored: move them into a %s of their own", line, kind, operatorKind)
				m.warnings = append(m.warnings, warning)
			}
			m.others = append(m.others, kind)
		}
	}
	return nil
}

// noteRepeatedKey looks for a repeated key in an object that may have rules. Other objects are not Varve's to judge.
func (m *manifest) noteRepeatedKey(object *yaml.Node, mayHaveRules bool) {
	if m.ignored != nil || !mayHaveRules {
		return
	}
	if err := intake.RepeatedKey(object); err != nil {
		m.ignored = fmt.Errorf("%w: if two objects were joined, put a line with --- between them", err)
	}
}

// hasKind reports whether any key kind of an object ends in suffix. Objects that were joined without --- have several.
func hasKind(object *yaml.Node, suffix string) bool {
	for i := 0; object.Kind == yaml.MappingNode && i < len(object.Content); i += 2 {
		if object.Content[i].Value == "kind" && strings.HasSuffix(object.Content[i+1].Value, suffix) {
			return true
		}
	}
	return false
}

// topKeys returns a copy of a mapping without its values.
func topKeys(mapping *yaml.Node) *yaml.Node {
	keys := &yaml.Node{Kind: yaml.MappingNode}
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		keys.Content = append(keys.Content, mapping.Content[i], &yaml.Node{})
	}
	return keys
}

// ruleText matches a rule file that is the value of a key, as in a ConfigMap.
var ruleText = regexp.MustCompile(`(?ms)^"?groups"?:.*\bexpr"?:`)

// nestedRules returns the line of the first rules somewhere inside an object, such as an OpenShift Template; 0 if it has none.
func nestedRules(node *yaml.Node) int {
	isRule := member(node, "kind").Value == operatorKind && !isNull(member(member(node, "spec"), "groups"))
	if isRule || ruleText.MatchString(node.Value) {
		return node.Line
	}
	for _, child := range node.Content {
		if line := nestedRules(child); line > 0 {
			return line
		}
	}
	return 0
}

// addRules takes the groups of a PrometheusRule.
func (m *manifest) addRules(object *yaml.Node) error {
	metadata, spec := member(object, "metadata"), member(object, "spec")
	name := member(metadata, "name").Value
	groups := member(spec, "groups")
	// The spec must be empty, or have the single key groups. Content holds keys and values in turn, so one key makes
	// two entries.
	isEmpty := spec.Kind != 0 && isNull(spec) || spec.Kind == yaml.MappingNode && len(spec.Content) == 0
	isList := groups.Kind == yaml.SequenceNode || groups.Tag == "!!null"
	if !isEmpty && (!isList || len(spec.Content) > 2) {
		return fmt.Errorf("line %d: the %s %q needs a spec with the list groups, and nothing else in it", object.Line, operatorKind, name)
	}
	m.hasRules = true
	// A name that one object repeats stays repeated, so that the parser refuses it.
	newNames := map[string]string{}
	for _, group := range groups.Content {
		given := member(group, "name").Value
		if _, again := newNames[given]; !again {
			newNames[given] = m.freeName(member(metadata, "namespace").Value, name, given)
		}
		m.groups = append(m.groups, m.renamed(group, newNames[given]))
	}
	for _, taken := range newNames {
		m.names[taken] = true
	}
	return nil
}

// freeName returns a name for a group that no earlier object has. Two objects may have groups of the same name, because
// the Operator writes a file for each object. Here all groups share one file.
func (m *manifest) freeName(namespace, object, group string) string {
	if group == "" || !m.names[group] {
		return group
	}
	name := object + "/" + group
	if m.names[name] && namespace != "" {
		name = namespace + "/" + name
	}
	free := name
	// Only objects without a namespace, or with the same one, need a number.
	for m.names[free] {
		m.repeats[name]++
		free = fmt.Sprintf("%s/%d", name, m.repeats[name]+1)
	}
	return free
}

// renamed returns a copy of a group with a name, since several objects may share the group through a YAML alias.
func (m *manifest) renamed(group *yaml.Node, name string) *yaml.Node {
	shared := resolved(group)
	if shared.Kind != yaml.MappingNode {
		return group // The parser explains the error.
	}
	// An anchor has further copies written as an alias, so a small file cannot grow into a huge one.
	for _, value := range shared.Content {
		if m.taken[shared] && len(value.Content) > 0 {
			value.Anchor = "shared"
		}
	}
	m.taken[shared] = true
	own := &yaml.Node{Kind: yaml.MappingNode, Line: group.Line, Column: group.Column, Content: slices.Clone(shared.Content)}
	// The Operator drops this field too, since only Thanos knows it.
	if i := keyIndex(own, "partial_response_strategy"); i >= 0 {
		own.Content = slices.Delete(own.Content, i, i+2)
	}
	if i := keyIndex(own, "name"); i >= 0 && name != member(own, "name").Value {
		given := own.Content[i+1]
		own.Content[i+1] = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: name, Line: given.Line, Column: given.Column}
	}
	return own
}

// checkKinds fails if the file has Kubernetes objects, but no PrometheusRule among them.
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

// flowWriter writes YAML in flow style, with braces and brackets. Indentation has no meaning in that style, so each
// value can stay at its original line. anchors numbers the YAML anchors that have been written.
type flowWriter struct {
	text            bytes.Buffer
	line, lineStart int
	anchors         map[*yaml.Node]int
}

// write pads the output up to the node's original line and column, and then writes the node with its children.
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
	// An unquoted number or boolean stays unquoted, so that it keeps its type.
	case node.Style == 0 && node.Tag != "!!str":
		w.text.WriteString(node.Value)
	default:
		w.text.WriteString(strconv.Quote(node.Value))
	}
}

// writeAll writes nodes between the brackets open and end. The two characters of separators follow the nodes in turn:
// ":," for the keys and values of a mapping, and ",," for a list.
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

// keyIndex returns the index of a key in mapping.Content, or -1. The key's value is at the next index.
func keyIndex(mapping *yaml.Node, key string) int {
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// resolved returns the node to which a YAML alias refers, or else the node itself.
func resolved(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

// isNull reports whether a value is null or missing. member returns a node of Kind 0 for a missing key.
func isNull(node *yaml.Node) bool { return node.Kind == 0 || node.Tag == "!!null" }
