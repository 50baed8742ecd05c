package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
)

func TestRemovedTokenLosesItsWatch(t *testing.T) {
	path := guarded(t)
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.ConfigFile = path })
	n.do("PUT", "/kv/spaces/app", `{"watch":true}`, "Authorization", "Bearer "+tokenOf("admin")).want(t, "declare", 201, "")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.url("/kv/watch/app"), nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+tokenOf("read"))
	response, err := (&http.Client{Timeout: 40 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	writeFile(t, path, "tokens: [{name: admin, token_file: admin, scopes: [admin]}]\n")
	if err := n.access.Gate.Reload(); err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(text), "event: error\ndata: "+`{"error":"the credentials are wrong"`) {
		t.Errorf("the stream has %q, %v", text, err)
	}
}

// consumerGrant returns a web configuration, and a function that gives its token "read" other scopes.
func consumerGrant(t *testing.T) (path string, grant func(n *testNode, scopes string)) {
	const tokens = "tokens: [{name: read, token_file: read, scopes: [%s, keys]}, " +
		"{name: admin, token_file: admin, scopes: [read, write, admin]}]\n"
	path = guarded(t)
	writeFile(t, path, fmt.Sprintf(tokens, "read"))
	return path, func(n *testNode, scopes string) {
		writeFile(t, path, fmt.Sprintf(tokens, scopes))
		if err := n.access.Gate.Reload(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAReloadEndsAConsumerBeforeItReturns(t *testing.T) {
	path, grant := consumerGrant(t)
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.ConfigFile = path })
	n.stop() // Nothing else reloads.
	grant(n, "read, write")
	var ctx fasthttp.RequestCtx
	ctx.Init(&fasthttp.Request{}, nil, nil)
	ctx.Request.Header.Set("Authorization", "Bearer "+tokenOf("read"))
	ctx.SetUserValue("group", "g")
	lost := false
	defer n.access.PermitStream(&ctx).Follow(func() { lost = true })()
	for _, scopes := range []string{"write, read", "write"} {
		if grant(n, scopes); lost != (scopes == "write") {
			t.Errorf("with the scopes %s the consumer has ended: %t", scopes, lost)
		}
	}
}

func TestAWithdrawnConsumerUsesUpNoDelivery(t *testing.T) {
	path, grant := consumerGrant(t)
	admin := []string{"Authorization", "Bearer " + tokenOf("admin")}
	nodes := startCluster(t, func(_ string, c *config.Config, _ *Options) { c.Web.ConfigFile = path }).nodes
	for _, n := range nodes {
		for kind, accept := range map[string]string{"403 Forbidden": "*/*", "event: error": "text/event-stream"} {
			const topic = "/kv/topics/t"
			grant(n, "read, write")
			eventually(t, "a topic", func() string {
				if a := n.do("PUT", topic, `{"max_deliveries":1}`, admin...); a.code/100 != 2 {
					return a.body
				}
				return ""
			})
			n.do("PUT", topic+"/groups/g", "", admin...).want(t, "the group", 201, "")
			conn, err := net.Dial("tcp", strings.TrimPrefix(n.url(""), "http://"))
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(conn, "GET "+topic+"/groups/g/messages?wait=50s&consumer=c HTTP/1.1\r\nHost: n\r\nAccept: "+accept+
				"\r\nConnection: close\r\nAuthorization: Bearer "+tokenOf("read")+"\r\n\r\n")
			replies := bufio.NewReader(conn)
			eventually(t, "the request's arrival at the leader", func() string {
				if accept == "text/event-stream" {
					_, _ = replies.Peek(1) // The read below meets an error again.
					return ""
				}
				waits := func(n *testNode) bool { return n.Member().Leads(join.GroupValues) && n.front.InFlight() > 0 }
				if !slices.ContainsFunc(nodes, waits) {
					return "it has none"
				}
				return ""
			})
			time.Sleep(100 * time.Millisecond) // The leader looks for messages once before it waits.
			grant(n, "write")
			reply, _ := io.ReadAll(replies)
			_ = conn.Close()
			if !strings.Contains(string(reply), kind) && !strings.Contains(string(reply), "403 Forbidden") {
				t.Errorf("the consumer got %q", reply)
			}
			n.do("POST", topic+"/messages", "order", admin...).want(t, "publish", 201, "")
			n.do("GET", topic+"/groups/g/messages", "", admin...).want(t, "another consumer after "+kind, 200, "order")
			n.do("DELETE", topic, "", admin...).want(t, "delete", 204, "")
		}
	}
}
