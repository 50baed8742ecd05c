package recorded

import (
	"archive/tar"
	"bytes"
	"embed"
	"errors"
	"io"
	"net/http"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
)

// Recording names a file of requests: a tar archive with a folder for each sender.
type Recording string

const (
	// Hosts has the Collectors of web-1, web-2 and db-1, with the guide's file.
	Hosts Recording = "hosts"
	// Processes has the Collector of shop-1, which also runs the scraper process.
	Processes Recording = "processes"
	// Services has the SDKs of storefront-1, checkout-1, checkout-2 and inventory-1.
	// Only storefront runs on Node.js and has no exemplars. Only checkout has exponential histograms.
	Services Recording = "services"
	// Spans has the span metrics of the same services, and of payments, which sends no metrics itself.
	Spans Recording = "spans"

	// CollectorGRPC has the messages of a host's Collector with the exporter otlp_grpc.
	CollectorGRPC Recording = "collector-grpc"
	// CollectorRemoteWrite has the same points from the exporter prometheus_remote_write.
	CollectorRemoteWrite Recording = "collector-rw1"
	// Prometheus1 has five node exporters from Prometheus 3.16, by remote write 1.0.
	Prometheus1 Recording = "prometheus-rw1"
	// Prometheus2 has the same by remote write 2.0, with metadata.
	Prometheus2 Recording = "prometheus-rw2"
	// VMAgent has the same exporters from vmagent 1.151.
	VMAgent Recording = "vmagent"
	// InfluxClient has the statistics of a host from InfluxDB's client for Go.
	InfluxClient Recording = "influx"
)

// Protocols returns the recordings of all protocols but OTLP over HTTP.
func Protocols() []Recording {
	return []Recording{CollectorGRPC, CollectorRemoteWrite, Prometheus1, Prometheus2, VMAgent, InfluxClient}
}

// Path is the path of OTLP's metrics in Varve's HTTP API.
const Path = "/api/v1/otlp/v1/metrics"

//go:embed testdata/*.tar.zst
var archives embed.FS

// Request is one export.
type Request struct {
	Sender string
	Format Format
	At     time.Time     // its newest timestamp
	Span   time.Duration // from its oldest point to At
	Points int           // A histogram is one point.
	Body   []byte        // not compressed
}

// Load returns the requests of some recordings, oldest first. The newest one is at end, to the millisecond.
func Load(t testing.TB, end time.Time, recordings ...Recording) []Request {
	t.Helper()
	var requests []Request
	for _, recording := range recordings {
		more, err := Read(recording)
		if err != nil {
			t.Fatalf("read the recording %s: %v", recording, err)
		}
		requests = append(requests, more...)
	}
	slices.SortStableFunc(requests, func(a, b Request) int { return a.At.Compare(b.At) })
	// A shift by whole milliseconds keeps together the points that share a millisecond.
	shift := time.Duration(end.UnixMilli()-requests[len(requests)-1].At.UnixMilli()) * time.Millisecond
	for i, request := range requests {
		requests[i] = request.Shifted(shift)
	}
	return requests
}

// Read returns the requests of a recording as they were sent.
func Read(recording Recording) ([]Request, error) {
	compressed, err := archives.ReadFile("testdata/" + string(recording) + ".tar.zst")
	if err != nil {
		return nil, err
	}
	plain, err := zstd.NewReader(bytes.NewReader(compressed), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	var requests []Request
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return requests, nil
		}
		if err != nil {
			return nil, err
		}
		body, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		format := Format(slices.Index(extensions, path.Ext(header.Name)))
		requests = append(requests, NewRequest(path.Dir(header.Name), format, body))
	}
}

// Send posts the requests in their order to the server at a URL such as http://127.0.0.1:7480.
// Each must succeed.
func Send(t testing.TB, url string, requests []Request) {
	t.Helper()
	for _, request := range requests {
		body := request.Body
		if request.Format == RemoteWrite1 || request.Format == RemoteWrite2 {
			body = snappy.Encode(nil, body)
		}
		response, err := http.Post(url+request.Format.Path(), request.Format.ContentType(), bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		reply, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode/100 != 2 {
			t.Fatalf("a request of %s got %s %q (%v)", request.Sender, response.Status, reply, err)
		}
	}
}
