//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/e2e/processtest"
)

// The files that the besieged server may open, of which half are for connections,
// and the connections that one address may have.
const (
	siegeFiles       = 256
	siegeAddressMax  = 64
	siegeConnections = 300
)

// newBesieged starts a server with few files and small limits.
func newBesieged(t testing.TB) *node {
	t.Helper()
	n := nodeOf(t, processtest.NewNode(t))
	args := []string{"-c", fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, siegeFiles), processtest.Binary(t)}
	n.Process = processtest.Start(t, "/bin/sh", append(append(args, n.Arguments(flags...)...),
		"--http.max-connections-per-address="+strconv.Itoa(siegeAddressMax), "--http.read-header-timeout=1s", "--http.read-timeout=2s", "--http.idle-timeout=1s",
		"--ingest.max-body-bytes=1MiB", "--ingest.max-decoded-bytes=4MiB", "--ingest.max-line-bytes=1MiB")...)
	n.AwaitReady()
	return n
}

// dialFrom connects from one of the loopback network's addresses.
func (n *node) dialFrom(address string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}, Timeout: patience}
	return dialer.Dial("tcp", n.HTTP)
}

// raw sends bytes, closes its half of the connection if asked to, and returns all
// that comes back.
func (n *node) raw(text string, half bool) string {
	n.t.Helper()
	conn, err := n.dialFrom("127.0.0.3")
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, text) // the server may have had enough before the end
	if half {
		_ = conn.(*net.TCPConn).CloseWrite()
	}
	_ = conn.SetReadDeadline(time.Now().Add(patience))
	got, _ := io.ReadAll(conn) // a reset ends it as well
	return string(got)
}

// TestSiege lets clients do what they should not, and looks that each is told so,
// that others are served meanwhile, and that memory stays bounded.
func TestSiege(t *testing.T) {
	n := newBesieged(t)
	n.write([]prompb.TimeSeries{{Labels: labelsOf("before"), Samples: []prompb.Sample{{Value: 1, Timestamp: time.Now().UnixMilli()}}}})
	stop := n.idlers()
	defer stop()
	n.served("idle and slow connections of one address")
	n.flush() // opens files
	for _, a := range attacks(t) {
		var status int
		var text string
		if a.raw != "" {
			text = n.raw(a.raw, a.half)
			_, _ = fmt.Sscanf(text, "HTTP/1.1 %d", &status)
			if a.last > 0 {
				at := strings.LastIndex(text, "HTTP/1.1 ")
				_, _ = fmt.Sscanf(text[max(at, 0):], "HTTP/1.1 %d", &status)
			}
		} else {
			r, err := send(a.method, n.url+a.path, a.kind, a.body, a.headers...)
			switch {
			case a.cut && (errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)):
				n.served(a.name)
				continue
			case err != nil:
				t.Errorf("%s: %v", a.name, err)
				continue
			}
			status, text = r.status, string(r.body)
		}
		if want := max(a.last, a.status); status != want || !strings.Contains(text, a.says) {
			t.Errorf("%s: status %d, want %d with %q: %.300s", a.name, status, want, a.says, text)
		}
		n.served(a.name)
	}
	if peak := peakMemory(t, n.Pid()); peak > memoryBudget {
		t.Errorf("the server took %d MiB, its budget is %d", peak>>20, memoryBudget>>20)
	} else {
		t.Logf("peak memory %d MiB of %d", peak>>20, memoryBudget>>20)
	}
}

// idlers opens more connections than the server has files, most of which say
// nothing and some of which never finish what they say.
func (n *node) idlers() (stop func()) {
	n.t.Helper()
	var open []net.Conn
	for i := range siegeConnections {
		conn, err := n.dialFrom("127.0.0.2")
		if err != nil {
			continue // turned away
		}
		open = append(open, conn)
		switch i % 8 {
		case 0:
			_, _ = io.WriteString(conn, "GET /-/ready HTTP/1.1\r\nHost: x\r\nX-Slow: ")
		case 1:
			_, _ = io.WriteString(conn, "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Length: 5000\r\n\r\nab")
		}
	}
	return func() {
		for _, conn := range open {
			conn.Close()
		}
	}
}

// served fails the test unless new connections of others are answered.
func (n *node) served(what string) {
	n.t.Helper()
	fresh := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, path := range []string{"/-/ready", "/api/v1/query?query=count_over_time(before[1h])"} {
		r, err := sendBy(fresh, http.MethodGet, n.url+path, "", nil)
		if err != nil || r.status != http.StatusOK {
			n.t.Fatalf("%s: others are not served: %s: %d %v", what, path, r.status, err)
		}
	}
}

// attack is one thing that a client should not do, and what it is told.
type attack struct {
	name         string
	method, path string
	kind         string
	body         []byte
	headers      []string

	raw  string // in place of all that
	half bool
	last int // the status of the last reply, if there are several

	status int
	says   string
	// cut allows that the connection ends while the client still sends, which may
	// take the reply with it.
	cut bool
}

