package server

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member/membertest"
	"github.com/varve-db/varve/server/router"
	"github.com/varve-db/varve/tenant"
)

// sighting is what the handler of a route sees of a request.
type sighting struct {
	route, path, query string
	who                string // user, scopes and tenant
	passed             bool
	forged             []string // headers of another node's request that have the client's value
	headers            []string // all of them, as lines
}

// forgedValue is in all values that no other node may get.
const forgedValue = "192.0.2.1"

// witness notes what the handlers of nodes see. It knows a request by its User-Agent.
type witness struct {
	mu   sync.Mutex
	seen map[string][]sighting
}

func (w *witness) watch(n *testNode) {
	old := n.front.Routes.Load()
	var watched []api.Route
	for _, r := range old.Routes() {
		route := *r
		route.Handle = func(ctx *fasthttp.RequestCtx) {
			w.note(ctx, r)
			r.Handle(ctx)
		}
		watched = append(watched, route)
	}
	n.front.Routes.Store(router.New(watched, old.Fallback))
}

func (w *witness) note(ctx *fasthttp.RequestCtx, r *api.Route) {
	s := sighting{
		route: r.Path, path: string(ctx.URI().PathOriginal()), query: string(ctx.URI().QueryString()),
		passed: front.Passed(ctx),
	}
	if c := front.CallerOf(ctx); c != nil {
		s.who = fmt.Sprint(c.Identity.Name, " ", uint8(c.Identity.Scopes&^auth.Keys), " ", c.Name, " ", c.Several) // Keys is not passed on.
	}
	for name, value := range ctx.Request.Header.All() {
		s.headers = append(s.headers, fmt.Sprintf("%s: %s\n", name, value))
		if s.passed && strings.Contains(string(value), forgedValue) {
			s.forged = append(s.forged, string(name))
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	agent := string(ctx.UserAgent())
	w.seen[agent] = append(w.seen[agent], s)
}

func (w *witness) of(agent string) []sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.seen[agent])
}

// kindsOfNodes has a single node, and of a cluster the leader, two followers and a node of a second shard.
// The followers have damaged samples, so that they pass reads on.
type kindsOfNodes struct {
	witness
	nodes map[string]*testNode
}

// leader returns the index of the node that leads the samples, or 0.
func (c *clusterNodes) leader() int {
	return max(slices.IndexFunc(c.nodes, func(n *testNode) bool { return n.Member().Leads(join.GroupSamples) }), 0)
}

// addShard starts the only node of a second shard, with the settings of the first node.
func (c *clusterNodes) addShard() *testNode {
	t, first := c.t, c.nodes[0]
	n := openNode(t, func(c *config.Config, o *Options) {
		folder := c.Storage.Path
		*c = first.Config()
		c.Storage.Path = folder
		c.Cluster.Listen = processtest.FreeAddress(t)
		c.Cluster.Address = c.Cluster.Listen
		c.Cluster.Name = "d"
		c.Cluster.Spare = true
		o.Now = first.options.Now
	}, nil).serve()
	eventually(t, "a second shard", func() string {
		if err := membertest.Form(t.Context(), c.nodes[c.leader()].Member(), 2, []string{"d"}); err != nil {
			return err.Error()
		}
		return ""
	})
	n.answered(200, "GET", "/-/ready", "")
	return n
}

func startKindsOfNodes(t *testing.T) *kindsOfNodes {
	web := guarded(t)
	guard := func(c *config.Config) {
		c.Web.ConfigFile = web
		c.Web.EnableAdminAPI = false
		c.Rules.EnableAPI = true
	}
	cluster := startCluster(t, func(_ string, c *config.Config, _ *Options) { guard(c) })
	k := &kindsOfNodes{witness: witness{seen: map[string][]sighting{}}, nodes: map[string]*testNode{}}
	k.nodes["single"] = startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { guard(c) })
	k.nodes["other shard"] = cluster.addShard()
	k.nodes["other shard"].answered(200, "GET", "/api/v1/views", "", "Authorization", "Bearer "+tokenOf("read"))
	at := cluster.leader()
	k.nodes["leader"] = cluster.nodes[at]
	for i, kind := range []string{"follower", "second follower"} {
		k.nodes[kind] = cluster.nodes[(at+i+1)%3]
		damage := repair.Damage{Kind: repair.Samples, Cause: repair.Outvoted, Partition: &repair.Partition{}, Unsound: []string{"a", "b", "c"}}
		if err := k.nodes[kind].Member().Damage().Note(damage); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range k.nodes {
		k.watch(n)
	}
	return k
}

// forgery draws the headers and the trailers with which a client tries to speak as a node.
func forgery(random *rand.Rand) (headers, trailers string) {
	values := map[string]string{
		"Varve-Passed-User": "root" + forgedValue, "Varve-Passed-Scopes": "14", "Varve-Passed-Sender": forgedValue + ":1",
		"Varve-Passed-Every-Tenant": forgedValue, "Varve-Passed-Hops": "9", "Varve-Relayed-Client": forgedValue + ":1",
		"Varve-Slots": forgedValue, "Varve-Undone": forgedValue, "Varve-Moved": forgedValue, "Varve-Warning": forgedValue,
		"Varve-Damaged": forgedValue, "X-Varve-Stale": forgedValue, "X-Forwarded-For": forgedValue, "Keep-Alive": forgedValue,
		"Proxy-Authorization": forgedValue, "Te": forgedValue, "Upgrade": forgedValue, "Cookie": "a=" + forgedValue,
	}
	var all []string
	for name := range values {
		all = append(all, name)
	}
	slices.Sort(all)
	spell := func(name string) string {
		return []string{name, strings.ToLower(name), strings.ToUpper(name)}[random.IntN(3)]
	}
	for _, name := range all {
		for range random.IntN(5) / 2 {
			headers += spell(name) + ": " + values[name] + "\r\n"
		}
	}
	values[front.TenantHeader] = tenant.Default
	for _, name := range append(all, front.TenantHeader) {
		if name != front.TenantHeader && !strings.HasPrefix(name, "Varve-") {
			continue
		}
		if random.IntN(3) == 0 {
			headers += []string{"Trailer", "Connection"}[random.IntN(2)] + ": " + spell(name) + "\r\n"
		}
		if random.IntN(3) == 0 {
			trailers += spell(name) + ": " + values[name] + "\r\n"
		}
	}
	return headers, trailers
}

