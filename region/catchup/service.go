package catchup

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const (
	// callMax bounds a call that carries no samples, and pause follows a failure.
	callMax = 15 * time.Second
	pause   = time.Second
)

var errNotLeading = fmt.Errorf("%w: this node does not lead, or has just begun to", region.ErrUnavailable)

// Sharing says which tenants go between the regions.
type Sharing interface {
	// Shares returns nil if both ends share a tenant, and forward.ErrNotShared if they surely do not.
	Shares(peer, tenant string) error
	// Reads returns nil if a peer may also have what third regions have sent.
	Reads(peer, tenant string) error
	// Tenants lists the tenants of this region that it shares with a peer.
	Tenants(peer string) []string
	// Named lists the tenants of this region, and those that region.tenants names.
	Named() []string
	// Contact returns a peer's time of its last hello, or 0, and how far its clock is ahead.
	Contact(peer string) (last int64, ahead time.Duration)
}

// Stored reads what the whole region has.
type Stored interface {
	// Read calls f, maybe several times, with all that was acknowledged for a tenant.
	Read(ctx context.Context, tenant string, f func(context.Context, storage.Queryable, *query.Budget) error) error
	// Extras is Read for exemplars and metadata.
	Extras(ctx context.Context, tenant string, f func(api.Source) error) error
}

// Samples are those of the whole region.
type Samples interface {
	Stored
	// Append stores samples that no destination sends on.
	Append(ctx context.Context, tenant string, b *series.Batch) (series.Outcome, error)
	// Delete deletes on all shards, and Deleting reports whether one still has a deletion to carry out.
	Delete(ctx context.Context, tenant string, d tsdb.Deletion) (api.Deleted, error)
	Deleting(ctx context.Context, tenant string) (bool, error)
	// Registered returns when a tenant was first written to.
	Registered(tenant string) time.Time
}

// Shard is what this node's shard has. Only its leader is asked.
type Shard interface {
	WrittenSince(tenant string, at int64) ([]tsdb.Span, error)
	StoredSpan(tenant string) (tsdb.Span, error)
	// Schedules lists those of the shard's rule groups.
	Schedules(tenant string) ([]status.Schedule, error)
	// Erased returns the deletions that the log has behind an epoch.
	Erased(tenant string, epoch uint64) ([]forward.Deletion, error)
	// StoreID changes with a restore, and with a copy of a single node's folder.
	StoreID() string
}

// Cluster reaches the other shards.
type Cluster interface {
	// Shards returns this node's shard, and the newest map.
	Shards() (placement.Number, *placement.Map)
	// Ask has a shard's leader call Service.Answer.
	Ask(ctx context.Context, shard placement.Number, q Question) (Reply, error)
}

// Flows tells how the exchange of a shared tenant stands.
type Flows interface {
	// Allows reports whether this region's own line for a tenant names a peer.
	Allows(peer, tenant string) bool
	// Declines reports whether a peer cannot send a tenant before this region has agreed.
	Declines(peer, tenant string) bool
	// Receives returns nil if this leader may fetch the samples of a tenant from a peer now.
	Receives(peer, tenant string) error
	// Resumed returns when a tenant's samples last began to flow to a peer after a break.
	Resumed(peer, tenant string) int64
}

