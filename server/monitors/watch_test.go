package monitors

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/operator"
)

func TestAbsentCRDsAreNoFailureAndAreNoticedLater(t *testing.T) {
	n := newNode(t)
	n.api.Refuse("servicemonitors", http.StatusNotFound)
	n.api.Refuse("prometheusrules", http.StatusNotFound)
	n.start()
	n.expectWatches(Absent, Watched, Absent)
	n.await("the end of the wait for rules", n.rulesAreListed)
	if n.Failures(scrape.CauseDiscovery) > 0 || len(n.Findings(t.Context())) > 0 {
		t.Error("an absent CRD counts as a failure")
	}
	n.api.Put(monitor("a", "/"))
	n.api.Refuse("servicemonitors", 0)
	n.expect("serviceMonitor/shop/a/0=/")
	n.api.Refuse("servicemonitors", http.StatusNotFound)
	n.expect()
}

func TestAFailingWatchIsReportedAndRemovesNothing(t *testing.T) {
	n := newNode(t)
	n.api.Put(monitor("a", "/"))
	n.api.Put(monitor("b", "/"))
	n.api.Refuse("prometheusrules", http.StatusServiceUnavailable)
	n.start()
	n.expect("serviceMonitor/shop/a/0=/ serviceMonitor/shop/b/0=/")
	n.api.Refuse("servicemonitors", http.StatusForbidden)
	n.expectWatches(Failing, Watched, Failing)
	n.api.Delete(monitor("a"))
	found := n.Findings(t.Context())
	if n.Failures(scrape.CauseDiscovery) != 2 || !strings.Contains(fmt.Sprint(found), "servicemonitors is forbidden") || n.rulesAreListed() {
		t.Errorf("the findings are %+v, and listed is %v", found, n.rulesAreListed())
	}
	n.expect("serviceMonitor/shop/a/0=/ serviceMonitor/shop/b/0=/")
	n.api.Refuse("servicemonitors", 0)
	n.expect("serviceMonitor/shop/b/0=/")
	n.expectWatches(Watched, Watched, Failing)
}

func TestAWatchGoesOnAfterACutAndAfterItsVersionHasExpired(t *testing.T) {
	n := newNode(t)
	n.start()
	n.expectWatches(Watched, Watched, Watched)
	n.api.CloseClientConnections()
	n.api.Put(monitor("a", "/"))
	n.expect("serviceMonitor/shop/a/0=/")
	n.api.Expire(30)
	n.api.CloseClientConnections()
	n.api.Put(monitor("a", "/2"))
	n.expect("serviceMonitor/shop/a/0=/2")
	n.await("three watches", func() bool { return n.api.Watches() == 3 })
}

func TestAListHasAllItsPages(t *testing.T) {
	n := newNode(t)
	for i := range 2*pageObjects + 1 {
		n.api.Put(monitor(fmt.Sprint("m", i), "/"+unsupported)) // A refused one needs no file.
	}
	n.start()
	n.await("all objects", func() bool { return len(n.Report().Objects) == 2*pageObjects+1 })
}

// A proxy in front of the API server may send anything.
func TestAResponseThatIsNoListOrEventIsAnError(t *testing.T) {
	for _, body := range []string{`{}`, `<html>`, `{"metadata":{"resourceVersion":"1"},"items":[{"metadata":`, `{"metadata":{"resourceVersion":"1"},"type":7}`} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, body) }))
		n := newNode(t)
		n.open()
		w := &watcher{kind: operator.PodMonitor, options: n.Set.options, inbox: n.inbox, client: proxy.Client(), url: proxy.URL}
		err := w.follow(t.Context())
		proxy.Close()
		if listed := n.inbox.take().listed[w.kind]; err == nil || listed != strings.Contains(body, "type") {
			t.Errorf("%s: the error is %v, and listed is %v", body, err, listed)
		}
	}
}
