package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNoPartOfAFileIsIgnoredInSilence(t *testing.T) {
	const routes = "route: {receiver: a}\nreceivers: [{name: a}]\n"
	for _, test := range []struct{ main, other, want string }{
		{"---\nglobal: {scrape_interval: 15s}\n---\n", "", ""},
		{"---\nglobal: {scrape_interval: 15s}\n---\nretention: {time: 2y}\n", "", "main.yml:3: a second YAML document"},
		{"---\n---\nretention: {time: 2y}\n", "", "main.yml:2: a second YAML document"},
		{"retention:\n  policies: []\n  time: 1y\n---\n{}", "", ""},
		{"tracing:\n  endpoint: a\n  endpoint: b\n", "", `main.yml:3: the key "endpoint" is repeated from line 2`},
		{"scrape_config_files: [OTHER]", "scrape_configs: []\n---\nscrape_configs: [{job_name: a}]", "other.yml:2: a second YAML document"},
		{"alertmanager.config.file: OTHER", routes + "---\ninhibit_rules: [{}]", "other.yml:3: a second YAML document"},
	} {
		dir := t.TempDir()
		main, other := filepath.Join(dir, "main.yml"), filepath.Join(dir, "other.yml")
		for path, text := range map[string]string{main: strings.ReplaceAll(test.main, "OTHER", other), other: test.other} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		from := Sources{Args: []string{"--config.file=" + main}, ReadFile: os.ReadFile}
		if _, err := Load(from); (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%q: got %v, want %q", test.main, err, test.want)
		}
		p, err := ParsePrometheus(from.Args)
		if err != nil {
			t.Fatal(err)
		}
		c, err := p.Load(from)
		listed := strings.ReplaceAll(fmt.Sprint(c.Omitted()), "ignored YAML: ", "")
		if err != nil || !c.RuleParser().WarnOfIgnored || test.want != "" && strings.Count(listed, test.want) != 1 {
			t.Errorf("%q under varve prometheus: %s, %v", test.main, listed, err)
		}
	}
}

func TestAListCannotBeSetTwice(t *testing.T) {
	_, err := parseYAML("f", []byte("retention: {policies: []}\nretention.policies: []\n"))
	if !strings.Contains(fmt.Sprint(err), `f:2: "retention.policies" is set twice`) {
		t.Error(err)
	}
}
