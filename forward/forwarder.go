package forward

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/wal"
)

// HeaderForwardedBy carries Options.ID, so that a store can refuse its own requests.
const HeaderForwardedBy = "X-Varve-Forwarded-By"

// Log is a log of samples, as far as it is durable and applied on this node.
type Log interface {
	// End returns the place up to which Read may go.
	End() wal.Place
	// Read passes the entries behind one place and up to another to take, in order, until that returns
	// false. The error is wal.ErrGone if the log lacks a part of the first place's epoch.
	Read(after, through wal.Place, take func(wal.Entry) bool) error
	// Has reports whether the log has the whole epoch.
	Has(epoch uint64) bool
	// Next returns the oldest whole epoch behind the given one, or else the open one.
	Next(epoch uint64) (uint64, error)
	// Bytes estimates the size of the entries behind a place.
	Bytes(after wal.Place) uint64
}

// Cluster is what a member knows of the other nodes.
type Cluster interface {
	// Abstain leaves the lead to other members until withdraw is called.
	Abstain(reason string) (withdraw func())
	// Revision returns that of the map of shards which this node has applied.
	Revision() uint64
	// Since asks the first shard for Forwarder.Since. On the first shard it returns own.
	Since(ctx context.Context, name string, own int64) (int64, error)
	// Reached returns nil if Forwarder.Reached does so on every other shard that has a leader.
	Reached(ctx context.Context, name string, revision uint64) error
}

