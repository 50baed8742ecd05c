package mongo

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/kv/txn"
)

const (
	// buffersBytesMax bounds the large messages and batches of all connections together. So does
	// half of the memory that requests share, if the largest message fits into that.
	buffersBytesMax = 256 << 20
	// parkedBytesMax bounds the large messages of writes that wait for a transaction.
	parkedBytesMax = messageBytesMax
	upkeepInterval = 10 * time.Second
)

// Options tune a Server. The zero value works.
type Options struct {
	Users Users // nil: everybody may do everything
	// Cluster is nil on a single node. With it the server calls itself a router, so that drivers
	// take a list of nodes.
	Cluster       lead.Group
	Shards        Shards        // nil: Cluster has all databases
	Memory        *memory.Use   // is charged for large messages and batches; may be nil
	LeaderWait    time.Duration // 10 seconds
	ClientsMax    int           // 10,000; as many streams of hellos come on top
	CursorsMax    int           // 10,000
	CursorTimeout time.Duration // 10 minutes
	Version       string        // Varve's
	Host          string        // the name of this node
	Now           func() time.Time
	Random        func() uint64 // for $rand and $sample behind stages of this package
	Logger        *slog.Logger
	Registerer    prometheus.Registerer

	// With ReplicaSet the server calls itself a member of that set, and the leader its primary.
	// Drivers then connect to ReplicaSetHosts. Without those it names the address that a client has reached.
	ReplicaSet      string
	ReplicaSetHosts []string
}

// Server answers the connections that it is given.
type Server struct {
	documents *document.Store
	rows      *txn.Store
	options   Options
	started   time.Time
	commands  map[string]*command
	cursors   *cursors
	sessions  sessions
	topology  *topology
	refusals  refusals
	buffers   *semaphore.Weighted
	parked    *semaphore.Weighted
	dials     *semaphore.Weighted
	account   *memory.Account // holds what buffers and parked have handed out

	lastConnection, lastOperation atomic.Int32
	lastTimestamp                 atomic.Uint64
	clients, loginFailures        atomic.Int64
	monitors                      atomic.Int64 // the clients that get a stream of hellos
	bytesIn, bytesOut             atomic.Int64
	latencies                     latencies

	mu          sync.Mutex
	connections map[*connection]struct{} // forwarded ones too
}

// New returns a server for the documents that are stored in rows.
func New(documents *document.Store, rows *txn.Store, o Options) *Server {
	o.ClientsMax, o.CursorsMax = cmp.Or(o.ClientsMax, 10_000), cmp.Or(o.CursorsMax, 10_000)
	o.CursorTimeout = cmp.Or(o.CursorTimeout, 10*time.Minute)
	o.LeaderWait = cmp.Or(o.LeaderWait, 10*time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Random == nil {
		o.Random = secretNumber
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	s := &Server{
		documents: documents, rows: rows, options: o, started: o.Now(), commands: commandTable(),
		cursors: &cursors{most: o.CursorsMax, bytesMax: min(cursorsBytesMax, o.Memory.Limit()), now: o.Now, byID: map[int64]*cursor{}},
		buffers: semaphore.NewWeighted(min(buffersBytesMax, max(o.Memory.Limit()/2, messageBytesMax))),
		parked:  semaphore.NewWeighted(parkedBytesMax),
		dials:   semaphore.NewWeighted(dialsMax),
		account: o.Memory.Lasting(), connections: map[*connection]struct{}{},
		refusals: refusals{byCode: map[int32]map[string]bool{}},
	}
	s.topology = newTopology(s.adminGroup)
	s.collectMetrics()
	return s
}

// Run ends idle cursors and transactions, and deletes old receipts until ctx ends.
func (s *Server) Run(ctx context.Context) {
	ticker := time.NewTicker(min(upkeepInterval, s.options.CursorTimeout))
	defer ticker.Stop()
	for swept := uint32(0); sleep.On(ctx, ticker.C); {
		s.cursors.expire()
		s.expireSessions()
		if hour := receiptHour(s.options.Now()); hour != swept && s.rows.Leads() && s.sweepReceipts(ctx, hour) == nil {
			swept = hour
		}
	}
}

// ServeConn answers a client until it leaves or ctx ends, and closes the connection. Encrypted
// says whether the client speaks TLS.
func (s *Server) ServeConn(ctx context.Context, conn net.Conn, encrypted bool) {
	c := newConnection(s, conn)
	c.encrypted = encrypted
	if s.clients.Add(1) > int64(s.connectionsMax()) {
		s.clients.Add(-1)
		Refuse(conn, errorf(exceededLimit, "%d clients are connected, which is the limit (mongo.max-clients, or less if ulimit -n is low)", s.options.ClientsMax))
		return
	}
	defer s.clients.Add(-1)
	s.serve(ctx, c)
}

// connectionsMax adds the streams of hellos to ClientsMax. A driver with such a stream opens one
// more connection to measure round trips, and as many drivers shall fit as if they polled.
func (s *Server) connectionsMax() int {
	return s.options.ClientsMax + min(int(s.monitors.Load()), s.options.ClientsMax)
}

func (s *Server) serve(ctx context.Context, c *connection) {
	s.mu.Lock()
	s.connections[c] = struct{}{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.connections, c)
	}()
	defer s.sessions.detach(c)
	c.serve(document.WithWaiter(ctx, c))
}

// CloseCursors aborts all transactions, and closes the cursors that no command reads. Call it after
// the last connection has ended, before the store closes.
func (s *Server) CloseCursors() {
	s.abortTransactions(errLost, func(*transaction) bool { return true })
	s.cursors.kill(func(c *cursor) bool { return !c.taken })
}

func (s *Server) clustered() bool { return s.options.Cluster != nil }
