package server

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/server/config"
)

var namedSegment = regexp.MustCompile(`\{\w+\}`)

// readsBody matches the own routes whose handlers read a body. All others must refuse one.
var readsBody = regexp.MustCompile(`^((PUT|POST|PATCH) /kv/.*` +
	`|GET /kv/docs/\{collection\}(/_(find|count|distinct|aggregate|explain|export))?` +
	`|PUT /api/v1/views/\{name\}|POST /api/v1/(gaps/import|import/grafana|status/writable|admin/backup/snapshots)` +
	`|(PUT|POST) /api/v1/(query_changes|query_explain|query_why|rules/replay|admin/(archive/delete|deletions/preview|retention/dry_run|cluster/settings)))$`)

// samplePaths returns a path for each meaning of a pattern.
func samplePaths(pattern string) []string {
	path := namedSegment.ReplaceAllString(pattern, "x")
	if prefix, open := strings.CutSuffix(path, "*"); open {
		return []string{prefix + "x", prefix + "x/y"}
	}
	return []string{path}
}

// ruleFor returns the route of a request, and what it accepts.
func ruleFor(n *testNode, method, path string) (*api.Route, strict.Rule) {
	r, _, _ := n.front.Routes.Load().Find(method, path)
	if r.AcceptsBy == nil {
		return r, r.Accepts
	}
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(method)
	ctx.Request.SetRequestURI(path)
	return r, r.AcceptsBy(&ctx)
}

func TestOwnRoutesRefuseWhatTheyDoNotUnderstand(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	routes, own := routesOf(n), 0
	for _, pattern := range slices.Sorted(maps.Keys(routes)) {
		for _, method := range routes[pattern] {
			for _, path := range samplePaths(pattern) {
				r, rule := ruleFor(n, method, path)
				if r.Foreign && strings.HasPrefix(path, "/kv/") {
					t.Errorf("%s takes any parameter", pattern)
				}
				if r.Foreign || method == http.MethodOptions {
					continue
				}
				own++
				name := method + " " + path
				var ctx fasthttp.RequestCtx
				if ctx.Request.Header.SetMethod(method); !api.Changes(&ctx, r) {
					wantWarnings(t, r, method, path)
					continue
				}
				misspelt := n.do(method, path+"?limt=1", "")
				misspelt.want(t, name, 400, `unknown parameter \"limt\"`)
				misspelt.want(t, name, 400, strings.Join(rule.Names(), ", "))
				if r.Consumes {
					n.do(method, path, `{"limit":1}`).want(t, name, 400, "reads no body")
					continue
				}
				n.do(method, path, "", "Content-Range", "bytes 3-4/5").want(t, name, 400, "Content-Range")
				n.do(method, path, "", "If-Match", "").want(t, name, 400, "If-Match is empty")
				n.do(method, path, "", "If-None-Match", "").want(t, name, 400, "If-None-Match is empty")
				if method != http.MethodGet && !rule.Conditional() {
					n.do(method, path, "", "If-Match", "*").want(t, name, 400, "accepts no If-Match")
				}
				n.do(method, path+"?_id=1", "").want(t, name, 400, `unknown parameter \"_id\"`)
				if method != http.MethodGet {
					n.do(method, path, "", "If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT").want(t, name, 400, "If-Unmodified-Since")
				}
				if method != http.MethodGet && method != http.MethodDelete && !slices.Contains(rule.Names(), "ttl") {
					n.do(method, path, "", "Varve-TTL", "1s").want(t, name, 400, "single key accepts Varve-TTL")
				}
				if !readsBody.MatchString(method + " " + pattern) {
					n.do(method, path, `{"prefix":"a"}`).want(t, name, 400, "reads no body")
				}
				if a := n.do(method, path+"?_=17&stale=1m", ""); a.code == 400 && strings.Contains(a.body, "unknown parameter") {
					t.Errorf("%s: %s", name, a.body)
				}
			}
		}
	}
	if own < 80 {
		t.Errorf("only %d requests are of Varve's own", own)
	}
}

