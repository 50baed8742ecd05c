package gap

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestEachCauseHasARow(t *testing.T) {
	files, _ := filepath.Glob("*.go") // The pattern is valid.
	constant, declared := regexp.MustCompile(`\sCause = "([a-z-]+)"`), 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range constant.FindAllSubmatch(source, -1) {
			declared++
			if _, known := causes[Cause(match[1])]; !known {
				t.Errorf("the cause %s has no row", match[1])
			}
		}
	}
	if declared != len(causes) {
		t.Errorf("%d causes have %d rows", declared, len(causes))
	}
}

func TestCausesAreDocumented(t *testing.T) {
	manual, err := os.ReadFile("../docs/reference/BEHAVIOUR.md")
	if err != nil {
		t.Fatal(err)
	}
	delays := []string{NoDelay: "no", WarmUp: "the warm-up", WhileFilling: "up to an hour"}
	keeps := []string{KeepNone: "nothing", KeepAll: "any series", KeepSilent: "silent series", KeepUnseen: "unseen series"}
	recordings := []string{
		Record: "records", Wait: "waits", Follow: "waits for the rules that it reads",
		WaitUnlessAlerted: "waits, unless an alert reads it", FailUnlessAlerted: "fails, unless an alert reads it",
	}
	for cause, p := range causes {
		keep := keeps[p.Keep]
		if p.KeepPending {
			keep += ", also if pending"
		}
		cells := fmt.Sprintf("| %s | %s | %s |", delays[p.Delay], keep, recordings[p.Recordings])
		if !regexp.MustCompile("`" + string(cause) + "`[^|]*" + regexp.QuoteMeta(cells)).Match(manual) {
			t.Errorf("BEHAVIOUR.md lacks the row | `%s` %s", cause, cells)
		}
	}
}
