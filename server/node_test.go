package server

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
)

// logBuffer is a log that tests read while a node writes it.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// testNode is a node whose storage is replaced by parts of the test's.
type testNode struct {
	*Node
	t      *testing.T
	log    *logBuffer
	served chan error
}

// openNode opens a node on a free port without serving.
func openNode(t *testing.T, change func(*config.Config, *Options), assemble func(context.Context, *Node) (*part.Part, error)) *testNode {
	t.Helper()
	c := config.Defaults()
	c.HTTP.Listen = "127.0.0.1:0"
	c.HTTP.ShutdownTimeout = 5 * time.Second
	c.Storage.Path = t.TempDir()
	log := &logBuffer{}
	o := Options{KeepMemoryLimit: true, KeepPace: true, Log: slog.New(slog.NewTextHandler(log, nil)), Build: Build{Version: "1.2.3"}}
	if change != nil {
		change(&c, &o)
	}
	n, err := Open(t.Context(), c, o)
	if err != nil {
		t.Fatal(err)
	}
	if assemble != nil {
		n.assemble = func(ctx context.Context, n *Node) (part.List, error) {
			p, err := assemble(ctx, n)
			if err != nil {
				return nil, err
			}
			return part.List{*p}, nil
		}
	}
	return &testNode{Node: n, t: t, log: log, served: make(chan error, 1)}
}

// serve starts the node; it is stopped with the test.
func (n *testNode) serve() *testNode {
	go func() { n.served <- n.Serve(context.Background()) }()
	n.t.Cleanup(func() { n.Close() })
	return n
}

func (n *testNode) awaitReady() *testNode {
	n.t.Helper()
	select {
	case <-n.Ready():
	case err := <-n.served:
		n.t.Fatalf("the node ended: %v", err)
	case <-time.After(2 * time.Minute):
		n.t.Fatal("the node is not ready after two minutes")
	}
	return n
}

func (n *testNode) url(path string) string { return "http://" + n.Address() + path }

type answer struct {
	code   int
	body   string
	header http.Header
}

