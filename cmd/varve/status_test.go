package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/server/report"
	"github.com/varve-db/varve/tenant"
)

// quietServer has the data of a server without trouble, by the last word of each route.
var quietServer = map[string]string{
	"ha":           `{"pairs":[]}`,
	"buildinfo":    `{"varveVersion":"1.2"}`,
	"runtimeinfo":  `{"startTime":"2026-01-01T00:00:00Z","serverTime":"2026-01-04T00:00:00Z","reloadConfigSuccess":true,"dataFormat":6}`,
	"rules":        `{"groups":[{"rules":[{"type":"alerting","health":"ok"}]}]}`,
	"alerts":       "404",
	"targets":      `{"activeTargets":[{"health":"up"}]}`,
	"overview":     `{"writes":{"samplesPerSecond":1234.5},"disk":{"usedBytes":1024,"freeBytes":2048,"outlook":"lasts","text":"It lasts."}}`,
	"backup":       `{"to":"/b","last":{"bytes":10},"ageSeconds":7300}`,
	"cluster":      `{"alone":true}`,
	"scrape_pools": `{}`,
	"omitted":      `{}`, "damage": `{}`, "regions": `{}`, "forward": `{}`, "takeover": `{"state":"none"}`,
}

// statusUser asks a server whose answers differ from quietServer by pairs of route and data or status.
func statusUser(t *testing.T, changes ...string) user {
	changed := map[string]string{}
	for i := 0; i < len(changes); i += 2 {
		changed[changes[i]] = changes[i+1]
	}
	respond := func(route string) (status int, body string) {
		data := cmp.Or(changed[route], quietServer[route], "404")
		if _, err := fmt.Sscan(data, &status); err == nil {
			return status, `{"error":"refused"}`
		}
		if route == "alerts" {
			return http.StatusOK, data
		}
		return http.StatusOK, `{"status":"success","data":` + data + "}"
	}
	ready := make(chan struct{})
	close(ready)
	checks := report.New(report.Options{
		Ready: ready, Metrics: prometheus.NewRegistry(), Enter: func() (func(), error) { return func() {}, nil },
		Route: func(request *fasthttp.RequestCtx, _ string) {
			status, body := respond(path.Base(string(request.Path())))
			request.SetStatusCode(status)
			request.SetBodyString(body)
		},
	})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := path.Base(r.URL.Path)
		if route == "health" && changed[route] == "" {
			var request fasthttp.RequestCtx
			request.Request.SetRequestURI(r.RequestURI)
			found, _ := checks.Serve(&request, tenant.Default, nil)
			_ = json.NewEncoder(w).Encode(map[string]any{"data": found}) // The command reports a broken response.
			return
		}
		status, body := respond(route)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	return user{t: t, env: []string{"VARVE_URL=" + server.URL}}.atTerminal()
}

