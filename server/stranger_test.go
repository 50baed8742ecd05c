package server

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	grpcmetadata "google.golang.org/grpc/metadata"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
)

// farNetwork is the machine's network. While far is set, new clients seem to come from another machine.
type farNetwork struct {
	wire.TCP
	far *atomic.Bool
}

func (n farNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	l, err := n.TCP.Listen(ctx, address)
	return farListener{l, n.far}, err
}

type farListener struct {
	net.Listener
	far *atomic.Bool
}

func (l farListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && l.far.Load() {
		return farConn{conn}, nil
	}
	return conn, err
}

type farConn struct{ net.Conn }

func (farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 4000} }

// startWithAllPorts starts a node with all routes and ports. far makes strangers of its clients.
func startWithAllPorts(t *testing.T, change func(*config.Config, *Options)) (n *testNode, far *atomic.Bool) {
	far = new(atomic.Bool)
	return startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		withAllRoutes(c, o)
		withRedis(c, o)
		withMongo(c, o)
		c.Etcd.Listen = "127.0.0.1:0"
		c.Web.RoutePrefix = "/varve"
		o.Network = farNetwork{far: far}
		if change != nil {
			change(c, o)
		}
	}), far
}

// scopeSets name the tokens of withScopeSets, and its users, who have the password wonder.
var scopeSets = []string{"read", "write", "keys", "admin", "read+write", "read+keys", "write+keys", "read+admin", "read+write+keys"}

func withScopeSets(t *testing.T) func(*config.Config, *Options) {
	hash, verifier, err := auth.HashPassword("wonder")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	tokens, hashes, users := "tokens:\n", "basic_auth_users:\n", "users:\n"
	for _, name := range scopeSets {
		scopes := strings.ReplaceAll(name, "+", ", ")
		tokens += fmt.Sprintf("- {name: %s, token_file: %[1]s, scopes: [%s]}\n", name, scopes)
		hashes += fmt.Sprintf("  %s: %s\n", name, hash)
		users += fmt.Sprintf("  %s: {scopes: [%s], scram_sha256: '%s'}\n", name, scopes, verifier)
		writeFile(t, filepath.Join(dir, name), tokenOf(name))
	}
	writeFile(t, filepath.Join(dir, "web.yml"), tokens+hashes+users)
	return func(c *config.Config, _ *Options) { c.Web.ConfigFile = filepath.Join(dir, "web.yml") }
}

// access is a heading of testdata/access.txt.
type access struct {
	needs     []string
	strangers bool
}

func readAccessTable(t *testing.T) map[string]access {
	text, err := os.ReadFile("testdata/access.txt")
	if err != nil {
		t.Fatal(err)
	}
	table := map[string]access{}
	var heading access
	for line := range strings.Lines(string(text)) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "needs":
			heading = access{strings.Split(words[1], "+"), strings.Contains(line, "open to strangers")}
		default:
			for method := range strings.SplitSeq(words[1], ",") {
				table[method+" "+words[0]] = heading
			}
		}
	}
	return table
}

func (a access) allows(scopeSet string) bool {
	has := append(strings.Split(scopeSet, "+"), "nothing", "login")
	if slices.Contains(has, "admin") {
		has = append(has, "keys")
	}
	return !slices.ContainsFunc(a.needs, func(scope string) bool { return !slices.Contains(has, scope) })
}

// askAt sends a request that names another host than the address to which it goes.
func askAt(t *testing.T, host, method, address, body string) answer {
	request, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Host = host
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // A part of it fails the comparison.
	return answer{response.StatusCode, string(text), response.Header}
}

