//go:build sd_kubernetes || sd_all

package discoveries_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/kubefake"
)

// scrapeRoles starts a job for each role, which is named after it.
func scrapeRoles(t *testing.T, apiURL string, roles ...string) *scrape.Scraper {
	text := "scrape_configs:\n"
	for _, role := range roles {
		text += fmt.Sprintf("- {job_name: %s, kubernetes_sd_configs: [{role: %[1]s, api_server: %q, namespaces: {names: [monitoring]}}]}\n", role, apiURL)
	}
	return runScraper(t, text, t.TempDir())
}

func await(t *testing.T, scraper *scrape.Scraper, what string, done func([]scrape.Failure) bool) {
	t.Helper()
	for until := time.Now().Add(time.Minute); !done(scraper.Failures()); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(until) {
			t.Fatalf("waited for %s; the failures are %v", what, scraper.Failures())
		}
	}
}

func TestADiscoveryWithoutRightsFails(t *testing.T) {
	t.Parallel()
	cluster := kubefake.New(t)
	cluster.Refuse("pods", http.StatusForbidden)
	scraper := scrapeRoles(t, cluster.URL, "endpoints", "service") // Only the first reads pods.
	await(t, scraper, "the refusal", func(f []scrape.Failure) bool { return len(f) > 0 })
	await(t, scraper, "the refusal of one job, beside the permitted watches", func(f []scrape.Failure) bool {
		refused := len(f) == 1 && f[0].Job == "endpoints" && strings.Contains(f[0].Text, "pods is forbidden")
		return refused && f[0].Cause == scrape.CauseDiscovery && cluster.Watches() == 3
	})
	cluster.Refuse("pods", 0) // The cluster is empty, so no update follows.
	await(t, scraper, "the end", func(f []scrape.Failure) bool { return len(f) == 0 && cluster.Watches() == 4 })
}

func TestAnExpiredWatchIsNoFailure(t *testing.T) {
	t.Parallel()
	cluster := kubefake.New(t)
	cluster.Expire(1)
	await(t, scrapeRoles(t, cluster.URL, "pod"), "a new watch", func(f []scrape.Failure) bool {
		if len(f) > 0 {
			t.Fatal(f)
		}
		return cluster.Watches() == 1
	})
}

// The client retries a refused connection without an error.
func TestADiscoveryFailsWhileTheAPIServerIsAway(t *testing.T) {
	t.Parallel()
	cluster := kubefake.New(t)
	address := "127.0.0.1:0"
	start := func() *http.Server {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		address = listener.Addr().String()
		server := &http.Server{Handler: cluster}
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(func() { server.Close() })
		return server
	}
	server := start()
	scraper := scrapeRoles(t, "http://"+address, "pod")
	await(t, scraper, "a watch", func([]scrape.Failure) bool { return cluster.Watches() == 1 })
	server.Close()
	await(t, scraper, "the failure", func(f []scrape.Failure) bool { return len(f) == 1 && strings.Contains(f[0].Text, address) })
	start()
	await(t, scraper, "the end", func(f []scrape.Failure) bool { return len(f) == 0 && cluster.Watches() == 1 })
}
