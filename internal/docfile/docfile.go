package docfile

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Read returns the code block of a page that begins with the comment "# name". Replacements
// are pairs of an old and a new text. Each old text must occur, so that a test never keeps
// an address of the page by mistake.
func Read(t testing.TB, page, name string, replacements ...string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\n# "+name+"\n")
	block, _, found := strings.Cut(rest, "```")
	if !found {
		t.Fatalf("%s has no block %s", page, name)
	}
	for pair := range slices.Chunk(replacements, 2) {
		if !strings.Contains(block, pair[0]) {
			t.Fatalf("%s in %s lacks %q", name, page, pair[0])
		}
	}
	return strings.NewReplacer(replacements...).Replace(block)
}
