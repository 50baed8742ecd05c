//go:build e2e && linux

package budget

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

const clients = 8

// door is a protocol of a running node.
type door interface {
	// bare returns, for each route or command of the node, requests without content.
	bare() map[string][]string
	// name returns the route or command of a request.
	name(request string) string
	// prepare encodes a request. The function sends it, and returns the beginning of the answer.
	prepare(request string) func(context.Context) (string, error)
}

func TestHTTP(t *testing.T) {
	n := startNode(t, "--alertmanager.config.file="+writeFile(t, "{route: {receiver: nobody}, receivers: [{name: nobody}]}"))
	n.runTable("http.txt", newHTTPDoor(n.http))
}

func TestRedis(t *testing.T) {
	n := startNode(t, "--redis.script-time=200ms")
	n.runTable("redis.txt", newRedisDoor(n.redis))
}

func TestMongo(t *testing.T) {
	n := startNode(t)
	n.runTable("mongo.txt", mongoDoor{n.mongo})
}

func TestEtcd(t *testing.T) {
	n := startNode(t)
	n.runTable("etcd.txt", etcdDoor{n.etcd})
}

// entry is a line of a table.
type entry struct {
	place, kind, request string
	want                 *regexp.Regexp
}

func readTable(file string) (entries []entry, constant []string) {
	for i, line := range strings.Split(string(must(os.ReadFile(filepath.Join("testdata", file)))), "\n") {
		e := entry{place: fmt.Sprintf("%s:%d", file, i+1)}
		switch kind, rest, _ := strings.Cut(line, " "); kind {
		case "", "#":
			continue
		case "constant":
			constant = append(constant, strings.Fields(rest)...)
			continue
		case "once", "full", "last":
			e.kind, line = kind, rest
		}
		request, want, _ := strings.Cut(line, " ==> ")
		e.request, e.want = request, regexp.MustCompile(want)
		entries = append(entries, e)
	}
	return entries, constant
}

