//go:build e2e && linux

package otel

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/e2e/processtest"
)

// protocolRequests is how many requests each recording of TestRecordProtocols has.
const protocolRequests = 16

// exporterFlags leave out the collectors that name the machine, its system or its paths.
const exporterFlags = " --collector.disable-defaults --collector.cpu --collector.loadavg --collector.meminfo --collector.netdev" +
	" --collector.netstat --collector.sockstat --collector.stat --collector.vmstat --collector.filefd --collector.pressure" +
	" --collector.schedstat --collector.softnet --collector.timex --collector.entropy"

func TestRecordProtocols(t *testing.T) {
	if !*record {
		t.Skip("record.sh runs it")
	}
	sink := &protocolSink{t: t, requests: map[recorded.Recording][]recorded.Request{}}
	server := httptest.NewUnstartedServer(sink)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)

	fleet := newFleet(t, func(string) string { return server.URL })
	fleet.variables = []string{"GRPC=" + server.Listener.Addr().String()}
	fleet.startHost(recorded.HostPrefix+"1", "optional.yaml", "protocols.yaml")
	fleet.start("influx", "exec ./influx $VARVE_URL/influx "+recorded.HostPrefix+"1")
	fleet.startScrapers(server.URL)

	for _, recording := range recorded.Protocols() {
		for deadline := time.Now().Add(2 * time.Minute); len(sink.sent(recording)) < protocolRequests; time.Sleep(time.Second) {
			if time.Now().After(deadline) {
				t.Fatalf("%s has only %d requests", recording, len(sink.sent(recording)))
			}
		}
		must(t, os.WriteFile("recorded/testdata/"+string(recording)+".tar.zst", pack(t, sink.sent(recording)[:protocolRequests]), 0o644))
	}
}

// startScrapers has Prometheus and vmagent scrape a node exporter as five hosts. Their queues keep the default settings.
func (f *fleet) startScrapers(url string) {
	exporter := processtest.FreeAddress(f.t)
	f.start("exporter", "exec prometheus-node-exporter --web.listen-address="+exporter+exporterFlags)
	f.await(exporter)
	scrapes := "global: {scrape_interval: 2s, external_labels: {cluster: shop, region: eu-west-1}}\n" +
		"scrape_configs:\n- job_name: node\n  static_configs:\n"
	for host := 1; host <= 5; host++ {
		scrapes += fmt.Sprintf("  - {targets: [%q], labels: {instance: '%s%d.example.net:9100'}}\n", exporter, recorded.HostPrefix, host)
	}
	writes := fmt.Sprintf("remote_write:\n- {url: %q}\n- {url: %q, protobuf_message: io.prometheus.write.v2.Request}\n",
		url+"/prometheus-rw1", url+"/prometheus-rw2")
	f.start("prometheus", "exec ./prometheus --enable-feature=metadata-wal-records --config.file="+processtest.File(f.t, scrapes+writes)+
		" --storage.tsdb.path="+f.t.TempDir()+" --web.listen-address="+processtest.FreeAddress(f.t))
	f.start("vmagent", "exec ./vmagent -remoteWrite.url=$VARVE_URL/vmagent -promscrape.config="+processtest.File(f.t, scrapes)+
		" -remoteWrite.tmpDataPath="+f.t.TempDir()+" -httpListenAddr="+processtest.FreeAddress(f.t))
}

// protocolSink accepts and keeps all requests. A path of HTTP begins with the recording's name.
type protocolSink struct {
	t *testing.T

	mu       sync.Mutex
	requests map[recorded.Recording][]recorded.Request
}

// grpcPrefixBytes is the length of what precedes a message of gRPC.
const grpcPrefixBytes = 5

func (s *protocolSink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // The sender was stopped.
	}
	name, _, _ := strings.Cut(r.URL.Path[1:], "/")
	recording := recorded.Recording(name)
	format := recorded.RemoteWrite1
	encoding := r.Header.Get("Content-Encoding")
	switch {
	case r.ProtoMajor == 2:
		recording = recorded.CollectorGRPC
		format = recorded.OTLP
		encoding = r.Header.Get("Grpc-Encoding")
		body = body[grpcPrefixBytes:]
	case recording == recorded.Prometheus2:
		format = recorded.RemoteWrite2
	case recording == recorded.InfluxClient:
		format = recorded.Lines
	}
	plain, err := decompress(encoding, body)
	if err != nil {
		s.t.Errorf("decompress a request of %s: %v", recording, err)
	}
	request := recorded.NewRequest(string(recording), format, plain)
	s.t.Logf("%s: %d points, %d bytes, %d with the encoding %q", recording, request.Points, len(plain), len(body), encoding)
	s.mu.Lock()
	s.requests[recording] = append(s.requests[recording], request)
	s.mu.Unlock()
	if format != recorded.OTLP {
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", fmt.Sprint(request.Points))
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	_, _ = w.Write(make([]byte, grpcPrefixBytes)) // It fails only if the sender was stopped.
}

func (s *protocolSink) sent(recording recorded.Recording) []recorded.Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests[recording]
}

func decompress(encoding string, body []byte) ([]byte, error) {
	switch encoding {
	case "snappy":
		return snappy.Decode(nil, body)
	case "zstd":
		return zstd.DecodeTo(nil, body)
	case "gzip":
		plain, err := gzip.NewReader(bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		return io.ReadAll(plain)
	}
	return body, nil
}
