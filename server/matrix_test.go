package server

import (
	"encoding/base64"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
)

// allRoutes lists every route of a node.
func allRoutes(n *testNode) []*api.Route {
	return n.front.Routes.Load().Routes()
}

// openToNobody are the only routes that answer without credentials. They tell whether
// there is a server.
var openToNobody = []string{"/-/healthy", "/-/ready", "/alertmanager/-/healthy", "/alertmanager/-/ready", "/ping", "/health", "/influx/ping", "/influx/health"}

// How a request ends before its handler, by a word of the answer.
const (
	answered       = "an answer"
	deniedStranger = "credentials are"
	deniedByScope  = "this needs the scope"
	deniedByTenant = "may not name the tenant"
	deniedByNode   = "this endpoint covers the whole node"
	deniedBySite   = "pages of other sites cannot change anything here"
)

// visitor is a kind of caller, who comes with some headers.
type visitor struct {
	name    string
	headers []string
	scopes  auth.Scope // none: its credentials do not count
	tenant  string     // "": anonymous
	foreign bool       // it is bound to another tenant than it names
	site    bool       // a browser sends it for a page of another site
}

func visitors(host string) []visitor {
	bearer := func(name string, more ...string) []string {
		return append([]string{"Authorization", "Bearer " + tokenOf(name)}, more...)
	}
	basic := func(password string, more ...string) []string {
		return append([]string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("alice:"+password))}, more...)
	}
	const all = auth.Read | auth.Write | auth.Admin
	return []visitor{
		{name: "nobody"},
		{name: "a wrong token", headers: []string{"Authorization", "Bearer wrong"}},
		{name: "a wrong password", headers: basic("guess")},
		{name: "a reader", headers: bearer("read"), scopes: auth.Read},
		{name: "a writer", headers: bearer("write"), scopes: auth.Write},
		{name: "an administrator", headers: bearer("admin"), scopes: auth.Admin},
		{name: "a user", headers: basic("wonder"), scopes: all},
		{name: "a reader for a team", headers: bearer("read", front.TenantHeader, "team-a"), scopes: auth.Read, tenant: "team-a"},
		{name: "a team", headers: bearer("team"), scopes: all, tenant: "team-a"},
		{name: "a team for another", headers: bearer("team", front.TenantHeader, "team-b"), scopes: all, foreign: true},
		{name: "the user's browser", headers: basic("wonder", "Origin", "http://"+host), scopes: all},
		{name: "the user's browser for another site", headers: basic("wonder", "Origin", "http://other.example"), scopes: all, site: true},
		{name: "the same over HTTPS", headers: basic("wonder", "Sec-Fetch-Site", "cross-site"), scopes: all, site: true},
	}
}

// expected derives from what a route states how a visitor's request ends.
func (v visitor) expected(r *api.Route, method string) string {
	asks := method == fasthttp.MethodGet && !r.Consumes || r.Needs == api.Read
	switch {
	case method == fasthttp.MethodOptions || r.Needs == api.Public:
		return answered
	case v.scopes == 0:
		return deniedStranger
	case v.scopes&front.ScopeOf(r.Needs) == 0 && !r.OpenToLogins, r.Consumes && v.scopes&auth.Read == 0:
		return deniedByScope
	case v.foreign:
		return deniedByTenant
	case r.Shared && v.tenant != "":
		return deniedByNode
	case v.site && !asks:
		return deniedBySite
	}
	return answered
}

// checkRoutes has every visitor ask every route, and returns what is not as it is stated.
func checkRoutes(routes []*api.Route, host string, do func(method, path, body string, headers ...string) answer) (problems []string) {
	add := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	for _, r := range routes {
		if !slices.Contains([]api.Rights{api.Public, api.Read, api.Write, api.Admin}, r.Needs) {
			add("%v %s states no scope", r.Methods, r.Path)
			continue
		}
		if r.Needs == api.Public && !slices.Contains(openToNobody, r.Path) {
			add("%v %s is open to everybody", r.Methods, r.Path)
		}
		path := strings.NewReplacer("{name}", "job", "*", "x/y", "{", "", "}", "").Replace(r.Path)
		for _, method := range r.Methods {
			for _, v := range visitors(host) {
				want, got := v.expected(r, method), answered
				if want == answered && strings.HasPrefix(r.Path, pprofPath) {
					continue // a profile takes half a minute
				}
				a := do(method, path, "", v.headers...)
				for _, denial := range []string{deniedStranger, deniedByScope, deniedByTenant, deniedByNode, deniedBySite} {
					if (a.code == 401 || a.code == 403) && strings.Contains(a.body, denial) {
						got = denial
					}
				}
				if got != want {
					add("%s %s by %s: got %d %q, want %s", method, path, v.name, a.code, a.body, want)
				}
			}
		}
	}
	return problems
}

// TestEveryCallerOnEveryRoute holds the routes of a complete node against what they state.
//
//test:unraced
func TestEveryCallerOnEveryRoute(t *testing.T) {
	// Lifecycle and administration stay off, which is looked at behind the scope: the
	// routes do what they say.
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		c.Web.EnablePprof, c.Web.ConfigFile = true, guarded(t)
	})
	for _, p := range checkRoutes(allRoutes(n), n.Address(), n.do) {
		t.Error(p)
	}
}

