package config

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/internal/intake"
)

// Bounds of a file after its aliases stand for what they name.
const (
	expandedBytesMax = 16 << 20
	nestedMax        = 100
)

// readDocument returns the text of a configuration file as one document that all readers of
// its sections understand alike: however it was saved, with what its aliases name in
// their places, and with everything on the line where it stands in the file.
func readDocument(path string, content []byte) ([]byte, error) {
	content, err := intake.Whole(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for i, line := range bytes.Split(content, []byte("\n")) {
		if !utf8.Valid(line) {
			return nil, fmt.Errorf("%s:%d: the text is not in UTF-8: save it so", path, i+1)
		}
	}
	var document yaml.Node
	if err := yaml.Unmarshal(content, &document); err != nil {
		return nil, syntaxError(path, content, err)
	}
	if len(document.Content) == 0 {
		return nil, nil
	}
	return expand(path, document.Content[0])
}

// only returns a document with nothing but the given top-level keys; nil if it has none
// of them.
func only(path string, content []byte, names ...string) ([]byte, error) {
	var document yaml.Node
	if yaml.Unmarshal(content, &document) != nil || len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return nil, nil // parseYAML says what is wrong
	}
	root := document.Content[0]
	part := *root
	part.Content = nil
	for i := 0; i+1 < len(root.Content); i += 2 {
		if slices.Contains(names, root.Content[i].Value) {
			part.Content = append(part.Content, root.Content[i:i+2]...)
		}
	}
	if part.Content == nil {
		return nil, nil
	}
	return expand(path, &part)
}

// expand writes n in flow style, in which the ends of lines mean nothing.
func expand(path string, n *yaml.Node) ([]byte, error) {
	w := flowWriter{line: 1}
	if err := w.node(n, 0); err != nil {
		return nil, fmt.Errorf("%s:%d: %w", path, w.line, err)
	}
	return append(w.out.Bytes(), '\n'), nil
}

// flowWriter writes nodes; line is the one that it is on.
type flowWriter struct {
	out  bytes.Buffer
	line int
}

func (w *flowWriter) node(n *yaml.Node, depth int) error {
	if n.Kind == yaml.AliasNode {
		w.moveTo(n.Line)
		return w.node(n.Alias, depth+1)
	}
	if depth > nestedMax {
		return fmt.Errorf("it is nested more than %d deep, or an alias names what it is in", nestedMax)
	}
	if w.out.Len() > expandedBytesMax {
		return fmt.Errorf("the file has more than %d MiB with what its aliases name", expandedBytesMax>>20)
	}
	w.moveTo(n.Line)
	if n.Style&yaml.TaggedStyle != 0 {
		w.out.WriteString(n.ShortTag() + " ")
	}
	switch n.Kind {
	case yaml.MappingNode:
		return w.mapping(n, depth)
	case yaml.SequenceNode:
		w.out.WriteByte('[')
		for _, item := range n.Content {
			if err := w.node(item, depth+1); err != nil {
				return err
			}
			w.out.WriteByte(',')
		}
		w.out.WriteByte(']')
		return nil
	}
	return w.scalar(n)
}

func (w *flowWriter) mapping(n *yaml.Node, depth int) error {
	w.out.WriteByte('{')
	for i := 0; i+1 < len(n.Content); i += 2 {
		w.moveTo(n.Content[i].Line)
		w.out.WriteString("? ") // without it a key could not be long
		if err := w.node(n.Content[i], depth+1); err != nil {
			return err
		}
		w.out.WriteString(" : ")
		if err := w.node(n.Content[i+1], depth+1); err != nil {
			return err
		}
		w.out.WriteByte(',')
	}
	w.out.WriteByte('}')
	return nil
}

// moveTo begins lines until the given one; what an alias names may stand above.
func (w *flowWriter) moveTo(line int) {
	for ; w.line < line; w.line++ {
		w.out.WriteByte('\n')
	}
}

// bare matches scalars that mean the same without quotation marks: numbers, true, null.
var bare = regexp.MustCompile(`^([+-]?\.?[A-Za-z0-9_][A-Za-z0-9_.+-]*|~|<<)$`)

// typographic matches a value in the quotation marks of a word processor, which are
// ordinary letters to YAML.
var typographic = regexp.MustCompile(`(?s)^[“”„‟‘’‚«»].*[“”‟‘’«»]$`)

func (w *flowWriter) scalar(n *yaml.Node) error {
	const quoted = yaml.DoubleQuotedStyle | yaml.SingleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle
	switch unquoted := n.Style&quoted == 0; {
	case unquoted && typographic.MatchString(n.Value):
		return fmt.Errorf("%s is in quotation marks of a word processor: use \" or '", n.Value)
	case unquoted && n.Value == "" && n.Style&yaml.TaggedStyle == 0:
		w.out.WriteString("null")
	case unquoted && bare.MatchString(n.Value):
		w.out.WriteString(n.Value)
	default:
		w.out.WriteString(strconv.QuoteToASCII(n.Value)) // its escapes are YAML's
	}
	return nil
}

// syntaxError says what is wrong with a file that is no YAML.
func syntaxError(path string, content []byte, err error) error {
	line, text, explained := intake.YAMLSyntax(content, err)
	if explained {
		return fmt.Errorf("%s:%d: %s", path, line, text)
	}
	return fmt.Errorf("%s: line %d: %s", path, line, text)
}
