package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

const dashboardFolder = "../web/grafana/dashboards/"

type grafanaDashboard struct {
	UID        string
	Templating struct{ List []struct{ Query any } }
	Panels     []struct {
		Title, Type, Description string
		Targets                  []struct{ Expr, LegendFormat string }
	}
}

func readDashboard(t *testing.T, path string) (d grafanaDashboard) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return d
}

func fillVariables(expr, instances string) string {
	return strings.NewReplacer("$__rate_interval", "5m", "$instance", instances).Replace(expr)
}

// TestDashboardsAreSound checks each panel's description and metrics, and that no panel draws a
// reassuring zero when no instance reports.
//
//test:unraced
func TestDashboardsAreSound(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	paths, err := filepath.Glob(dashboardFolder + "*.json")
	if err != nil || len(paths) == 0 {
		t.Fatalf("dashboards %q: %v", paths, err)
	}
	uids := map[string]bool{}
	for _, path := range paths {
		d := readDashboard(t, path)
		if d.UID == "" || uids[d.UID] || len(d.Panels) < 10 {
			t.Errorf("%s: uid %q, %d panels", path, d.UID, len(d.Panels))
		}
		uids[d.UID] = true
		for _, p := range d.Panels {
			where := path + ": " + p.Title
			if p.Type != "row" && (len(p.Targets) == 0 || p.Description == "") {
				t.Errorf("%s lacks a query or a description", where)
			}
			for _, target := range p.Targets {
				expr := fillVariables(target.Expr, ".*")
				checkExpression(t, n, where, expr)
				n.query(expr, noon).want(t, where, 200, `"result":[]`)
			}
		}
	}
}

var (
	instancesQuery = regexp.MustCompile(`label_values\((\w+), instance\)`)
	legendLabel    = regexp.MustCompile(`{{(\w+)}}`)
)

// wantNoEmptyPanel waits until the dashboard offers so many instances, and until each query
// has numbers with the labels of its legend. In the busy panels the zero that stands in for an
// idle node does not count.
func wantNoEmptyPanel(t *testing.T, n *testNode, name string, count int, busy ...string) {
	t.Helper()
	d := readDashboard(t, dashboardFolder+name+".json")
	var instances []string
	eventually(t, name+": instances", func() string {
		n.get("/api/v1/label/instance/values?match[]="+instancesQuery.FindStringSubmatch(fmt.Sprint(d.Templating))[1]).data(t, &instances)
		if len(instances) != count {
			return fmt.Sprint(instances)
		}
		return ""
	})
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			expr := fillVariables(target.Expr, strings.Join(instances, "|"))
			if slices.Contains(busy, p.Title) {
				expr, _, _ = strings.Cut(expr, " or on () ")
			}
			eventually(t, name+": "+p.Title+": "+expr, func() string { return n.panelFault(expr, target.LegendFormat) })
		}
		busy = slices.DeleteFunc(busy, func(title string) bool { return title == p.Title })
	}
	if len(busy) > 0 {
		t.Errorf("%s has no panels %q", name, busy)
	}
}

func (n *testNode) panelFault(expr, legend string) string {
	a := n.query(expr, n.options.Now())
	var data struct {
		Result []struct {
			Metric map[string]string
			Value  [2]any
		}
	}
	if a.code == 200 {
		a.data(n.t, &data)
	}
	if len(data.Result) == 0 {
		return "no data: " + a.body
	}
	for _, s := range data.Result {
		if s.Value[1] == "NaN" || s.Value[1] == "+Inf" {
			return "no number: " + a.body
		}
		for _, label := range legendLabel.FindAllStringSubmatch(legend, -1) {
			if s.Metric[label[1]] == "" {
				return "no label " + label[1] + ": " + a.body
			}
		}
	}
	return ""
}

const dashboardScrapeInterval = time.Second