// TestWhoMayCallEachRoute asks every route of a node, and compares with a list that is edited by hand.
//
//test:unraced
func TestWhoMayCallEachRoute(t *testing.T) {
	open, far := startWithAllPorts(t, nil)
	guarded, guardedFar := startWithAllPorts(t, withScopeSets(t))
	guardedFar.Store(true)
	table := readAccessTable(t)
	for _, r := range allRoutes(open) {
		for _, method := range r.Methods {
			row, listed := table[method+" "+r.Path]
			delete(table, method+" "+r.Path)
			if method == http.MethodOptions { // A browser sends it without credentials, and gets no data.
				continue
			}
			if !listed {
				t.Errorf("testdata/access.txt lacks: %s %s", r.Path, method)
				continue
			}
			for _, prefix := range []string{"", "/prometheus", "/varve"} {
				path := prefix + strings.NewReplacer("{name}", "job", "*", "x/y", "{", "", "}", "").Replace(r.Path)
				check := func(who string, got answer, allowed bool, refusal string) {
					if refused := (got.code == 401 || got.code == 403) && strings.Contains(got.body, refusal); refused == allowed {
						t.Errorf("%s %s by %s: allowed should be %t, got %d %.200s", method, path, who, allowed, got.code, got.body)
					}
				}
				far.Store(true)
				check("a stranger", open.do(method, path, ""), row.strangers, front.ProtectedMessage)
				far.Store(false)
				check("a page of another site", askAt(t, "site.example", method, open.url(path), ""), row.strangers, front.ProtectedMessage)
				check("a local caller", open.do(method, path, ""), true, "protected mode")
				check("no credentials", guarded.do(method, path, ""), row.needs[0] == "nothing", "credentials are needed")
				for _, name := range scopeSets {
					check(name, guarded.do(method, path, "", bearerOf(name)...), row.allows(name), " the scope")
				}
			}
		}
	}
	for row := range table {
		t.Errorf("the node lacks: %s", row)
	}
}

// putAtEtcd logs in with a token unless name is empty, and stores a key.
func putAtEtcd(t *testing.T, address, name string) string {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx := t.Context()
	if name != "" {
		login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: tokenOf(name)})
		if err != nil {
			return err.Error()
		}
		ctx = grpcmetadata.AppendToOutgoingContext(ctx, "token", login.GetToken())
	}
	_, err = pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})
	return fmt.Sprint(err)
}

func TestStrangersAtTheOtherPorts(t *testing.T) {
	// The setting for HTTP opens no other port.
	n, far := startWithAllPorts(t, func(c *config.Config, _ *Options) { c.Web.ProtectedMode = false })
	far.Store(true)
	n.do("PUT", "/kv/v1/s/k", "v").want(t, "HTTP without protected mode", 201, "")
	n.redis().want("SET k v", "DENIED")
	n.mongo("", "serverSelectionTimeoutMS=1000").inserts("mongo.protected-mode")
	if got := putAtEtcd(t, n.etcdAddress(), ""); !strings.Contains(got, "etcd.protected-mode") {
		t.Errorf("a stranger at etcd's port: %s", got)
	}

	n, _ = startWithAllPorts(t, nil)
	n.redis().want("SET k v", "OK")
	n.mongo("", "").inserts("<nil>")
	if got := putAtEtcd(t, n.etcdAddress(), ""); got != "<nil>" {
		t.Errorf("a local client at etcd's port: %s", got)
	}
	gateway := "http://" + n.etcdAddress() + "/v3/kv/range"
	askAt(t, "localhost", "POST", gateway, `{"key":"aw=="}`).want(t, "etcd's gateway", 200, "aw==")
	askAt(t, "site.example", "POST", gateway, `{"key":"aw=="}`).want(t, "the same from another site's page", 403, "protected mode")
}

func TestEachScopeAtTheOtherPorts(t *testing.T) {
	n, far := startWithAllPorts(t, withScopeSets(t))
	far.Store(true)
	for _, name := range scopeSets {
		redis, mongo, etcd := "OK", "<nil>", "<nil>"
		switch {
		case !(access{needs: []string{"keys"}}).allows(name):
			const lacks = "lacks the scope keys"
			n.redis().want("AUTH "+tokenOf(name), lacks).want("FLUSHALL", "NOAUTH")
			mongo = lacks
			etcd = lacks
		case !(access{needs: []string{"write"}}).allows(name):
			redis = "NOPERM"
			mongo = "lacks the scope write"
			etcd = "permission denied"
			fallthrough
		default:
			n.redis().want("AUTH "+tokenOf(name), "OK").want("SET k v", redis)
		}
		n.mongo(url.QueryEscape(name)+":wonder@", "").inserts(mongo)
		if got := putAtEtcd(t, n.etcdAddress(), name); !strings.Contains(got, etcd) {
			t.Errorf("%s at etcd's port: got %s, want %s", name, got, etcd)
		}
	}
}