func (n *testNode) do(method, path, body string, headers ...string) answer {
	n.t.Helper()
	request, err := http.NewRequestWithContext(n.t.Context(), method, n.url(path), strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	client := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	if response.Header.Get("Content-Type") == "text/event-stream" { // it has no end
		return answer{response.StatusCode, "", response.Header}
	}
	text, err := io.ReadAll(response.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return answer{response.StatusCode, string(text), response.Header}
}

func (n *testNode) get(path string) answer { n.t.Helper(); return n.do("GET", path, "") }

// want checks a code and that the body contains text.
func (a answer) want(t *testing.T, what string, code int, text string) {
	t.Helper()
	if a.code != code || !strings.Contains(a.body, text) {
		t.Errorf("%s: got %d %q, want %d %q", what, a.code, a.body, code, text)
	}
}

var (
	get     = []string{fasthttp.MethodGet}
	post    = []string{fasthttp.MethodPost}
	getPost = []string{fasthttp.MethodGet, fasthttp.MethodPost}
)

// here has routes run on the node that gets the request.
func here(routes ...api.Route) []api.Route {
	for i := range routes {
		routes[i].Runs = api.Here
	}
	return routes
}

// fakeParts are one part without a database.
func fakeParts(routes ...api.Route) func(context.Context, *Node) (*part.Part, error) {
	return func(context.Context, *Node) (*part.Part, error) { return &part.Part{Routes: here(routes...)}, nil }
}

func TestOwnRoutes(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.RoutePrefix = "/varve" }, fakeParts()).serve().awaitReady()
	for _, prefix := range []string{"", "/prometheus", "/varve"} {
		n.get(prefix+"/").want(t, "page", 200, "<title>Varve</title>")
		program := regexp.MustCompile(`"\.(/assets/[0-9a-f]+/app\.js)"`).FindStringSubmatch(n.get(prefix + "/").body)
		if program == nil {
			t.Fatal("the page has no program")
		}
		n.get(prefix+program[1]).want(t, "application", 200, "import")
		n.get(prefix+"/assets/old/app.js").want(t, "the program of another version", 404, "")
		n.get(prefix+"/-/healthy").want(t, "healthy", 200, "healthy")
		n.get(prefix+"/-/ready").want(t, "ready", 200, "ready")
		n.get(prefix+"/metrics").want(t, "metrics", 200, "varve_build_info{")
		n.get(prefix+"/version").want(t, "version", 200, `"version":"1.2.3"`)
		for _, path := range []string{"/nothing", "/rules/test/test", "/config/v1/rules/test/test", "/api/v1/nothing", "/debug/pprof/", "/-/"} {
			n.get(prefix+path).want(t, path, 404, "404 page not found")
		}
		for _, path := range []string{"/kv", "/kv/v1", "/kv/app/key"} {
			n.get(prefix+path).want(t, path, 404, "/kv/v1/KEYSPACE/KEY")
		}
		n.get(prefix+"/-/reload").want(t, "reload by GET", 405, "POST")
		n.do("POST", prefix+"/-/reload", "").want(t, "reload", 403, "Lifecycle API is not enabled. Start Varve with --web.enable-lifecycle.")
		n.do("PUT", prefix+"/metrics/job/backup", "done 1\n").want(t, "a push", 404, "/api/v1/import/prometheus")
		n.do("POST", prefix+"/api/v1/otlp/v1/traces", "").want(t, "traces", 404, "only metrics")
		n.do("POST", prefix+"/api/v1/otlp", "").want(t, "OTLP without a signal", 404, "/api/v1/otlp/v1/metrics")
		n.do("PUT", prefix+"/-/quit", "").want(t, "quit", 403, "Lifecycle API is not enabled.")
	}
	n.get("/api/v2/alerts").want(t, "alerts without their prefix", 404, "/alertmanager")
	for _, want := range []string{`msg=ready .* web_ui=http://\S+/\s`, `memory="[\d.]+ .iB"`, `authentication=false`} {
		if !regexp.MustCompile(want).MatchString(n.log.String()) {
			t.Errorf("the log lacks %s:\n%s", want, n.log.String())
		}
	}
	n.get("/metrics").want(t, "metrics", 200, `varve_server_requests_total{code="404",route="none"}`)
	n.get("/metrics").want(t, "metrics", 200, `go_goroutines`)
	n.do("GET", "/metrics", "", "Accept-Encoding", "gzip").want(t, "compressed metrics", 200, "\x1f\x8b")
	if a := n.get("/varve"); a.code != 302 || a.header.Get("Location") != "varve/" {
		t.Errorf("prefix without a slash: %d to %q", a.code, a.header.Get("Location"))
	}
	if a := n.do("HEAD", "/-/ready", ""); a.code != 200 || a.body != "" {
		t.Errorf("HEAD: %d %q", a.code, a.body)
	}
	for _, path := range []string{"/", "/metrics", "/nothing"} {
		h := n.get(path).header
		if h.Get("X-Content-Type-Options") != "nosniff" || h.Get("X-Frame-Options") != "DENY" || h.Get("Server") != "" {
			t.Errorf("%s: headers %v", path, h)
		}
	}
}

func TestPprofIsBehindItsSetting(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.Web.EnablePprof = true }, fakeParts()).serve().awaitReady()
	n.get("/debug/pprof/").want(t, "pprof", 200, "goroutine")
	n.get("/debug/pprof/goroutine?debug=1").want(t, "goroutines", 200, "goroutine profile")
	n.get("/prometheus/debug/pprof/cmdline").want(t, "command line", 200, "test")
}

func TestOptions(t *testing.T) {
	n := openNode(t, nil, fakeParts(api.Route{Methods: getPost, Path: "/a", Handle: front.NotFound})).serve().awaitReady()
	if a := n.do("OPTIONS", "/a", ""); a.code != 204 || a.header.Get("Allow") != "GET, POST" {
		t.Errorf("got %d, allowed %q", a.code, a.header.Get("Allow"))
	}
	n.do("OPTIONS", "/b", "").want(t, "no such path", 404, "")
}

