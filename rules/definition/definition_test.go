package definition

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

const sample = `groups:
- name: größe
  rules:
  - alert: Full
    expr: |
      early + late
        > elsewhere
    labels: {size: '{{ $value }}'}
  - {record: late, expr: up}
  - {record: late, expr: down}
- name: other
  rules: [{record: elsewhere, expr: up}]
`

func TestFilesAsEditorsSaveThem(t *testing.T) {
	want := Parser{}.File("f", []byte(sample))
	windows := strings.ReplaceAll(sample, "\n", "\r\n")
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)
	if err != nil || len(want.Groups) != 2 {
		t.Fatal(err, want.Errors)
	}
	for _, text := range []string{windows, wide, "\ufeff" + sample, strings.ReplaceAll(sample, "\n", "\r"), "---\n" + sample + "---\n"} {
		if got := (Parser{}).File("f", []byte(text)); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v", text, got)
		}
	}
}

func TestCheckFiles(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, "a.yml")
	if err := errors.Join(os.WriteFile(path, []byte(sample+"---\n"+sample), 0o600), os.Mkdir(filepath.Join(folder, "..data"), 0o700)); err != nil {
		t.Fatal(err)
	}
	reports := Parser{}.CheckFiles([]string{filepath.Join(folder, "*"), path, filepath.Join(folder, "*.none"), filepath.Join(folder, "absent.yml")})
	want := []string{`label "size"`, `group "other" records elsewhere`, "a later rule records late", "same name and labels"}
	if len(reports) != 2 || reports[0].Rules != 4 || len(reports[0].Warnings) != len(want) || !errors.Is(reports[1].Errors[0], os.ErrNotExist) {
		t.Fatalf("%+v", reports)
	}
	if errs := reports[0].Errors; len(errs) != 1 || !strings.Contains(errs[0].Error(), "a second YAML document") {
		t.Errorf("the errors are %v", errs)
	}
	for i, warning := range reports[0].Warnings {
		if !strings.Contains(warning, want[i]) {
			t.Errorf("got %q, want %q", warning, want[i])
		}
	}
}

func TestRefusedGroups(t *testing.T) {
	for text, want := range map[string]string{
		"": "empty", sample: "one group at a time", "name: a\n---\nname: b": "one group at a time", "{name: a, intervall: 1m}": "intervall",
		"{name: a, source_tenants: [b]}": "source_tenants", "{rules: []}": "must not be empty",
		"{name: a, rules: [{alert: A, expr: up, labels: {a: '{{'}}]}":                       `rule 1, "A": label "a"`,
		"{name: a, rules: [&r {record: " + strings.Repeat("r", 1<<19) + ", expr: up}, *r]}": "aliases expanded",
	} {
		if _, err := (Parser{}).Group("n", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80q: got %v, want %q", text, err, want)
		}
	}
}

// FuzzGroup wants the rules that are evaluated to be those that were sent.
func FuzzGroup(f *testing.F) {
	f.Add(`{name: "on", evaluation_delay: 1m, rules: [{alert: "1e3", expr: "\n  up\n> 1\n", annotations: {a: " x\n\ty"}}]}`)
	f.Add(sample)
	f.Add("groups: [null, {name: a, rules: [null]}]")
	f.Fuzz(func(t *testing.T, text string) {
		Parser{}.File("f", []byte(text))
		g, err := Parser{}.Group("n", []byte(text))
		if err != nil {
			return
		}
		if sent, err := Decode([]byte(text)); err != nil || fmt.Sprint(sent.RuleGroup) != fmt.Sprint(g.RuleGroup) {
			t.Errorf("sent %v (%v), got %v", sent, err, g.RuleGroup)
		}
	})
}

func TestAnUnknownFieldNamesNoGoType(t *testing.T) {
	_, err := Decode([]byte("{name: g, aligned: true}"))
	if err == nil || !strings.HasSuffix(err.Error(), "field aligned not found") {
		t.Error(err)
	}
}
