//go:build e2e && linux

package budget

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/rdb/rdbtest"
	"github.com/varve-db/varve/keys/resp"
)

type call = func(context.Context) (string, error)

// packedRequest is small as it is sent, and large once it is unpacked.
type packedRequest struct {
	name, want string
	full       bool // only with VARVE_LONG
	make       func(n *packedNode) call
}

// packedNode is a node that also takes OTLP over gRPC.
type packedNode struct {
	*node
	grpc string
}

const (
	protobuf  = "application/x-protobuf"
	writeV2   = protobuf + ";proto=io.prometheus.write.v2.Request"
	otlpPoint = "\x0a\x12\x19\x00\x00\x2a\x36\xfe\x9c\x97\x17\x21\x00\x00\x00\x00\x00\x00\xf0\x3f"
	tooMuch   = `MiB of memory`
)

func restore(payload func() string) func(*packedNode) call {
	return func(n *packedNode) call { return n.command("RESTORE", "k@", "0", payload()) }
}

func otlp(encoding string, body func() []byte) func(*packedNode) call {
	return func(n *packedNode) call { return n.post("/v1/metrics", protobuf, encoding, body()) }
}

func write(kind, encoding string, body func() []byte) func(*packedNode) call {
	return func(n *packedNode) call { return n.post("/api/v1/write", kind, encoding, body()) }
}

func text(path, encoding, body string) func(*packedNode) call {
	return func(n *packedNode) call { return n.post(path, "application/json", encoding, []byte(expand(body))) }
}

func points(count int) []byte { return otlpMetric(nil, 5, times(count, otlpPoint)) }

var packedRequests = []packedRequest{
	{"string of 255 MiB", "string exceeds", false, restore(func() string { return rdbtest.String(255 << 20) })},
	{"list of 250 MiB", tooMuch, true, restore(func() string { return rdbtest.List(250, 1<<20) })},
	{"string of 60 MiB", `^\+OK`, true, restore(func() string { return rdbtest.String(60 << 20) })},
	{"list of 75 MiB", `^\+OK`, true, restore(func() string { return rdbtest.List(75, 1<<20) })},
	{"25 million integers", tooMuch, false, restore(func() string { return rdbtest.Integers(25_000_000) })},
	{"3 million integers", `^\+OK`, true, restore(func() string { return rdbtest.Integers(3_000_000) })},
	{"library", "16 MiB of source", true, func(n *packedNode) call { return n.command("FUNCTION", "RESTORE", rdbtest.Library(31<<20)) }},

	{"OTLP points", "(?s)^413.*" + tooMuch, false, otlp("gzip", func() []byte { return points(6_700_000) })},
	{"OTLP points by gRPC", "^8 .*memory", true, func(n *packedNode) call { return n.export(points(6_700_000)) }},
	{"OTLP fewer points", "^413", true, otlp("zstd", func() []byte { return points(2_000_000) })},
	{"OTLP most points", "^200", true, otlp("gzip", func() []byte { return points(1_400_000) })},
	{"OTLP attributes", "^413", true, otlp("gzip", func() []byte { return otlpMetric(nil, 5, field(1, times(15<<20, "\x3a\x00"))) })},
	{"OTLP buckets", "^413", true, otlp("snappy", func() []byte {
		return otlpMetric(nil, 10, field(1, field(8, field(2, times(100<<20, "\x01")))), []byte("\x10\x02"))
	})},
	{"OTLP resource", "^413", true, otlp("gzip", func() []byte {
		name := field(1, field(1, []byte("service.name")), field(2, field(1, times(60_000, "v"))))
		return otlpMetric(name, 5, times(100_000, otlpPoint))
	})},
	{"OTLP JSON", "^413", true, text("/v1/metrics", "gzip",
		`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"histogram":{"dataPoints":[{"bucketCounts":[<<60M:1,>>1]}]}}]}]}]}`)},

	{"samples", "^409.*" + tooMuch, true, write(protobuf, "zstd", func() []byte {
		return times(5<<20, "\x0a\x11\x0a\x0d\x0a\x08__name__\x12\x01r\x12\x00")
	})},
	{"symbols", "^400.*" + tooMuch, true, write(writeV2, "snappy", func() []byte { return times(60<<20, "\x22\x00") })},
	{"one long symbol", "^400.*" + tooMuch, false, write(writeV2, "snappy", func() []byte {
		return slices.Concat(field(4), field(4, []byte("__name__")), field(4, times(60_000, "v")), times(1<<20, "\x2a\x06\x0a\x02\x01\x02\x12\x00"))
	})},
	{"remote read", "^4.*memory", true, func(n *packedNode) call {
		return n.post("/api/v1/read", protobuf, "snappy", times(15<<20, "\x0a\x00"))
	}},

	{"line of fields", "^[24]", true, text("/write", "zstd", "w v=1<<3M:,v=1>>")},
	{"line of values", "^[24]", true, text("/api/v1/import", "gzip",
		`{"metric":{"__name__":"j"},"values":[<<3M:1,>>1],"timestamps":[<<3M:1,>>1]}`)},
	{"rule group", "^400.*4 MiB", true, text("/config/v1/rules/packed", "gzip", "<<60M:a>>")},
	{"document", "^4", true, text("/kv/docs/packed", "zstd", `{"filter":"<<100M:a>>"}`)},
}

