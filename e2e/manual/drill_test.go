package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// drill carries out a procedure of the manual on an installation that needs it.
// testdata/README.md describes the files.
type drill struct {
	file    string
	name    string
	heading string
	needs   []string // programs that a machine may lack
	steps   []step
}

var (
	drillTitle  = regexp.MustCompile(`^== ([\w-]+): (.+)$`)
	quotation   = regexp.MustCompile("`[^`]+`")
	placeholder = regexp.MustCompile(`\$?\b(COLLECTION|DESTINATION|END|FILE|FROM|ID|KEYSPACE|METRIC|NAME|NEW|NODE|OLD|START|TO)\b`)
	// local turns the folders and hosts of a package into those of testdata/nodes.sh.
	local = strings.NewReplacer(
		"/var/lib/varve-backups", "backups", "/var/lib/varve", "${node}", "/etc/varve/varve.yml", "${node}.yml",
		"varve.yml", "${node}.yml", "//n1:", "//127.0.0.1:", "//n7:", "//127.0.0.3:", "=old:", "=127.0.0.2:",
	)
)

// drills returns all drills, and fails the test if a page lacks what its drills quote.
func drills(t *testing.T) []drill {
	t.Helper()
	files, err := filepath.Glob("testdata/*/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	var all []drill
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		page, err := os.ReadFile(strings.NewReplacer("testdata", root+"/docs", ".txt", ".md").Replace(file))
		if err != nil {
			t.Fatal(err)
		}
		more, err := parseDrills(file, string(text), string(page))
		if err != nil {
			t.Error(err)
		}
		all = append(all, more...)
	}
	return all
}

func parseDrills(file, text, page string) ([]drill, error) {
	var all []drill
	for i, line := range strings.Split(text, "\n") {
		verb, command, _ := strings.Cut(line, " ")
		title := drillTitle.FindStringSubmatch(line)
		repeats := verb == "once" || verb == "wait" || verb == "check"
		switch {
		case line == "" || verb == "#":
		case title != nil && strings.Contains(page, "# "+title[2]+"\n"):
			all = append(all, drill{file: file, name: title[1], heading: title[2]})
		case len(all) > 0 && verb == "needs":
			all[len(all)-1].needs = strings.Fields(command)
		case len(all) > 0 && (repeats || verb == "given" || verb == "do"):
			for _, quoted := range quotation.FindAllString(command, -1) {
				words := strings.Trim(quoted, "`")
				if !strings.Contains(page, quoted) && !strings.Contains(page, words+"\n") {
					return nil, fmt.Errorf("%s:%d: the page lacks the command %s", file, i+1, quoted)
				}
				command = strings.Replace(command, quoted, local.Replace(placeholder.ReplaceAllString(words, "$$$1")), 1)
			}
			last := &all[len(all)-1]
			last.steps = append(last.steps, step{line: i + 1, text: command, repeats: repeats})
		default:
			return nil, fmt.Errorf("%s:%d: %q is neither a step nor a heading of the page", file, i+1, line)
		}
	}
	return all, nil
}

func TestDrillsQuoteTheirPages(t *testing.T) {
	for _, d := range drills(t) {
		if len(d.steps) == 0 {
			t.Errorf("%s: the drill %s has no steps", d.file, d.name)
		}
	}
	for _, bad := range []string{"== a: Other", "== a: Job\ndo `varve gaps`", "== a: Job\ntry a", "do a"} {
		if _, err := parseDrills("", bad, "# Job\nRun `varve gaps forget`.\n"); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
