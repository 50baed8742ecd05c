package notify

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/config"
)

// alertmanagerSet returns the configuration of one mock, with more of its fields.
func alertmanagerSet(t *testing.T, mock *httptest.Server, fields string) *config.AlertmanagerConfig {
	t.Helper()
	text := fmt.Sprintf("alerting: {alertmanagers: [{static_configs: [{targets: [%q]}], %s}]}", mock.Listener.Addr(), fields)
	c, err := config.Load(text, Options{}.withDefaults().Log)
	if err != nil {
		t.Fatal(err)
	}
	return c.AlertingConfig.AlertmanagerConfigs[0]
}

func alertingTo(sets ...*config.AlertmanagerConfig) config.AlertingConfig {
	return config.AlertingConfig{AlertmanagerConfigs: sets}
}

// recordingMock reports the credentials and the body of each request. One that hangs never answers.
func recordingMock(t *testing.T, hangs bool) (*httptest.Server, <-chan string) {
	requests := make(chan string, 100)
	mock := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			requests <- r.Header.Get("Authorization") + string(body)
		}
		if hangs {
			<-t.Context().Done()
		}
	}))
	t.Cleanup(mock.Close)
	return mock, requests
}

func TestAFailedReloadLeavesTheAlertmanagersInForce(t *testing.T) {
	mock, requests := recordingMock(t, false)
	n := New(alertingTo(alertmanagerSet(t, mock, "")), Options{})
	run(t, n)
	n.Send(alertWith("alertname", "Before"))
	expect(t, requests, "Before")
	broken := alertmanagerSet(t, mock, fmt.Sprintf("tls_config: {ca_file: %q}", filepath.Join(t.TempDir(), "absent")))
	for range 100 { // the library takes the sets in random order
		if n.Apply(alertingTo(alertmanagerSet(t, mock, ""), broken)) == nil {
			t.Fatal("a missing certificate was accepted")
		}
	}
	n.Send(alertWith("alertname", "After"))
	expect(t, requests, "After")
}

func TestAReloadChangesCredentials(t *testing.T) {
	mock, requests := recordingMock(t, false)
	n := New(alertingTo(), Options{})
	run(t, n)
	for _, token := range []string{"first", "second", "third"} {
		if err := n.Apply(alertingTo(alertmanagerSet(t, mock, "authorization: {credentials: "+token+"}"))); err != nil {
			t.Fatal(err)
		}
		n.Send(alertWith("alertname", "A"))
		expect(t, requests, "Bearer "+token)
	}
}

// stuckNotifier has the alert Queued in the queue of an Alertmanager that hangs. Its other one works.
func stuckNotifier(t *testing.T) (n *Notifier, stop func(), stuck <-chan string) {
	dead, stuck := recordingMock(t, true)
	alive, requests := recordingMock(t, false)
	n = New(alertingTo(alertmanagerSet(t, alive, ""), alertmanagerSet(t, dead, "timeout: 1h")), Options{})
	stop = run(t, n)
	for active := []string{}; len(active) < 2; active, _ = n.Alertmanagers() {
		time.Sleep(10 * time.Millisecond)
	}
	n.Send(alertWith("alertname", "First"))
	expect(t, stuck, "First")
	expect(t, requests, "First")
	n.Send(alertWith("alertname", "Queued"))
	expect(t, requests, "Queued")
	return n, stop, stuck
}

func TestARemovedAlertmanagerThatHangsHoldsNothingUp(t *testing.T) {
	n, _, _ := stuckNotifier(t)
	applied := make(chan string, 1)
	go func() { applied <- fmt.Sprint("error ", n.Apply(alertingTo(n.config.Load().AlertmanagerConfigs[0]))) }()
	expect(t, applied, "error <nil>")
}

func TestAStopSendsTheQueueAndEnds(t *testing.T) {
	_, stop, stuck := stuckNotifier(t)
	stop()
	expect(t, stuck, "Queued")
}
