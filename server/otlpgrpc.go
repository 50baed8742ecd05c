package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/net/netutil"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/otlpgrpc"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/listener"
	"github.com/varve-db/varve/server/part"
)

// filesPerGRPCClient leaves most of the files that may be open to HTTP and the store.
const filesPerGRPCClient = 8

// otlpGRPCPart takes OTLP over gRPC, with the limits of the HTTP listener.
func otlpGRPCPart(ctx context.Context, b *base) (part.Part, error) {
	n := b.node
	c := b.config.HTTP
	address := b.config.OTLP.GRPCListen
	if address == "" {
		return part.Part{Name: "OTLP over gRPC"}, nil
	}
	socket, err := n.options.Network.Listen(ctx, address)
	if err != nil {
		return part.Part{}, fmt.Errorf("listen for OTLP over gRPC on %s: %w", address, err)
	}
	gate := n.access.Gate
	n.log.Info("accepting OTLP over gRPC", "otlp_grpc_address", socket.Addr().String(),
		"tls", gate.TLS() != nil, "authentication", gate.Guarded())
	if !gate.Guarded() && !listener.AddrPort(socket.Addr()).Addr().IsLoopback() {
		n.log.Warn("OTLP senders of other machines need no credentials: whoever reaches the port can write samples")
	}
	most := c.ConnectionsMax
	if n.resources.Files > 0 {
		most = min(most, max(n.resources.Files/filesPerGRPCClient, 1))
	}
	incoming := netutil.LimitListener(listener.BoundHTTP(socket, most, c.AddressConnectionsMax, nil, n.metrics.crowded.Inc), most)
	server := otlpgrpc.New(otlpgrpc.Options{
		Handle: n.front.Handle, Path: ingest.OTLPPath,
		Headers: []string{fasthttp.HeaderAuthorization, fasthttp.HeaderUserAgent, front.TenantHeader},
		TLS:     gate.TLS(), HeaderBytesMax: int(c.HeaderBytesMax), HeaderTimeout: c.ReadHeaderTimeout, WriteTimeout: c.WriteTimeout,
		IdleTimeout: c.IdleTimeout, BodyTimeout: func(bytes int) time.Duration { return front.BodyTimeout(c, bytes) }, Log: n.log,
	})
	draining := make(chan struct{})
	run := func(ctx context.Context) error { return server.Run(ctx, incoming, draining) }
	return part.Part{
		Name:      "OTLP over gRPC",
		EarlyJobs: []part.Job{{Name: "OTLP over gRPC", Run: run}},
		Drain:     sync.OnceFunc(func() { close(draining) }),
		Close:     part.Infallible(func() { _ = socket.Close() }), // The job has closed it, if it ran.
	}, nil
}