func TestNotReadyDuringRecovery(t *testing.T) {
	opened, recovered := make(chan struct{}), make(chan struct{})
	served := func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString("served") }
	n := openNode(t, nil, func(ctx context.Context, n *Node) (*part.Part, error) {
		<-opened
		p, err := fakeParts(api.Route{Methods: getPost, Path: "/api/v1/query", Handle: served})(ctx, n)
		p.EarlyRoutes = here(api.Route{Methods: getPost, Path: "/api/v1/write", Handle: served})
		p.Recovered = func(context.Context) error { <-recovered; return nil }
		return p, err
	}).serve()
	await(t, func() bool { return strings.Contains(n.get("/-/ready").body, "opening") })
	n.get("/-/ready").want(t, "ready", 503, "not ready: opening the store")
	n.get("/-/ready?copies=true").want(t, "ready for copies", 503, "not ready: opening the store")
	n.get("/-/healthy").want(t, "healthy", 200, "")
	n.get("/metrics").want(t, "metrics", 200, "varve_build_info")
	n.get("/api/v1/query?query=1").want(t, "query", 503, `"errorType":"unavailable"`)
	n.get("/nothing").want(t, "nothing", 404, "")
	for _, path := range []string{"/api/v1/write", "/prometheus/api/v1/push", "/kv/v1/a/b", "/write"} {
		a := n.do("POST", path, "x")
		if a.code != 503 || a.header.Get("Retry-After") == "" {
			t.Errorf("%s: %d, Retry-After %q", path, a.code, a.header.Get("Retry-After"))
		}
	}
	close(opened)
	await(t, func() bool { return strings.Contains(n.get("/-/ready").body, "replaying") })
	n.get("/-/ready").want(t, "ready", 503, "writes are accepted")
	n.do("POST", "/api/v1/write", "x").want(t, "write", 200, "served")
	n.get("/api/v1/query?query=1").want(t, "query", 503, "replaying")
	var passed fasthttp.RequestCtx
	passed.Request.SetRequestURI("/api/v1/query")
	n.front.HandlePassed(&passed)
	if len(passed.Response.Header.Peek(api.HeaderUndone)) == 0 {
		t.Errorf("another node is not told to send its request again: %s", &passed.Response)
	}
	close(recovered)
	n.awaitReady()
	n.get("/-/ready").want(t, "ready", 200, "")
	n.get("/api/v1/query").want(t, "query", 200, "served")
	n.do("POST", "/api/v1/write", "x").want(t, "write", 200, "served")
}

func TestLogThatCannotBeReplayed(t *testing.T) {
	closed := false
	n := openNode(t, nil, func(ctx context.Context, n *Node) (*part.Part, error) {
		p, err := fakeParts()(ctx, n)
		p.Recovered = func(context.Context) error { return io.ErrUnexpectedEOF }
		p.Close = func() error { closed = true; return nil }
		return p, err
	}).serve()
	if err := <-n.served; !errors.Is(err, io.ErrUnexpectedEOF) || !closed {
		t.Errorf("served until %v, closed: %t", err, closed)
	}
}

func await(t *testing.T, done func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it did not happen within two minutes")
		}
	}
}

func TestFailedRecoveryEndsServe(t *testing.T) {
	broken := errors.New("log is damaged")
	n := openNode(t, nil, func(context.Context, *Node) (*part.Part, error) { return nil, broken }).serve()
	if err := <-n.served; !errors.Is(err, broken) {
		t.Fatalf("got %v", err)
	}
	if _, err := net.Dial("tcp", n.Address()); err == nil {
		t.Error("the listener is still open")
	}
}

