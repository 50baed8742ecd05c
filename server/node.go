package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/internal/machine"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/crashes"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/listener"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/router"
	"github.com/varve-db/varve/web"
)

// Options are what a node gets besides its Config. The zero value works.
type Options struct {
	Build Build
	Log   *slog.Logger
	// Level is the level of Log, which a reload moves; nil: it stays.
	Level *slog.LevelVar
	// LogQueue is what Log writes to. It may be nil.
	LogQueue *LogQueue
	// Reload reads the Config again; nil: it cannot be.
	Reload func() (config.Config, error)
	// KeepMemoryLimit leaves the garbage collector's limit as it is.
	KeepMemoryLimit bool
	// KeepPace leaves GOGC and GOMAXPROCS as they are. Several nodes in one process would each lower them further.
	KeepPace bool
	// CacheCostMin is that of query.Options. On virtual time no query takes as long as its default.
	CacheCostMin time.Duration
	// ArchiveQuiet is how long a day has to be unchanged before it is archived; default: an hour.
	ArchiveQuiet time.Duration
	// DeletionStep is how long one step of a deletion should take; default: a minute.
	DeletionStep time.Duration
	// Now and Random are the clock and the source of names; defaults: the
	// process's.
	Now    func() time.Time
	Random func() uint64
	// Network carries the traffic of clients and that between nodes; default: the machine's.
	Network wire.Network
	// ScrapeHost decides the instants of scrapes in a cluster or on another Network; default: the same for all nodes.
	ScrapeHost string
	// Disk returns the bytes of the disk on which a folder lies, for plans of shards; default: the machine's.
	Disk func(folder string) (used, total int64)
	// Prometheus is the command line of the Prometheus that the node replaces; nil: it replaces none.
	Prometheus *config.Prometheus
	// Takeover copies the history of that Prometheus. It may be nil.
	Takeover Takeover
	// Manual has the pages that the web UI shows as help. It may be nil.
	Manual fs.FS
	// Demo means that the data is generated and temporary. The web UI says so.
	Demo bool

	clock *clock.Clock // the one behind Now; nil: the node is alone
}

func (o Options) withDefaults() Options {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Random == nil {
		o.Random = rand.Uint64
	}
	if o.Network == nil {
		o.Network = wire.TCP{}
	}
	if o.Disk == nil {
		o.Disk = machineDisk
	}
	return o
}

// Node is one running database.
type Node struct {
	options   Options
	log       *slog.Logger
	resources machine.Resources
	registry  *prometheus.Registry
	metrics   *metrics
	listener  net.Listener
	started   time.Time

	config inForce
	health vitals
	front  *front.Handler
	access *front.Access
	pages  *web.Files
	folder folder
	// assemble opens the store and builds what serves it. Tests replace it.
	assemble func(ctx context.Context, n *Node) (part.List, error)

	ready   chan struct{} // closed once the node serves
	quit    chan struct{} // closed to ask Serve to stop
	ended   chan struct{} // closed when Serve has returned
	asked   sync.Once
	serving atomic.Bool

	reloadMu sync.Mutex // held while a Config is applied
	parts    part.List  // nil until they run

	falseResets query.FalseResets // of all its engines
}

// folder is what a node has in its data folder beside the store, or in its place.
type folder struct {
	shelf   shelf
	reading *readOnly   // nil: the node writes
	moved   copied.Stop // set at the first start of a copy
	history history
}

// inForce is the Config of a node, and what its store adds to it.
type inForce struct {
	atomic.Pointer[config.Config]
	earlier atomic.Bool // see config.Forward
	loaded  atomic.Pointer[loaded]
	waiting atomic.Pointer[[]string]
	fits    atomic.Pointer[func(config.Config) error] // refuses what the stored data forbids
}

// awaitingRestart names the settings that the last reload has read with another value, and could not apply.
func (c *inForce) awaitingRestart() []string { return *c.waiting.Load() }

