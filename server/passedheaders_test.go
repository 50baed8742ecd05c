package server

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/router"
)

// TestWhatANodeBelievesOfAnother has the headers that nodes send, and some that they do not.
func TestWhatANodeBelievesOfAnother(t *testing.T) {
	tell := func(ctx *fasthttp.RequestCtx) {
		ctx.SetBodyString(fmt.Sprintf("%q for %s", front.CallerOf(ctx).Identity.Name, front.CallerOf(ctx).Name))
	}
	n := openNode(t, nil, fakeParts(
		api.Route{Methods: get, Path: "/tenant", Needs: api.Read, Handle: tell},
		api.Route{Methods: get, Path: "/node", Needs: api.Read, Shared: true, Handle: tell},
		api.Route{Methods: get, Path: "/admin", Needs: api.Admin, Handle: tell},
		api.Route{Methods: get, Path: "/kv/hot", Needs: api.Read, Shared: true, Handle: tell},
	)).serve().awaitReady()
	const (
		user   = "Varve-Passed-User: ann\n"
		scopes = "Varve-Passed-Scopes: 2\n"
		team   = "X-Scope-OrgID: team\n"
		sender = "Varve-Passed-Sender: 192.0.2.1:1\n"
		hop    = "Varve-Passed-Hops: 1\n"
		own    = "Varve-Passed-User:\nX-Scope-OrgID: anonymous\n" + hop
	)
	for _, c := range []struct{ what, path, headers, want string }{
		{"a client's request", "/tenant", user + scopes + team + sender + hop, `200 "ann" for team`},
		{"the same with a harmless trailer", "/tenant", user + scopes + team + sender + "Trailer: Digest\n", `200 "ann" for team`},
		{"a node's own request", "/kv/hot", own, `200 "" for anonymous`},
		{"the tenant as a trailer", "/tenant", user + scopes + sender + "Trailer: x-scope-orgid\n", "cannot be a trailer"},
		{"the client's own scopes", "/tenant", user + scopes + team + sender + "Trailer: Digest, Varve-Passed-Scopes\n", "cannot be a trailer"},
		{"no tenant", "/tenant", user + scopes, "names no tenant"},
		{"no tenant at a shared route", "/node", user + scopes + hop, "names no tenant"},
		{"no user", "/tenant", scopes + team + sender, "names no user"},
		{"no scopes", "/tenant", user + team + sender, "names no scopes"},
		{"nothing", "/tenant", "", "names no user"},
		{"an own request for a client's route", "/admin", own, "names no user"},
		{"two users", "/tenant", user + user + scopes + team, "2 times"},
		{"a route that needs more", "/admin", user + scopes + team + sender, "needs the scope admin"},
		{"a tenant at a shared route", "/node", user + scopes + team + sender, "may not name the tenant team"},
		{"a restricted caller at a closed route", "/tenant", user + "Varve-Passed-Scopes: 2;match=up\n" + team + hop, "is closed to such"},
		{"the last hop", "/tenant", user + scopes + team + "Varve-Passed-Hops: 4\n", "200 "},
		{"one more", "/tenant", user + scopes + team + "Varve-Passed-Hops: 5\n", "more than 4 times"},
	} {
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), nil, nil)
		text := strings.ReplaceAll("GET "+c.path+" HTTP/1.1\nHost: localhost\n"+c.headers+"\n", "\n", "\r\n")
		if err := ctx.Request.Read(bufio.NewReader(strings.NewReader(text))); err != nil {
			t.Fatal(err)
		}
		n.front.HandlePassed(&ctx)
		if got := fmt.Sprint(ctx.Response.StatusCode(), " ", string(ctx.Response.Body())); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
	}
}

func TestAFollowerPassesOnRefusalsAndDepartures(t *testing.T) {
	cluster := startCluster(t, func(string, *config.Config, *Options) {})
	cluster.nodes[0].answered(201, "PUT", "/kv/v1/s/k", "v") // The cluster is complete.
	large := strings.Repeat("v", 3<<20)                      // The leader refuses it unread.
	for range 5 {
		for _, n := range cluster.nodes {
			text := fmt.Sprintf("PUT /kv/v1/s/k HTTP/1.1\r\nHost: localhost\r\nIf-None-Match: *\r\nContent-Length: %d\r\n\r\n%s", len(large), large)
			if status := sendRaw(t, n, text); status != 412 {
				t.Errorf("a large value for a key that exists got %d", status)
			}
		}
	}

	began, left := make(chan struct{}), make(chan struct{})
	clients := watch.New(watch.Options{})
	var follower *testNode
	for _, n := range cluster.nodes {
		m := n.Member()
		if !m.Leads(join.GroupSamples) {
			follower = n
		}
		wait := func(ctx *fasthttp.RequestCtx) {
			defer clients.Conn(ctx.Conn(), func() { close(left) })()
			close(began)
			select {
			case <-left:
			case <-t.Context().Done():
			}
		}
		handle := (&clustered{Member: m, relay: newRelay(n.Node, m, nil)}).lead(join.GroupSamples, wait)
		n.front.Routes.Store(router.New([]api.Route{{Methods: post, Path: "/wait", Needs: api.Read, Runs: api.Here, Handle: handle}}, front.NotFound))
	}
	conn, err := net.Dial("tcp", follower.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "POST /wait HTTP/1.1\r\nHost: varve\r\nContent-Length: 2\r\n\r\n{}")
	for i, event := range []chan struct{}{began, left} {
		select {
		case <-event:
			conn.Close()
		case <-time.After(time.Minute):
			t.Fatal("the leader's handler ", []string{"has not begun", "goes on"}[i])
		}
	}
}