func TestFailedJobEndsServe(t *testing.T) {
	broken := errors.New("no more flushes")
	closed := false
	n := openNode(t, nil, func(ctx context.Context, n *Node) (*part.Part, error) {
		p, err := fakeParts()(ctx, n)
		p.Jobs = []part.Job{{Name: "flush", Run: func(context.Context) error { return broken }}, {Name: "other", Run: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}}
		p.Close = func() error { closed = true; return nil }
		return p, err
	}).serve()
	if err := <-n.served; !errors.Is(err, broken) || !strings.Contains(err.Error(), "run flush") {
		t.Fatalf("got %v", err)
	}
	if !closed {
		t.Error("the store was not closed")
	}
}

func TestStopLetsRequestsFinish(t *testing.T) {
	var order []string
	var mu sync.Mutex
	note := func(what string) { mu.Lock(); order = append(order, what); mu.Unlock() }
	entered, release := make(chan struct{}), make(chan struct{})
	slow := func(ctx *fasthttp.RequestCtx) {
		close(entered)
		<-release
		if ctx.Err() != nil {
			note("request was cancelled")
		}
		note("request")
		ctx.SetBodyString("finished")
	}
	n := openNode(t, nil, func(ctx context.Context, n *Node) (*part.Part, error) {
		p, err := fakeParts(api.Route{Methods: get, Path: "/slow", Handle: slow})(ctx, n)
		p.Jobs = []part.Job{{Name: "job", Run: func(ctx context.Context) error { <-ctx.Done(); note("job"); return ctx.Err() }}}
		p.Close = func() error { note("close"); return nil }
		return p, err
	}).serve().awaitReady()

	answered := make(chan answer)
	go func() { answered <- n.get("/slow") }()
	<-entered
	n.Quit()
	await(t, func() bool { // the port is closed while the request goes on
		c, err := net.Dial("tcp", n.Address())
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	select {
	case err := <-n.served:
		t.Fatalf("Serve returned %v with a request in flight", err)
	case <-time.After(50 * time.Millisecond):
	}
	close(release)
	(<-answered).want(t, "request in flight", 200, "finished")
	if err := <-n.served; err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(order); got != "[request job close]" {
		t.Errorf("order of the stop: %s", got)
	}
}

func TestStopDoesNotWaitForEver(t *testing.T) {
	release := make(chan struct{})
	entered := make(chan struct{})
	stuck := api.Route{Methods: get, Path: "/stuck", Handle: func(*fasthttp.RequestCtx) { close(entered); <-release }}
	n := openNode(t, func(c *config.Config, _ *Options) { c.HTTP.ShutdownTimeout = 50 * time.Millisecond }, func(ctx context.Context, n *Node) (*part.Part, error) {
		p, err := fakeParts(stuck)(ctx, n)
		p.Cancel = func() { close(release) }
		return p, err
	}).serve().awaitReady()
	go func() {
		if response, err := http.Get(n.url("/stuck")); err == nil {
			response.Body.Close()
		}
	}()
	<-entered
	n.Quit()
	select {
	case <-n.served:
	case <-time.After(2 * time.Minute):
		t.Fatal("a stuck request holds up the stop")
	}
	<-release // it was cancelled
	if log := n.log.String(); !strings.Contains(log, "requests did not finish in time") || strings.Contains(log, "connections were cut") {
		t.Error("nobody was told")
	}
}

func TestPanicIsAnswered(t *testing.T) {
	n := openNode(t, nil, fakeParts(api.Route{Methods: get, Path: "/panic", Handle: func(ctx *fasthttp.RequestCtx) {
		ctx.SetBodyString("half an ans")
		var none *api.Route
		none.Handle(ctx)
	}})).serve().awaitReady()
	for range 2 {
		n.get("/panic").want(t, "panic", 500, `"errorType":"internal"`)
	}
	n.get("/-/healthy").want(t, "healthy", 200, "")
	n.get("/metrics").want(t, "the count", 200, "varve_server_panics_total 2\n")
	if log := n.log.String(); !strings.Contains(log, "handler panicked") || !strings.Contains(log, "node_test.go") {
		t.Errorf("the log does not tell where: %s", log)
	}
}

// raw sends bytes as they are and returns all that comes back.
func (n *testNode) raw(text string) string {
	n.t.Helper()
	c, err := net.Dial("tcp", n.Address())
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		n.t.Fatal(err)
	}
	if _, err := io.WriteString(c, text); err != nil {
		n.t.Fatal(err)
	}
	back, _ := io.ReadAll(bufio.NewReader(c)) // a reset ends it too
	return string(back)
}

func TestBodiesAreBounded(t *testing.T) {
	form := api.Route{Methods: post, Path: "/form", BodyBytesMax: 100, Handle: func(ctx *fasthttp.RequestCtx) {
		ctx.SetBodyString("query is " + string(ctx.PostArgs().Peek("query")))
	}}
	n := openNode(t, nil, fakeParts(form)).serve().awaitReady()
	const kind = "application/x-www-form-urlencoded"
	n.do("POST", "/form", "query=up&x="+strings.Repeat("y", 50), "Content-Type", kind).want(t, "form", 200, "query is up")
	n.do("POST", "/form", "query="+strings.Repeat("y", 94), "Content-Type", kind).want(t, "just fits", 200, "query is y")
	n.do("POST", "/form", "query="+strings.Repeat("y", 95), "Content-Type", kind).want(t, "one byte more", 413, "larger than 100B")

	chunked := func(size int) string {
		return fmt.Sprintf("POST /form HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\nquery=%s\r\n0\r\n\r\n",
			kind, size, strings.Repeat("z", size-6))
	}
	if got := n.raw(chunked(100)); !strings.HasPrefix(got, "HTTP/1.1 200") || !strings.Contains(got, "query is z") {
		t.Errorf("chunked body: %q", got)
	}
	if got := n.raw(chunked(101)); !strings.HasPrefix(got, "HTTP/1.1 413") {
		t.Errorf("chunked body, one byte more: %q", got)
	}
	if got := n.raw("POST /form HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n"); !strings.HasPrefix(got, "HTTP/1.1 400") {
		t.Errorf("broken chunks: %q", got)
	}
	// Nothing is read of a body that is declared too large.
	if got := n.raw("POST /form HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999999\r\n\r\n" + strings.Repeat("x", 9000)); !strings.HasPrefix(got, "HTTP/1.1 413") {
		t.Errorf("huge body: %q", got)
	}
}

func TestSlashesTooMany(t *testing.T) {
	served := func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString(string(ctx.URI().PathOriginal())) }
	n := openNode(t, nil, fakeParts(api.Route{Methods: post, Path: "/api/v1/write", Handle: served}, api.Route{Methods: get, Path: "/kv/*", Handle: served})).serve().awaitReady()
	for _, c := range []struct{ method, path, to string }{
		{"POST", "//api/v1/write", "/api/v1/write"},
		{"POST", "/prometheus//api///v1/write?a=b%2f//", "/prometheus/api/v1/write?a=b%2f//"},
		{"POST", "//api/v1/nothing", ""},
		{"GET", "//evil.example/..", ""},
	} {
		got := n.raw(c.method + " " + c.path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		if c.to == "" && !strings.HasPrefix(got, "HTTP/1.1 404") || c.to != "" && !(strings.HasPrefix(got, "HTTP/1.1 307") && strings.Contains(got, "\nLocation: "+c.to+"\r\n")) {
			t.Errorf("%s: %s", c.path, got)
		}
	}
	n.get("/kv/a//b").want(t, "slashes of a key", 200, "/kv/a//b")
}

// endlessHeader begins a request whose headers fill the server's buffer and go on. No
// more is sent than the server reads: of a connection that is closed with something
// unread, the reply may be lost.
func endlessHeader(buffer int) string {
	const begin = "GET / HTTP/1.1\r\nHost: x\r\nX-Long: "
	return begin + strings.Repeat("y", buffer-len(begin))
}

func TestHeadersAreBounded(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.HTTP.HeaderBytesMax = 4 << 10 }, fakeParts()).serve().awaitReady()
	if got := n.raw(endlessHeader(4 << 10)); !strings.HasPrefix(got, "HTTP/1.1 431") {
		t.Errorf("large headers: %q", got)
	}
	if got := n.raw("nonsense\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 400") {
		t.Errorf("nonsense: %q", got)
	}
}

