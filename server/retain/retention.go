package retain

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
)

// Decisions is what a cluster decides on retention. member.Member implements it.
type Decisions interface {
	Settings() (config.Common, bool)
	Settle(context.Context, config.Common) error
	OnSettings(func())
	Shared() (config.Shared, error)
	DropBefore(ctx context.Context, t int64) error
}

// Members is how the nodes of this shard stand. member.Member implements it.
type Members interface {
	Leads(log uint16) bool
	Group(log uint16) lead.Group
	AnyFull() bool
}

// Cluster is empty on a single node.
type Cluster struct {
	Decisions
	Members
	Days
	Directory *directory.Directory
	Client    *call.Client
	Keys      kv.Store // writes through the log of the keyspaces
}

// Options connect a Retention to its node.
type Options struct {
	Config     func() config.Config                  // the node's own
	Obeyed     func(own config.Config) config.Config // adds the cluster's
	Archived   func() []retention.Partition          // may be nil
	Around     retention.Surroundings
	Now        func() time.Time
	Log        *slog.Logger
	Registerer prometheus.Registerer
	// ArchiveEffect is archive.Effect for the node's catalog. It is set with Archived.
	ArchiveEffect func(before, after retention.Policy, now time.Time) (expiring int, longer []string)
}

// Retention has a node keep what its settings say, or its cluster's.
type Retention struct {
	o       Options
	cluster Cluster
	keeper  Keeper
	Job     *retention.Job // The caller runs it.

	reopening reopening
	rules     atomic.Pointer[LoadedRules]

	mu     sync.Mutex // changes come with reloads and from the log
	told   []config.Difference
	flaws  []retention.Flaw // that the log has told
	differ prometheus.Gauge
}

// Open judges the clock by what is stored, before anything new comes.
func Open(ctx context.Context, keeper Keeper, cluster Cluster, o Options) *Retention {
	r := &Retention{o: o, cluster: cluster, keeper: keeper}
	r.reopening = reopening{mu: make(sleep.Mutex, 1), logging: make(sleep.Mutex, 1)}
	history, err := ReadHistory(keeper.Store)
	if err != nil {
		r.o.Log.Warn("the earlier retention settings are not known", "err", err)
	}
	parted := NewStore(keeper.DB, keeper.Known)
	options := retention.Options{Policy: r.policy(), History: history, Doubts: parted, Now: r.o.Now, Log: r.o.Log, Metrics: o.Registerer}
	var store retention.Store = parted
	if !r.alone() {
		store = retained{parted, cluster, r.current, r.noteRunning}
		options.Ran = r.lastRan()
		r.keeper.Cluster = true
		r.keeper.DiskFull = cluster.AnyFull
		options.Current = r.current
	}
	options.Keeper, options.Around = r.keeper, o.Around
	options.Around.Compacting = keeper.DB.Compactions().IsSealing
	options.Around.Compact = func(parts []retention.Partition) { keeper.DB.Compactions().SealSoon(storedAs(parts)) }
	r.Job = retention.New(store, options)
	if err := r.begin(ctx); err != nil {
		r.o.Log.Error("retention step failed", "err", err)
	}
	if !r.alone() {
		r.differ = metric.In(o.Registerer, "varve_server_").Gauge("overruled_settings",
			"Settings of this node that its cluster has otherwise, which counts.")
		cluster.OnSettings(func() {
			r.o.Log.Info("the cluster has other settings now")
			r.logged(r.o.Config())
		})
	}
	r.logged(r.o.Config())
	keeper.DB.SetReopener(r.reopen)
	return r
}

// begin takes the first step. A cluster's log may have other settings, so a member removes
// nothing before it has read the log.
func (r *Retention) begin(ctx context.Context) error {
	if r.alone() {
		return r.Job.Step(ctx, r.o.Now())
	}
	_, err := r.Job.Observe(r.o.Now())
	if err == nil {
		r.keeper.DB.Presume(r.Job.Believed())
	}
	return err
}

func (r *Retention) alone() bool { return r.cluster.Directory == nil }

func (r *Retention) policy() retention.Policy { return Policy(r.o.Obeyed(r.o.Config())) }

func (r *Retention) logged(own config.Config) {
	if err := r.Follow(own); err != nil {
		r.o.Log.Error("the settings of what is kept cannot be obeyed", "error", err)
	}
}

// Follow takes over what a node's own settings say, as far as its cluster does not.
func (r *Retention) Follow(own config.Config) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.o.Obeyed(own)
	if !r.alone() {
		r.tell(c.Common().Differences(own.Common()))
	}
	r.warn(c.Common().Flaws())
	r.Job.SetPolicy(Policy(c))
	return r.keeper.DB.SetDownsampling(c.Downsample.List())
}

// warn says once which policies cannot keep what they name.
func (r *Retention) warn(flaws []retention.Flaw) {
	for _, f := range flaws {
		if !slices.Contains(r.flaws, f) {
			r.o.Log.Warn("a retention policy does not fit the windows that are made", "reason", f.Text)
		}
	}
	r.flaws = flaws
}

// tell says once which of the node's settings do not count.
func (r *Retention) tell(differences []config.Difference) {
	r.differ.Set(float64(len(differences)))
	for _, d := range differences {
		if !slices.Contains(r.told, d) {
			r.o.Log.Warn("a setting of this node does not count, as its cluster has another one: varve cluster settings shows and changes them",
				"setting", d.Setting, "cluster", d.Cluster, "here", d.Node)
		}
	}
	r.told = differences
}

// Settle has the first shard's leader change the settings of all shards. A majority has to confirm that within wait.
func (r *Retention) Settle(wanted config.Common, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	err := r.cluster.Settle(ctx, wanted)
	if err == nil {
		methodSettingsChange.AskOthers(r.cluster.Client, settingsMax, struct{}{}) // A shard that is away fetches them later.
	}
	return err
}

// retained is a member's database for retention: the leader decides which time is over for all.
// Each node removes by itself what has other reasons to go, by settings that are known to be current.
type retained struct {
	Store
	cluster Cluster
	current func(context.Context) bool
	running func(believed time.Time)
}

// DropBefore implements retention.Store.
func (r retained) DropBefore(ctx context.Context, t int64) error {
	if !r.cluster.Leads(join.GroupSamples) {
		return retention.ErrElsewhere
	}
	return r.cluster.DropBefore(ctx, t)
}

// Erase implements retention.Store.
func (r retained) Erase(ctx context.Context) (bool, error) {
	if !r.current(ctx) {
		return false, nil
	}
	return r.Store.Erase(ctx)
}

// WantsMonths reports whether month copies may be kept. Under retention.size they would
// either exceed the bound or push samples out.
func (r *Retention) WantsMonths() bool {
	return r.o.Config().Storage.MonthCopies && r.policy().BytesMax == 0
}