// TestPackedRequests sends each request alone and then eight times at once, while other clients write.
func TestPackedRequests(t *testing.T) {
	full := seeds.Long()
	for _, r := range packedRequests {
		if r.full && !full {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			n := &packedNode{grpc: processtest.FreeAddress(t)}
			n.node = startNode(t, "--otlp.grpc-listen="+n.grpc)
			d := oneCall(r.make(n))
			kinds := []string{"once"}
			if full {
				kinds = append(kinds, "")
			}
			for _, kind := range kinds {
				stop := n.keepWriting()
				n.check(d, entry{place: r.name, kind: kind, want: regexp.MustCompile(r.want)})
				stop()
				r.want += "|maxmemory" // the first has filled the database
			}
			n.stop()
		})
	}
}

// oneCall is a door with one request.
type oneCall call

func (oneCall) bare() map[string][]string { return nil }
func (oneCall) name(string) string        { return "" }
func (c oneCall) prepare(string) call     { return c }

// keepWriting sends small writes until stop is called, and logs the slowest of them.
func (n *packedNode) keepWriting() (stop func()) {
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	for name, small := range map[string]call{
		"SET": n.command("SET", "small", "v"), "sample": n.post("/write", "text/plain", "", []byte("small v=1")),
	} {
		running.Go(func() {
			var slowest time.Duration
			refused := 0
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				began := time.Now()
				if answer, err := small(ctx); err == nil && answer != "+OK" && answer != "204 " {
					refused++
				}
				slowest = max(slowest, time.Since(began))
			}
			n.t.Logf("the slowest %s took %v, and %d were refused", name, slowest.Round(time.Millisecond), refused)
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// command sends a command of Redis. An @ at the end of its key becomes a new number each time.
func (n *packedNode) command(words ...string) call {
	var mu sync.Mutex
	sent := 0
	return func(ctx context.Context) (string, error) {
		conn, err := dial(ctx, n.redis)
		if err != nil {
			return "", err
		}
		defer conn.Close()
		own := slices.Clone(words)
		mu.Lock()
		sent++
		own[1] = strings.Replace(own[1], "@", strconv.Itoa(sent), 1)
		mu.Unlock()
		if _, err := conn.Write(resp.AppendRequest(nil, own...)); err != nil {
			return "", err
		}
		return skipReply(bufio.NewReader(conn))
	}
}

func (n *packedNode) post(path, kind, encoding string, plain []byte) call {
	body := compress(encoding, plain)
	return func(ctx context.Context) (string, error) {
		r := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.http+path, bytes.NewReader(body)))
		r.Header.Set("Content-Type", kind)
		r.Header.Set("Content-Encoding", encoding)
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		start, err := io.ReadAll(io.LimitReader(response.Body, shownBytes))
		return fmt.Sprintf("%d %s", response.StatusCode, start), err
	}
}

// export calls OTLP over gRPC with gzip, and returns the code and the message.
func (n *packedNode) export(plain []byte) call {
	const method = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"
	body := compress("gzip", plain)
	body = append(binary.BigEndian.AppendUint32([]byte{1}, uint32(len(body))), body...)
	return func(ctx context.Context) (string, error) {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		defer transport.CloseIdleConnections()
		r := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.grpc+method, bytes.NewReader(body)))
		r.Header.Set("Content-Type", "application/grpc")
		r.Header.Set("Grpc-Encoding", "gzip")
		response, err := transport.RoundTrip(r)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		return response.Header.Get("Grpc-Status") + " " + response.Header.Get("Grpc-Message"), nil
	}
}

func compress(encoding string, plain []byte) []byte {
	var out bytes.Buffer
	var w io.WriteCloser
	switch encoding {
	case "":
		return plain
	case "snappy":
		return snappy.Encode(nil, plain)
	case "gzip":
		w = gzip.NewWriter(&out)
	case "zstd":
		w = must(zstd.NewWriter(&out, zstd.WithWindowSize(32<<20)))
	}
	must(w.Write(plain))
	must(0, w.Close())
	return out.Bytes()
}

func field(number byte, parts ...[]byte) []byte {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	return slices.Concat(append([][]byte{binary.AppendUvarint([]byte{number<<3 | 2}, uint64(size))}, parts...)...)
}

func times(n int, text string) []byte { return bytes.Repeat([]byte(text), n) }

// otlpMetric is a request with one metric, whose data has the field number kind.
func otlpMetric(resource []byte, kind byte, data ...[]byte) []byte {
	return field(1, field(1, resource), field(2, field(2, field(1, []byte("m")), field(kind, data...))))
}