// TestARouteWithoutAGuardIsFound plants routes that the test above must not let pass.
func TestARouteWithoutAGuardIsFound(t *testing.T) {
	served := func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString("secret") }
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) }, fakeParts(
		api.Route{Methods: get, Path: "/unstated", Handle: served},
		api.Route{Methods: get, Path: "/open", Handle: served, Needs: api.Public},
		api.Route{Methods: post, Path: "/weak", Handle: served, Needs: api.Read},
		api.Route{Methods: get, Path: "/take", Handle: served, Needs: api.Write},
	)).serve().awaitReady()
	for _, c := range []struct {
		stated api.Route
		want   string
	}{
		{api.Route{Methods: get, Path: "/unstated"}, "states no scope"},
		{api.Route{Methods: get, Path: "/open", Needs: api.Public}, "/open is open to everybody"},
		{api.Route{Methods: get, Path: "/open", Needs: api.Read}, `/open by nobody: got 200 "secret"`},
		{api.Route{Methods: post, Path: "/weak", Needs: api.Write}, `/weak by a reader: got 200 "secret"`},
		{api.Route{Methods: get, Path: "/take", Needs: api.Write, Consumes: true}, `/take by a writer: got 200 "secret"`},
		{api.Route{Methods: get, Path: "/take", Needs: api.Write, Consumes: true}, `/take by the same over HTTPS: got 200 "secret"`},
		{api.Route{Methods: post, Path: "/weak", Needs: api.Read, Shared: true}, `/weak by a team: got 200 "secret"`},
	} {
		if problems := strings.Join(checkRoutes([]*api.Route{&c.stated}, n.Address(), n.do), "\n"); !strings.Contains(problems, c.want) {
			t.Errorf("%s: got %q, want %q", c.stated.Path, problems, c.want)
		}
	}
	if problems := checkRoutes([]*api.Route{{Methods: post, Path: "/weak", Needs: api.Read}}, n.Address(), n.do); problems != nil {
		t.Errorf("a route that is as it states: %q", problems)
	}
}

// TestOtherSitesChangeNothing sends what browsers do, and proxies between them and the server.
func TestOtherSitesChangeNothing(t *testing.T) {
	served := func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString("served") }
	n := openNode(t, nil, fakeParts(
		api.Route{Methods: getPost, Path: "/change", Handle: served, Needs: api.Write},
		api.Route{Methods: getPost, Path: "/ask", Handle: served, Needs: api.Read},
	)).serve().awaitReady()
	own := "http://" + n.Address()
	for _, c := range []struct {
		method, path string
		headers      []string
		code         int
	}{
		{"POST", "/change", nil, 200},
		{"POST", "/change", []string{"Sec-Fetch-Site", "same-origin"}, 200},
		{"POST", "/change", []string{"Sec-Fetch-Site", "none"}, 200},
		{"POST", "/change", []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"POST", "/change", []string{"Sec-Fetch-Site", "cross-site", "Origin", own}, 403},
		{"POST", "/change", []string{"Sec-Fetch-Site", "same-site"}, 403},
		// A proxy with HTTPS that calls the server by another name.
		{"POST", "/change", []string{"Sec-Fetch-Site", "same-origin", "Origin", "https://varve.example"}, 200},
		{"POST", "/change", []string{"Origin", own}, 200},
		{"POST", "/change", []string{"Origin", "http://other.example"}, 403},
		{"POST", "/change", []string{"Origin", "http://127.0.0.1:1"}, 403},
		{"POST", "/change", []string{"Origin", "http://127.0.0.1"}, 403},
		{"POST", "/change", []string{"Origin", "null"}, 403},
		{"POST", "/change", []string{"Origin", "http://varve.example", "X-Forwarded-Host", "inner, varve.example"}, 200},
		{"POST", "/change", []string{"Origin", "http://varve.example", "X-Forwarded-Host", "VARVE.example:80"}, 200},
		{"POST", "/change", []string{"Origin", "http://varve.example", "X-Forwarded-Host", "varve.example:443"}, 403},
		{"POST", "/change", []string{"Origin", "http://other.example", "X-Forwarded-Host", "varve.example"}, 403},
		{"GET", "/change", []string{"Sec-Fetch-Site", "cross-site"}, 200},
		{"POST", "/ask", []string{"Sec-Fetch-Site", "cross-site"}, 200},
		{"POST", "/ask", []string{"Origin", "http://other.example"}, 200},
	} {
		n.do(c.method, c.path, "", c.headers...).want(t, fmt.Sprint(c.method, c.path, c.headers), c.code, "")
	}
}

// TestTeamsSeeNothingOfTheMachine asks for settings and the process as another tenant.
func TestTeamsSeeNothingOfTheMachine(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, folder, func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) })
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for path, hidden := range map[string][]string{
		"/api/v1/status/flags": {folder, "web.yml"}, "/api/v1/status/config": {folder, "web.yml"},
		"/api/v1/status/runtimeinfo": {`"CWD":"/`, `"hostname":"` + host},
	} {
		own := n.do("GET", path, "", "Authorization", "Bearer "+tokenOf("read"))
		team := n.do("GET", path, "", "Authorization", "Bearer "+tokenOf("team"))
		for _, text := range hidden {
			own.want(t, path, 200, text)
			if team.code != 200 || strings.Contains(team.body, text) {
				t.Errorf("%s tells a team %q: %d %s", path, text, team.code, team.body)
			}
		}
	}
}
