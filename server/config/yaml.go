package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// located is a text with the place in a file where it stands.
type located struct {
	text  string
	where string // file:line
}

// parseYAML flattens a file's nested mappings into settings by their dotted
// names. A dotted key is the same as nesting.
func parseYAML(path string, content []byte) (map[string]located, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(content, &document); err != nil {
		return nil, fmt.Errorf("%s: %s", path, strings.TrimPrefix(err.Error(), "yaml: "))
	}
	w := yamlWalk{path: path, got: map[string]located{}, names: map[string]bool{}}
	var known Config
	for _, s := range known.settings() {
		w.names[s.Name] = true
		w.ordered = append(w.ordered, s.Name)
		if _, several := s.value.(*Names); several {
			w.sets = append(w.sets, s.Name)
		}
		if _, mapped := s.value.(*Residency); mapped {
			w.tables = append(w.tables, s.Name)
		}
	}
	for _, l := range known.listed() {
		w.lists = append(w.lists, l.keys()...)
	}
	if len(document.Content) > 0 {
		w.mapping("", document.Content[0])
	}
	return w.got, errors.Join(w.errs...)
}

// blank reports whether a file says nothing: it is empty, or has only comments.
func blank(content []byte) bool {
	var document yaml.Node
	if yaml.Unmarshal(content, &document) != nil {
		return false // parseYAML says what is wrong
	}
	return len(document.Content) == 0 || document.Content[0].Tag == "!!null"
}

type yamlWalk struct {
	path    string
	got     map[string]located
	names   map[string]bool
	ordered []string
	lists   []string // keys of listed sections, which read them
	sets    []string // settings that may be written as a list
	tables  []string // settings that may be written as a mapping of lists
	errs    []error

	listsSeen []string
}

func (w *yamlWalk) fail(n *yaml.Node, format string, args ...any) {
	w.errs = append(w.errs, fmt.Errorf("%s:%d: %s", w.path, n.Line, fmt.Sprintf(format, args...)))
}

func (w *yamlWalk) mapping(prefix string, n *yaml.Node) {
	if n.Kind == yaml.AliasNode {
		w.fail(n, "aliases are not supported")
		return
	}
	if n.Kind != yaml.MappingNode {
		if n.Tag == "!!null" {
			return // an empty file or section
		}
		w.fail(n, "%s must be a mapping of settings", sectionText(prefix))
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, val := n.Content[i], n.Content[i+1]
		name := key.Value
		if prefix != "" {
			name = prefix + "." + key.Value
		}
		switch {
		case w.names[name]:
			w.setting(name, key, val)
		case w.isSection(name):
			w.mapping(name, val)
		case slices.Contains(w.listsSeen, name): // once nested, and once with a dot
			w.fail(key, "%q is set twice", name)
		case slices.Contains(w.lists, name):
			w.listsSeen = append(w.listsSeen, name)
		case name == FileSetting:
			w.fail(key, "%s cannot be set in the file itself", FileSetting)
		default:
			w.fail(key, "unknown setting %q%s", name, Suggest(name, w.ordered))
		}
	}
}

func (w *yamlWalk) setting(name string, key, val *yaml.Node) {
	if before, twice := w.got[name]; twice {
		w.fail(key, "setting %q is set twice, first at %s", name, before.where)
		return
	}
	var items []string
	if val.Kind == yaml.SequenceNode && slices.Contains(w.sets, name) && val.Decode(&items) == nil {
		val = &yaml.Node{Kind: yaml.ScalarNode, Value: strings.Join(items, ","), Line: val.Line}
	}
	if val.Kind == yaml.MappingNode && slices.Contains(w.tables, name) {
		val = &yaml.Node{Kind: yaml.ScalarNode, Value: tableText(val), Line: val.Line}
	}
	if val.Kind != yaml.ScalarNode || val.Tag == "!!null" {
		w.fail(val, "setting %q must have one value", name)
		return
	}
	w.got[name] = located{val.Value, fmt.Sprintf("%s:%d", w.path, val.Line)}
}

// tableText returns a mapping of lists as lines such as "a: b,c".
func tableText(table *yaml.Node) (text string) {
	for pair := range slices.Chunk(table.Content, 2) {
		var items []string
		if pair[1].Decode(&items) != nil {
			items = []string{pair[1].Value}
		}
		text += pair[0].Value + ": " + strings.Join(items, ",") + "\n"
	}
	return text
}

func (w *yamlWalk) isSection(name string) bool {
	for known := range w.names {
		if strings.HasPrefix(known, name+".") {
			return true
		}
	}
	return false
}

func sectionText(prefix string) string {
	if prefix == "" {
		return "the file"
	}
	return fmt.Sprintf("section %q", prefix)
}