// wantWarnings checks a read without its handler, which may stream or refuse by itself.
func wantWarnings(t *testing.T, r *api.Route, method, path string) {
	t.Helper()
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(method)
	ctx.Request.SetRequestURI(path + "?limt=1")
	ctx.Request.Header.Set("If-None-Match", "")
	err := api.Understand(&ctx, r)
	warning := string(ctx.Response.Header.Peek("Varve-Warning"))
	if err != nil || !strings.Contains(warning, `unknown parameter "limt"`) || !strings.Contains(warning, "If-None-Match is empty") {
		t.Errorf("%s %s: %v, and the warning %q", method, path, err, warning)
	}
}

func TestHarmlessRequestsAreServedWithAWarning(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.do("POST", "/kv/docs/c", `{"_id":1}`).want(t, "insert", 201, "")
	n.do("PUT", "/kv/topics/t/groups/g", "").want(t, "a group", 201, "")
	const take = "/kv/topics/t/groups/g/messages"
	for _, query := range []string{"?t=1&limt=1", "?LIMIT=1", "?limti=1", "?max_limit=1", "?limit=2&limit=1"} {
		n.get(take+query).want(t, query, 400, "parameter")
	}
	const emptyTTL = `{"operations":[{"op":"put","key":"k","value":"x","ttl":""%s},{"op":"delete","key":"j","ttl":""%[1]s}]}`
	for _, c := range []struct {
		method, path, body string
		code               int
		says               string
		headers            []string
	}{
		{"PUT", "/kv/v1/s/k?ttl=", "x", 201, "empty ttl", nil},
		{"PUT", "/kv/v1/s/k", "x", 204, "empty ttl counts as none; the content type", []string{"Varve-TTL", "", "Content-Type", "a/b"}},
		{"PUT", "/kv/v1/s/k?ttl=1h&ttl=1h", "x", 204, "given twice", nil},
		{"POST", "/kv/v1/s", fmt.Sprintf(emptyTTL, ""), 200, "empty ttl", nil},
		{"POST", "/kv/txn", fmt.Sprintf(emptyTTL, `,"space":"s"`), 200, "empty ttl", nil},
		{"POST", "/kv/v1/s", `{"operations":[{"op":"delete","key":"j","content_type":"a/b"}]}`, 200, "only put has", nil},
		{"GET", "/kv/v1/s/k?t=123", "", 200, `unknown parameter "t"`, nil},
		{"GET", "/kv/v1/s/k?%0D%0A%C3%A9=1", "", 200, `unknown parameter "\r\n?"`, nil},
		{"GET", "/kv/v1/s/k", "", 200, "If-None-Match is empty", []string{"If-None-Match", ""}},
		{"GET", "/kv/v1/s/k", strings.Repeat("a", 20<<10), 200, "reads no body", nil},
		{"GET", "/kv/v1/s/k", strings.Repeat("a", 65<<10), 400, "", nil},
		{"GET", "/kv/v1/s?start=k", "", 200, `unknown parameter "start"; the parameters are prefix, after`, nil},
		{"GET", "/kv/v1/s?limit=1&limit=2", "", 200, "given twice", nil},
		{"GET", "/kv/docs/c/1", "", 200, "If-Match is empty", []string{"If-Match", ""}},
		{"GET", "/kv/docs/c/_info?t=1", "", 200, `unknown parameter "t"`, nil},
		{"GET", take + "?t=1", "", 200, `unknown parameter "t"`, nil},
		{"GET", take + "?wait=0s&wait=1s", "", 200, "given twice", nil},
		{"GET", take, "", 200, "If-None-Match is empty", []string{"If-None-Match", ""}},
		{"GET", "/api/v1/status/disk?t=1", "", 200, `unknown parameter "t"`, nil},
		{"POST", "/api/v1/query_explain", "query=up&t=1", 200, `"t"`, []string{"Content-Type", "application/x-www-form-urlencoded"}},
		{"DELETE", "/kv/v1/s/j", "", 204, "Varve-TTL", []string{"Varve-TTL", "1s"}},
		{"DELETE", "/kv/v1/s/k", "null", 204, "reads no body", nil},
	} {
		a := n.do(c.method, c.path, c.body, c.headers...)
		if warning := a.header.Get("Varve-Warning"); a.code != c.code || !strings.Contains(warning, c.says) {
			t.Errorf("%s %s: %d %.200s, with the warning %q", c.method, c.path, a.code, a.body, warning)
		}
	}
	n.get("/kv/v1/s/k").want(t, "deleted", 404, "")
}

