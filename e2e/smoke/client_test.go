//go:build e2e

package smoke

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/e2e/processtest"
)

// sampled is the time of the first sample that write sends.
var sampled = time.Now().Add(-2 * time.Minute).Truncate(time.Minute)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, reply, want string) {
	t.Helper()
	if !strings.Contains(reply, want) {
		t.Errorf("got %q, want %q in it", reply, want)
	}
}

func start(n *processtest.Node) *processtest.Node {
	n.Start()
	n.AwaitReady()
	return n
}

func command(t *testing.T, arguments ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if out, err := processtest.Command(ctx, processtest.Binary(t), arguments...).CombinedOutput(); err != nil {
		t.Fatalf("varve %v: %v\n%s", arguments, err, out)
	}
}

// request sends a request such as "GET /", which has to succeed. It repeats the request only while
// the node is unavailable, as during an election. So a wrong answer cannot hide behind a later right one.
func request(t *testing.T, n *processtest.Node, line, body string, headers ...string) (reply string) {
	t.Helper()
	method, path, _ := strings.Cut(line, " ")
	var status int
	processtest.Eventually(func() bool {
		status, reply = n.Do(method, path, body, headers...)
		return status < http.StatusBadGateway
	})
	if status/100 != 2 {
		t.Fatalf("%s at %s: got %d %s", line, n.Name, status, reply)
	}
	return reply
}

// postRemote sends a message of remote write or remote read.
func postRemote(t *testing.T, n *processtest.Node, path string, message interface{ Marshal() ([]byte, error) }) string {
	t.Helper()
	raw, err := message.Marshal()
	check(t, err)
	body := string(snappy.Encode(nil, raw))
	return request(t, n, "POST "+path, body, "Content-Type", "application/x-protobuf", "Content-Encoding", "snappy")
}

// write stores two samples by remote write, and a key over HTTP. The metric and the key have the name.
func write(t *testing.T, n *processtest.Node, name string) {
	t.Helper()
	at := sampled.UnixMilli()
	postRemote(t, n, "/api/v1/write", &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
		Labels:  []prompb.Label{{Name: "__name__", Value: name}},
		Samples: []prompb.Sample{{Timestamp: at, Value: 1.5}, {Timestamp: at + 60_000, Value: 4}},
	}}})
	request(t, n, "PUT /kv/v1/smoke/"+name, "value of "+name)
}

// read checks what write has stored, the samples by a range query.
func read(t *testing.T, n *processtest.Node, name string) {
	t.Helper()
	from, to := sampled.Unix(), sampled.Unix()+60
	answer := request(t, n, fmt.Sprintf("GET /api/v1/query_range?query=sum(%s)*2&start=%d&end=%d&step=60", name, from, to), "")
	contains(t, answer, fmt.Sprintf(`"values":[[%d,"3"],[%d,"8"]]`, from, to))
	contains(t, request(t, n, "GET /kv/v1/smoke/"+name, ""), "value of "+name)
}

// send connects to an address and writes a message. The caller reads the reply.
func send(t *testing.T, address string, message []byte) io.Reader {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, time.Minute)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write(message)
	check(t, err)
	return conn
}

// callGRPC makes a unary call, which has to succeed, and returns the encoded reply.
func callGRPC(t *testing.T, address, method string, message []byte) string {
	t.Helper()
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{Protocols: &protocols}}
	defer client.CloseIdleConnections()
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	response, err := client.Post("http://"+address+method, "application/grpc", bytes.NewReader(frame))
	check(t, err)
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	check(t, err)
	if response.Trailer.Get("Grpc-Status") != "0" {
		t.Fatalf("%s: got %v %v", method, response.Header, response.Trailer)
	}
	return string(reply)
}