// Options connect a Forwarder to its node. The zero value works.
type Options struct {
	// Group says whether this node leads the log. Only the leader sends. The default is lead.Alone.
	Group lead.Group
	// Cluster is nil on a single node.
	Cluster Cluster
	// Regions serves the destinations that Region has made.
	Regions Regions
	// ID returns what all nodes of this store have in common.
	ID func() string
	// Origin changes when the store is restored.
	Origin uint64
	// TenantName returns the name by which Settings.Tenants and X-Scope-OrgID know a tenant.
	TenantName func(series.TenantID) string
	// Tenants lists all tenants, and Metadata describes one metric of a tenant, or all for "".
	Tenants  func() []series.TenantID
	Metadata func(tenant series.TenantID, metric string, limit int) []series.Metadata
	// EndEpoch ends the open epoch of the log. Only the leader calls it.
	EndEpoch func(context.Context) error
	// Pool is charged for the series of each destination. CreateFile makes a file for the labels that exceed their share.
	Pool       *memory.Pool
	CreateFile func() (File, error)
	// Problem gets the text of what is wrong each second, and "" once nothing is.
	Problem    func(text string)
	UserAgent  string
	HTTP       []commonconfig.HTTPClientOption
	Now        func() time.Time
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	if o.Group == nil {
		o.Group = lead.Alone
	}
	if o.ID == nil {
		o.ID = func() string { return "" }
	}
	if o.TenantName == nil {
		o.TenantName = func(series.TenantID) string { return "" }
	}
	if o.Tenants == nil {
		o.Tenants = func() []series.TenantID { return nil }
	}
	if o.Metadata == nil {
		o.Metadata = func(series.TenantID, string, int) []series.Metadata { return nil }
	}
	if o.EndEpoch == nil {
		o.EndEpoch = func(context.Context) error { return nil }
	}
	if o.Problem == nil {
		o.Problem = func(string) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Forwarder keeps the destinations of one node.
type Forwarder struct {
	options    Options
	born       time.Time // by the clock of timers
	log        Log
	rows       kv.Store
	holding    holding    // see hold.go
	abstention abstention // see watch.go
	ages       elapsed.Ages

	mu           sync.Mutex
	settings     *Settings               // replaced, never changed
	destinations map[string]*destination // of the settings; replaced, never changed
	changed      chan struct{}           // closed when the senders have to start again
}

// New returns a forwarder without destinations. In a cluster only the leader writes to rows.
func New(log Log, rows kv.Store, o Options) *Forwarder {
	f := &Forwarder{options: o.withDefaults(), log: log, rows: rows, settings: new(Settings), changed: make(chan struct{})}
	f.born = time.Now()
	if o.Registerer != nil {
		o.Registerer.MustRegister(newCollector(f))
	}
	return f
}

// Apply takes over settings. Destinations keep their queues by name, or inherit one (leave.go).
func (f *Forwarder) Apply(s Settings) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.settings
	f.settings = &s
	sameName := func(a, b Destination) bool { return a.Name == b.Name }
	if s.Source == old.Source && s.Unreadable == old.Unreadable && slices.Equal(s.Tenants, old.Tenants) &&
		maps.Equal(s.ExternalLabels, old.ExternalLabels) && slices.EqualFunc(s.Destinations, old.Destinations, sameName) {
		return
	}
	next := map[string]*destination{}
	for _, d := range s.Destinations {
		if next[d.Name] = f.destinations[d.Name]; next[d.Name] == nil {
			next[d.Name] = newDestination(f.now())
			f.age(next[d.Name].since) // Its age counts from here.
		}
	}
	f.destinations = next
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *Forwarder) current() (*Settings, map[string]*destination, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.settings, f.destinations, f.changed
}

// DeletionWarning names the destinations that keep or still get a tenant's deleted samples, or returns "".
func (f *Forwarder) DeletionWarning(tenant string) string {
	settings, _, _ := f.current()
	if settings == nil || !settings.sends(tenant) {
		return ""
	}
	var names []string
	for _, d := range settings.Destinations {
		if !strings.HasPrefix(d.Name, regionScheme) {
			names = append(names, d.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "the deletion does not reach the destinations of remote_write, and queued samples are still sent: " +
		"wait for the queue, and repeat the deletion at " + strings.Join(names, ", ")
}

func (f *Forwarder) now() int64 { return f.options.Now().UnixMilli() }

// steady is now for waits. No step of the clock moves it, so it is neither stored nor shown.
func (f *Forwarder) steady() int64 { return f.born.Add(time.Since(f.born)).UnixMilli() }

// age returns the time that has elapsed since a reading of now, which may be a stored one.
func (f *Forwarder) age(date int64) time.Duration {
	return f.ages.Of(time.UnixMilli(date), f.options.Now())
}

// redated returns the gaps with dates that do not stay in the future.
func (f *Forwarder) redated(gaps []Gap) []Gap {
	for i, g := range gaps {
		if found := f.ages.Redated(time.UnixMilli(g.Found), f.options.Now()).UnixMilli(); found != g.Found {
			gaps = slices.Clone(gaps) // The status shares the old ones.
			gaps[i].Found = found
		}
	}
	return gaps
}

// apart returns the distance of two readings of now. So a clock that steps back ends a wait on them early, not late.
func apart(a, b int64) time.Duration { return (time.Duration(a-b) * time.Millisecond).Abs() }

// Run sends while this node leads, until ctx ends.
func (f *Forwarder) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	watching.Go(func() { f.watch(ctx) })
	defer watching.Wait()
	lead.While(ctx, f.options.Group, func(period context.Context) {
		for period.Err() == nil {
			f.lead(period)
		}
	})
	return nil
}

// lead runs a sender for each destination until ctx ends or the settings change.
func (f *Forwarder) lead(ctx context.Context) {
	settings, destinations, changed := f.current()
	if err := f.inherit(settings); err != nil { // A sender would begin a new queue.
		f.options.Log.Warn("forwarding is held up, and samples stay queued", "error", err)
		sleep.For(ctx, reapEvery)
		return
	}
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for _, d := range settings.Destinations {
		senders.Go(func() { newSender(f, settings, d, destinations[d.Name]).run(ctx) })
	}
	for {
		var again <-chan time.Time
		if !settings.Unreadable && f.reap(settings) {
			again = time.After(reapEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
			return
		case <-again:
		}
	}
}

// Since returns when a destination was first configured, in Unix milliseconds. This node leads the first shard.
func (f *Forwarder) Since(name string) (int64, error) {
	r, err := readRow(f.rows, name)
	if errors.Is(err, kv.ErrNotFound) {
		err = errors.New("shard 1 does not send to this destination")
	}
	return r.Since, err
}

// Reached returns nil if this shard has sent to a destination all that lies before its entry of a map's
// revision, or of a later one. The name "" stands for all destinations. One that this leader's
// configuration lacks holds nobody up.
func (f *Forwarder) Reached(name string, revision uint64) error {
	settings, _, _ := f.current()
	for _, d := range settings.Destinations {
		if name != "" && d.Name != name {
			continue
		}
		r, err := readRow(f.rows, d.Name)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if r.Map.Reached < revision {
			return errors.New("it has yet to send its queue to " + d.Name)
		}
	}
	return nil
}