func TestSlowBodyHasItsOwnTimeout(t *testing.T) {
	var reached, failed atomic.Bool
	n := openNode(t, func(c *config.Config, _ *Options) {
		c.HTTP.ReadHeaderTimeout = 100 * time.Millisecond
		c.HTTP.ReadTimeout = 600 * time.Millisecond
	}, fakeParts(api.Route{Methods: post, Path: "/stream", Handle: func(ctx *fasthttp.RequestCtx) {
		reached.Store(true)
		_, err := io.ReadAll(ctx.RequestBodyStream())
		failed.Store(err != nil)
	}})).serve().awaitReady()
	var took time.Duration
	await(t, func() bool { // On a slow machine the headers may miss their timeout.
		took = n.sendSlowBody()
		return reached.Load()
	})
	if !failed.Load() || took < 500*time.Millisecond {
		t.Errorf("the body was given up after %s, failed %v", took, failed.Load())
	}
}

// sendSlowBody returns how long the server has waited for a body that never ends.
func (n *testNode) sendSlowBody() time.Duration {
	t := n.t
	start := time.Now()
	c, err := net.Dial("tcp", n.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprint(c, "POST /stream HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n")
	time.Sleep(200 * time.Millisecond) // longer than the headers may take
	fmt.Fprint(c, "2\r\nab\r\n")
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the server waits for ever")
	}
	return time.Since(start)
}

