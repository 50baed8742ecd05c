package dashboardfile

import (
	"fmt"
	"strings"
	"testing"
)

const (
	yamlMap = "kind: ConfigMap\nmetadata: {name: m}\ndata:\n  a.json: |-\n    {\"rows\":1}\n  settings.json: '{}'\n"
	jsonMap = `{"kind":"ConfigMap","metadata":{"name":"m"},"data":{"a.json":"{\"rows\":1}"}}`
	entry   = `m/a.json={"rows":1};`
)

var splitCases = [][2]string{
	{yamlMap, entry},
	{"# Source\n---\n" + yamlMap + "---\n---\nkind: Secret\n---\n" + yamlMap, entry + entry},
	{"items:\n- " + strings.ReplaceAll(yamlMap, "\n", "\n  ") + "\nkind: ConfigMapList", entry},
	{jsonMap + "\n" + jsonMap, entry + entry},
	{`{"kind":"List","items":[` + jsonMap + `]}`, entry},
	{"kind: ConfigMap\nbinaryData: {a.json.gz: e30=, logo.png: x}", "/a.json.gz={};"},
	{"kind: GrafanaDashboard\nspec: {json: '{}'}", "={};"},
	{"kind: Dashboard\na: &a {0: ~, y: 1}\nb: {y: true, <<: *a}", `={"a":{"0":null,"y":1},"b":{"0":null,"y":true},"kind":"Dashboard"};`},
	{"apiVersion: 1\nproviders: []", ErrNone.Error()},
	{yamlMap + yamlMap, `line 7: the key "kind" appears twice: put a line --- between resources`},
	{"{{- if .Values.on }}\n" + yamlMap, "the file is a template of Helm: import the output of helm template"},
	{"kind: &a [*a, *a]", "the YAML is nested too deeply, or its aliases repeat too much"},
}

func TestSplit(t *testing.T) {
	for _, c := range splitCases {
		all, err := Split([]byte(c[0]))
		got := ""
		for _, e := range all {
			got += fmt.Sprintf("%s=%s;", e.Name, e.Content)
		}
		if err != nil {
			got = err.Error()
		}
		if got != c[1] || !IsManifest([]byte(c[0])) {
			t.Errorf("%s\ngot %s, want %s", c[0], got, c[1])
		}
	}
}

func FuzzSplit(f *testing.F) {
	for _, c := range splitCases {
		f.Add([]byte(c[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if all, err := Split(text); err == nil && len(all) == 0 {
			t.Error("neither a dashboard nor an error")
		}
	})
}
