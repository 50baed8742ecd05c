//go:build e2e && linux

package proxy

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/e2e/processtest"
)

// fill stores three metrics. An export begins with more than 1 MiB of ballast, so only its end can tell of the other two.
func fill(t *testing.T, n *processtest.Node) {
	t.Helper()
	named := func(name, id string) []prompb.Label {
		return []prompb.Label{{Name: "__name__", Value: name}, {Name: "id", Value: id}}
	}
	at, random := noon.UnixMilli(), rand.New(rand.NewPCG(1, 2))
	all := []prompb.TimeSeries{{Labels: named("histogram", "1"), Histograms: []prompb.Histogram{{Timestamp: at}}}}
	for i := range 1500 {
		all = append(all, prompb.TimeSeries{Labels: named("ballast", fmt.Sprintf("%01000d", i)), Samples: []prompb.Sample{{Timestamp: at}}})
	}
	for i := range 100 {
		noise := prompb.TimeSeries{Labels: named("noise", fmt.Sprint(i))}
		for minute := range int64(500) { // The day before has only these samples.
			noise.Samples = append(noise.Samples, prompb.Sample{Timestamp: at + (minute-24*60)*60_000, Value: random.Float64()})
		}
		all = append(all, noise)
	}
	body, err := (&prompb.WriteRequest{Timeseries: all}).Marshal()
	check(t, err)
	status, reply := n.Do(http.MethodPost, "/api/v1/write", string(snappy.Encode(nil, body)), "Content-Encoding", "snappy")
	if status != http.StatusNoContent {
		t.Fatalf("write: %d %s", status, reply)
	}
}

// ways returns a shell for each configuration of a proxy.
func ways(t *testing.T, n *processtest.Node) map[string]shell {
	t.Helper()
	return map[string]shell{
		"HTTP/1.0":           newShell(t, nginx(t, plain(n))),
		"HTTP/1.1":           newShell(t, nginx(t, "proxy_http_version 1.1;"+plain(n))),
		"HTTP/1.0 with gzip": newShell(t, nginx(t, nginxGzip+plain(n))),
		"recipe with gzip":   newShell(t, nginx(t, nginxGzip+recipe(t, "nginx", n))),
		"Caddy":              newShell(t, caddy(t, recipe(t, "caddyfile", n))),
	}
}

func TestStreamsTellWhatTheyLack(t *testing.T) {
	t.Parallel()
	n, target := startNode(t), startNode(t)
	fill(t, n)
	n.Insist(http.MethodPost, "/kv/docs/long/_import", strings.Repeat(fmt.Sprintf(`{"text":"%01000d"}`+"\n", 1), 600), "")
	direct, proxied := newShell(t, n.URL()), ways(t, n)
	direct.want(0, "", "kv declare watched watch=true")
	direct.want(0, "", "kv put watched a 1")
	const withHistogram = "export --match=ballast --match=histogram"
	copying := "import remote-read $URL $DAY --match=ballast --url=" + target.URL()
	for _, s := range []step{
		{"works", "export --match=ballast", "1500 lines"},
		{"fails", withHistogram, "1 native histogram samples were left out"},
		{"works", "docs export long --format=csv", "text"},
		{"works", "kv watch watched --after=oldest", `"a"`},
	} {
		want := s.run(direct)
		for name, in := range proxied {
			if got := s.run(in); got != want {
				t.Errorf("varve %s by %s: %v\nwithout the proxy: %v", s.line, name, got, want)
			}
		}
	}

	proxied["HTTP/1.0"].want(0, "1500", copying)
	proxied["HTTP/1.0"].want(1, "native_histogram", "import victoria-metrics $URL $DAY --url="+target.URL())

	// A server that does not get this header responds as release 0.6.0 does.
	older := newShell(t, nginx(t, `proxy_set_header Varve-Trailers-After "";`+plain(n)))
	for _, line := range []string{withHistogram, "docs export long", copying} {
		older.want(1, "cannot tell whether the result is complete", line)
	}
}

func TestDamageIsToldThroughNginx(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	proxied := newShell(t, nginx(t, plain(n)))
	fill(t, n)
	n.Insist(http.MethodPost, "/api/v1/admin/tsdb/seal", "", "")
	proxied.want(0, "", "scrub --wait") // It writes the store's memory into tables.
	if !n.Stop(syscall.SIGTERM, 2*time.Minute) {
		t.Fatal("the server does not stop")
	}
	damage(t, n.Folder)
	n.Start()
	n.AwaitReady()
	for _, in := range []shell{proxied, newShell(t, n.URL())} {
		in.want(1, "is damaged and left out", "export --match=ballast --match=noise -o samples")
	}
}

// damage flips a bit among the samples of noise. No other table is as large as theirs.
func damage(t *testing.T, folder string) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(folder, "*", "*.sst"))
	check(t, err)
	for _, path := range tables {
		content, err := os.ReadFile(path)
		check(t, err)
		if len(content) > 300<<10 {
			content[200<<10] ^= 1
			check(t, os.WriteFile(path, content, 0o600))
		}
	}
}