// Options connect a Service to its node. All but Cluster, Label and Registerer have to be set.
type Options struct {
	Link    *region.Link
	Sharing Sharing
	// Hides is that of forward.Regions. It may be nil.
	Hides func(peer string, label func(name string) string) bool
	// Delivered returns up to when a peer's queue is acknowledged, and since when it has lost nothing.
	Delivered func(peer, tenant string) (forward.Progress, bool)
	Flows     Flows
	Queues    func() *forward.Forwarder
	// Unflushed returns the oldest epoch that Shard.StoredSpan does not cover.
	Unflushed func() uint64
	// Kept returns from when on the retention keeps some of a tenant's samples, and from when all.
	Kept    func(tenant string) (some, all int64)
	Samples Samples
	Shard   Shard
	Cluster Cluster
	Gaps    *gaps.Keeper
	Label   string // region.label
	// Rows is written through the log of Group, which is that of the samples.
	Rows       kv.Store
	Group      lead.Group
	Now        func() time.Time
	Random     func() uint64
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Service is a node's part in closing gaps and spreading deletions.
type Service struct {
	o       Options
	term    atomic.Pointer[term] // nil unless this node leads the first shard
	copied  *prometheus.CounterVec
	atStart recovered
	seen    observations
	marking chan struct{} // held while a mark or a timetable is replaced
	ages    elapsed.Ages  // of copies that have ended
}

// recovered is what Recover has found.
type recovered struct {
	echoes map[string]echo // by peer
	blank  birth           // set for an empty store
}

// term is what the first shard's leader knows. It ends with the lead.
type term struct {
	*Service
	ctx   context.Context
	began time.Time
	// writing is held from reading a row until its successor is stored, and deleting while a deletion runs.
	writing, deleting chan struct{}

	mu        sync.Mutex
	jobs      map[jobKey]job
	deletions map[string][]deletion // by tenant
	problems  map[string]string     // the last failure of each loop
	echoes    map[string]echo       // the first of each peer
	fetched   map[string]time.Time  // when a job last got something, by peer
	changed   chan struct{}         // closed when jobs, echoes or deletions change, or a deletion's last batch ends
	intake    intake
	lookout   lookout
	history   lineage
}

// New returns a service, and adds its routes and its section of the hello to the link.
func New(o Options) *Service {
	s := &Service{o: o, copied: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "varve_region_copied_samples_total", Help: "Samples that copy jobs have fetched from another region.",
	}, []string{"peer"})}
	s.seen.times = map[flow][]span{}
	s.marking = make(chan struct{}, 1)
	o.Gaps.OnImport(s.keepImports)
	handle(s, routeHave, false, (*term).serveHave)
	handle(s, routeFlush, false, (*term).serveFlush)
	handle(s, routeDrained, false, (*term).serveDrained)
	handle(s, routeImports, false, (*term).serveImports)
	handle(s, routeSpans, true, (*term).serveSpans)
	handle(s, routeDeletions, true, (*term).serveDeletions)
	o.Link.Handle(routeRead, region.Route{Open: true, Serve: s.serveRead})
	o.Link.Say(sectionDeletions, region.Section{Say: s.sayDigests, Stored: true})
	if o.Registerer != nil {
		o.Registerer.MustRegister(collector{s})
	}
	return s
}

// handle adds a route whose request and reply are JSON.
func handle[Q, R any](s *Service, route string, open bool, serve func(t *term, ctx context.Context, peer string, q Q) (R, error)) {
	s.o.Link.Handle(route, region.Route{Open: open, Serve: func(ctx context.Context, c *region.Call) error {
		t, err := s.leading(ctx)
		if err != nil {
			return err
		}
		return call.Answer(c.Body, c.Reply, func(q Q) (R, error) { return serve(t, ctx, c.Peer, q) })
	}})
}

// callPeer is the other end of handle.
func callPeer[R any](ctx context.Context, link *region.Link, peer, route string, q any) (reply R, err error) {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	return region.Ask[R](ctx, link, peer, region.Request{Route: route}, q)
}

// leading returns the term once a majority has confirmed it.
func (s *Service) leading(ctx context.Context) (*term, error) {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	for s.term.Load() == nil && s.o.Group.View().Here && sleep.For(ctx, pause/50) { // Run reads the rows.
	}
	t := s.term.Load()
	if t == nil || s.o.Group.Barrier(ctx) != nil || t.ctx.Err() != nil || !s.o.Group.View().Here {
		return nil, errNotLeading
	}
	return t, nil
}

