package server

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

var rewrite = flag.Bool("rewrite", false, "write the generated parts of the documentation anew")

const (
	configuration = "../docs/reference/SETTINGS.md"
	monitoring    = "../docs/reference/METRICS.md"
)

// checkSection compares the part of a document between two markers with what it
// must be.
func checkSection(t *testing.T, path, name, want string) {
	t.Helper()
	begin, end := "<!-- "+name+": generated -->\n", "<!-- "+name+": end -->"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(text), begin)
	got, after, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		t.Fatalf("%s has no section %q", path, name)
	}
	if got == want {
		return
	}
	if !*rewrite {
		t.Fatalf("section %q of %s is not current: run go test ./server -rewrite", name, path)
	}
	if err := os.WriteFile(path, []byte(before+begin+want+end+after), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestSettingsAreDocumented(t *testing.T) {
	var s strings.Builder
	section := ""
	row := func(name, kind, fallback, help string, live bool) {
		if prefix, _, _ := strings.Cut(name, "."); prefix != section {
			section = prefix
			fmt.Fprintf(&s, "\n## %s\n\n| Setting | Notation | Default | Meaning |\n|---|---|---|---|\n", section)
		}
		if fallback != "" {
			fallback = "`" + fallback + "`"
		}
		if live {
			help += " *Follows a reload.*"
		}
		fmt.Fprintf(&s, "| `%s` | %s | %s | %s |\n", name, kind, fallback, strings.ReplaceAll(help, "|", `\|`))
	}
	row(config.FileSetting, "path", "", config.FileHelp+" It cannot stand in the file itself.", false)
	settings := config.Settings()
	slices.SortStableFunc(settings, func(a, b config.Setting) int {
		first, _, _ := strings.Cut(a.Name, ".")
		second, _, _ := strings.Cut(b.Name, ".")
		return cmp.Compare(first, second)
	})
	for _, setting := range settings {
		row(setting.Name, setting.Type(), setting.Default, setting.Help, setting.Live)
	}
	checkSection(t, configuration, "settings", s.String())
}

// TestRoutesAreDocumented lists every route with what openapi.yaml says of it.
//
//test:unraced
func TestRoutesAreDocumented(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnablePprof = true })
	for path, m := range routesOf(n) {
		if sorted := slices.Compact(slices.Sorted(slices.Values(m))); len(sorted) != len(m) {
			t.Errorf("%s: two routes share a method: %v", path, m)
		}
	}
	_, all := readDescription(t, openAPI)
	slices.SortFunc(all, func(a, b operation) int {
		return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.Example, b.Example), cmp.Compare(a.method, b.method))
	})
	var s strings.Builder
	s.WriteString("| Path | Methods | What | Example |\n|---|---|---|---|\n")
	for len(all) > 0 {
		o := all[0]
		same := func(other operation) bool { return other.path == o.path && other.Example == o.Example }
		var methods []string
		for len(all) > 0 && same(all[0]) {
			methods, all = append(methods, all[0].method), all[1:]
		}
		fmt.Fprintf(&s, "| `%s` | %s | %s | `%s` |\n", o.path, strings.Join(methods, ", "), o.Summary, strings.ReplaceAll(o.Example, "|", `\|`))
	}
	checkSection(t, "../docs/reference/ROUTES.md", "routes", s.String())
}