func TestAFollowerKeepsItsWarnings(t *testing.T) {
	for _, n := range startCluster(t, func(string, *config.Config, *Options) {}).nodes {
		eventually(t, "a deletion", func() string {
			a := n.do("DELETE", "/kv/v1/s/k", "null", "Varve-TTL", "1s")
			warning := a.header.Get("Varve-Warning")
			if a.code != 204 || strings.Count(warning, "reads no body") != 1 || strings.Count(warning, "Varve-TTL") != 1 {
				return fmt.Sprint(a.code, " ", warning)
			}
			return ""
		})
	}
}

func TestOtherProductsKeepTheirRules(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnablePprof = true })
	for _, path := range []string{"/api/v1/query?query=1&dedup=true", "/graph?g0.expr=up", "/-/ready?probe=1", "/config/v1/rules?subtype=mimir"} {
		n.get(path).want(t, path, 200, "")
	}
	n.do("POST", "/write?rp=autogen&consistency=one", "cpu value=1").want(t, "line protocol", 204, "")
	const group = "{name: g, rules: [{record: r, expr: up}]}"
	n.do("POST", "/config/v1/rules/n?subtype=mimir", group, "If-None-Match", "*").want(t, "a new group", 202, "")
	n.do("DELETE", "/config/v1/rules/n/g", "", "If-Match", "").want(t, "Varve's condition on Mimir's route", 400, "If-Match is empty")
}

// TestOpenAPIHasEveryParameter compares openapi.yaml with what routes accept. An operation with
// a body may describe its parameters there.
func TestOpenAPIHasEveryParameter(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnablePprof = true })
	d, all := readDescription(t, openAPI)
	shared := d.whole["components"].(map[string]any)["parameters"].(map[string]any)
	for _, o := range all {
		r, rule := ruleFor(n, o.method, samplePaths(o.path)[0])
		if r.Foreign {
			continue
		}
		var described []string
		for _, p := range o.Parameters {
			if named, ok := shared[p.Ref[strings.LastIndexByte(p.Ref, '/')+1:]].(map[string]any); ok {
				p.Name, p.In = named["name"].(string), named["in"].(string)
			}
			described = append(described, p.Name)
			if p.In == "query" && !slices.Contains(rule.Names(), p.Name) && !strict.Exempt(p.Name) || p.Name == "If-Match" && !rule.Conditional() {
				t.Errorf("%s %s refuses %s: name it in the route's accepts", o.method, o.path, p.Name)
			}
		}
		for _, name := range rule.Names() {
			if !slices.Contains(described, name) && o.RequestBody == nil {
				t.Errorf("%s %s accepts %s: describe it in openapi.yaml", o.method, o.path, name)
			}
		}
	}
}

