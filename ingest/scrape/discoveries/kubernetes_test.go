//go:build sd_kubernetes || sd_all

package discoveries_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/kubefake"
	"github.com/varve-db/varve/series"
)

// TestPodsComeAndGo scrapes by the configuration that kube-prometheus generates.
func TestPodsComeAndGo(t *testing.T) {
	cluster := kubefake.New(t)
	expose := func(service string, subsets ...string) {
		cluster.Put(object("Service", service, `"spec":{}`))
		cluster.Put(object("Endpoints", service, `"subsets":[`+strings.Join(subsets, ",")+`]`))
	}
	first := startPod(t, cluster, "a", "Running")
	expose("node-exporter", first, startPod(t, cluster, "evicted", "Failed"))
	expose("shop", startPod(t, cluster, "shop", "Running"))
	scraper := startScraper(t, cluster.URL)
	awaitPods(t, scraper, "a")

	second := startPod(t, cluster, "b", "Running")
	expose("node-exporter", first, second)
	awaitPods(t, scraper, "a", "b")

	cluster.CloseClientConnections() // the client has to catch up
	cluster.Delete(object("Pod", "a", `"spec":{}`))
	expose("node-exporter", second)
	awaitPods(t, scraper, "b")

	cluster.Delete(object("Service", "node-exporter", `"spec":{}`))
	cluster.Delete(object("Endpoints", "node-exporter", `"subsets":[]`))
	awaitPods(t, scraper)
}

func object(kind, name, fields string) kubefake.Object {
	return kubefake.Object{Kind: kind, Namespace: "monitoring", Name: name, Labels: map[string]string{"app.kubernetes.io/name": name}, Fields: fields}
}

// startPod starts an exporter that wants the service account's token, and returns the pod's
// subset of an Endpoints object.
func startPod(t *testing.T, cluster *kubefake.Server, name, phase string) string {
	exporter := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		if r.Header.Get("Authorization") != "Bearer account" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = fmt.Fprintln(w, "node_load1 1")
	}))
	t.Cleanup(exporter.Close)
	at := exporter.Listener.Addr().(*net.TCPAddr)
	pod := fmt.Sprintf(`"spec":{"nodeName":"node-%s","containers":[{"name":"proxy","ports":[{"containerPort":%d}]}]},"status":{"podIP":%q,"phase":`, name, at.Port, at.IP)
	cluster.Put(object("Pod", name, pod+`"Pending"}`))
	cluster.Put(object("Pod", name, fmt.Sprintf("%s%q}", pod, phase)))
	return fmt.Sprintf(`{"addresses":[{"ip":%q,"targetRef":{"kind":"Pod","namespace":"monitoring","name":%q}}],"ports":[{"name":"https","port":%d}]}`, at.IP, name, at.Port)
}

// discard is a storage that takes every batch and holds nothing.
type discard struct{}

func (discard) Append(context.Context, series.TenantID, *series.Batch) (series.Outcome, error) {
	return series.Outcome{}, nil
}

func (discard) Querier(_, _ int64) (storage.Querier, error) { return storage.NoopQuerier(), nil }

func startScraper(t *testing.T, apiURL string) *scrape.Scraper {
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "token"), []byte("account"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile("testdata/kube-prometheus.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("\n  - role: endpoints", "\n  - role: endpoints\n    api_server: "+apiURL,
		"/var/run/secrets/kubernetes.io/serviceaccount/", "", "15s", "1s").Replace(string(file))
	return runScraper(t, text, folder)
}

func runScraper(t *testing.T, text, folder string) *scrape.Scraper {
	config, err := scrape.Parse([]byte(text), folder, nil)
	if err != nil {
		t.Fatal(err)
	}
	scraper := scrape.New(discard{}, discard{}, config, scrape.Options{UpdateInterval: 20 * time.Millisecond})
	ended := make(chan error)
	go func() { ended <- scraper.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return scraper
}

// awaitPods waits until exactly these pods are scraped, with kube-prometheus's labels.
func awaitPods(t *testing.T, scraper *scrape.Scraper, pods ...string) {
	t.Helper()
	var got, want []string
	for _, pod := range pods {
		want = append(want, fmt.Sprintf(
			`{container="proxy", endpoint="https", instance="node-%s", job="node-exporter", namespace="monitoring", pod=%q, service="node-exporter"} up`, pod, pod))
	}
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
		got = nil
		for _, target := range scraper.Active() {
			got = append(got, target.Labels.String()+" "+target.Health+target.LastError)
		}
		if slices.Sort(got); slices.Equal(got, want) {
			return
		}
	}
	t.Fatalf("targets %q, want %q", got, want)
}
