package notify

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/docfile"
)

// mockAlertmanager returns the documented configuration for a mock, and the bodies that it gets.
func mockAlertmanager(t *testing.T) (*config.Config, <-chan string) {
	t.Helper()
	bodies := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			bodies <- string(body)
		}
	}))
	t.Cleanup(server.Close)
	c, err := config.Load(docfile.Read(t, "../docs/metrics/ALERTS.md", "outside.yml", "127.0.0.1:9093", server.Listener.Addr().String()), Options{}.withDefaults().Log)
	if err != nil {
		t.Fatal(err)
	}
	return c, bodies
}

func run(t *testing.T, n *Notifier) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- n.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

func alertWith(pairs ...string) []*notifier.Alert {
	return []*notifier.Alert{{Labels: labels.FromStrings(pairs...)}}
}

func expect(t *testing.T, bodies <-chan string, want string) {
	t.Helper()
	select {
	case got := <-bodies:
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("no request with %s", want)
	}
}

func TestAlertsWaitForDiscoveryAndFollowAReload(t *testing.T) {
	c, first := mockAlertmanager(t)
	n := New(c.AlertingConfig, Options{ExternalLabels: c.GlobalConfig.ExternalLabels.Map()})
	n.Send(n.Relabel("blue", alertWith("alertname", "A", TenantLabel, "green")))
	stop := run(t, n)
	expect(t, first, `{"alertname":"A","site":"eu","varve_tenant":"blue"}`)

	c, second := mockAlertmanager(t)
	if err := n.Apply(c.AlertingConfig); err != nil {
		t.Fatal(err)
	}
	n.Send(n.Relabel("", alertWith("alertname", "B", "site", "own")))
	expect(t, second, `{"alertname":"B","site":"own"}`)
	if active, dropped := n.Alertmanagers(); len(active) != 1 || len(dropped) != 0 {
		t.Errorf("active %q, dropped %q", active, dropped)
	}
	if stop(); len(first) > 0 {
		t.Errorf("the removed Alertmanager got %s", <-first)
	}
}

func TestNothingIsSentWithoutConfirmation(t *testing.T) {
	c, bodies := mockAlertmanager(t)
	answers := make(chan error)
	n := New(c.AlertingConfig, Options{Confirm: func(context.Context) error { return <-answers }})
	run(t, n)
	n.Send(alertWith("alertname", "CutOff"))
	answers <- errors.New("no majority")
	n.Send(alertWith("alertname", "Leading"))
	answers <- nil
	expect(t, bodies, "Leading")
}

func TestTheOldestWaitingAlertsAreDropped(t *testing.T) {
	c, _ := mockAlertmanager(t)
	n := New(c.AlertingConfig, Options{})
	n.Send(alertWith("alertname", "Old"))
	for range QueueMax {
		n.Send(alertWith("alertname", "New"))
	}
	if dropped := testutil.ToFloat64(n.dropped); dropped != 1 || len(n.waiting) != QueueMax || n.waiting[0].Name() != "New" {
		t.Errorf("%v dropped, %d wait, the first is %s", dropped, len(n.waiting), n.waiting[0])
	}
}

func TestARefusalIsRecorded(t *testing.T) {
	c, _ := mockAlertmanager(t)
	n := New(c.AlertingConfig, Options{Client: &http.Client{Transport: http.NewFileTransport(http.Dir(t.TempDir()))}})
	n.Send(alertWith("alertname", "A"))
	if n.Deliveries().Waiting.IsZero() {
		t.Error("no alert waits for discovery")
	}
	run(t, n)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if e := n.Deliveries(); len(e.Found) == 1 && e.Found[0].Error == "HTTP status 404 Not Found" && e.Waiting.IsZero() {
			return
		}
	}
	t.Errorf("the deliveries are %+v", n.Deliveries())
}

func TestARedirectThatDropsTheAlertsIsNoDelivery(t *testing.T) {
	const dropped = "its address redirects the request, which drops the alerts"
	for code, want := range map[int]string{http.StatusFound: dropped, http.StatusTemporaryRedirect: ""} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/next" {
				http.Redirect(w, r, "/next", code)
			}
		}))
		t.Cleanup(proxy.Close)
		text := "alerting: {alertmanagers: [{static_configs: [{targets: ['" + proxy.Listener.Addr().String() + "']}]}]}"
		c, err := config.Load(text, Options{}.withDefaults().Log)
		if err != nil {
			t.Fatal(err)
		}
		n := New(c.AlertingConfig, Options{})
		n.Send(alertWith("alertname", "A"))
		run(t, n)
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			found := n.Deliveries().Found
			if len(found) == 1 && found[0].Error == want && found[0].LastDelivery.IsZero() == (want != "") {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("after %d the deliveries are %+v", code, found)
			}
		}
	}
}
