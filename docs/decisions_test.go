package docs

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the index of the decision records and the table of alerts anew")

const (
	indexPath = "internals/adr/README.md"
	indexHead = "# Decision records\n\n" +
		"Each record explains one choice that is hard to undo. `go test ./docs -rewrite` generates this index from their titles and status lines.\n\n" +
		"| Record | Title | Status |\n|---|---|---|\n"
)

var (
	titleLine  = regexp.MustCompile(`^# (\d{4}): (.+)`)
	statusLine = regexp.MustCompile(`(?m)^\*\*Status\.\*\* (.+)`)
)

func TestDecisionsAreIndexed(t *testing.T) {
	paths, err := filepath.Glob("internals/adr/[0-9]*.md")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no records: %v", err)
	}
	want, previous := []byte(indexHead), ""
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(path)
		number := name[:4]
		title := titleLine.FindStringSubmatch(string(text))
		if title == nil || title[1] != number {
			t.Fatalf("%s does not begin with %q", name, "# "+number+": ")
		}
		if number == previous {
			t.Errorf("two records have the number %s", number)
		}
		previous = number
		status := "In force."
		if line := statusLine.FindStringSubmatch(string(text)); line != nil {
			status = line[1]
		}
		want = fmt.Appendf(want, "| [%s](%s) | %s | %s |\n", number, name, title[2], status)
	}
	if *rewrite {
		if err := os.WriteFile(indexPath, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(indexPath); err != nil || string(got) != string(want) {
		t.Errorf("%s is outdated (%v): run go test ./docs -rewrite", indexPath, err)
	}
}