// sendRaw sends the text of a request, and returns the status.
func sendRaw(t *testing.T, n *testNode, text string) int {
	conn, err := net.Dial("tcp", n.Address())
	if err == nil {
		defer conn.Close()
		err = conn.SetDeadline(time.Now().Add(time.Minute))
	}
	if err != nil {
		t.Error(err)
		return 0
	}
	go fmt.Fprint(conn, text) // A refusal may come before the body is read.
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Errorf("%.80q: %v", text, err)
		return 0
	}
	return response.StatusCode
}

// segments are for the variable parts of paths. Once normalized, some would name another route.
var segments = []string{"x", "a%2Fb", "..%2F..%2F..%2Fapi%2Fv1%2Fstatus%2Fmemory", "%2E%2E"}

var variableSegment = regexp.MustCompile(`\{\w+\}|\*`)

// try sends a route one request with a forgery, and returns how often it was passed on.
func (k *kindsOfNodes) try(t *testing.T, random *rand.Rand, kind, method, line string) (hops int) {
	fields := strings.Fields(line)
	path := variableSegment.ReplaceAllStringFunc(fields[0], func(string) string { return segments[random.IntN(len(segments))] })
	token, want := "team", fmt.Sprint("team ", uint8(auth.Read|auth.Write|auth.Admin), " team-a false")
	if needs := fields[3]; needs == "public" {
		want = ""
	} else if strings.Contains(line, " shared ") {
		scope := map[string]auth.Scope{"read": auth.Read, "write": auth.Write, "admin": auth.Admin}[needs]
		token, want = needs, fmt.Sprint(needs, " ", uint8(scope), " ", tenant.Default, " false")
	}
	headers, trailers := forgery(random)
	agent := fmt.Sprint("client-", random.Uint64())
	text := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: varve\r\nUser-Agent: %s\r\nAuthorization: Bearer %s\r\n%s", method, path, agent, tokenOf(token), headers)
	switch body := random.IntN(3); {
	case method == "PUT" && fields[0] == "/kv/v1/*": // an upload
		text += fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n%s\r\n", 70000, strings.Repeat("v", 70000), trailers)
	case body == 0:
		text += "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n" + trailers + "\r\n"
	case body == 1:
		text += "Content-Length: 2\r\n\r\n{}"
	default:
		text += "Content-Length: 0\r\n\r\n"
	}
	status := sendRaw(t, k.nodes[kind], text)
	seen := k.of(agent)
	if len(seen) == 0 && status/100 != 4 {
		t.Errorf("%s: no handler saw %s %s, which got %d", kind, method, path, status)
	}
	for _, s := range seen {
		if s.who != want || s.route != fields[0] || s.path != path || len(s.forged) > 0 {
			t.Errorf("%s: %s %s by %q reached a handler as %+v, with\n%s", kind, method, path, want, s, headers)
		}
		if s.passed {
			hops++
		}
	}
	return hops
}

//test:unraced
func TestNoHeaderOfAClientDecidesWhatTheNextNodeBelieves(t *testing.T) {
	list, err := os.ReadFile("testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	seed := seeds.Of(t)
	k := startKindsOfNodes(t)
	k.compareHeaders(t)
	for i, kind := range []string{"single", "leader", "follower", "other shard"} {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		passed := 0
		for line := range strings.Lines(string(list)) {
			if strings.HasPrefix(line, pprofPath) {
				continue // These nodes lack it.
			}
			for method := range strings.SplitSeq(strings.Fields(line)[1], ",") {
				if method == "OPTIONS" {
					continue // It has no caller.
				}
				hops := k.try(t, random, kind, method, line)
				if hops > 4 {
					t.Errorf("%s: %s %s was passed on %d times", kind, method, line, hops)
				}
				passed += min(hops, 1)
			}
		}
		if (kind == "follower" || kind == "other shard") && passed < 60 {
			t.Errorf("%s: only %d requests were passed on", kind, passed)
		}
	}

	// A key is stored under its own name, whatever its size and the node.
	for i, key := range []string{"a%2F..%2Fb", "a//b", "a/./b"} {
		text := fmt.Sprintf("PUT /kv/v1/s/%s HTTP/1.1\r\nHost: varve\r\nAuthorization: Bearer %s\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n",
			key, tokenOf("write"), 70000+i, strings.Repeat("v", 70000+i))
		status := sendRaw(t, k.nodes["follower"], text)
		got := k.nodes["leader"].do("GET", "/kv/v1/s/"+key, "", "Authorization", "Bearer "+tokenOf("read"))
		if status != http.StatusCreated || len(got.body) != 70000+i {
			t.Errorf("the upload of %s got %d, and its read %d with %d bytes", key, status, got.code, len(got.body))
		}
	}
}
