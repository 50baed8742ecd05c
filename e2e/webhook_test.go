//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// webhook records the notifications of an Alertmanager.
type webhook struct {
	t       testing.TB
	address string
	offline atomic.Bool  // it drops connections
	dropped atomic.Int64 // how often it did

	mu       sync.Mutex
	received []notifiedAlert
}

type notifiedAlert struct {
	Status, GeneratorURL, Fingerprint string
	Labels, Annotations               map[string]string
	StartsAt, EndsAt                  time.Time

	arrived time.Time
}

func newWebhook(t testing.TB) *webhook {
	h := &webhook{t: t}
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	h.address = server.Listener.Addr().String()
	return h
}

func (h *webhook) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var message struct{ Alerts []notifiedAlert }
	if h.offline.Load() || json.NewDecoder(r.Body).Decode(&message) != nil {
		h.dropped.Add(1)
		panic(http.ErrAbortHandler)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range message.Alerts {
		a.arrived = time.Now()
		h.received = append(h.received, a)
	}
}

// config writes an alertmanager.yml that sends each alert here at once, and returns its path.
func (h *webhook) config() string {
	return saveFile(h.t, h.t.TempDir(), "alertmanager.yml", fmt.Sprintf(`
route: {receiver: hook, group_by: ['...'], group_wait: 0s, group_interval: 200ms}
receivers: [{name: hook, webhook_configs: [{url: "http://%s/"}]}]
`, h.address))
}

// find returns the alerts with a status whose label id or alertname has the given value.
func (h *webhook) find(status, name string) (found []notifiedAlert) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range h.received {
		if a.Status == status && (a.Labels["alertname"] == name || a.Labels["id"] == name) {
			found = append(found, a)
		}
	}
	return found
}

func (h *webhook) await(status, name string) notifiedAlert {
	h.t.Helper()
	wait(h.t, name+" is notified as "+status, func() bool { return len(h.find(status, name)) > 0 })
	return h.find(status, name)[0]
}

func (h *webhook) wantCount(status, name string, want int) {
	h.t.Helper()
	if got := h.find(status, name); len(got) != want {
		h.t.Errorf("%s was notified as %s %d times, want %d: %v", name, status, len(got), want, got)
	}
}

func saveFile(t testing.TB, folder, name, text string) string {
	t.Helper()
	path := filepath.Join(folder, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// alertingProgram returns the path of an installed program. Only vmalert is optional.
func alertingProgram(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	switch {
	case os.Getenv("E2E_WITHOUT_SENDERS") != "":
		t.Skip("E2E_WITHOUT_SENDERS is set")
	case err != nil && name == "vmalert":
		t.Skip("vmalert is in Debian's package victoria-metrics:", err)
	case err != nil:
		t.Fatalf("%v: install Debian's packages prometheus and prometheus-alertmanager, or set E2E_WITHOUT_SENDERS=1", err)
	}
	return path
}

// startAlertmanager runs Debian's Alertmanager without gossip, and returns its URL.
func startAlertmanager(t testing.TB, config string) string {
	t.Helper()
	address := processtest.FreeAddress(t)
	processtest.Start(t, alertingProgram(t, "prometheus-alertmanager"),
		"--config.file="+config, "--storage.path="+t.TempDir(), "--web.listen-address="+address, "--cluster.listen-address=")
	wait(t, "Alertmanager is ready", func() bool {
		r, err := send(http.MethodGet, "http://"+address+"/-/ready", "", nil)
		return err == nil && r.status == http.StatusOK
	})
	return "http://" + address
}

func amtool(t testing.TB, url string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	command := exec.CommandContext(t.Context(), alertingProgram(t, "amtool"), append([]string{"--alertmanager.url=" + url}, args...)...)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		t.Fatalf("amtool %q: %v\n%s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
