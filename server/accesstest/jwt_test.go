package accesstest

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/auth/issuer/issuertest"
	"github.com/varve-db/varve/server/config"
)

const jwtRoles = `
  audiences: [varve]
  roles:
  - {when: {/groups: sre}, scopes: [read, write, admin], match: all}
  - {scopes: [read, write], labels: {team: "${/kubernetes.io/namespace}"}}
  - {scopes: [read], match: ['{team="${/groups}"}']}
`

// jwtSite has nodes that trust one issuer. Their clock can leap.
type jwtSite struct {
	t      *testing.T
	issuer *issuertest.Issuer
	nodes  []*server.Node
	at     int // the node that gets requests
	leaps  atomic.Int64
}

func startJWTSite(t *testing.T, nodes int) *jwtSite {
	s := &jwtSite{t: t}
	now := func() time.Time { return time.Now().Add(time.Duration(s.leaps.Load())) }
	s.issuer = issuertest.Start(t, now)
	web := filepath.Join(t.TempDir(), "web.yml")
	if err := os.WriteFile(web, []byte("jwt:\n- issuer: "+s.issuer.URL+jwtRoles), 0o600); err != nil {
		t.Fatal(err)
	}
	var addresses []string
	for range nodes {
		addresses = append(addresses, processtest.FreeAddress(t))
	}
	for i, address := range addresses {
		c := config.Defaults()
		c.HTTP.Listen = "127.0.0.1:0"
		c.Storage.Path = t.TempDir()
		c.Storage.Memory = config.AutoSize{Bytes: 256 << 20}
		c.SelfScrape.Interval = 0
		c.Web.ConfigFile = web
		if nodes > 1 {
			c.Cluster.Join, c.Cluster.Listen, c.Cluster.Name = strings.Join(addresses, ","), address, string(rune('a'+i))
		}
		n, err := server.Open(t.Context(), c, server.Options{KeepMemoryLimit: true, KeepPace: true, Log: slog.New(slog.DiscardHandler), Now: now})
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = n.Serve(context.Background()) }() // A node that fails is never ready.
		t.Cleanup(func() { n.Close() })
		s.nodes = append(s.nodes, n)
	}
	for _, n := range s.nodes {
		select {
		case <-n.Ready():
		case <-time.After(2 * time.Minute):
			t.Fatal("a node is not ready")
		}
	}
	return s
}

func (s *jwtSite) bearer(claims map[string]any) http.Header {
	return http.Header{"Authorization": {"Bearer " + s.issuer.Token(claims)}}
}

// begin sends "METHOD PATH BODY", and returns a function that reads the status and the body.
func (s *jwtSite) begin(who http.Header, line string) func() string {
	method, rest, _ := strings.Cut(line, " ")
	path, body, _ := strings.Cut(rest, " ")
	request, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.nodes[s.at].Address()+path, strings.NewReader(body))
	if err != nil {
		return err.Error
	}
	request.Header = who
	response, err := (&http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return err.Error
	}
	return func() string {
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			return err.Error()
		}
		return response.Status + " " + string(text)
	}
}

func (s *jwtSite) want(who http.Header, line string, parts ...string) {
	s.t.Helper()
	got := s.begin(who, line)()
	// A new cluster asks for patience until it has a leader and its feature level.
	for tries := 0; len(s.nodes) > 1 && strings.HasPrefix(got, "503") && tries < 600; tries++ {
		time.Sleep(100 * time.Millisecond)
		got = s.begin(who, line)()
	}
	for _, part := range parts {
		if !strings.Contains(got, part) {
			s.t.Errorf("%s: got %.400s, want %s", line, got, part)
		}
	}
}

func TestJWTsThroughRotationAndOutage(t *testing.T) {
	const write = "POST /api/v1/import/prometheus pay 1\n"
	s := startJWTSite(t, 1)
	sre := map[string]any{"groups": "sre"}
	first := s.bearer(sre)
	s.want(first, write, "204 No")
	s.want(http.Header{}, write, "401 Un")
	s.want(s.bearer(map[string]any{"groups": "sre", "aud": "mail"}), write, "401 Un", "audience")
	s.want(s.bearer(nil), write, "403 For", "/groups is missing")
	grafana := http.Header{"Authorization": {"Bearer opaque"}, "X-ID-Token": {s.issuer.Token(map[string]any{"groups": "a"})}}
	s.want(first, `POST /api/v1/import/prometheus pay{team="a"} 10`+"\n", "204 No")
	s.want(grafana, "GET /api/v1/query?query=sum(pay)", `,"10"]`)
	s.want(grafana, "GET /api/v1/rules", "403 For", "jwt:alice")

	s.issuer.Down.Store(true)
	s.issuer.Key.Add(1)
	s.leaps.Add(int64(2 * time.Minute))
	s.want(s.bearer(sre), write, "503 Ser", "cannot be fetched")
	s.want(first, write, "204 No")
	failing := `varve_server_jwt_keys_failing{issuer="` + s.issuer.URL + `"} `
	s.want(first, "GET /metrics", failing+"1", `{reason="issuer_unavailable"} 1`, `{reason="no_role"} 1`)

	s.issuer.Down.Store(false)
	s.leaps.Add(int64(time.Minute))
	s.want(s.bearer(sre), write, "204 No")
	s.want(s.bearer(sre), "GET /metrics", failing+"0")
	s.want(first, write, "401 Un")
}

func TestJWTEndsItsWaitingRequests(t *testing.T) {
	s := startJWTSite(t, 1)
	admin := s.bearer(map[string]any{"groups": "sre"})
	brief := s.bearer(map[string]any{"groups": "sre", "exp": time.Now().Add(5 * time.Minute).Unix()})
	s.want(admin, `PUT /kv/topics/t {}`, "201 Cre")
	const read = "GET /kv/topics/t/messages"
	poll := make(chan string)
	go func() { poll <- s.begin(brief, read+"?wait=50s")() }()
	events := brief.Clone()
	events.Set("Accept", "text/event-stream")
	stream := s.begin(events, read)
	time.Sleep(200 * time.Millisecond) // A poll that comes later is refused at once, with the same text.
	s.leaps.Add(int64(10 * time.Minute))
	s.want(admin, `POST /kv/topics/t/messages "secret"`, "20")
	for status, got := range map[string]string{"200": stream(), "401": <-poll} {
		if !strings.HasPrefix(got, status) || !strings.Contains(got, "has expired") || strings.Contains(got, "secret") {
			t.Errorf("got %s, want %s", got, status)
		}
	}
}

func TestJWTRolesHoldOnEveryNode(t *testing.T) {
	s := startJWTSite(t, 3)
	teams := []string{"a", ".*", "c\"\r\n;&"}
	for i, team := range teams {
		s.at = i
		pod := s.bearer(map[string]any{"sub": team, "kubernetes.io": map[string]any{"namespace": team}})
		s.want(pod, `POST /api/v1/import/prometheus pay{team="x"} 1`+strings.Repeat("0", i)+"\n", "204 No")
	}
	for s.at = range s.nodes {
		for sum, groups := range map[string][]string{"1": {"a", "x"}, "10": {".*"}, "110": teams[1:], "111": {"sre"}} {
			s.want(s.bearer(map[string]any{"groups": groups}), "GET /api/v1/query?query=sum(pay)", `,"`+sum+`"]`)
		}
	}
}
