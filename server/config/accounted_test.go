package config

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestEachSettingIsAccountedFor has a sibling in server/shardtest, which wants a step for each setting that can delete samples.
func TestEachSettingIsAccountedFor(t *testing.T) {
	const file = "../testdata/settings.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var unlisted []string
	for _, s := range Settings() {
		unlisted = append(unlisted, s.Name)
	}
	for _, section := range new(Config).listed() {
		unlisted = append(unlisted, section.keys()...)
	}
	for line := range strings.Lines(string(text)) {
		names, _, _ := strings.Cut(line, "#")
		for name := range strings.FieldsSeq(names) {
			if !slices.Contains(unlisted, name) {
				t.Errorf("%s has %q twice, or that is no setting", file, name)
			}
			unlisted = slices.DeleteFunc(unlisted, func(other string) bool { return other == name })
		}
	}
	for _, name := range unlisted {
		t.Errorf("%s lacks %q: say there whether it can delete or hide stored samples", file, name)
	}
}