// loaded is how the last reading of the configuration went.
type loaded struct {
	at time.Time // of the last success
	ok bool
}

// ErrServed means that Serve was called twice.
var ErrServed = errors.New("the node serves already or was closed")

// Open takes the port and prepares a node. The store is opened by Serve, so
// that the listener can tell how that goes.
func Open(ctx context.Context, c config.Config, o Options) (_ *Node, err error) {
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("check the configuration: %w", err)
	}
	if err := refuseUnfinishedRestore(c.Storage.Path); err != nil {
		return nil, err
	}
	o = o.withDefaults().withClock(c.Cluster)
	n := &Node{
		options: o, log: o.Log, resources: machine.FindResources(os.DirFS("/")), started: o.Now(), assemble: assembleStorage,
		ready: make(chan struct{}), quit: make(chan struct{}), ended: make(chan struct{}),
		health: vitals{progress: progress{stopping: make(chan struct{}), step: "the start"}},
	}
	if c.Storage.ReadOnly {
		if c, err = n.mirror(c); err != nil {
			return nil, err
		}
		defer func() {
			if err != nil {
				err = errors.Join(err, n.folder.reading.end())
			}
		}()
	}
	n.config.Store(&c)
	n.config.loaded.Store(&loaded{n.started, true})
	n.config.waiting.Store(new([]string))
	n.resources.Configure(c.Storage.MemoryLimit.OrZero(), c.Storage.Memory.OrZero())
	if !o.KeepPace {
		n.resources.LimitCores()
	}
	if err := keys.SetMemoryAside(&n.resources, c); err != nil {
		return nil, fmt.Errorf("check the configuration: %w", err)
	}
	n.logResources(machine.LimitMemory(n.resources, o.KeepMemoryLimit))
	n.folder.shelf.Shelf = n.openShelf(c.Storage.Path)
	n.registry = newRegistry(o.Build, n.resources)
	n.metrics = newMetrics(n.registry, o.LogQueue)
	reloadGauges(metric.In(n.registry, ""), n.config.loaded.Load)
	metric.In(n.registry, "varve_server_").GaugeFunc("settings_awaiting_restart", "Changed settings that a reload has read, and that need a restart.",
		func() float64 { return float64(len(n.config.awaitingRestart())) })
	n.pages, err = web.Load(o.Manual)
	if err != nil {
		return nil, err
	}
	asPrometheus := o.Prometheus != nil
	gate, err := auth.Open(c.Web.ConfigFile, auth.Options{Log: n.log, Now: o.Now, Changed: n.warnWhenOpen, AsPrometheus: asPrometheus})
	if err != nil {
		return nil, err
	}
	gate.Register(n.registry)
	n.access = front.NewAccess(gate, front.Protection{On: c.Web.ProtectedMode, AsPrometheus: asPrometheus}, n.log, o.Now, n.registry)
	listener, err := o.Network.Listen(ctx, c.HTTP.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", c.HTTP.Listen, err)
	}
	n.listener = listener
	n.warnWhenOpen()
	n.front = front.New(n.access, c.Web.RoutePrefix, o.Now, n.registry)
	n.front.Stall = n.health.stall
	n.health.crashes = crashes.New(o.Now, n.log, n.registry)
	n.health.judge = n.newJudge()
	n.front.Routes.Store(router.New(n.ownRoutes(), n.unassembled))
	return n, nil
}

// Address returns the listener's address.
func (n *Node) Address() string { return n.listener.Addr().String() }

// Ready is closed once the node serves all its routes.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Config returns the settings in force.
func (n *Node) Config() config.Config {
	c := *n.config.Load()
	c.Scrape.Forward.Earlier = n.config.earlier.Load()
	return c
}