func TestHalfUnderstoodRequestsChangeNothing(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	n.do("PUT", "/kv/spaces/s", `{"value_max":"1GiB"}`).want(t, "declare", 201, "")
	n.do("PUT", "/kv/v1/s/k", "whole").want(t, "put", 201, "")
	n.do("POST", "/kv/docs/c", `[{"_id":1},{"_id":2}]`).want(t, "insert", 201, "")
	n.do("POST", "/kv/topics/t/messages", "kept").want(t, "publish", 201, "")
	batch := func(fields string) string {
		return `{"operations":[{"op":"put","key":"k","value":"x",` + fields + `}]}`
	}
	form := []string{"Content-Type", "application/x-www-form-urlencoded"}
	for _, c := range []struct {
		method, path, body, says string
		headers                  []string
	}{
		{"PUT", "/kv/v1/s/k", "le", "cannot be resumed", []string{"Content-Range", "bytes 3-4/5"}},
		{"PUT", "/kv/v1/s/k?TTL=1s", "x", "the parameters are ttl", nil},
		{"PUT", "/kv/v1/s/k?ttl=1s&ttl=1h", "x", "given twice", nil},
		{"PUT", "/kv/v1/s/k?ttl=1h", "x", "different times to live", []string{"Varve-TTL", "1s"}},
		{"POST", "/kv/v1/s", batch(`"if_match":"\"x\"","if_match":null`), "given twice", nil},
		{"POST", "/kv/txn", batch(`"space":"s","if_match":"\"x\"","If_Match":null`), "given twice", nil},
		{"POST", "/kv/topics/t/batch", `{"messages":[{"data":"a","data":"b"}]}`, "given twice", nil},
		{"DELETE", "/kv/spaces/s", `{"prefix":"` + strings.Repeat("a", 100) + `"}`, "reads no body", nil},
		{"DELETE", "/kv/topics/t", `{"ids":["1-0"]}`, "reads no body", nil},
		{"DELETE", "/kv/docs/c?_id=2", "", "unknown parameter", nil},
		{"DELETE", "/kv/docs/c?_type=old", "", "unknown parameter", nil},
		{"POST", "/kv/docs/c/_delete?_id.x=2", `{"filter":{}}`, "unknown parameter", nil},
		{"DELETE", "/kv/v1/s/k?ttl=1h", "", "the parameters are w", nil},
		{"POST", "/kv/v1/s", batch(`"if_match":""`), "operation 0: if_match is empty", nil},
		{"POST", "/kv/v1/s", batch(`"ttl":30`), "ttl expects a string", nil},
		{"POST", "/kv/v1/s", batch(`"ifmatch":"*"`), "operations (with op, key, key64, value", nil},
		{"POST", "/kv/v1/s", batch(`"if_match":"*"`), "give each put a ttl", []string{"Varve-TTL", "1s"}},
		{"POST", "/kv/txn", batch(`"space":"s","if_match":""`), "if_match is empty", nil},
		{"POST", "/kv/txn", `{"operations":[{"op":"get","space":"s","key":"k","if_none_match":" "}]}`, "if_none_match is empty", nil},
		{"POST", "/kv/txn", batch(`"keyspace":"s"`), "space, prefix", nil},
		{"PUT", "/kv/spaces/s", `{"wach":true}`, "watch", nil},
		{"POST", "/kv/topics/t/batch", `{"messages":[{"body":"x"}]}`, "the fields are data, data64", nil},
		{"POST", "/kv/topics/t/groups/g/ack", `{"id":"1-0"}`, "the fields are ids", nil},
		{"POST", "/kv/docs/c/_delete", `{"filtre":{}}`, "the parameters are filter", nil},
		{"POST", "/api/v1/admin/deletions/preview", "match[]=up&strat=1", "start", form},
		{"POST", "/api/v1/admin/retention/dry_run", `[{match: up, keep: 1d, tenent: a}]`, "tenent", nil},
		{"DELETE", "/api/v1/admin/cluster/nodes/n3", "keep_voters=true", "into the URL", form},
	} {
		n.do(c.method, c.path, c.body, c.headers...).want(t, c.method+" "+c.path+" "+c.body, 400, c.says)
	}
	n.get("/kv/v1/s/k").want(t, "the value", 200, "whole")
	n.get("/kv/docs/c/_count?_t=1").want(t, "the documents", 200, "2")
	n.do("GET", "/kv/docs/c/_count", `{"filter":{"_id":1}}`).want(t, "a filter in the body", 200, "1")
	n.get("/kv/topics/t/messages").want(t, "the message", 200, "kept")
	n.do("PUT", "/kv/v1/s/k?ttl=1h", "x", "Varve-TTL", "60m").want(t, "the same time twice", 204, "")
	n.do("DELETE", "/kv/v1/s/k", "{ }\n").want(t, "an empty object", 204, "")
	n.do("POST", "/api/v1/admin/tsdb/flush", "{}", form...).want(t, "a body without parameters", 204, "")
}

func TestCheckingARequestAllocatesNothing(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	r, _ := ruleFor(n, "PUT", "/kv/v1/s/k")
	n.stop() // AllocsPerRun counts the allocations of all goroutines
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod("PUT")
	ctx.Request.Header.Set("If-Match", `"1"`)
	ctx.Request.SetRequestURI("/kv/v1/s/k?ttl=1s&_=17")
	if count := testing.AllocsPerRun(1000, func() {
		if err := api.Understand(&ctx, r); err != nil {
			t.Error(err)
		}
	}); count > 0 {
		t.Errorf("%v allocations", count)
	}
}