func TestNoEmptyPanelOnANode(t *testing.T) {
	t.Parallel()
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		withRedis(c, o)
		c.SelfScrape.Interval, o.Now = dashboardScrapeInterval, running()
	})
	for _, name := range []string{"varve", "rules", "keyspaces"} {
		wantNoEmptyPanel(t, n, name, 1)
	}
	client := n.redis()
	eventually(t, "work between two scrapes", func() string {
		client.want("SET a b", "OK").want("GET a", "b").want("INCR a", "not an integer")
		n.write("/api/v1/write", writeRequest(t, "a", noon, 2)).want(t, "write", 204, "")
		return n.panelFault(`rate(varve_server_request_seconds_count{route=~".*write"}[5m]) > 0 and on () rate(varve_redis_command_errors_total[5m]) > 0`, "")
	})
	n.do("POST", "/api/v1/admin/tsdb/flush", "").want(t, "flush", 204, "")
	wantNoEmptyPanel(t, n, "varve", 1, "Samples by protocol", "Write requests by code", "Time of a write, by route", "Queries",
		"Requests by handler", "Time to the first byte", "Epochs", "Bytes per flushed sample", "Fsync of the log")
	wantNoEmptyPanel(t, n, "keyspaces", 1, "Commands", "Hit rate", "Most frequent commands", "Mean time of a command", "Errors and slow commands")
}

// TestNoEmptyPanelWithAlerts has a rule that fires, one that fails, and both kinds of
// Alertmanager. Their receiver refuses everything.
func TestNoEmptyPanelWithAlerts(t *testing.T) {
	t.Parallel()
	receiver := httptest.NewServer(http.NotFoundHandler())
	defer receiver.Close()
	folder := t.TempDir()
	for name, text := range map[string]string{
		"prometheus.yml":   fmt.Sprintf("rule_files: [rules.yml]\nalerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}", receiver.Listener.Addr()),
		"alertmanager.yml": fmt.Sprintf("route: {receiver: r, group_wait: 0s, group_interval: 1s}\nreceivers: [{name: r, webhook_configs: [{url: %q}]}]", receiver.URL),
		"rules.yml":        "groups: [{name: g, interval: 1s, rules: [{alert: A, expr: vector(1)}, {record: ambiguous, expr: vector(1) + on () go_gc_duration_seconds}]}]",
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	loaded, err := config.Load(config.Sources{ReadFile: os.ReadFile, Args: []string{
		"--config.file=" + filepath.Join(folder, "prometheus.yml"), "--alertmanager.config.file=" + filepath.Join(folder, "alertmanager.yml"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Scrape, c.Alertmanager, c.SelfScrape.Interval, o.Now = loaded.Scrape, loaded.Alertmanager, dashboardScrapeInterval, time.Now
	})
	wantNoEmptyPanel(t, n, "rules", 1, "Firing alerts", "Rules", "Unloadable sources", "Alertmanagers", "Evaluations", "Failed evaluations",
		"Share of the interval used", "Failed writes", "Alerts by state", "Alerts sent", "Send queue", "Alerts and silences", "Notifications", "Failed notifications")
	n.stop()
}

//test:unraced
func TestNoEmptyPanelOnACluster(t *testing.T) {
	t.Parallel()
	n := startCluster(t, func(_ string, c *config.Config, o *Options) {
		withRedis(c, o)
		c.SelfScrape.Interval = dashboardScrapeInterval
	}).nodes[1]
	wantNoEmptyPanel(t, n, "cluster", 3, "Replication lag in entries", "Fsync, p99", "Queries")
	for _, name := range []string{"varve", "rules", "keyspaces"} {
		wantNoEmptyPanel(t, n, name, 3)
	}
}

func TestNoEmptyPanelOfNodeExporter(t *testing.T) {
	exposition, err := os.ReadFile("../testdata/scrapes/node_exporter_exposition.txt.gz")
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), nil)
	for _, at := range []time.Time{noon.Add(-time.Minute), noon} {
		n.do("POST", fmt.Sprintf("/api/v1/import/prometheus?extra_label=instance=n1&timestamp=%d", at.UnixMilli()), string(exposition)).want(t, "import", 204, "")
	}
	wantNoEmptyPanel(t, n, "node", 1, "Pressure")
}
