package redis

import (
	"cmp"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/api"
	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/hot"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb"
)

// Options tune a Server. The zero value works.
type Options struct {
	// Authenticate checks credentials. It gets an empty user and password for each
	// new connection: if it accepts those, no AUTH is needed. Nil allows everything.
	// The client gets the text of an error, which is ErrWrongPassword unless the credentials are right.
	Authenticate func(user, password string, remote net.Addr) (api.Rights, error)
	// ReadOnly says that Authenticate grants only reads, so that a refusal does not blame the user.
	ReadOnly bool
	// KnowsUser reports whether a user exists. Nil knows only the default user.
	KnowsUser func(name string) bool
	// Confirming returns how many replicas have each acknowledged write. It is called under the lock.
	// Nil means a single node.
	Confirming func() (replicas int, clustered bool)
	// ClientsMax bounds the connections; the default is 10,000.
	ClientsMax int
	// SlowerThan is the duration from which a command is slow; the default is 10 ms.
	SlowerThan time.Duration
	// ScriptTime is how long a script runs before others get -BUSY; the default is 5 s.
	ScriptTime time.Duration
	// Rates returns the limits of a database. It is called under the lock, at most ten times a
	// second for each. The Redis Cluster database is persist.Cluster. Nil limits nothing.
	Rates func(database int) hot.Rates
	// Memory is charged for large requests and replies, and for scripts. Nil bounds only each one.
	Memory *budget.Use
	// Cluster is needed for ServeClusterConn, and the Set then has the Redis Cluster database. It may be nil.
	Cluster *Cluster
	// Replicated runs the commands of the databases that Server.Replicate names, and returns their
	// replies. It is called without the lock, and bounds its own waiting.
	Replicated func(*crdt.Request) ([][]byte, error)
	// MayKeep reports whether the list of hot keys, the slow log and MONITOR may have a key of such a database. Nil allows all.
	MayKeep func(keyspace string, key []byte) bool
	// Withheld, if set, says why it is not known yet whether a database is replicated, or returns nil. It does not block.
	Withheld func(database int) error
	// Version and Port appear in INFO.
	Version string
	Port    int
	// Now is the wall clock. Durations and timeouts use the monotonic one.
	Now        func() time.Time
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Server answers the clients of one persist.Set.
type Server struct {
	set      *persist.Set
	options  Options
	started  time.Time
	commands *commandTable
	loops    eventLoops
	closed   chan struct{}
	serving  sync.WaitGroup

	// mu stands before the Set's lock. A slow script keeps that one and yields
	// this one, so that other clients can be told -BUSY.
	mu        sync.Mutex
	clients   clients
	current   *session // whose command runs
	databases []database
	ready     []databaseKey // may unblock a client
	channels  channels
	tracking  trackingTable
	scripts   scripting
	settings  settings
	slow      slowLog
	counters  counters
	prefetch  prefetcher
	cluster   *clusterState // nil without Options.Cluster
}

// database lists who waits for changes to a database's keys, and has its limits.
type database struct {
	watchers, blocked sessionsByName
	ready             map[string]chan struct{} // for callers of Ready

	limiter   hot.Limiter
	rates     hot.Rates
	ratesRead int64 // Unix milliseconds

	replicated *replicatedDatabase // nil: the Set has the keys
}

type databaseKey struct {
	database int
	key      string
}

// New returns a Server and installs its hooks in the databases of set.
func New(set *persist.Set, options Options) *Server {
	options.Logger = cmp.Or(options.Logger, slog.New(slog.DiscardHandler))
	options.ClientsMax = cmp.Or(options.ClientsMax, 10_000)
	if options.Now == nil {
		options.Now = time.Now
	}
	if options.Authenticate == nil {
		options.Authenticate = func(string, string, net.Addr) (api.Rights, error) { return api.Read | api.Write | api.Admin, nil }
	}
	if options.KnowsUser == nil {
		options.KnowsUser = func(name string) bool { return name == defaultUser }
	}
	if options.Confirming == nil {
		options.Confirming = func() (int, bool) { return 0, false }
	}
	s := &Server{set: set, options: options, started: time.Now(), commands: newCommandTable(), closed: make(chan struct{})}
	s.clients.memory = sharedMemory{use: options.Memory, account: options.Memory.Lasting(), growing: make(chan struct{}, 1)}
	s.clients.byID = map[int64]*session{}
	s.databases = make([]database, set.Databases()+oneIf(options.Cluster != nil))
	if c := options.Cluster; c != nil {
		s.cluster = &clusterState{Cluster: *c, database: set.Databases(), owned: c.Row().Owned, posted: make(chan struct{}, 1)}
	}
	s.lock()
	s.resumeImportLocked()
	s.loadSettings()
	s.scripts.open(s)
	s.installHooks()
	set.AfterExpiry(func() {
		s.upkeep(s.uptime())
		s.serveBlocked()
		s.wakeReceivers()
	})
	s.unlock()
	s.counters.metrics = metric.In(options.Registerer, "varve_redis_")
	s.collectMetrics(s.counters.metrics)
	return s
}

// Close ends all connections and waits for them.
func (s *Server) Close() {
	s.lockSoon()
	first := !sleep.Ended(s.closed)
	if first {
		close(s.closed)
	}
	for _, c := range s.clients.byID {
		c.disconnect()
	}
	s.clients.unpause()
	s.unlock()
	s.serving.Wait()
	s.loops.stop()
	s.clients.memory.account.Close()
	if first {
		s.counters.metrics.Unregister()
	}
}

// lock gives the caller the server and its sessions, and the Set too unless
// scripts.busy is true: the paused script then holds the Set.
func (s *Server) lock() {
	if s.mu.Lock(); !s.scripts.busy {
		s.set.Lock()
	}
}

// lockSoon is lock for a stop, a new term or new users. A script yields to it even if clients
// have set a long busy-reply-threshold.
func (s *Server) lockSoon() {
	s.scripts.urgent.Add(1)
	defer s.scripts.urgent.Add(-1)
	s.lock()
}

func (s *Server) unlock() (ticket persist.Ticket) {
	if !s.scripts.busy {
		s.wakeReceivers()
		ticket = s.set.Unlock()
	}
	s.mu.Unlock()
	return ticket
}

// wakeReceivers lets sessions send what this hold gave them, once its writes are safe.
func (s *Server) wakeReceivers() {
	s.broadcastChanges()
	if len(s.clients.receivers) == 0 {
		return
	}
	ticket := s.set.Ticket()
	for _, c := range s.clients.receivers {
		c.out.ticket, c.out.received = c.out.ticket.Join(ticket), false
		c.checkOutput() // a wake does not end a stalled write
		c.link.wake()
	}
	clear(s.clients.receivers)
	s.clients.receivers = s.clients.receivers[:0]
}

func (s *Server) uptime() time.Duration { return time.Since(s.started) }

func (s *Server) installHooks() {
	for n := range s.databases {
		db := s.set.DB(n)
		hooks := redisdb.Hooks{
			Changed: func(key []byte) {
				for _, c := range s.databases[n].watchers[string(key)] {
					c.transaction.conflict = true
				}
				s.invalidate(key)
			},
			Flushed: func() { s.keysReplaced(n, db) },
			Ready:   func(key []byte) { s.keyReady(n, key) },
		}
		if changed := hooks.Changed; n == s.set.Databases() {
			hooks.Changed = func(key []byte) {
				s.cluster.noteChange(key)
				changed(key)
			}
		}
		if s.settings.events != "" {
			hooks.Notify = func(class byte, event string, key []byte) { s.notify(n, class, event, key) }
		}
		db.SetHooks(hooks)
	}
}

// keysReplaced reports that all keys of db leave or enter database n.
func (s *Server) keysReplaced(n int, db *redisdb.DB) {
	for key, watchers := range s.databases[n].watchers {
		if db.Exists([]byte(key), s.set.Stamp()) {
			for _, c := range watchers {
				c.transaction.conflict = true
			}
		}
	}
	for key := range s.databases[n].blocked {
		s.keyReady(n, []byte(key))
	}
	for key := range s.databases[n].ready {
		s.keyReady(n, []byte(key))
	}
	s.invalidateAll()
}