func TestNextWorksPastedAndEncoded(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.do("PUT", "/kv/spaces/memory", `{"engine":"memory"}`).want(t, "declare", 201, "")
	names := []string{"%2F", "a b", "a&b", "a+b", "user%2F1", "user/0", "user/1", "z", "~home", "é", "ö"}
	for _, name := range names {
		for _, path := range []string{"/kv/v1/disk/", "/kv/v1/memory/", "/kv/topics/"} {
			n.do("PUT", path+url.PathEscape(name), "").want(t, path+name, 201, "")
		}
		n.do("POST", "/kv/docs/c", fmt.Sprintf(`{"_id":%q,"name":%[1]q}`, name)).want(t, name, 201, "")
	}
	for _, path := range []string{"/kv/v1/disk?limit=1&after=", "/kv/v1/memory?limit=1&after=", "/kv/topics?limit=1&after=", "/kv/docs/c?limit=1&cursor="} {
		for _, send := range []func(string) string{url.QueryEscape, func(next string) string { return next }} {
			var got []string
			for next, pages := "", 0; pages <= 2*len(names) && (pages == 0 || next != ""); pages++ {
				var page struct {
					Rows, Topics, Documents []struct{ Key, Name string }
					Next, Cursor            string
				}
				if a := n.get(path + send(next)); a.code != 200 || json.Unmarshal([]byte(a.body), &page) != nil {
					t.Fatalf("%s%s: %s", path, next, a.body)
				}
				for _, item := range slices.Concat(page.Rows, page.Topics, page.Documents) {
					got = append(got, item.Key+item.Name)
				}
				next = page.Next + page.Cursor
			}
			if slices.Sort(got); !slices.Equal(got, names) {
				t.Errorf("%s lists %q", path, got)
			}
		}
	}
	n.get("/kv/v1/disk?limit=1&after=user%2F0").want(t, "a key, or the next of an earlier release", 200, `"key":"user/1"`)
}

func TestValuesMayBeJSON(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.do("POST", "/kv/v1/s", `{"operations":[{"op":"put","key":"a","value":{"a": 1}}]}`).want(t, "batch", 200, "etag")
	n.do("POST", "/kv/txn", `{"operations":[{"op":"put","space":"s","key":"b","value":1.50,"if_match":null}]}`).want(t, "transaction", 200, "etag")
	n.do("POST", "/kv/v1/s", `{"operations":[{"op":"put","key":"c","value":null}]}`).want(t, "null", 400, "value")
	n.get("/kv/v1/s/a").want(t, "object", 200, `{"a": 1}`)
	n.get("/kv/v1/s/b").want(t, "number", 200, "1.50")
	n.do("POST", "/kv/topics/t/batch", `{"messages":[{"data":{"a":1}}]}`).want(t, "topic", 201, "ids")
	n.get("/kv/topics/t/messages").want(t, "message", 200, `"data":"{\"a\":1}"`)
}

func TestADroppedContentTypeIsTold(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.do("PUT", "/kv/spaces/declared", "").want(t, "declare", 201, "")
	n.do("PUT", "/kv/spaces/redis:1", `{"rate":1000}`).want(t, "declare", 201, "")
	for space, dropped := range map[string]bool{"declared": false, "plain": true, "redis:1": true} {
		path := "/kv/v1/" + space
		operations := `{"operations":[{"op":"put","key":"k","value":"v","content_type":"text/csv"%s}]}`
		for _, a := range []answer{
			n.do("PUT", path+"/k", "v", "Content-Type", "text/csv"),
			n.do("POST", path, fmt.Sprintf(operations, "")),
			n.do("POST", "/kv/txn", fmt.Sprintf(operations, `,"space":"`+space+`"`)),
		} {
			if told := strings.Contains(a.header.Get("Varve-Warning")+a.body, "content type is not stored"); a.code/100 != 2 || told != dropped {
				t.Errorf("%s: %+v", space, a)
			}
		}
		if kept := n.get(path+"/k").header.Get("Content-Type") == "text/csv"; kept == dropped {
			t.Errorf("%s keeps the type: %t", space, kept)
		}
		if a := n.do("PUT", path+"/k", "v", "Content-Type", "application/x-www-form-urlencoded"); a.code != 204 || a.header.Get("Varve-Warning") != "" {
			t.Errorf("%s, as curl sends it: %+v", space, a)
		}
	}
}
