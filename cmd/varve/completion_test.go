package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func completionOf(t *testing.T, shell string) string {
	t.Helper()
	code, out, errs := call(t, nil, "completion", shell)
	if code != exitOK || errs != "" {
		t.Fatalf("varve completion %s: exit %d, %s", shell, code, errs)
	}
	return out
}

// complete asks the program, as a shell's script does, how the last word of line may end.
func complete(t *testing.T, line string) []string {
	t.Helper()
	words := strings.Split(line, " ")
	words[0] = cobra.ShellCompNoDescRequestCmd
	code, out, errs := call(t, nil, words...)
	offers := strings.Fields(out)
	if code != exitOK || len(offers) == 0 {
		t.Fatalf("complete %q: exit %d, %s", line, code, errs)
	}
	return offers[:len(offers)-1] // The last line is a directive for the shell.
}

func TestCompletionKnowsEverything(t *testing.T) {
	flags := 0
	walk(new(program).rootCommand(), func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		if cmd.HasParent() && !slices.Contains(complete(t, path), cmd.Name()) {
			t.Errorf("%s is not offered", path)
		}
		offers := complete(t, path+" --")
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if flags++; slices.Contains(offers, "--"+f.Name) == f.Hidden {
				t.Errorf("%s --%s: hidden is %t, offered are %q", path, f.Name, f.Hidden, offers)
			}
		})
	})
	if flags < 100 {
		t.Errorf("%d flags", flags)
	}
}

func TestCompletionOfBegunWords(t *testing.T) {
	for line, want := range map[string]string{
		"varve hea":              "health",
		"varve serve --log.l":    "--log.level",
		"varve bench ":           "ingest query",
		"varve bench query --co": "--concurrency --count",
		"varve import pro":       "prometheus-tsdb",
		"varve import c":         "csv",
		"varve import jsonl ":    "",
		"varve check --j":        "--json",
		"varve completion f":     "fish",
	} {
		if got := strings.Join(complete(t, line), " "); got != want {
			t.Errorf("%q is completed as %q, want %q", line, got, want)
		}
	}
}

func TestCompletionScriptsParse(t *testing.T) {
	for _, shell := range shells {
		script := completionOf(t, shell)
		if !strings.Contains(script, cobra.ShellCompRequestCmd) {
			t.Errorf("the script for %s does not ask the program", shell)
		}
		if _, err := exec.LookPath(shell); err != nil || shell == "powershell" {
			continue
		}
		parse := exec.CommandContext(t.Context(), shell, "-n")
		parse.Stdin = strings.NewReader(script)
		if out, err := parse.CombinedOutput(); err != nil {
			t.Errorf("%s cannot read its script: %v\n%s", shell, err, out)
		}
	}
}

func TestCompletionRefusesOtherShells(t *testing.T) {
	for _, args := range [][]string{{"completion"}, {"completion", "tcsh"}, {"completion", "bash", "zsh"}} {
		if code, _, errs := call(t, nil, args...); code != exitUsage || !strings.Contains(errs, "bash, zsh") {
			t.Errorf("varve %q: exit %d, %s", args, code, errs)
		}
	}
}