// Serve opens the store and serves until ctx ends, somebody quits the node, or
// a part of it fails. It stops accepting, lets requests in flight finish, ends
// the jobs, and closes the store; an acknowledged write is never lost by it.
// After ErrStopTimeout the process has to end.
func (n *Node) Serve(ctx context.Context) error {
	if !n.serving.CompareAndSwap(false, true) {
		return ErrServed
	}
	defer close(n.ended)
	err := n.serveUntilStopped(ctx)
	n.endRun(err)
	n.noteStop(err)
	if n.folder.reading != nil {
		err = errors.Join(err, n.folder.reading.end())
	}
	return err
}

func (n *Node) serve(ctx context.Context) error {
	settings := n.Config().HTTP
	if most := n.resources.Connections(settings.ConnectionsMax); most < settings.ConnectionsMax {
		n.log.Warn("few files may be open, so fewer connections are served", "files", n.resources.Files, "connections", most, "http.max-connections", settings.ConnectionsMax)
		settings.ConnectionsMax = most
	}
	server := front.NewServer(settings, n.front.Handle, n.log, n.resources.Pool.Pinned("connections"))
	metric.In(n.registry, "varve_server_").GaugeFunc("open_connections",
		"Open HTTP connections.", func() float64 { return float64(server.Connections()) })
	broken := make(chan error, 1)
	secure := n.access.Gate.TLS()
	incoming := listener.BoundHTTP(n.listener, settings.ConnectionsMax, settings.AddressConnectionsMax, secure, n.metrics.crowded.Inc)
	go func() { broken <- server.Serve(incoming) }()
	n.log.Info("listening", "address", n.Address(), "tls", secure != nil, "authentication", n.access.Gate.Guarded())

	n.health.set(phaseRecovering)
	defer n.keepShelf(ctx)()
	assembled := n.config.Load()
	all, err := n.assemble(ctx, n)
	if err != nil {
		n.stopHTTP(server, func() {})
		if ctx.Err() != nil || errors.Is(err, errQuit) {
			return nil
		}
		return fmt.Errorf("open the database: %w", err)
	}
	err = n.runParts(ctx, all, assembled, server, broken)
	n.log.Info("stopped")
	return err
}

// runParts starts all parts, which were assembled by a Config, serves, and stops them.
func (n *Node) runParts(ctx context.Context, all part.List, assembled *config.Config, server *listener.Server, broken <-chan error) error {
	doing := &n.health.progress
	jobs, endJobs := context.WithCancel(n.health.judge.ForJobs(context.WithoutCancel(ctx)))
	defer endJobs()
	defer health.PollJob(jobs, "reload of the web configuration", n.access.Gate.Err)()
	defer n.access.Gate.KeepKeys(jobs)()
	var running sync.WaitGroup
	failed := make(chan error, 1)
	start := func(list ...part.Job) {
		for _, j := range list {
			done := doing.track(j.Name)
			running.Go(func() {
				defer done()
				if err := j.Run(jobs); err != nil && jobs.Err() == nil {
					select {
					case failed <- fmt.Errorf("run %s: %w", j.Name, err):
					default: // Only the first failure is reported.
					}
				}
			})
		}
	}
	recovered := make(chan error, 1)
	start(part.Job{Name: "replay", Run: func(ctx context.Context) error {
		recovered <- all.Recovered(ctx)
		return nil
	}})
	routes := n.ownRoutes()
	for _, p := range all {
		start(p.EarlyJobs...)
		routes = append(routes, p.EarlyRoutes...)
	}
	n.follow(all, assembled)
	n.enter(phaseReplaying, router.New(append(n.partlyEarly(all), routes...), n.unassembled))
	goesOn, err := n.wait(ctx, failed, broken, recovered)
	if goesOn {
		for _, p := range all {
			start(p.Jobs...)
			routes = append(routes, p.Routes...)
		}
		n.enter(phaseReady, router.New(routes, front.NotFound))
		if m := n.Member(); m != nil {
			m.Started()
		}
		close(n.ready)
		_, err = n.wait(ctx, failed, broken, nil)
	}
	n.health.set(phaseStopping)
	n.log.Info("stopping")
	close(doing.stopping)
	doing.enter("the handover of its work")
	all.LeaveAndDrain()
	doing.enter("HTTP requests")
	n.stopHTTP(server, all.Cancel)
	doing.enter(stepJobs)
	all.Finish()
	endJobs()
	running.Wait()
	doing.enter("the close of the store")
	if closeErr := all.Close(); closeErr != nil {
		err = errors.Join(err, fmt.Errorf("close the database: %w", closeErr))
	}
	return err
}

