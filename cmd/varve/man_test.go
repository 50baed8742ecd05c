package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestManPagesHoldAllHelp(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "man1")
	if code, _, errs := call(t, nil, "man", folder); code != exitOK {
		t.Fatalf("exit %d: %s", code, errs)
	}
	walk(new(program).rootCommand(), func(cmd *cobra.Command) {
		page, err := os.ReadFile(filepath.Join(folder, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1"))
		if err != nil {
			t.Fatal(err)
		}
		wanted := strings.Split(cmd.Long, "\n")
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				wanted = append(wanted, "--"+f.Name, f.Usage)
			}
		})
		text := strings.ReplaceAll(string(page), `\&`, "")
		for _, want := range wanted {
			// Addresses become links, and roff doubles a backslash.
			if !strings.Contains(text, want) && !strings.Contains(want, "://") && !strings.ContainsAny(want, "\\`") {
				t.Errorf("the page of %s lacks %q", cmd.CommandPath(), want)
			}
		}
	})
}
