package server

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
)

// openToRestricted are the only routes beside the web UI's files that serve a restricted caller.
var openToRestricted = strings.Fields(`
	/version /api/v1/status/access /api/v1/status/buildinfo /api/v1/features /api/v1/format_query /api/v1/parse_query
	/api/v1/query /api/v1/query_range /api/v1/query_exemplars /api/v1/query_explain /api/v1/query_changes /api/v1/query_why
	/api/v1/series /api/v1/labels /api/v1/label/{name}/values /api/v1/metadata /api/v1/export /api/v1/read /federate /api/v1/rules/replay
	/api/v1/write /api/v1/push /api/prom/push /api/v1/receive /api/v1/otlp/v1/metrics /otlp/v1/metrics /v1/metrics
	/api/v1/import /api/v1/import/csv /api/v1/import/fit /api/v1/import/prometheus /opentelemetry/v1/metrics /internal/resetRollupResultCache
	/api/v1/import/prometheus/metrics/*
	/write /api/v2/write /api/v3/write_lp /influx/write /influx/api/v2/write /query /influx/query`)

// hiddenMark begins every text that team a must not learn. No request contains it.
const hiddenMark = "zqhidden"

// teamTokens is a web configuration beside the files of guarded. The token "team" has further keys.
func teamTokens(keys string) string {
	return "tokens: [{name: admin, token_file: admin, scopes: [read, write, admin]}, {name: team, token_file: team, " + keys + "}]\n"
}

func withTeamA(t *testing.T) string {
	path := guarded(t)
	writeFile(t, path, teamTokens("labels: {team: a}"))
	return path
}

func bearerOf(name string) []string { return []string{"Authorization", "Bearer " + tokenOf(name)} }

// startWithSecrets starts a node that has hiddenMark in series, metadata, a target and a gap.
func startWithSecrets(t *testing.T, now time.Time) *testNode {
	folder, file := t.TempDir(), filepath.Join(t.TempDir(), "varve.yml")
	store, err := pebblekv.Open(filepath.Join(folder, config.StoreFolder), pebblekv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var b kv.Batch
	lost := gap.Gap{Tenant: tenant.Default, Cause: gap.Refused, State: gap.Lost, Opened: now, Max: gap.Open, Text: hiddenMark + "_gap"}
	gaps.Write(&b, lost, now)
	if err := errors.Join(store.Apply(&b, kv.Sync), store.Close()); err != nil {
		t.Fatal(err)
	}
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintln(w, hiddenMark+"_target broken") // The error of the scrape quotes it.
	}))
	t.Cleanup(target.Close)
	writeFile(t, file, fmt.Sprintf("scrape_configs: [{job_name: down, scrape_interval: 200ms, static_configs: [{targets: [%q]}]}]\n",
		target.Listener.Addr()))
	loaded, err := config.Load(config.Sources{Args: []string{"--config.file=" + file}, ReadFile: os.ReadFile})
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, folder, func(c *config.Config, o *Options) {
		withAllRoutes(c, o)
		c.Scrape = loaded.Scrape
		c.Web.ConfigFile = withTeamA(t)
		o.Now = time.Now
	})
	var text strings.Builder
	text.WriteString("# HELP MARK_metric MARK_help\n# TYPE MARK_metric gauge\n")
	for _, series := range []string{
		`MARK_metric{team="b",job="shop"}`, `orders{team="a",job="shop"}`, `orders{team="b",job="MARK_job",MARK_label="1"}`,
		`orders{job="MARK_nobody"}`,
	} {
		for age := 60; age > 0; age-- {
			fmt.Fprintln(&text, series, 100-90*min(age/10, 1), now.Add(-time.Duration(age)*time.Minute).UnixMilli())
		}
	}
	n.answered(204, "POST", "/api/v1/import/prometheus", strings.ReplaceAll(text.String(), "MARK", hiddenMark), bearerOf("admin")...)
	n.shows("/api/v1/targets", hiddenMark+"_target", bearerOf("admin")...)
	return n
}

