package etcd

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/keys/mvcc"
)

// apiVersion is the release of etcd whose API is served. Clients choose their calls by it.
const apiVersion = "3.6.0"

const (
	// envelopeBytes may be received above Options.RequestBytesMax, to refuse them in etcd's words.
	envelopeBytes = 512 << 10
	// The unary calls and the streams of clients that may be in progress.
	callsMax   = 10_000
	streamsMax = 100_000
	// streamWorkers keep their stacks between calls.
	streamWorkers = 32
	// windowBytes is what a sender may be ahead. With a window that adapts, gRPC would send a
	// ping for each call of a lone client.
	windowBytes = 2 << 20
	// pingIntervalMin is how often a client may ping.
	pingIntervalMin = time.Second
	// drainMax is how long calls may go on when the server stops.
	drainMax = 2 * time.Second
	// greetingMax is how long a connection may take to say what it wants.
	greetingMax = 30 * time.Second
	idleMax     = 10 * time.Minute
)

// Options tune a Server.
type Options struct {
	Users   Users   // has to be set
	Cluster Cluster // nil: the node is alone
	Name    string  // of a node that is alone
	// URL is where clients reach this node. If Guessed is set, a node that is alone prefers
	// the address that the client has used.
	URL     string
	Guessed bool
	// Reachable completes the host and port of a guessed URL. It is asked each time, because a member may
	// learn its address after its start. It may be nil.
	Reachable func(listener string) string
	// Disk returns the bytes that the keys take, and whether writes are refused for lack of space.
	Disk func() (bytes int64, full bool)

	// Memory is charged for large answers, and RequestMemory for large requests. With nil only
	// each one is bounded.
	Memory, RequestMemory *memory.Use

	RequestBytesMax  int           // default: 1.5 MiB
	TxnOpsMax        int           // default: 128
	ProgressInterval time.Duration // of watchers that ask for it; default: 10 minutes

	Now        func() time.Time // for the expiry of tokens
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Server answers etcd's clients on one node.
type Server struct {
	store   *mvcc.Store
	options Options
	cluster Cluster
	secret  atomic.Pointer[[]byte] // of tokens; nil until it was read
	peers   peers
	metrics *metrics
	// kept is charged by those who must not wait: writes, watchers and encoded answers.
	kept *memory.Account

	guests guests

	calls, streams, locks chan struct{} // a place for each one in progress

	clientConns, nodeConns, jsonConns *handover
	stopping                          chan struct{}
}

// New returns a Server. Connections wait until Run.
func New(store *mvcc.Store, o Options) *Server {
	o.RequestBytesMax, o.TxnOpsMax = cmp.Or(o.RequestBytesMax, 3<<19), cmp.Or(o.TxnOpsMax, 128)
	o.ProgressInterval = cmp.Or(o.ProgressInterval, 10*time.Minute)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Disk == nil {
		o.Disk = func() (int64, bool) { return 0, false }
	}
	s := &Server{
		store: store, options: o, cluster: o.Cluster, metrics: newMetrics(o.Registerer, store), kept: o.Memory.Lasting(),
		calls: make(chan struct{}, callsMax), streams: make(chan struct{}, streamsMax), locks: make(chan struct{}, lockCallsMax),
		clientConns: newHandover(), nodeConns: newHandover(), jsonConns: newHandover(), stopping: make(chan struct{}),
	}
	s.guests.places = make(chan struct{}, min(max(o.RequestMemory.Limit()/guestShareBytes, guestsMin), callsMax))
	if s.cluster == nil {
		s.cluster = alone{lead.Alone, cmp.Or(o.Name, "varve")}
	}
	s.peers.group = s.cluster
	return s
}

// register adds the services to gRPC, or to the gateway.
func (s *Server) register(r grpc.ServiceRegistrar) {
	pb.RegisterKVServer(r, kvService{Server: s})
	pb.RegisterWatchServer(r, watchService{Server: s})
	pb.RegisterLeaseServer(r, leaseService{Server: s})
	pb.RegisterClusterServer(r, clusterService{Server: s})
	pb.RegisterMaintenanceServer(r, maintenanceService{Server: s})
	pb.RegisterAuthServer(r, authService{Server: s})
	s.registerLocks(r)
	s.registerElections(r)
}

func (s *Server) newGRPC(unary grpc.UnaryServerInterceptor, stream grpc.StreamServerInterceptor, more ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(more,
		grpc.UnaryInterceptor(unary), grpc.StreamInterceptor(stream), grpc.WaitForHandlers(true),
		grpc.MaxRecvMsgSize(s.options.RequestBytesMax+envelopeBytes), grpc.MaxHeaderListSize(64<<10),
		grpc.MaxConcurrentStreams(streamsMax), grpc.NumStreamWorkers(streamWorkers), grpc.ConnectionTimeout(greetingMax),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(windowBytes),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingIntervalMin, PermitWithoutStream: true}),
	)...)
}

// Run serves until ctx ends. It then ends all streams, lets calls finish for a moment, and
// closes all connections.
func (s *Server) Run(ctx context.Context) {
	in := &entrance{Server: s, methods: map[string]bool{}}
	clients := s.newGRPC(s.clientCall, s.clientStream, grpc.InTapHandle(in.checkHeaders), grpc.ForceServerCodecV2(newCodec(s.kept)))
	in.clients = clients
	s.register(in)
	healthpb.RegisterHealthServer(in, healthService{Server: s})
	nodes := s.newGRPC(s.peerCall, s.peerStream)
	s.register(nodes)
	gateway := newGateway(s)
	web := &http.Server{
		Handler: http.NewCrossOriginProtection().Handler(gateway), ReadHeaderTimeout: greetingMax, IdleTimeout: idleMax,
		MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(s.options.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, chainsKey{}, chainsOf(conn.(*handedConn).Conn))
		},
	}
	var running sync.WaitGroup
	// Each Serve fails only when its listener is closed.
	running.Go(func() { _ = clients.Serve(s.clientConns) })
	running.Go(func() { _ = nodes.Serve(s.nodeConns) })
	running.Go(func() { _ = web.Serve(s.jsonConns) })
	s.store.Run(ctx)

	close(s.stopping)
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainMax)
	defer cancel()
	for _, server := range []*grpc.Server{clients, nodes} {
		defer context.AfterFunc(drain, server.Stop)()
		running.Go(server.GracefulStop)
	}
	if web.Shutdown(drain) != nil {
		_ = web.Close() // the listener is closed already
	}
	running.Wait()
	gateway.wait()
	s.peers.close()
}
