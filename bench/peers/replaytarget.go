package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

// replayConnections bounds the requests of a step that are under way together.
const replayConnections = 16

var errOverloaded = errors.New("the server is overloaded")

// replayTarget sends a load to one server.
type replayTarget struct {
	server      *running
	load        replayLoad
	client      *http.Client
	grpcAddress string // empty: the load goes by HTTP
}

// openReplayTarget starts a server that gives each resource its own series, as VictoriaMetrics does by default.
func openReplayTarget(ctx context.Context, s *running, l replayLoad) (_ *replayTarget, err error) {
	transport := &http.Transport{MaxIdleConnsPerHost: replayConnections}
	t := &replayTarget{server: s, load: l, client: &http.Client{Transport: transport}}
	var flags []string
	switch {
	case s.isVarve():
		flags = []string{"--otlp.separate-resources"}
		if l.promoted || s.name == "baseline" { // Releases up to 0.7.0 lack that setting.
			flags = []string{"--otlp.promote-resource-attributes=" + promotedAttributes}
		}
		if l.grpc {
			t.grpcAddress, err = freeAddress()
			flags = append(flags, "--otlp.grpc-listen="+t.grpcAddress)
			transport.Protocols = new(http.Protocols)
			transport.Protocols.SetUnencryptedHTTP2(true)
		}
	case s.name == "prometheus":
		config := filepath.Join(s.dir, "prometheus.yml")
		err = errors.Join(os.MkdirAll(s.dir, 0o755), os.WriteFile(config, []byte("otlp: {promote_all_resource_attributes: true}"), 0o600))
		flags = []string{"--web.enable-otlp-receiver", "--config.file=" + config}
	}
	if err != nil {
		return nil, err
	}
	return t, s.open(ctx, flags...)
}

// deliver sends the steps, and returns when the server is idle.
func (t *replayTarget) deliver(ctx context.Context, steps []replayStep) (err error) {
	for _, step := range steps {
		if err := t.sendStep(ctx, step); err != nil {
			return err
		}
	}
	s := t.server
	switch {
	case t.load.dense:
		_, err = s.flush(ctx, s.process.base, s.dir)
	case s.name == "victoria-metrics": // It buffers the newest samples for longer than senderQuiet.
		err = send(ctx, http.MethodPost, s.process.base+"/internal/force_flush", nil)
	}
	return cmp.Or(err, settle(ctx, []*running{s}, senderQuiet))
}

func (t *replayTarget) sendStep(ctx context.Context, step replayStep) error {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	var errs [replayConnections]error
	var all sync.WaitGroup
	for c := range errs {
		all.Go(func() {
			for i := c; i < len(step.bodies) && errs[c] == nil; i += len(errs) {
				errs[c] = t.post(ctx, step, step.bodies[i])
				for errors.Is(errs[c], errOverloaded) {
					time.Sleep(time.Second)
					errs[c] = t.post(ctx, step, step.bodies[i])
				}
			}
		})
	}
	all.Wait()
	return cmp.Or(errs[:]...)
}

func (t *replayTarget) post(ctx context.Context, step replayStep, body []byte) error {
	format := step.format
	address := t.server.process.base + format.Path()
	header := http.Header{"Content-Type": {format.ContentType()}, "Content-Encoding": {t.load.encoding}}
	switch {
	case t.grpcAddress != "":
		const compressed = 1
		address = "http://" + t.grpcAddress + "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"
		header = http.Header{"Content-Type": {"application/grpc"}, "Grpc-Encoding": {t.load.encoding}, "Te": {"trailers"}}
		body = append(binary.BigEndian.AppendUint32([]byte{compressed}, uint32(len(body))), body...)
	case t.server.name == floorName:
		header.Set(floorPointsHeader, strconv.Itoa(step.points/len(step.bodies)))
	case format == recorded.OTLP && t.server.name == "victoria-metrics":
		address = t.server.process.base + "/opentelemetry/v1/metrics"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = header
	_, err = exchange(t.client, request)
	return err
}

// exchange returns the body of a successful response of HTTP or gRPC.
func exchange(client *http.Client, request *http.Request) (string, error) {
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	const grpcOK, grpcUnavailable = "0", "14"
	status := cmp.Or(response.Trailer.Get("Grpc-Status"), response.Header.Get("Grpc-Status"), grpcOK)
	switch {
	case response.StatusCode == http.StatusServiceUnavailable, status == grpcUnavailable:
		return "", errOverloaded
	case response.StatusCode/100 != 2:
		return "", fmt.Errorf("%s: %s", response.Status, reply)
	case status != grpcOK:
		return "", fmt.Errorf("gRPC status %s", status)
	}
	return string(reply), nil
}