// follow lets reloads reach the parts, also one that came while they were assembled.
func (n *Node) follow(all part.List, assembled *config.Config) {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	n.parts = all
	if n.config.Load() == assembled {
		return
	}
	if err := all.Reload(n.Config()); err != nil {
		n.config.loaded.Store(&loaded{n.config.loaded.Load().at, false})
		n.log.Error("reload failed", "err", err)
	}
}

// enter begins a phase with the routes that are served in it.
func (n *Node) enter(p phase, routes *router.Table) {
	if p == phaseReplaying && n.Config().Storage.ReadOnly {
		p.name = replaying
	}
	n.front.Routes.Store(routes)
	n.health.set(p)
	details := []any{"address", n.Address(), "after", n.options.Now().Sub(n.started).Round(time.Millisecond)}
	if p.ready {
		details = append(details, "web_ui", n.externalURL().Redacted()+"/")
	}
	n.log.Info(p.name, details...)
}

// logResources logs what the node may use. limit is that of the garbage collector.
func (n *Node) logResources(limit int64) {
	limitText := "none"
	if limit < math.MaxInt64 {
		limitText = terminal.Bytes(uint64(limit))
	}
	n.log.Info("resources found", "cores", n.resources.CoresFound,
		"memory", terminal.Bytes(n.resources.Memory), "memory_from", n.resources.Source, "memory_limit", limitText)
	if n.resources.Cores < n.resources.CoresFound {
		n.log.Info("GOMAXPROCS lowered to fit the memory limit; a higher limit allows more cores", "cores_used", n.resources.Cores)
	}
}

// wait returns when the node has to stop, or true when it has recovered.
func (n *Node) wait(ctx context.Context, failed, broken, recovered <-chan error) (goesOn bool, err error) {
	select {
	case <-ctx.Done():
		return false, nil
	case <-n.quit:
		return false, nil
	case err := <-recovered:
		if err != nil {
			err = fmt.Errorf("open the database: %w", err)
		}
		return err == nil, err
	case err := <-failed:
		return false, err
	case err := <-broken:
		return false, fmt.Errorf("accept connections: %w", errors.Join(err, errors.New("the listener was closed")))
	}
}

// stopHTTP stops accepting, and lets requests in flight finish and clients take
// their answers as long as the settings allow. Then it calls cancel and gives
// what is left a moment to end. Requests are waited for before the server is
// shut down, because that ends their contexts.
func (n *Node) stopHTTP(server *listener.Server, cancel func()) {
	n.front.Stop()
	if err := n.listener.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		n.log.Warn("close of the listener failed", "err", err)
	}
	patience, stop := context.WithTimeout(context.Background(), n.Config().HTTP.ShutdownTimeout)
	defer stop()
	n.awaitRequests(patience)
	if n.shutdown(patience, server) {
		return
	}
	n.log.Warn("requests did not finish in time and are cancelled", "requests", n.front.InFlight(), "connections", server.Connections())
	cancel()
	last, stopLast := context.WithTimeout(context.Background(), cancelMax)
	defer stopLast()
	n.awaitRequests(last)
	if !n.shutdown(last, server) {
		n.log.Warn("connections were cut", "connections", server.Connections())
	}
}

// cancelMax is how long cancelled requests have to end.
const cancelMax = 2 * time.Second

