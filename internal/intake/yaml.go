package intake

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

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