// askForAll sends a route the parameters that it takes, and returns the responses with their headers.
func askForAll(n *testNode, r *api.Route, method, token string, now time.Time) (all []answer) {
	path := strings.NewReplacer("{name}", "job", "*", "x/y", "{", "", "}", "").Replace(r.Path)
	queries := []string{"orders"}
	if strings.HasPrefix(path, "/api/v1/query") {
		queries = append(queries, "sum(orders)", `orders{job="none"}`, `orders{job="down"}`, `orders{team="b"}`, "hidden_metric",
			`count by (__name__) ({job=~".+"})`, "orders + on () orders")
	}
	var body []byte
	if path == "/api/v1/read" {
		raw, err := (&prompb.ReadRequest{Queries: []*prompb.Query{{
			EndTimestampMs: now.UnixMilli(), Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "orders"}},
		}}, AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS}}).Marshal()
		if err != nil {
			n.t.Fatal(err)
		}
		body = snappy.Encode(nil, raw)
	}
	for _, query := range queries {
		form := url.Values{
			"query": {query}, "match[]": {`{job=~".+"}`}, "jobs": {"all"}, "stats": {"all"},
			"start": {fmt.Sprint(now.Unix() - 600)}, "end": {fmt.Sprint(now.Unix())}, "step": {"60"},
			"group": {`{name: g, rules: [{record: r, expr: orders}, {alert: A, expr: r}, {alert: B, expr: orders + on () orders},
				{alert: C, expr: orders, labels: {l: '{{ query "orders" }}'}}]}`},
		}
		maps.DeleteFunc(form, func(name string, _ []string) bool { return !r.Foreign && !slices.Contains(r.Accepts.Names(), name) })
		all = append(all, n.do(method, path+"?"+form.Encode(), string(body), bearerOf(token)...))
	}
	return all
}

//test:unraced
func TestNoRouteTellsATeamOfOtherSeries(t *testing.T) {
	now := time.Now()
	n := startWithSecrets(t, now)
	unseen := slices.Concat(openToRestricted, n.pages.Paths())
	open := slices.Clone(unseen)
	toAdmin := map[string]string{}
	for _, r := range allRoutes(n) {
		listed := slices.Contains(open, r.Path)
		unseen = slices.DeleteFunc(unseen, func(path string) bool { return path == r.Path })
		for _, method := range r.Methods {
			closed := !listed && r.Needs != api.Public && method != fasthttp.MethodOptions
			for _, got := range askForAll(n, r, method, "team", now) {
				if (got.code == 403) != closed || strings.Contains(fmt.Sprint(got), hiddenMark) {
					t.Errorf("%s %s, closed %t: %.600s", method, r.Path, closed, fmt.Sprint(got))
				}
			}
		}
		if listed {
			toAdmin[r.Path] = fmt.Sprint(askForAll(n, r, r.Methods[0], "admin", now))
		}
	}
	if got := n.do("GET", "/api/v1/gaps", "", "Authorization", "Bearer "+tokenOf("team")); got.header.Get(restrict.ClosedHeader) != "true" {
		t.Errorf("a closed route does not say so in a header: %v", got)
	}
	if len(unseen) > 0 {
		t.Errorf("the node lacks %s", unseen)
	}
	// The same requests show each secret to a caller without a restriction.
	for path, secret := range map[string]string{
		"/api/v1/query": "_gap", "/api/v1/query_range": "_job", "/api/v1/query_why": "_target", "/api/v1/query_changes": "_metric",
		"/api/v1/series": "_metric", "/api/v1/labels": "_label", "/api/v1/label/{name}/values": "_nobody", "/api/v1/metadata": "_help",
		"/api/v1/export": "_job", "/api/v1/read": "_job", "/federate": "_job", "/api/v1/rules/replay": "_job",
	} {
		if !strings.Contains(toAdmin[path], hiddenMark+secret) {
			t.Errorf("%s does not show %s to an administrator: %.4000s", path, secret, toAdmin[path])
		}
	}
	n.shows("/api/v1/query?query=orders", `"team":"a"`, bearerOf("team")...)
	n.shows("/api/v1/status/access", `"restricted":true,"match":["{team=\"a\"}"],"labels":{"team":"a"}`, bearerOf("team")...)
}

