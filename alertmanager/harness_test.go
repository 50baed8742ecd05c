package alertmanager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/alertmanager/notify/webhook"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// siteConfig names a host that is never looked up: the site dials through pipes.
const siteConfig = `
route:
  receiver: pager
  group_by: [alertname]
  group_wait: 10s
  group_interval: 1m
  routes:
  - {matchers: [tenant="8"], receiver: eight}
  - {matchers: [both="yes"], receiver: chat, continue: true}
  - {matchers: [both="yes"], receiver: pager}
inhibit_rules:
- {source_matchers: [alertname="Outage"], target_matchers: [alertname="Symptom"]}
receivers:
- {name: pager, webhook_configs: [{url: "http://127.0.0.1/pager"}]}
- {name: chat, webhook_configs: [{url: "http://127.0.0.1/chat"}]}
- {name: eight, webhook_configs: [{url: "http://127.0.0.1/eight"}]}
`

// site is a store, a network and the receivers, on virtual time.
type site struct {
	t     *testing.T
	store *memkv.Store
	conns chan net.Conn

	offline, chatDown atomic.Bool
	latency           atomic.Int64 // of the receivers' answers

	mu        sync.Mutex
	received  []string // "receiver status alertname", one for each alert
	groupKeys []string
}

func onSite(t *testing.T, test func(t *testing.T, s *site)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		s := &site{t: t, store: memkv.New(memkv.Options{}), conns: make(chan net.Conn)}
		server := &httptest.Server{Listener: &pipeListener{conns: s.conns, closed: make(chan struct{})}, Config: &http.Server{Handler: s}}
		server.Start()
		t.Cleanup(server.Close)
		test(t, s)
	})
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m webhook.Message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil || m.Receiver == "chat" && s.chatDown.Load() {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	s.mu.Lock()
	for _, a := range m.Alerts {
		s.received = append(s.received, m.Receiver+" "+a.Status+" "+a.Labels["alertname"])
		if text := a.Annotations[unconfirmedAnnotation]; text != "" {
			s.received = append(s.received, text)
		}
	}
	s.groupKeys = append(s.groupKeys, m.GroupKey)
	s.mu.Unlock()
	time.Sleep(time.Duration(s.latency.Load()))
}

// after lets time pass and returns what was received since the last call.
func (s *site) after(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	got := s.received
	s.received = nil
	return got
}

// expect is after with a comparison; want is sorted.
func (s *site) expect(d time.Duration, want ...string) {
	s.t.Helper()
	if got := slices.Sorted(slices.Values(s.after(d))); !slices.Equal(got, want) {
		s.t.Fatalf("received %q, want %q", got, want)
	}
}

// rowKinds returns the kind of each stored row.
func (s *site) rowKinds() (kinds string) {
	s.t.Helper()
	must(s.t, scanRows(s.store, Options{}.withDefaults().Log, func(r row) error { kinds += string(r.kind); return nil }))
	return kinds
}

// process is one life of a Service.
type process struct {
	*Service
	t    *testing.T
	disk *disk
	stop func()
}

// disk is a store that can fail.
type disk struct {
	kv.Store
	dead, belowReserve, full atomic.Bool
}

func (d *disk) Apply(b *kv.Batch, durability kv.Durability) error {
	switch {
	case d.dead.Load():
		return kv.ErrClosed
	case d.full.Load(), d.belowReserve.Load() && !b.UsesReserve():
		return kv.ErrFull
	}
	return d.Store.Apply(b, durability)
}

func (d *disk) Scan(lower, upper []byte) (kv.Iterator, error) {
	if d.dead.Load() {
		return nil, kv.ErrClosed
	}
	return d.Store.Scan(lower, upper)
}

func (s *site) start(o Options) *process {
	p := &process{t: s.t, disk: &disk{Store: s.store}}
	o.HTTP = []commonconfig.HTTPClientOption{commonconfig.WithKeepAlivesDisabled(), commonconfig.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) {
		if s.offline.Load() || p.disk.dead.Load() {
			return nil, errors.New("network is unreachable")
		}
		client, server := net.Pipe()
		s.conns <- server
		return client, nil
	})}
	p.Service = New(p.disk, parsed(s.t, siteConfig), o)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- p.Run(ctx) }()
	p.stop = sync.OnceFunc(func() { cancel(); must(s.t, <-ended) })
	s.t.Cleanup(p.stop)
	return p
}

// kill lets the process neither write nor send any more.
func (p *process) kill() {
	p.disk.dead.Store(true)
	p.stop()
}

// send puts an alert that ends after lease; 0 resolves it. More are pairs of labels.
func (p *process) send(tenant series.TenantID, name string, lease time.Duration, more ...string) {
	labels := model.LabelSet{"alertname": model.LabelValue(name)}
	for pair := range slices.Chunk(more, 2) {
		labels[model.LabelName(pair[0])] = model.LabelValue(pair[1])
	}
	p.Put(tenant, []model.Alert{{Labels: labels, StartsAt: time.Now(), EndsAt: time.Now().Add(lease)}})
}

// ask returns "code body", or the error of Serve.
func (p *process) ask(tenant series.TenantID, method, path, body string) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/api/v2/"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if err := p.Serve(tenant, w, r); err != nil {
		return err.Error()
	}
	return fmt.Sprint(w.Code, " ", w.Body)
}

// silence mutes an alert for an hour.
func (p *process) silence(tenant series.TenantID, name string) string {
	return p.ask(tenant, "POST", "silences", fmt.Sprintf(
		`{"matchers":[{"name":"alertname","value":%q,"isRegex":false}],"startsAt":%q,"endsAt":%q,"createdBy":"test","comment":"work"}`,
		name, time.Now().Format(time.RFC3339), time.Now().Add(time.Hour).Format(time.RFC3339)))
}

func parsed(t *testing.T, text string) *Config {
	t.Helper()
	c, err := Parse([]byte(text), ".")
	must(t, err)
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %.600s, want %s", got, want)
	}
}