func attacks(t testing.TB) []attack {
	all := append(bombs(t), manyLabels(t)...)
	const ready = "GET /-/ready HTTP/1.1\r\nHost: x\r\n\r\n"
	deep := strings.Repeat("[", 500_000)
	return append(all,
		attack{name: "chunks beyond the limit", raw: "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n" + strings.Repeat("10000\r\n"+strings.Repeat("z", 1<<16)+"\r\n", 20) + "0\r\n\r\n", status: 400, says: "more than 1048576 bytes"},
		attack{name: "a length beyond the limit", raw: "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n" + strings.Repeat("z", 9000), status: 400, says: "1048576"},
		attack{name: "garbage behind requests", raw: ready + ready + "\x00\x01\x02garbage\r\n\r\n" + ready, status: 200, last: 400},
		attack{name: "half closed after a request", raw: ready, half: true, status: 200},
		attack{name: "half closed within a body", raw: "POST /api/v1/write HTTP/1.1\r\nHost: x\r\nContent-Length: 5000\r\n\r\nabc", half: true, status: 400},
		attack{name: "deep JSON as OTLP", method: http.MethodPost, path: "/api/v1/otlp/v1/metrics", kind: "application/json", body: []byte(`{"resourceMetrics":` + deep), status: 400},
		attack{name: "deep JSON as a line", method: http.MethodPost, path: "/api/v1/import", body: []byte(`{"metric":{"__name__":` + deep + "\n"), status: 400},
		attack{name: "a query in a long address", method: http.MethodGet, path: "/api/v1/query?query=" + strings.Repeat("1%2B", 100_000) + "1", status: 431, cut: true},
		attack{name: "a long query", method: http.MethodPost, path: "/api/v1/query", kind: formType, body: []byte("query=" + strings.Repeat("1%2B", 1<<20) + "1"), status: 400, says: "larger than"},
		attack{name: "a deep query", method: http.MethodPost, path: "/api/v1/query", kind: formType, body: []byte("query=" + strings.Repeat("(", 100_000)), status: 400},
	)
}

// bombs are small bodies that are large without their compression.
func bombs(t testing.TB) []attack {
	zeros := make([]byte, 64<<20)
	var gzipped bytes.Buffer
	w := gzip.NewWriter(&gzipped)
	for range 4 {
		if _, err := w.Write(zeros); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	var streamed bytes.Buffer // says nothing of its size
	z, err := zstd.NewWriter(&streamed)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(zeros); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	snappied := snappy.Encode(nil, zeros[:8<<20])
	liar := append([]byte{0x80, 0x10}, snappied[4:]...) // 2 KiB, it says
	write := func(name, encoding string, body []byte, status int, says string) attack {
		return attack{name: name, method: http.MethodPost, path: "/api/v1/write", kind: writeV1Type, body: body, headers: []string{"Content-Encoding", encoding}, status: status, says: says}
	}
	return []attack{
		write("a snappy bomb", "snappy", snappied, 400, "the limit is 4194304"),
		write("a snappy bomb that lies", "snappy", liar, 400, ""),
		write("a zstd bomb of unknown size", "zstd", streamed.Bytes(), 409, "ingest.max-decoded-bytes"),
		{name: "a gzip bomb as lines", method: http.MethodPost, path: "/write", body: gzipped.Bytes(), headers: []string{"Content-Encoding", "gzip"}, status: 400, says: "more than 1048576 bytes"},
		{name: "a gzip bomb as OTLP", method: http.MethodPost, path: "/api/v1/otlp/v1/metrics", kind: writeV1Type, body: gzipped.Bytes(), headers: []string{"Content-Encoding", "gzip"}, status: 413, says: "4194304"},
	}
}

// manyLabels are requests with too many names and too long values.
func manyLabels(t testing.TB) []attack {
	request := func(name string, all []prompb.TimeSeries, status int, says string) attack {
		body, err := encodeWrite(all)
		if err != nil {
			t.Fatal(err)
		}
		return attack{name: name, method: http.MethodPost, path: "/api/v1/write", kind: writeV1Type, body: body, headers: []string{"Content-Encoding", "snappy"}, status: status, says: says}
	}
	now := []prompb.Sample{{Value: 1, Timestamp: time.Now().UnixMilli()}}
	named := func(from, n int) []prompb.Label {
		out := labelsOf("named")
		for i := range n {
			out = append(out, prompb.Label{Name: fmt.Sprintf("l%07d", from+i), Value: "x"})
		}
		return out
	}
	var spread []prompb.TimeSeries
	for i := range 400 {
		spread = append(spread, prompb.TimeSeries{Labels: named(i*250, 250), Samples: now})
	}
	long := labelsOf("long", "value", strings.Repeat("v", 1<<20))
	return []attack{
		request("100,000 label names in a series", []prompb.TimeSeries{{Labels: named(0, 100_000), Samples: now}}, 400, "the limit is 256"),
		request("100,000 label names in 400 series", spread, 204, ""),
		request("a value of a megabyte", []prompb.TimeSeries{{Labels: long, Samples: now}}, 400, "the limit is 65536"),
	}
}
