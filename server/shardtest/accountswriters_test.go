package shardtest

import (
	"os"
	"slices"
	"strings"
	"testing"
)

const writersFile = "../testdata/writers.txt"

// writer is a command or a route, with the move that draws it or else a reason.
type writer struct{ name, move, reason string }

func readWriters(t *testing.T) (all []writer) {
	text, err := os.ReadFile(writersFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, " | ")
		if reason, excused := strings.CutPrefix(rest, "not drawn: "); excused {
			all = append(all, writer{name: name, reason: reason})
		} else {
			all = append(all, writer{name: name, move: rest})
		}
	}
	return all
}

// TestEachRouteIsAccountedFor has a sibling in cmd/varve for the commands. The tests of server keep routes.txt equal to a node's routes.
func TestEachRouteIsAccountedFor(t *testing.T) {
	routes, err := os.ReadFile("../testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	var unlisted []string
	for line := range strings.Lines(string(routes)) {
		fields := strings.Fields(line)
		if path, methods, right := fields[0], fields[1], fields[3]; right == "write" || right == "admin" && methods != "GET" {
			unlisted = append(unlisted, path+" "+methods)
		}
	}
	for _, w := range readWriters(t) {
		before := len(unlisted)
		prefix, isPattern := strings.CutSuffix(w.name, "*")
		unlisted = slices.DeleteFunc(unlisted, func(route string) bool { return route == w.name || isPattern && strings.HasPrefix(route, prefix) })
		if len(unlisted) == before && !strings.HasPrefix(w.name, "varve ") {
			t.Errorf("%s has a line for %q, which is no route that changes anything", writersFile, w.name)
		}
		kind, name, _ := strings.Cut(w.move, ": ")
		if w.reason == "" && !slices.ContainsFunc(allMoves()[kind], func(m storyMove) bool { return m.name == name && m.weight > 0 }) {
			t.Errorf("%s gives %q the move %q, which TestAccounts does not draw", writersFile, w.name, w.move)
		}
	}
	for _, route := range unlisted {
		t.Errorf("%s lacks %q: name the step of TestAccounts that calls it, or say why none does", writersFile, route)
	}
}

// TestEachDeletingSettingIsAccountedFor has a sibling in server/config, which keeps the list complete.
// A step fails unless it really changes its setting.
func TestEachDeletingSettingIsAccountedFor(t *testing.T) {
	const file = "../testdata/settings.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "# Can delete or hide stored samples\n")
	deleting, _, _ := strings.Cut(rest, "#")
	var toured, changed []string
	for _, tour := range settingsTours {
		toured = append(toured, tour.steps...)
	}
	for _, m := range settingsSteps {
		if m.weight == 0 || !slices.Contains(toured, m.name) {
			t.Errorf("the step %q needs a weight, and a place in settingsTours", m.name)
		}
		if setting, changes := strings.CutPrefix(m.name, "change "); changes {
			changed = append(changed, setting)
		}
	}
	slices.Sort(changed)
	if listed := slices.Sorted(strings.FieldsSeq(deleting)); !slices.Equal(listed, changed) {
		t.Errorf("%s says that these settings can delete or hide samples:\n%s\nTestAccounts changes these:\n%s", file, listed, changed)
	}
}

// checkUsed fails unless a move has really run the commands and called the routes that the list gives it.
func (w *livedIn) checkUsed(move string) {
	for _, one := range w.writers {
		name, _, _ := strings.Cut(one.name, ",") // One method is enough.
		if one.move == move && !slices.ContainsFunc(w.used, func(used string) bool { return strings.HasPrefix(used+" ", name+" ") }) {
			w.t.Fatalf("%s gives %q the move %q, which has used only %q", writersFile, one.name, move, w.used)
		}
	}
}