func TestConnectionsAreBounded(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.HTTP.ConnectionsMax = 2 }, fakeParts()).serve().awaitReady()
	for range 2 {
		c, err := net.Dial("tcp", n.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprint(c, "GET /-/healthy HTTP/1.1\r\nHost: x\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil {
			t.Fatal(err)
		}
	}
	if got := n.raw("GET /-/healthy HTTP/1.1\r\nHost: x\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 503") {
		t.Errorf("the third connection: %q", got)
	}
}

func TestLifecycle(t *testing.T) {
	wanted := config.Defaults()
	var applied config.Config
	level := new(slog.LevelVar)
	n := openNode(t, func(c *config.Config, o *Options) {
		c.Web.EnableLifecycle = true
		o.Level = level
		o.Reload = func() (config.Config, error) {
			if wanted.Storage.Path == "" {
				return wanted, errors.New("varve.yml:3: nonsense")
			}
			return wanted, nil
		}
	}, func(ctx context.Context, n *Node) (*part.Part, error) {
		p, err := fakeParts()(ctx, n)
		p.Reload = func(c config.Config) error { applied = c; return nil }
		return p, err
	}).serve().awaitReady()

	// An alert looks for an increase, which the first failure is only after a 0.
	n.get("/metrics").want(t, "metrics before", 200, `varve_server_reloads_total{outcome="failure"} 0`)
	listen := n.Config().HTTP.Listen
	wanted.Log.Level = slog.LevelDebug
	wanted.Retention.Size = 48 << 30
	wanted.HTTP.Listen = "127.0.0.1:9"
	n.do("POST", "/-/reload", "").want(t, "reload", 200, "")
	if level.Level() != slog.LevelDebug || applied.Retention.Size != 48<<30 || n.Config().Retention.Size != 48<<30 {
		t.Errorf("live settings were not taken over: %v", n.Config().Values())
	}
	if n.Config().HTTP.Listen != listen || !strings.Contains(n.log.String(), "setting=http.listen") {
		t.Error("a setting that needs a restart was taken over, or nobody was told")
	}
	wanted.Storage.Path = ""
	wanted.Retention.Size = 96 << 30
	n.do("PUT", "/-/reload", "").want(t, "bad reload", 500, "varve.yml:3: nonsense")
	if n.Config().Retention.Size != 48<<30 {
		t.Error("a failed reload changed settings")
	}
	n.get("/metrics").want(t, "metrics", 200, `varve_server_reloads_total{outcome="failure"} 1`)
	n.do("POST", "/-/quit", "").want(t, "quit", 200, "Goodbye")
	if err := <-n.served; err != nil {
		t.Fatal(err)
	}
}

