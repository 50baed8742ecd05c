//go:build sd_kubernetes || sd_all

package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/kubefake"
	"github.com/varve-db/varve/server/config"
)

// TestMonitorsAreScrapedAndEvaluated follows a team's objects through a whole node: created, broken, restarted and deleted.
func TestMonitorsAreScrapedAndEvaluated(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = w.Write([]byte("orders 7\n"))
	}))
	t.Cleanup(target.Close)
	address := target.Listener.Addr().String()
	cluster := kubefake.New(t)
	for _, o := range kubefake.Workload("shop", "web", address) {
		cluster.Put(o)
	}
	monitor := func(name, endpoint string) kubefake.Object {
		spec := `"spec":{"selector":{"matchLabels":{"app":"web"}},"endpoints":[{"interval":"200ms",` + endpoint + `}]}`
		return kubefake.Object{Kind: "ServiceMonitor", Namespace: "shop", Name: name, Fields: spec}
	}
	rule := func(expr string) kubefake.Object {
		spec := fmt.Sprintf(`"spec":{"groups":[{"name":"g","interval":"1s","rules":[{"alert":"Orders","expr":%q}]}]}`, expr)
		return kubefake.Object{Kind: "PrometheusRule", Namespace: "shop", Name: "orders", Fields: spec}
	}
	cluster.Put(monitor("web", `"port":"http"`))
	cluster.Put(monitor("typo", `"port":"metrics"`))
	cluster.Put(rule("orders > 5"))

	data, file := t.TempDir(), filepath.Join(t.TempDir(), "varve.yml")
	text := fmt.Sprintf("scrape_configs: [{job_name: pods, scrape_interval: 200ms, static_configs: [{targets: [%q]}]}]\n", address)
	start := func(enabled bool) *testNode {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		loaded, err := config.Load(config.Sources{ReadFile: os.ReadFile, Args: []string{
			"--config.file=" + file, fmt.Sprint("--kubernetes.monitors.enabled=", enabled), "--kubernetes.monitors.yielding-jobs=pods",
			"--kubernetes.monitors.trusted-namespaces=shop", "--kubernetes.monitors.kubeconfig=" + cluster.Kubeconfig(t),
		}})
		if err != nil {
			t.Fatal(err)
		}
		return startFull(t, data, func(c *config.Config, o *Options) {
			c.Scrape, c.Monitors, o.Now = loaded.Scrape, loaded.Monitors, time.Now
			o.Reload = func() (config.Config, error) {
				t.Error("an object has started a reload")
				return loaded, nil
			}
		})
	}
	n := start(true)
	shows := func(path, text string) {
		t.Helper()
		await(t, func() bool { return strings.Contains(n.get(path).body, text) })
	}
	shows("/api/v1/query?query=orders", `"job":"web","namespace":"shop","pod":"web-0","service":"web"`)
	shows("/api/v1/query?query=count(up)", `"1"]`) // The job pods has yielded.
	shows("/api/v1/alerts", `"state":"firing"`)
	shows("/api/v1/status/health", "ServiceMonitor shop/typo: the Service `web` has no port `metrics`; it has `http`")
	shows("/api/v1/status/health", "ServiceMonitor shop/web: 1 target")
	shows("/api/v1/status/health", "PrometheusRule shop/orders: 1 rule")
	n.get("/metrics").want(t, "a monitor without targets", 200, `varve_scrape_failed_jobs{cause="job"} 0`)
	n.as("blue", "GET", "/api/v1/targets/monitors", "").want(t, "another tenant", 200, `"objects":[]`)

	cluster.Put(monitor("web", `"port":"http","basicAuth":{"username":{"name":"s","key":"k"}}`))
	cluster.Put(rule("orders >"))
	shows("/metrics", `varve_scrape_failed_jobs{cause="job"} 1`)
	shows("/metrics", `varve_rules_source_errors{tenant="anonymous"} 1`)
	shows("/api/v1/status/health", "2 objects of Kubernetes refused")
	n.get("/api/v1/targets/monitors").want(t, "the last good monitor", 200, `"lastGoodInUse":true,"jobs":[{"scrapePool":"serviceMonitor/shop/web/0","targets":1}]`)
	n.get("/api/v1/alerts").want(t, "the last good rule", 200, `"state":"firing"`)
	n.stop()

	for _, resource := range []string{"servicemonitors", "podmonitors", "prometheusrules"} {
		cluster.Refuse(resource, http.StatusServiceUnavailable)
	}
	n = start(true)
	shows("/api/v1/status/health", "monitors-unwatched")
	shows("/metrics", `varve_scrape_failed_jobs{cause="discovery"} 3`)
	shows("/api/v1/targets", `"scrapePool":"serviceMonitor/shop/web/0"`)
	shows("/api/v1/alerts", `"state":"firing"`)
	n.stop()

	cluster.Refuse("servicemonitors", 0)
	n = start(true)
	shows("/api/v1/targets", `"scrapePool":"serviceMonitor/shop/web/0"`)
	cluster.Delete(monitor("web", `"port":"http"`))
	shows("/api/v1/query?query=up%7Bjob=%22web%22%7D", `"result":[]`)
	shows("/api/v1/query?query=orders", `"job":"pods"`)
	n.stop()

	n = start(false)
	shows("/api/v1/rules", `"groups":[]`)
	if _, err := os.Stat(filepath.Join(data, config.MonitorsFolder)); !os.IsNotExist(err) {
		t.Errorf("the stored objects stay while the setting is off: %v", err)
	}
}
