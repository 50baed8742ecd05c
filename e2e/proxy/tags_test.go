//go:build e2e && linux

package proxy

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestTagsSurviveCompression(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	newShell(t, n.URL()).want(0, "", "kv declare typed watch=true")
	long := strings.Repeat("x", 900)
	group := "{name: g, rules: [{alert: A, expr: up == 7, annotations: {text: " + long + "}}]}"
	for i, url := range []string{nginx(t, nginxGzip+recipe(t, "nginx", n)), caddy(t, recipe(t, "caddyfile", n))} {
		proxy := processtest.Node{HTTP: strings.TrimPrefix(url, "http://")}
		for _, c := range []struct{ method, path, read, body string }{
			{http.MethodPut, "/kv/v1/typed/a", "", `"` + long + `"`},
			{http.MethodPut, "/kv/docs/users/a", "", `{"text":"` + long + `"}`},
			{http.MethodPut, "/api/v1/views/a", "", `{"panels":[{"title":"A","queries":["` + long + `"]}]}`},
			{http.MethodPost, "/config/v1/rules/team", "/g?format=json", group},
		} {
			n.Do(c.method, c.path, c.body, "Content-Type", "application/json") // tagOf fails unless it exists.
			tag := tagOf(t, url+c.path+c.read)
			changed := strings.Replace(c.body, "xxx", "yyy", i+1)
			if status, reply := proxy.Do(c.method, c.path, changed, "If-Match", tag); status/100 != 2 {
				t.Errorf("%s with the current tag %s: %d %s", c.path, tag, status, reply)
			}
			if status, reply := proxy.Do(c.method, c.path, c.body, "If-Match", tag); status != http.StatusPreconditionFailed {
				t.Errorf("%s with the outdated tag %s: %d %s", c.path, tag, status, reply)
			}
		}
	}
}

func tagOf(t *testing.T, url string) string {
	t.Helper()
	reply, err := (&http.Client{Timeout: time.Minute}).Get(url)
	check(t, err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	check(t, err)
	// nginx ignores no-transform. Whether Caddy obeys it depends on its version.
	mustCompress := strings.HasPrefix(reply.Header.Get("Server"), "nginx")
	if reply.StatusCode != http.StatusOK || mustCompress && !reply.Uncompressed {
		t.Fatalf("%s: got %s, compressed: %t, %s", url, reply.Status, reply.Uncompressed, text)
	}
	if control := reply.Header.Get("Cache-Control"); strings.Count(control, "no-transform") != 1 {
		t.Errorf("%s: Cache-Control is %q, so Envoy would remove the tag", url, control)
	}
	return reply.Header.Get("ETag")
}