func (n *node) runTable(file string, d door) {
	entries, constant := readTable(file)
	bare, named := d.bare(), slices.Clone(constant)
	for _, e := range entries {
		for request := range strings.SplitSeq(e.request, " ;; ") {
			named = append(named, d.name(request))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(bare)) {
		if !slices.Contains(named, name) {
			n.t.Errorf("%s has no entry in e2e/budget/testdata/%s. If nothing that it is sent or finds makes it expensive, add the line\n"+
				"\tconstant %[1]s\nOtherwise add its most expensive request as 'REQUEST ==> REGEXP of the answer'; e2e/budget/doc.go explains it.", name, file)
		}
	}
	for _, name := range constant {
		if bare[name] == nil {
			n.t.Errorf("%s lists %s, which the node does not have", file, name)
		}
		for _, request := range bare[name] {
			n.check(d, entry{place: file, request: request, want: regexp.MustCompile("")})
		}
	}
	var last sync.WaitGroup
	for _, e := range entries {
		switch {
		case e.kind == "last":
			last.Go(func() { _, _ = send(n.t.Context(), d, e) }) // the stop cuts them off
		case e.kind != "full" || seeds.Long():
			n.check(d, e)
		}
	}
	time.Sleep(500 * time.Millisecond) // the stop has to work whether they have begun or not
	n.checkPeak("the last requests")
	n.stop()
	last.Wait()
	n.start()
	n.checkPeak("the second start")
	n.stop()
}

// busy matches the refusals that any request may get on a busy machine.
var busy = regexp.MustCompile(`^503 |memory is short|other requests hold it|try again|too many requests|request timed out|^-BUSY`)

func (n *node) check(d door, e entry) {
	what, began := fmt.Sprintf("%s: %.70s", e.place, e.request), time.Now()
	answers, err := send(n.t.Context(), d, e)
	n.checkAlive(what)
	if err != nil {
		n.t.Fatalf("%s: %.300v", what, err)
	} else if !slices.ContainsFunc(answers, e.want.MatchString) && (e.kind == "once" || !slices.ContainsFunc(answers, busy.MatchString)) {
		n.t.Errorf("%s: no answer matches %s: %q", what, e.want, answers[0])
	}
	if peak := n.checkPeak(what); e.want.String() != "" {
		n.t.Logf("%4d MiB %5.1fs %s", peak, time.Since(began).Seconds(), what)
	}
}

func (n *node) checkPeak(what string) int {
	peak := n.takePeak()
	if peak >= peakMiB {
		n.t.Errorf("%s: %d MiB are resident, the limit is %d", what, peak, peakMiB)
	}
	return peak
}

// send has all clients send an entry at once.
func send(ctx context.Context, d door, e entry) ([]string, error) {
	calls := make([]func(context.Context) (string, error), clients)
	if e.kind == "once" {
		calls = calls[:1]
	}
	for i := range calls {
		if calls[i] = calls[0]; i == 0 || strings.Contains(e.request, "@") {
			calls[i] = d.prepare(expand(strings.ReplaceAll(e.request, "@", strconv.Itoa(i))))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answers, failures := make([]string, len(calls)), make([]error, len(calls))
	var running sync.WaitGroup
	for i, call := range calls {
		running.Go(func() { answers[i], failures[i] = call(ctx) })
	}
	running.Wait()
	return answers, errors.Join(failures...)
}

var repetition = regexp.MustCompile(`<<(\d+)([KM]?):(.*?)>>`)

func expand(request string) string {
	return repetition.ReplaceAllStringFunc(request, func(found string) string {
		parts := repetition.FindStringSubmatch(found)
		count := must(strconv.Atoi(parts[1])) << map[string]int{"K": 10, "M": 20}[parts[2]]
		if !strings.Contains(parts[3], "#") {
			return strings.Repeat(parts[3], count)
		}
		var text strings.Builder
		for i := range count {
			text.WriteString(strings.ReplaceAll(parts[3], "#", strconv.Itoa(i)))
		}
		return text.String()
	})
}

// dial opens a connection that ends with ctx.
func dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { conn.Close() })
	}
	return conn, err
}

// TestGuests begins a large request on many connections of each port, without a login.
func TestGuests(t *testing.T) {
	const connections, grownMiB = 100, 64
	n := startNode(t, "--web.config.file="+writeFile(t, "tokens: [{name: a, scopes: [read], sha256: "+strings.Repeat("a", 64)+"}]"))
	post := func(path string) string {
		return "POST " + path + " HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2500000\r\n\r\n"
	}
	for _, c := range []struct{ address, start string }{
		{n.http, post("/api/v1/write")}, {n.http, post("/api/v1/query")}, {n.http, post("/-/ready")},
		{n.redis, "*2\r\n$4\r\nAUTH\r\n$2500000\r\n"}, {n.mongo, "\xa0\x25\x26\x00"},
		{n.etcd, post("/v3/kv/range")}, {n.etcd, post("/v3/auth/authenticate")},
		{n.etcd, "/etcdserverpb.KV/Put"}, {n.etcd, "/etcdserverpb.Auth/Authenticate"},
	} {
		n.takePeak()
		before, part := n.takePeak(), append([]byte(c.start), strings.Repeat(" ", 1_500_000)...)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		var sending sync.WaitGroup
		for range connections {
			sending.Go(func() {
				if c.start[0] == '/' {
					beginCall(ctx, c.address, c.start, part)
				} else if conn, err := dial(ctx, c.address); err == nil {
					_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
					_, _ = conn.Write(part) // the node may close, or stop reading
				}
			})
		}
		sending.Wait()
		time.Sleep(200 * time.Millisecond) // a node that reads too much needs a moment for it
		if grown := n.takePeak() - before; grown > grownMiB {
			t.Errorf("%.40q on %d connections takes %d MiB", c.start, connections, grown)
		}
		cancel()
	}
	n.stop()
}