// stillLeads returns nil if no other term has begun.
func (t *term) stillLeads() error {
	if now, _ := t.leading(t.ctx); now != t {
		return errNotLeading
	}
	return nil
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	if own, _, _ := s.shards(); own != placement.First {
		return nil
	}
	lead.While(ctx, s.o.Group, func(period context.Context) {
		for period.Err() == nil {
			if err := s.lead(period); err != nil && period.Err() == nil {
				s.o.Log.Error("no samples pass between the regions until their state can be read", "error", err)
				sleep.For(period, callMax)
			}
		}
	})
	return nil
}

func (s *Service) newTerm(ctx context.Context) *term {
	return &term{
		Service: s, ctx: ctx, writing: make(chan struct{}, 1), deleting: make(chan struct{}, 1), changed: make(chan struct{}),
		jobs: map[jobKey]job{}, deletions: map[string][]deletion{}, problems: map[string]string{},
		began: s.o.Now(), echoes: map[string]echo{}, fetched: map[string]time.Time{},
		intake: intake{admitted: map[string]int{}, taken: map[flow]int64{}},
		lookout: lookout{
			flushers: flushers{byPeer: map[string]flusher{}, changed: make(chan struct{})},
			judging:  make(sleep.Mutex, 1), doubts: map[string]*doubt{},
			arrivals: map[flow]arrival{}, silent: map[string]int64{}, restoring: map[string]time.Time{},
			imports: importNews{peers: map[string]*importHearer{}},
		},
		history: lineage{
			learning: make(chan struct{}, 1), merging: make(chan struct{}, 1), pedigrees: map[string]pedigree{}, kept: map[string][]span{},
		},
	}
}

func (s *Service) lead(ctx context.Context) error {
	t := s.newTerm(ctx)
	if err := s.o.Group.Barrier(ctx); err != nil {
		sleep.For(ctx, pause/10)
		return nil
	}
	if err := t.load(); err != nil {
		return err
	}
	s.term.Store(t)
	defer s.term.Store(nil)
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(t.finishDeletions)
	all.Go(t.keepPublishing)
	all.Go(t.keepSettling)
	all.Go(t.keepSchedules)
	for started := map[string]bool{}; ctx.Err() == nil; {
		changed := s.o.Link.Changed()
		for _, peer := range s.o.Link.Peers() {
			if !started[peer] {
				started[peer] = true
				all.Go(func() { t.repeat(peer, "looking for gaps", t.watch) })
				all.Go(func() { t.repeat(peer, "fetching deletions", t.pull) })
				all.Go(func() { t.repeat(peer, "fetching the spared samples", t.refetch) })
				all.Go(func() { t.repeat(peer, "asking for the queue", t.askQueued) })
				all.Go(func() { t.repeat(peer, "telling of imports", t.retellImports) })
				all.Go(func() { t.keepFlushing(peer) })
				all.Go(func() { t.work(peer) })
			}
		}
		sleep.On(ctx, changed)
	}
	return nil
}

// repeat calls step while a peer answers. It waits as long as step says, and then for the next hello.
func (t *term) repeat(peer, what string, step func(peer string) (time.Duration, error)) {
	for t.ctx.Err() == nil {
		var rest time.Duration
		var err error
		if t.o.Link.Reaches(peer) {
			rest, err = step(peer)
		}
		t.report(what+" of "+peer, err)
		if err != nil {
			rest = pause / 2
		}
		sleep.For(t.ctx, rest)
		sleep.On(t.ctx, t.o.Link.Changed())
	}
}

// report keeps the last failure of a loop for the status. Nil clears it.
func (t *term) report(what string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.problems, what)
	if err != nil {
		t.problems[what] = err.Error()
	}
}

// hold takes a lock whose holder may wait for other nodes.
func hold(lock chan struct{}) (release func()) {
	lock <- struct{}{}
	return func() { <-lock }
}

func (t *term) announceLocked() {
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *term) changes() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed
}
