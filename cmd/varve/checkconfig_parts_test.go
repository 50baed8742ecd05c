package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckConfigFailsForAnIgnoredPartAndAMissingTemplate(t *testing.T) {
	const rule = "kind: PrometheusRule\nspec: {groups: []}\n"
	for _, c := range []struct{ main, other, want string }{
		{"rule_files: [OTHER]", rule + rule, `the key "kind" is repeated`},
		{"scrape_configs: [{job_name: a, file_sd_configs: [{files: [OTHER]}]}]", "- targets: [a:1]\n---\n- targets: [b:1]", "a second YAML document"},
		{"alertmanager.config.file: OTHER", "templates: [team.tmpl]\nroute: {receiver: a}\nreceivers: [{name: a}]", "team.tmpl"},
	} {
		dir := t.TempDir()
		main, other := filepath.Join(dir, "main.yml"), filepath.Join(dir, "other.yml")
		for path, text := range map[string]string{main: strings.ReplaceAll(c.main, "OTHER", other), other: c.other} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var out bytes.Buffer
		p := program{stdout: &out, readFile: os.ReadFile}
		if err := p.checkConfigs([]string{main}, nil); err == nil || !strings.Contains(fmt.Sprint(&out, err), c.want) {
			t.Errorf("%s: %v\n%s", c.main, err, &out)
		}
	}
}
