package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestImportGrafana(t *testing.T) {
	const shop = `{"title":"Shop","uid":"shop","panels":[{"type":"graph","targets":[{"expr":"orders"}]},{"type":"logs","title":"Log\u001b"}]}`
	address := serveVarve(t)
	foreign := httptest.NewServer(http.NotFoundHandler())
	defer foreign.Close()
	configMap := func(title string) string {
		return "\n- metadata: {name: " + title + "}\n  data:\n    a.json: |-\n      " + strings.Replace(shop, "Shop", title, 1)
	}
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"a.json": {Data: []byte("{\n,")}, "b/shop.JSON": {Data: []byte(shop)}, "c.json": {Data: []byte(strings.Replace(shop, "orders", "sales", 1))},
		"other.txt": {Data: []byte(strings.Replace(strings.Replace(shop, "orders", "up", 1), "shop", "other", 1))}, ".git/d.json": {}, "e/README": {},
		"k/service.yaml": {Data: []byte("kind: Service")}, "k/values.yml": {Data: []byte("a: 1")},
		"store.txt":  {Data: []byte(strings.Replace(shop, "Shop", "Store", 1))},
		"k/all.yaml": {Data: []byte("kind: ConfigMapList\nitems:" + configMap("Pods") + configMap("Nodes"))},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		want []string
	}{
		{nil, 2, []string{"needs a file"}},
		{[]string{dir, "--name=x"}, 2, []string{"there are 3"}},
		{[]string{dir, "--dry-run"}, 1, []string{`"Shop" would be created`, "1 of 3 would be imported"}},
		{[]string{dir}, 1, []string{"line 2", `"Shop" created`, "1 of 2 keep", `left out    panel "Log"`, `title "Shop" too`, "2 of 3 dashboards"}},
		{[]string{dir + "/b"}, 0, []string{`"Shop" unchanged`}},
		{[]string{dir + "/absent", dir + "/e", dir + "/c.json", "--json"}, 1, []string{"no .json file", `"updated"`}},
		{[]string{dir + "/store.txt", "--dry-run"}, 0, []string{`"Store" would be updated, and renamed from "Shop"`}},
		{[]string{dir + "/store.txt"}, 0, []string{`"Store" updated, and renamed from "Shop"`}},
		{[]string{dir + "/b"}, 0, []string{`"Shop" updated, and renamed from "Store"`}},
		{[]string{dir + "/other.txt"}, 1, []string{"another dashboard", "--overwrite"}},
		{[]string{dir + "/other.txt", "--name=A & B"}, 0, []string{`"A & B" created`}},
		{[]string{dir + "/other.txt", "--overwrite"}, 0, []string{`"Shop" replaced`}},
		// These two dashboards have one uid.
		{[]string{dir + "/k/all.yaml"}, 0, []string{"all.yaml: Pods/a.json", `"Pods" created`, `"Nodes" created`}},
		{[]string{dir + "/k"}, 0, []string{
			`"Pods" unchanged`, `"Nodes" unchanged`,
			"Total\n  dashboards  2 of 2 imported\n  panels      2 of 4 keep their meaning, 0 changed, 2 left out\n",
		}},
		{[]string{dir + "/k/service.yaml"}, 1, []string{"no ConfigMap"}},
		{[]string{dir, "--url=" + foreign.URL}, 1, []string{"stopped at", "404"}},
	} {
		code, out, said := ask(t, append([]string{"import", "grafana", "--url=" + address}, c.args...)...)
		for _, want := range c.want {
			if code != c.code || !strings.Contains(out+said, want) {
				t.Errorf("%q: exit code %d, want %d and %q:\n%s%s", c.args, code, c.code, want, out, said)
			}
		}
	}
}
