package manual

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// procedures returns, by heading, the text from each first numbered step to the next heading.
func procedures(page string) map[string]string {
	found := map[string]string{}
	var heading string
	var inBlock, inSteps bool
	for line := range strings.Lines(page) {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			inBlock = !inBlock
		case inBlock:
		case line[0] == '#':
			heading = strings.TrimSpace(strings.TrimLeft(line, "#"))
			inSteps = strings.HasPrefix(heading, "1. ")
		case strings.HasPrefix(strings.TrimPrefix(line, "**"), "1. "):
			inSteps = true
		}
		if inSteps {
			found[heading] += line
		}
	}
	return found
}

// procedureName is the same for a page and for the file of its drills.
func procedureName(file, heading string) string {
	return filepath.Base(filepath.Dir(file)) + "/" + strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)) + ": " + heading
}

func TestEachProcedureRunsOrHasAReason(t *testing.T) {
	idle := map[string]bool{}
	for _, page := range guides(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for heading, body := range procedures(string(text)) {
			if examples, _, err := parse(body); err != nil || !slices.ContainsFunc(examples, func(st step) bool { return st.file == "" }) {
				idle[procedureName(page, heading)] = true
			}
		}
	}
	for _, d := range drills(t) {
		delete(idle, procedureName(d.file, d.heading))
	}
	list, err := os.ReadFile("testdata/undrilled.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		name, _, hasReason := strings.Cut(strings.TrimSpace(line), " | ")
		if !hasReason || !idle[name] {
			t.Errorf("testdata/undrilled.txt: %q has no reason, runs by now, or is gone", name)
		}
		delete(idle, name)
	}
	for name := range idle {
		t.Errorf("%q never runs: add a drill, an example, or a reason in testdata/undrilled.txt", name)
	}
}

func TestProcedures(t *testing.T) {
	got := procedures("# A\n```text\n1. a\n```\n## B\nb\n1. b\n```sh\n# b\n```\n## C\n**1. c**\n## 1. D\n## E\ne\n")
	want := map[string]string{"B": "1. b\n```sh\n# b\n```\n", "C": "**1. c**\n", "1. D": "## 1. D\n"}
	if !maps.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