func TestStatus(t *testing.T) {
	statusUser(t).want(exitOK, "status", "up for 3 d", "data format 6", "alerts ok", "1 of 1 target up", "1,235 samples per second",
		"disk ok 1 KiB used, 2 KiB free. It lasts.", "2 h old", "cluster off")
	statusUser(t, "test", `{"integrations":[{"name":"webhook","error":"refused"}]}`).
		want(exitDegraded, "status --test-receiver=on-call", "webhook PROBLEM")
	const firing = `{"groups":[{"rules":[{"alerts":[{"state":"firing","labels":{"alertname":"Down","job":"a"}},{"state":"pending"}]}]}]}`
	for _, c := range []struct {
		changes []string
		code    int
		want    string
	}{
		{[]string{"rules", firing}, exitDegraded, "alerts PROBLEM 1 alert firing. 1 pending. - Down: a"},
		{[]string{"rules", firing, "alerts", `[{"labels":{"alertname":"Down","job":"a","site":"x"},"status":{"state":"suppressed"}},
			{"labels":{"alertname":"Other","severity":"warning"}}]`}, exitOK, "warning 1 alert firing. 1 more silenced or inhibited."},
		{[]string{"alerts", `[{"status":{"state":"suppressed"}}]`}, exitOK, "alerts warning 1 alert firing, all silenced"},
		{[]string{"rules", `{"groups":[{"rules":[{"type":"alerting","health":"unknown"}]}]}`}, exitOK, "alerts unknown"},
		{[]string{"rules", `{"groups":[{"rules":[{"name":"R","health":"err","lastError":"why"}]}]}`}, exitOK, "alerts warning"},
		{[]string{"targets", `{"activeTargets":[{"health":"down","scrapePool":"a","lastError":"\u001b"}]}`}, exitDegraded, "1 of 1 target down"},
		{[]string{"targets", `{"activeTargets":[{"health":"unknown"}]}`}, exitOK, "targets unknown"},
		{[]string{"targets", quietServer["targets"] + `,"warnings":["shard 2 is missing"]`}, exitOK, "targets unknown"},
		{[]string{"overview", `{"writes":{"unknown":"Too new."},"disk":{"outlook":"fills","days":2}}`}, exitDegraded,
			"writes unknown Too new. disk PROBLEM"},
		{[]string{"overview", `{"writes":{"failedRequests":3}}`}, exitOK, "3 requests got an error in the last 5 minutes. > Read the"},
		{[]string{"damage", `{"pending":[{"what":"a day"}]}`}, exitDegraded, "- a day"},
		{[]string{"backup", `{"to":"/b","error":"denied"}`}, exitDegraded, "backup PROBLEM No good backup"},
		{[]string{"cluster", `{"notReady":"no leader"}`}, exitDegraded, "cluster PROBLEM"},
		{[]string{"cluster", `{"complete":true,"copies":[{"keyspace":"a","state":"lost","nodes":[{"lost":"2026-01-02T00:00:00Z"}]}]}`},
			exitDegraded, "The keys of 1 keyspace are lost. - a has lost its last copy"},
		{[]string{"cluster", `{"alone":true,"copies":[{"keyspace":"a","state":"no policy"}]}`}, exitOK, "have no policy. - no policy names"},
		{[]string{"cluster", `{"complete":true,"copies":[{"state":"degraded"},{"state":"ok"}]}`}, exitOK, "of 1 keyspace are degraded"},
		{[]string{"cluster", `{"complete":true,"copies":[{"keyspace":"a","state":"degraded","fails":"writes"}]}`}, exitDegraded, "writes of a fail"},
		{[]string{"regions", `{"name":"eu","peers":[{"name":"us","state":"down"}]}`}, exitDegraded, "regions PROBLEM This is eu; 0 of 1 peer up"},
		{[]string{"forward", `{"destinations":[{"state":"failing"}]}`}, exitDegraded, "forward PROBLEM"},
		{[]string{"forward", `{"destinations":[{"name":"a","gaps":[{"found":9000000000000}]},{"name":"b","gaps":[{"found":1}]}]}`},
			exitDegraded, "missed samples in the last hour: a."},
		{[]string{"ha", `{"pairs":[{"problems":["b sends y"],"replicas":[{"foreign":true}]}]}`}, exitDegraded, "of each other. - b sends y"},
		{[]string{"ha", `{"pairs":[{"problems":["a is behind"]},{}]}`}, exitOK, "ha warning 2 pairs. A replica lags. - a is behind"},
		{[]string{"takeover", `{"state":"copying","percent":7}`}, exitOK, "takeover warning 7 % of"},
		{[]string{"takeover", `{"state":"waiting","error":"no room"}`}, exitDegraded, "waits at 0 %: no room"},
		{[]string{"takeover", `{"state":"done","lost":[{"reason":"damaged B","example":"why"}]}`}, exitOK, "Prometheus has. - damaged B: why"},
		{[]string{"takeover", `{"state":"done","unrepeated":[{"match":"up","start":"A","end":"B"}],"unlisted":2}`},
			exitOK, "Prometheus lacks up from A to B - and 2 more ranges"},
		{[]string{"alerts", `[{"labels":{"alertname":"Watchdog"}},{"labels":{"alertname":"Beat","severity":"none"}}]`}, exitOK, "alerts ok 2 alerts"},
		{[]string{"alerts", `[{"labels":{"alertname":"Watchdog","severity":"page"}}]`}, exitDegraded, "alerts PROBLEM"},
		{[]string{"rules", `{"sourceErrors":[{"file":"a","error":"x"},{"file":"b","error":"y"}]}`}, exitOK, "cannot be loaded. - a: x - b: y >"},
		{[]string{"rules", `{"sourceErrors":[{"file":"a","error":"x","partial":true}]}`}, exitOK, "cannot be loaded in full. - a: x"},
		{[]string{"omitted", `{"sections":[{"name":"templates","reason":"x"}]}`}, exitOK, "notifications warning A template of the Alertmanager cannot work. - x"},
		{[]string{"regions", `{"name":"eu","peers":[{"name":"us","state":"up","keyLagSeconds":61}]}`}, exitOK, "over a minute behind us"},
		{[]string{"health", `{"parts":[{"name":"new","state":"problem","findings":[{"severity":"problem","text":"Bad.","nodes":["n2"],
			"details":[{"text":"d"}],"advice":"Act."}]}]}`}, exitDegraded, "new PROBLEM Bad (on n2). - d > Act."},
		{[]string{"health", `{"parts":[{"name":"disk","state":"unknown","findings":[{"kind":"unanswered"}]}]}`}, exitFailed, "incomplete: disk"},
		{[]string{"health", "401"}, exitFailed, "refused (401)"},
		{[]string{"health", "{}"}, exitFailed, "is not Varve"},
	} {
		statusUser(t, c.changes...).want(c.code, "status", c.want)
	}
}