// A helper that watches the configuration sends a reload as soon as the port is open.
func TestReloadWhileTheNodeOpens(t *testing.T) {
	wanted := config.Defaults()
	applied := make(chan config.Config, 1)
	openNode(t, func(_ *config.Config, o *Options) {
		o.Reload = func() (config.Config, error) { return wanted, nil }
	}, func(ctx context.Context, n *Node) (*part.Part, error) {
		p, err := fakeParts()(ctx, n)
		p.Reload = func(c config.Config) error { applied <- c; return nil }
		wanted.Retention.Size = 48 << 30
		return p, errors.Join(err, n.Reload())
	}).serve().awaitReady()
	select {
	case c := <-applied:
		if c.Retention.Size != 48<<30 {
			t.Errorf("applied is a size of %d", c.Retention.Size)
		}
	default:
		t.Error("the reload reached no part of the node")
	}
}

func TestReloadOfAnEmptiedFile(t *testing.T) {
	text := "retention: {size: 48GiB}"
	load := func() (config.Config, error) {
		return config.Load(config.Sources{Args: []string{"--config.file=x"}, ReadFile: func(string) ([]byte, error) { return []byte(text), nil }})
	}
	n := openNode(t, func(c *config.Config, o *Options) {
		o.Reload = load
		c.Retention.Size = 48 << 30
	}, nil)
	defer n.Close()
	for _, text = range []string{"\n", "# {}", "---\n"} {
		if err := n.Reload(); !errors.Is(err, config.ErrBlank) || n.Config().Retention.Size != 48<<30 {
			t.Errorf("%q: %v, a size of %d", text, err, n.Config().Retention.Size)
		}
	}
	text = "{}"
	if err := n.Reload(); err != nil || n.Config().Retention.Size != 0 {
		t.Errorf("a file without settings: %v, a size of %d", err, n.Config().Retention.Size)
	}
	text = "limits: {default: {active-series: 5}}"
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	text = "retention: {size: 48GiB}"
	if err := n.Reload(); !errors.Is(err, config.ErrUnlimited) || n.Config().Tenants.Limits.Default.SeriesMax != 5 {
		t.Errorf("a file without its limits: %v", err)
	}
	text = "limits: {}"
	if err := n.Reload(); err != nil || n.Config().Tenants.Limits.Default.SeriesMax != 0 {
		t.Errorf("no limits: %v", err)
	}
}

func TestOpenAndCloseWithoutServe(t *testing.T) {
	n := openNode(t, nil, nil)
	address := n.Address()
	c := config.Defaults()
	c.HTTP.Listen = address
	if _, err := Open(t.Context(), c, Options{KeepMemoryLimit: true}); err == nil || !strings.Contains(Advice(err), "--http.listen") {
		t.Errorf("a port that is taken: %v, advice %q", err, Advice(err))
	}
	for range 2 {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	if err := n.Serve(t.Context()); !errors.Is(err, ErrServed) {
		t.Errorf("Serve after Close: %v", err)
	}
	c.Storage.Path = ""
	if _, err := Open(t.Context(), c, Options{KeepMemoryLimit: true}); err == nil {
		t.Error("a Config that cannot work was taken")
	}
}

func TestListeningBeyondTheMachineIsToldOf(t *testing.T) {
	n := openNode(t, nil, nil)
	defer n.Close()
	if strings.Contains(n.log.String(), "beyond this machine") {
		t.Error("a warning about a loopback listener")
	}
	n.listener.Close()
	n.listener = addressed{n.listener, &net.TCPAddr{IP: net.IPv4zero, Port: 7480}}
	n.warnWhenOpen()
	if !strings.Contains(n.log.String(), "beyond this machine") {
		t.Error("no warning about a listener that all can reach")
	}
}

// addressed is a listener that claims an address.
type addressed struct {
	net.Listener
	address net.Addr
}

func (a addressed) Addr() net.Addr { return a.address }
