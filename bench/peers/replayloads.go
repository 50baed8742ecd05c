package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

// replayLoad scales a recording to more hosts and a longer time. It changes bytes in place and encodes nothing.
type replayLoad struct {
	name      string
	goal      float64            // ratio to the faster peer
	recording recorded.Recording // empty: the file of -replay-file
	sender    string             // what the names of the chosen senders begin with
	copies    int                // of the recording's hosts
	laps      int                // through the recording
	// batch is the number of points from which a request is sent. The requests of several copies are
	// joined until then, as a gateway's batch processor does.
	batch    int
	encoding string
	grpc     bool // The peers have no gRPC, and get the same messages by HTTP.
	// dense leaves out Kubernetes, runs the clock denseFactor times as fast, and varies the values.
	// Its measurement includes the new series, and a flush with its compactions.
	dense bool
	flood bool // Each request has only new hosts.
	// promoted gives Varve promotedAttributes in place of otlp.separate-resources.
	promoted bool
}

const (
	collectorBatch = 8192 // send_batch_size
	denseFactor    = 10

	promotedAttributes = "host.name,host.id,host.arch,os.type,k8s.node.name,k8s.namespace.name,k8s.pod.name,k8s.pod.uid," +
		"k8s.container.name,k8s.volume.name"
)

var replayLoads = []replayLoad{
	{name: "hosts-http", goal: 0.2, recording: recorded.Hosts, copies: 160, laps: 1, batch: collectorBatch, encoding: "gzip"},
	{name: "hosts-promoted", goal: 0.2, recording: recorded.Hosts, copies: 160, laps: 1, batch: collectorBatch, encoding: "gzip", promoted: true},
	{name: "hosts-grpc", goal: 0.2, recording: recorded.CollectorGRPC, copies: 480, laps: 1, batch: collectorBatch, encoding: "gzip", grpc: true},
	{name: "hosts-direct", goal: 0.2, recording: recorded.Hosts, copies: 128, laps: 1, encoding: "gzip"},
	{name: "flood", recording: recorded.CollectorGRPC, copies: 200, laps: 1, batch: collectorBatch, encoding: "gzip", flood: true},
	{name: "file", goal: 0.1, copies: 1, laps: 6, encoding: "gzip"},
	{name: "dense", goal: 0.2, copies: 2, laps: 135, encoding: "gzip", dense: true},
	{name: "explicit", goal: 0.25, recording: recorded.Services, sender: "storefront", copies: 400, laps: 2, batch: 2000, encoding: "gzip"},
	{name: "exponential", goal: 0.25, recording: recorded.Services, sender: "checkout", copies: 100, laps: 2, batch: 2000, encoding: "gzip"},
	{name: "sdk", goal: 0.25, recording: recorded.Services, copies: 64, laps: 1},
	{name: "collector-rw1", goal: 0.25, recording: recorded.CollectorRemoteWrite, copies: 800, laps: 1, batch: collectorBatch, encoding: "snappy"},
	{name: "prometheus-rw1", goal: 0.25, recording: recorded.Prometheus1, copies: 64, laps: 1, encoding: "snappy"},
	// More laps would repeat the tables of symbols, which this sender does not.
	{name: "prometheus-rw2", goal: 0.25, recording: recorded.Prometheus2, copies: 64, laps: 1, encoding: "snappy"},
	{name: "vmagent", goal: 0.25, recording: recorded.VMAgent, copies: 64, laps: 5, batch: 8000, encoding: "zstd"},
	{name: "influx", goal: 0.25, recording: recorded.InfluxClient, copies: 1000, laps: 1, batch: 10_000},
}

// replayStep has all copies of a recorded request. Its bodies may be sent in any order.
type replayStep struct {
	format recorded.Format
	bodies [][]byte
	points int
}

// requests returns one lap of one copy.
func (l replayLoad) requests(file string) (requests []recorded.Request, err error) {
	if l.recording == "" {
		requests, err = readRequestFile(file)
	} else {
		requests, err = recorded.Read(l.recording)
	}
	if err != nil {
		return nil, err
	}
	if l.dense {
		for i, request := range requests {
			requests[i] = request.Without("k8s.node.name")
		}
	}
	requests = slices.DeleteFunc(requests, func(r recorded.Request) bool { return !strings.HasPrefix(r.Sender, l.sender) })
	if !slices.ContainsFunc(requests, hasPoints) {
		return nil, errors.New("no request has a point")
	}
	return requests, nil
}

