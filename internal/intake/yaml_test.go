package intake

import (
	"strings"
	"testing"
)

func TestIgnoredYAML(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "",
		"# nothing\n":                         "",
		"---\na: 1\n":                         "",
		"a: 1\n---\n":                         "",
		"%YAML 1.1\n---\na: 1\n...\n":         "",
		"a: 1\n---\n# more\n---\n{}\n--- ~\n": "",
		"- a\n---\n[]\n":                      "",
		"a: |\n  ---\n  b: 1\n":               "",
		"a: {x: 1}\nb: {x: 2}\n":              "",
		"a: &a {x: 1}\nb: &b {y: 1}\nc: {<<: *a, <<: *b, x: 2}\n": "",
		"a: [\n": "",

		"---\na: 1\n---\nb: 2\n":       "line 3: a second YAML document",
		"a: 1\r\n---\r\nb: 2\r\n":      "line 2: a second YAML document",
		"a: 1\n---\n---\nb: 2\n":       "line 3: a second YAML document",
		"---\n# head\n---\nb: 2\n":     "line 3: a second YAML document",
		"a: 1\n--- {b: 2}\n":           "line 2: a second YAML document",
		"a: 1\n...\nb: 2\n":            "the text after the first YAML document is not read",
		"[a]\n[b]\n":                   "the text after the first YAML document is not read",
		"a: 1\n---\nb: [\n":            "the text after the first YAML document is not read",
		"a: 1\nb: 2\n'a': 3\n":         `line 3: the key "a" is repeated from line 1`,
		"a:\n- b: 1\n  c: 2\n  b: 3\n": `line 4: the key "b" is repeated from line 2`,
	} {
		err := IgnoredYAML([]byte(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