//test:unraced
func TestEveryNodeHoldsATeamToItsSeries(t *testing.T) {
	web := withTeamA(t)
	cluster := startCluster(t, func(_ string, c *config.Config, o *Options) {
		withRedis(c, o)
		c.Etcd.Listen = "127.0.0.1:0"
		c.Web.ConfigFile = web
		c.Web.EnableAdminAPI = true
	})
	for i, n := range cluster.nodes {
		sample := fmt.Sprintf("orders{team=\"b\",via=\"%d\"} 1 %d\n", i, noon.UnixMilli())
		n.answered(204, "POST", "/api/v1/import/prometheus", sample, bearerOf("team")...)
		n.shows(`/api/v1/query?query=count(orders{team="a"})`, fmt.Sprintf(`"%d"]`, i+1), bearerOf("admin")...)

		if got := n.do("POST", "/api/v1/admin/tsdb/delete_series?match[]=orders", "", append(bearerOf("admin"), "X-Prom-Label-Policy", "")...); got.code != 400 {
			t.Errorf("a deletion with an empty policy: %v", got)
		}

		n.redis().want("AUTH team "+tokenOf("team"), "WRONGPASS").want("AUTH admin "+tokenOf("admin"), "OK")
		for name, want := range map[string]string{"admin": `"token"`, "team": "authentication failed"} {
			eventually(t, "the login of "+name+" at etcd's port", func() string {
				login := fmt.Sprintf(`{"name":%q,"password":%q}`, name, tokenOf(name))
				if got := postWith(t, nil, "http://"+n.etcdAddress()+"/v3/auth/authenticate", login, ""); !strings.Contains(got, want) {
					return got
				}
				return ""
			})
		}
	}
}

func TestAReadDoesNotOutliveItsSelectors(t *testing.T) {
	web := withTeamA(t)
	meanwhile := make(chan func(), 1)
	wait := func(ctx *fasthttp.RequestCtx) {
		(<-meanwhile)()
		ctx.SetBodyString("series")
	}
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.ConfigFile = web },
		fakeParts(api.Route{Needs: api.Read}.On("GET", "/wait", wait).ForRestricted())).serve().awaitReady()
	for _, step := range []struct {
		keys string
		code int
	}{
		{"labels: {team: a}, scopes: [read]", 200},
		{"labels: {team: b}, scopes: [read]", 403},
		{"labels: {}, match: all, scopes: [read]", 200},
		{"labels: {team: b}, match: all, scopes: [read]", 403},
		{"labels: {team: b}, match: [up], scopes: [read]", 403},
	} {
		meanwhile <- func() {
			if err := errors.Join(os.WriteFile(web, []byte(teamTokens(step.keys)), 0o600), n.access.Gate.Reload()); err != nil {
				t.Error(err)
			}
		}
		n.do("GET", "/wait", "", bearerOf("team")...).want(t, step.keys, step.code, "")
	}
}

func TestMergedSeriesAreListedByName(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.ConfigFile = withTeamA(t) })
	for _, team := range []string{"prod", "staging"} {
		raw, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
			Labels:  []prompb.Label{{Name: "__name__", Value: "replicas"}, {Name: "team", Value: team}},
			Samples: []prompb.Sample{{Timestamp: noon.UnixMilli(), Value: float64(len(team))}},
		}}}).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		n.answered(204, "POST", "/api/v1/write", string(snappy.Encode(nil, raw)), bearerOf("team")...)
	}
	n.shows("/api/v1/status/refused", `"reason":"merged_series","series":"{__name__=\"replicas\"`, bearerOf("admin")...)
	n.shows("/metrics", `varve_ingest_refused_total{kind="sample",reason="merged_series"} 1`, bearerOf("admin")...)
	n.shows("/api/v1/series?match[]=replicas", `[{"__name__":"replicas","team":"a"}]`, bearerOf("admin")...)
}