func hasPoints(r recorded.Request) bool { return r.Points > 0 }

// readRequestFile reads a file that repeats a length of four bytes, little-endian, and a gzipped OTLP request.
func readRequestFile(path string) ([]recorded.Request, error) {
	rest, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var requests []recorded.Request
	for len(rest) > 0 {
		if len(rest) < 4 || int(binary.LittleEndian.Uint32(rest)) > len(rest)-4 {
			return nil, fmt.Errorf("request %d of %s is cut short", len(requests)+1, path)
		}
		end := 4 + int(binary.LittleEndian.Uint32(rest))
		var body []byte
		plain, err := gzip.NewReader(bytes.NewReader(rest[4:end]))
		if err == nil {
			body, err = io.ReadAll(plain)
		}
		if err != nil {
			return nil, fmt.Errorf("inflate request %d of %s: %w", len(requests)+1, path, err)
		}
		requests = append(requests, recorded.NewRequest("", recorded.OTLP, body))
		rest = rest[end:]
	}
	return requests, nil
}

// steps returns all laps. The last one ends shortly before end.
func (l replayLoad) steps(requests []recorded.Request, end time.Time) ([]replayStep, error) {
	compress, err := newCompressor(l.encoding)
	if err != nil {
		return nil, err
	}
	var variation *recorded.Variation
	if l.dense {
		variation = recorded.NewVariation(requests)
	}
	timed := slices.DeleteFunc(slices.Clone(requests), func(r recorded.Request) bool { return !hasPoints(r) })
	var steps []replayStep
	for lap := range l.laps {
		clock := l.clock(timed, lap, end)
		for i, request := range requests {
			request = request.Retimed(clock)
			step := replayStep{format: request.Format, points: l.copies * request.Points}
			perBody := l.batch/cmp.Or(request.Points, timed[0].Points) + 1 // A request may have only metadata.
			firstCopy := 0
			if l.flood {
				firstCopy = len(steps) * l.copies
			}
			if firstCopy+l.copies > recorded.CopiesMax {
				return nil, fmt.Errorf("there are names for only %d copies", recorded.CopiesMax)
			}
			for first := 0; first < l.copies; first += perBody {
				var joined []byte
				for n := first; n < min(first+perBody, l.copies); n++ {
					body := request.Renamed(firstCopy + n).Body
					if l.dense {
						variation.Apply(body, i, lap)
					}
					joined = append(joined, body...)
				}
				body, err := compress(joined)
				if err != nil {
					return nil, err
				}
				step.bodies = append(step.bodies, body)
			}
			steps = append(steps, step)
		}
	}
	return steps, nil
}

// clock returns the function that moves the recording's timestamps into a lap. To a server,
// each lap looks like a restart of the senders, unless the load is dense.
func (l replayLoad) clock(requests []recorded.Request, lap int, end time.Time) func(time.Time, recorded.Role) time.Time {
	const pause = 10 * time.Second // between laps
	first := requests[0].At.Add(-requests[0].Span).Truncate(time.Second)
	period := requests[len(requests)-1].At.Sub(first).Truncate(time.Second) + pause
	return func(t time.Time, role recorded.Role) time.Time {
		lapsLeft := l.laps - lap
		if l.dense && role == recorded.OfStart {
			lapsLeft = l.laps
		}
		age := time.Duration(lapsLeft)*period - t.Sub(first)
		if l.dense {
			age /= denseFactor
		}
		return end.Truncate(time.Second).Add(-age)
	}
}

// newCompressor uses the libraries and levels of the senders.
func newCompressor(encoding string) (func(plain []byte) ([]byte, error), error) {
	switch encoding {
	case "snappy":
		return func(plain []byte) ([]byte, error) { return snappy.Encode(nil, plain), nil }, nil
	case "zstd":
		encoder, err := zstd.NewWriter(nil, zstd.WithEncoderCRC(false))
		return func(plain []byte) ([]byte, error) { return slices.Clone(encoder.EncodeAll(plain, nil)), nil }, err
	case "gzip":
		writer := gzip.NewWriter(nil)
		return func(plain []byte) ([]byte, error) {
			var packed bytes.Buffer
			writer.Reset(&packed)
			_, err := writer.Write(plain)
			err = cmp.Or(err, writer.Close())
			return packed.Bytes(), err
		}, nil
	}
	return func(plain []byte) ([]byte, error) { return plain, nil }, nil
}