func TestKeyCommandsPassOnWarnings(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Varve-Warning", "n2 is filling")
		w.Header().Set("X-Varve-Stale", "7s")
		if path.Base(r.URL.Path) == "absent" {
			w.WriteHeader(http.StatusNotFound)
		} else if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer server.Close()
	u := user{t: t, env: []string{"VARVE_URL=" + server.URL}}
	for line, code := range map[string]int{"get a k": exitOK, "get a absent": exitFailed, "put a k v": exitOK, "delete a k": exitOK} {
		u.want(code, "kv "+line, "warning: n2 is filling", "may be 7s old")
	}
}

func TestListingsPassOnWarnings(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Varve-Warning", "keys may be missing")
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte("{}\n")) // The command reports a broken response.
	}))
	defer server.Close()
	u := user{t: t, env: []string{"VARVE_URL=" + server.URL}}
	for _, line := range []string{
		"kv scan a", "kv spaces", "docs collections", "docs find a", "docs export a", "topic list", "topic tail a --follow=false",
	} {
		u.want(exitOK, line, "warning: keys may be missing")
	}
}

func TestARefusedRouteCostsItsLine(t *testing.T) {
	for route := range quietServer {
		out := statusUser(t, route, "403").want(exitFailed, "status --json", "the status is incomplete")
		if unknown := strings.Count(out, `"unknown"`); unknown != 1 && (route != "overview" || unknown != 2) {
			t.Errorf("without %s: %s", route, out)
		}
	}
}

func TestStatusShowsTheRefusalOfTheServer(t *testing.T) {
	for _, status := range []string{"400", "403", "404", "503"} {
		if out := statusUser(t, "health", status).want(exitFailed, "status", "refused", status); out != "" {
			t.Errorf("after %s the status has lines: %s", status, out)
		}
	}
}

func TestAcceptLoss(t *testing.T) {
	u := statusUser(t, "accept_loss", `{"accepted":["keyspace/a","shard/1"]}`)
	u.want(exitOK, "cluster accept-loss all", "accepted: keyspace/a, shard/1")
	statusUser(t, "accept_loss", `{"accepted":["shard/1"]}`).want(exitOK, "cluster accept-loss all", "accepted: reads of keys")
	u.want(exitUsage, "cluster accept-loss a b", "needs one name")
}

func TestStatusPrintsTheRuleAgainstAnExplosion(t *testing.T) {
	const report = `{"parts":[{"name":"series","state":"warning","findings":[
		{"severity":"warning","tenant":"blue","text":"It explodes.","rule":"{action: drop}"}]}]}`
	statusUser(t, "health", report).want(exitOK, "status", "Tenant blue: It explodes.", "metric_relabel_configs:", "- {action: drop}")
}
