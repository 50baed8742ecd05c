//go:build sd_kubernetes || sd_all

package monitors

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/ingest/scrape/discoveries"
	"github.com/varve-db/varve/internal/kubefake"
	"github.com/varve-db/varve/series"
)

// TestAConfinedMonitorFollowsItsService runs the real discovery and the real scraper.
func TestAConfinedMonitorFollowsItsService(t *testing.T) {
	target := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(target.Close)
	n := newNode(t)
	n.Set, _ = scrapeCluster(t, n.api, 10*time.Millisecond)
	expect := func(targets int, reason string) {
		t.Helper()
		n.await(reason, func() bool {
			objects := n.Report().Objects
			if len(objects) == 0 {
				return false
			}
			job := objects[0].Jobs[0]
			return job.Targets == targets && strings.Contains(job.Reason, reason) && (reason != "" || job.Reason == "")
		})
	}
	workload := kubefake.Workload("shop", "web", target.Listener.Addr().String())
	pod, service, slice := workload[0], workload[1], workload[2]
	n.api.Put(monitor("web", "/"))
	expect(0, "no Service in `shop`")

	empty := slice
	empty.Fields = `"addressType":"IPv4"`
	n.api.Put(service)
	n.api.Put(empty)
	expect(0, "the Service `web` has no pods")

	n.api.Put(slice) // before its pod, as when the watch of pods lags
	expect(0, "is not the IP address of a pod in `shop`")
	n.api.Put(pod)
	expect(1, "")

	n.api.Delete(monitor("web"))
	n.await("the end of the namespace's watches", func() bool { return n.api.Watches() == 2 })
}

// scrapeCluster runs a Set and a scraper until the test ends.
func scrapeCluster(t testing.TB, api *kubefake.Server, pause time.Duration) (*Set, *scrape.Scraper) {
	scraper := scrape.New(discard{}, discard{}, scrape.Config{}, scrape.Options{Host: "test", UpdateInterval: pause})
	set := Open(discoveries.Cluster{Kubeconfig: api.Kubeconfig(t)}, scraper, nil, Settings{}, Options{Folder: t.TempDir(), Pause: pause})
	var running sync.WaitGroup
	running.Go(func() { _ = scraper.Run(t.Context()) })
	running.Go(func() { _ = set.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return set, scraper
}

// discard is a storage that takes every batch and holds nothing.
type discard struct{}

func (discard) Append(context.Context, series.TenantID, *series.Batch) (series.Outcome, error) {
	return series.Outcome{}, nil
}

func (discard) Querier(_, _ int64) (storage.Querier, error) { return storage.NoopQuerier(), nil }
