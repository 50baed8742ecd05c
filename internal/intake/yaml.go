package intake

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// IgnoredError is a part of a YAML text that a reader of one document leaves out.
type IgnoredError struct {
	Line   int
	Reason string
}

// Error names the line.
func (e *IgnoredError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// IgnoredYAML returns an *IgnoredError for a repeated key, or for a further document with content. Files that were
// joined from parts have both. A syntax error in the first document is left to the reader.
func IgnoredYAML(text []byte) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var first yaml.Node
	if decoder.Decode(&first) != nil {
		return nil
	}
	if err := RepeatedKey(&first); err != nil {
		return err
	}
	return furtherDocument(text, decoder)
}

// SecondDocument is IgnoredYAML for a reader that handles repeated keys itself.
func SecondDocument(text []byte) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if decoder.Decode(new(yaml.Node)) != nil {
		return nil
	}
	return furtherDocument(text, decoder)
}

// furtherDocument looks at what a decoder has left of its text.
func furtherDocument(text []byte, decoder *yaml.Decoder) error {
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			line, cause, _ := YAMLSyntax(text, err)
			return &IgnoredError{line, "the text after the first YAML document is not read (" + cause + "): " +
				"move it into the first document, or remove it"}
		case !emptyDocument(&document):
			return &IgnoredError{document.Line, "a second YAML document begins here, and only the first is read: " +
				"move its content into the first, and remove the ---"}
		}
	}
}

// emptyDocument reports whether a document has only comments, null, {} or [].
func emptyDocument(document *yaml.Node) bool {
	if len(document.Content) == 0 {
		return true
	}
	root := document.Content[0]
	return root.Tag == "!!null" || root.Kind != yaml.ScalarNode && len(root.Content) == 0
}

// RepeatedKey returns an *IgnoredError for the first key that a mapping in or below node has twice. The YAML package
// does not check a Node.
func RepeatedKey(node *yaml.Node) error {
	if node.Kind == yaml.MappingNode {
		lines := make(map[string]int, len(node.Content)/2)
		for i := 0; i < len(node.Content); i += 2 {
			key := node.Content[i]
			// Each of several merge keys (<<) adds its mapping, so none is lost.
			if key.Kind != yaml.ScalarNode || key.Tag == "!!merge" {
				continue
			}
			if first, repeated := lines[key.Value]; repeated {
				text := fmt.Sprintf("the key %q is repeated from line %d, and only one of them is read", key.Value, first)
				return &IgnoredError{key.Line, text}
			}
			lines[key.Value] = key.Line
		}
	}
	for _, child := range node.Content {
		if err := RepeatedKey(child); err != nil {
			return err
		}
	}
	return nil
}

var syntaxLine = regexp.MustCompile(`^line (\d+): `)

// YAMLSyntax splits a syntax error of the YAML package into line and text. The package names the
// line or its neighbour, and not always the cause; explained says that the text now has it.
func YAMLSyntax(content []byte, err error) (line int, text string, explained bool) {
	line, text = 1, strings.TrimPrefix(err.Error(), "yaml: ") // it leaves line 1 out
	if m := syntaxLine.FindStringSubmatch(text); m != nil {
		line, _ = strconv.Atoi(m[1]) // digits
		text = strings.TrimPrefix(text, m[0])
	}
	lines := bytes.Split(content, []byte("\n"))
	for at := max(line-1, 1); at <= min(line+1, len(lines)); at++ {
		if hint := oddity(lines[at-1]); hint != "" {
			return at, fmt.Sprintf("%s (%s)", hint, text), true
		}
	}
	return line, text, false
}

// ExplainYAML adds to an error of the YAML package its cause, if an editor would not show that.
func ExplainYAML(content []byte, err error) error {
	if err == nil {
		return nil
	}
	if line, text, explained := YAMLSyntax(content, err); explained {
		return fmt.Errorf("line %d: %s", line, text)
	}
	return err
}

// oddity says what of a line looks right and is not.
func oddity(line []byte) string {
	indent := line[:len(line)-len(bytes.TrimLeft(line, " \t\u00a0"))]
	switch {
	case bytes.HasPrefix(line, []byte("```")):
		return "the line is a Markdown code fence: remove it"
	case bytes.ContainsRune(indent, '\t'):
		return "the line is indented with a tab: use spaces"
	case bytes.ContainsRune(line, '\u00a0'):
		return "the line has a non-breaking space (U+00A0): use a space"
	case bytes.ContainsAny(line, "“”„‟‘’‚"):
		return "the line has quotation marks of a word processor: use \" or '"
	}
	return ""
}