func TestStatusNamesKeysOnlyForTheScopeKeys(t *testing.T) {
	row := append([]byte{keyspace.Generic}, "session"...)
	assemble := func(_ context.Context, n *Node) (*part.Part, error) {
		m := newMending(n, n.Config())
		m.queue.NoteRows(row, append(slices.Clone(row), 0), repair.Unreadable, "a test")
		b := &base{node: n, regions: new(regions)}
		b.regions.board.Report(func(_ context.Context, s *region.Status) { s.Details[region.DetailConflicts] = []any{"session"} })
		return &part.Part{Routes: append(m.part(b).Routes, front.NodeStatus.On("GET", "/api/v1/status/regions", b.tellRegions))}, nil
	}
	n := openNode(t, withScopeSets(t), assemble).serve().awaitReady()
	for page, key := range map[string]string{"regions": "session", "damage": base64.StdEncoding.EncodeToString(row)} {
		for name, shown := range map[string]bool{"read+write": false, "read+keys": true} {
			if got := n.do("GET", "/api/v1/status/"+page, "", bearerOf(name)...); got.code != 200 || strings.Contains(got.body, key) != shown {
				t.Errorf("%s for %s: %d %s", page, name, got.code, got.body)
			}
		}
	}
}

func TestAStrangerLearnsWhatItMay(t *testing.T) {
	n, far := startWithAllPorts(t, nil)
	far.Store(true)
	got := dataOf[accessStatus](t, n.get("/api/v1/status/access"))
	if got.Protected != front.ProtectedMessage || !slices.Equal(got.Scopes, []string{"read", "write"}) {
		t.Errorf("%+v", got)
	}
	n.do("PUT", "/kv/v1/s/k", "v", "X-Forwarded-For", "127.0.0.1").want(t, "a claim to be local", 403, "web.protected-mode=false")
}

func TestPrometheusFlagsStayOpenToStrangers(t *testing.T) {
	n, far := startWithAllPorts(t, func(c *config.Config, o *Options) {
		c.Web.EnableAdminAPI = true
		c.Web.EnableLifecycle = true
		o.Prometheus = &config.Prometheus{}
		o.Reload = func() (config.Config, error) { return *c, nil }
	})
	far.Store(true)
	for path, code := range map[string]int{
		"/-/reload": 200, "/api/v1/admin/tsdb/snapshot": 200, "/api/v1/admin/tsdb/clean_tombstones": 204,
		"/api/v1/admin/tsdb/delete_series?match[]=up": 204,
		"/api/v1/admin/backup":                        403, "/api/v1/admin/tsdb/flush": 403, "/config/v1/rules/x": 403,
	} {
		n.do("POST", path, "").want(t, path, code, "")
	}
}

func TestEachLoginGetsTheWebUIOrTheReason(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) }, fakeParts()).serve().awaitReady()
	for name, want := range map[string]answer{
		"read": {code: 200, body: "assets/"}, "team": {code: 200, body: "assets/"}, "two": {code: 200, body: "assets/"},
		"write": {code: 403, body: "needs the scope read, and write has only write, keys"}, "admin": {code: 403, body: "needs the scope read"},
		"wrong": {code: 401, body: "enter the token as the password"},
	} {
		got := n.do("GET", "/", "", "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(":"+tokenOf(name))))
		got.want(t, name, want.code, want.body)
		if kind := got.header.Get("Content-Type"); !strings.HasPrefix(kind, "text/html") {
			t.Errorf("%s gets %s", name, kind)
		}
	}
}