// awaitRequests returns when no handler runs any more, or when ctx ends.
func (n *Node) awaitRequests(ctx context.Context) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for n.front.InFlight() > 0 {
		if !sleep.On(ctx, tick.C) {
			return
		}
	}
}

// shutdown waits until all connections are closed, and reports whether they are.
func (n *Node) shutdown(ctx context.Context, server *listener.Server) bool {
	if ctx.Err() != nil && n.front.InFlight() > 0 {
		return false
	}
	err := server.Shutdown(ctx)
	return err == nil || errors.Is(err, net.ErrClosed)
}

// Quit asks Serve to stop, without waiting for it.
func (n *Node) Quit() { n.asked.Do(func() { close(n.quit) }) }

// Close stops the node and waits for Serve to return. It may be called twice,
// and without Serve.
func (n *Node) Close() error {
	n.Quit()
	if n.serving.CompareAndSwap(false, true) {
		close(n.ended)
		return errors.Join(n.listener.Close(), n.folder.reading.end())
	}
	<-n.ended
	return nil
}

// Reload reads the configuration again and takes over what can change while
// the node runs. Other settings that differ are named in the log and the status.
func (n *Node) Reload() error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	err := n.reloadLocked()
	if err != nil {
		n.config.loaded.Store(&loaded{n.config.loaded.Load().at, false})
		n.metrics.reloads.WithLabelValues(reloadFailed).Inc()
		return fmt.Errorf("reload the configuration: %w", err)
	}
	n.config.loaded.Store(&loaded{n.options.Now(), true})
	n.metrics.reloads.WithLabelValues(reloadSucceeded).Inc()
	n.log.Info("configuration reloaded", "settings_awaiting_restart", len(n.config.awaitingRestart()))
	return nil
}

func (n *Node) reloadLocked() error {
	if n.folder.reading != nil {
		return errReadOnly
	}
	if n.options.Reload == nil {
		return errors.New("this node was started without a source of settings")
	}
	if err := n.access.Gate.Reload(); err != nil {
		return err
	}
	wanted, err := n.options.Reload()
	if err != nil {
		return err
	}
	merged, changes, err := n.Config().Follow(wanted)
	if fits := n.config.fits.Load(); err == nil && fits != nil {
		err = (*fits)(merged)
	}
	var waiting []string
	for _, change := range changes {
		if change.Live {
			n.log.Info("setting changed", "setting", change.Name, "before", change.Before, "now", change.Wanted)
		} else {
			waiting = append(waiting, change.Name)
			n.log.Warn("setting changed, a restart is needed for it", "setting", change.Name, "in_force", change.Before, "wanted", change.Wanted)
		}
	}
	if err != nil {
		return err
	}
	n.config.Store(&merged)
	n.config.waiting.Store(&waiting)
	if n.options.Level != nil {
		n.options.Level.Set(merged.Log.Level)
	}
	return n.parts.Reload(merged)
}

// warnWhenOpen tells when others than this machine can reach the listener.
func (n *Node) warnWhenOpen() {
	a, ok := n.listener.Addr().(*net.TCPAddr)
	switch gate := n.access.Gate; {
	case !ok || a.IP.IsLoopback():
	case !gate.Guarded() && n.options.Prometheus != nil: // It takes only the writes that its flags allow.
	case !gate.Guarded() && n.Config().Web.ProtectedMode:
		n.log.Warn("listening beyond this machine without authentication: whoever reaches the port can read metrics, "+
			"send samples and silence alerts, and protected mode refuses the rest", "address", n.Address())
	case !gate.Guarded():
		n.log.Warn("listening beyond this machine without authentication: whoever reaches the port can read and write everything",
			"address", n.Address())
	case gate.TLS() == nil:
		n.log.Warn("listening beyond this machine without TLS: passwords and tokens can be read on the way", "address", n.Address())
	}
}
