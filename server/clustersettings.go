package server

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/agree"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// obeyed returns a node's settings with those of its cluster, which say what is kept.
func (c *clustered) obeyed(own config.Config) config.Config {
	if c == nil {
		return own
	}
	if common, ok := c.Settings(); ok {
		return own.Obey(common)
	}
	return own
}

// remember gives a store that has no record of its retention settings one, before a start
// replaces them. Without it the node keeps all data for one grace.
func remember(ctx context.Context, n *Node, c config.Config, store kv.Store) {
	if err := retain.Remember(ctx, store, retain.Policy(c), n.options.Now()); err != nil {
		n.log.Warn("the earlier retention settings are not known", "err", err)
	}
}

// keeping has a node keep what its settings say, or its cluster's.
type keeping struct {
	common *clustered // nil: the node is alone
	node   *Node
	db     *tsdb.DB
	known  *tenant.Registry
	keeper retain.Keeper
	forget *retention.Job

	mu     sync.Mutex // changes come with reloads and from the log
	told   []config.Difference
	flaws  []retention.Flaw // that the log has told
	differ prometheus.Gauge
}

// newKeeping judges the clock by what is stored, before anything new comes.
func newKeeping(ctx context.Context, o *base) *keeping {
	n := o.node
	common := o.common
	k := &keeping{common: common, node: n, db: o.db, known: o.known}
	full := func() bool { return o.store.Room() >= kv.Reserved }
	k.keeper = retain.Keeper{Store: o.store, DB: o.db, Known: o.known, DiskFull: full}
	history, err := retain.ReadHistory(o.store)
	if err != nil {
		n.log.Warn("the earlier retention settings are not known", "err", err)
	}
	parted := retain.NewStore(o.db, o.known)
	options := retention.Options{Policy: k.policy(), History: history, Doubts: parted, Now: n.options.Now, Log: n.log, Metrics: n.registry}
	var store retention.Store = parted
	if common != nil {
		store = retained{parted, common, k.current}
		k.keeper.Cluster = true
		k.keeper.DiskFull = common.AnyFull
		options.Current = k.current
	}
	options.Keeper = k.keeper
	k.forget = retention.New(store, options)
	if err := k.begin(ctx); err != nil {
		n.log.Error("retention step failed", "err", err)
	}
	if common != nil {
		k.differ = prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "varve_server_overruled_settings", Help: "Settings of this node that its cluster has otherwise, which counts.",
		})
		n.registry.MustRegister(k.differ)
		common.OnSettings(func() {
			n.log.Info("the cluster has other settings now")
			k.logged(n.Config())
		})
	}
	k.logged(n.Config())
	return k
}

// begin takes the first step. A cluster's log may have other settings, so a member removes
// nothing before it has read the log.
func (k *keeping) begin(ctx context.Context) error {
	if k.common == nil {
		return k.forget.Step(ctx, k.node.options.Now())
	}
	_, err := k.forget.Observe(k.node.options.Now())
	if err == nil {
		k.db.Presume(k.forget.Believed())
	}
	return err
}

func (k *keeping) policy() retention.Policy { return retain.Policy(k.common.obeyed(k.node.Config())) }

func (k *keeping) logged(own config.Config) {
	if err := k.follow(own); err != nil {
		k.node.log.Error("the settings of what is kept cannot be obeyed", "error", err)
	}
}

// follow takes over what a node's own settings say, as far as its cluster does not.
func (k *keeping) follow(own config.Config) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.common.obeyed(own)
	if k.common != nil {
		k.tell(c.Common().Differences(own.Common()))
	}
	k.warn(c.Common().Flaws())
	k.forget.SetPolicy(retain.Policy(c))
	return k.db.SetDownsampling(c.Downsample.List())
}

// warn says once which policies cannot keep what they name.
func (k *keeping) warn(flaws []retention.Flaw) {
	for _, f := range flaws {
		if !slices.Contains(k.flaws, f) {
			k.node.log.Warn("a retention policy does not fit the windows that are made", "reason", f.Text)
		}
	}
	k.flaws = flaws
}

// tell says once which of the node's settings do not count.
func (k *keeping) tell(differences []config.Difference) {
	k.differ.Set(float64(len(differences)))
	for _, d := range differences {
		if !slices.Contains(k.told, d) {
			k.node.log.Warn("a setting of this node does not count, as its cluster has another one: varve cluster settings shows and changes them",
				"setting", d.Setting, "cluster", d.Cluster, "here", d.Node)
		}
	}
	k.told = differences
}

// routes report what retention keeps and would remove, and show and change the cluster's settings.
func (k *keeping) routes() []door.Route {
	const settings = "/api/v1/admin/cluster/settings"
	withBody := door.Route{Needs: door.Admin, Shared: true, BodyBytesMax: 1 << 20}
	return []door.Route{
		nodeStatus.On("GET", "/api/v1/status/retention", k.status),
		withBody.On("POST", "/api/v1/admin/retention/dry_run", k.dryRun).At(door.AtLeader),
		nodeStatus.On("GET", settings, k.show),
		withBody.On("POST", settings, k.change).At(door.ByHandler),
	}
}

// shownSettings are what all nodes obey, and what this one was told otherwise.
type shownSettings struct {
	Alone    bool                `json:"alone"`
	Node     string              `json:"node,omitempty"`
	Settings config.Common       `json:"settings"`
	Differ   []config.Difference `json:"differ"`
	// Shared are the settings for keys that the cluster has taken.
	Shared config.Shared `json:"shared,omitempty"`
	// Nodes are the settings that differ between nodes, or from Shared.
	Nodes []agree.Difference `json:"nodes,omitempty"`
}

func (k *keeping) show(ctx *fasthttp.RequestCtx) {
	own := k.node.Config()
	shown := shownSettings{Alone: k.common == nil, Settings: k.common.obeyed(own).Common()}
	if k.common != nil {
		shown.Node = k.common.Name()
		shown.Shared, shown.Nodes = k.common.differences()
	}
	shown.Differ = shown.Settings.Differences(own.Common())
	succeedAPI(ctx, shown)
}

// change makes the settings of the node that is asked those of all. They go to the leader as
// the request's body.
func (k *keeping) change(ctx *fasthttp.RequestCtx) {
	if ctx.UserValue(passedKey{}) == nil {
		own := k.node.Config()
		now := k.common.obeyed(own).Common()
		switch {
		case k.common == nil:
			failAPICode(ctx, fasthttp.StatusNotFound, kindBadData, "this node is of no cluster")
			return
		case !own.Web.EnableAdminAPI:
			failAPI(ctx, kindUnavailable, "admin APIs disabled")
			return
		case now.PartitionWidth != own.Storage.PartitionWidth:
			failAPI(ctx, kindBadData, fmt.Sprintf("%s is %s here and %s in the cluster, where it cannot change any more: start this node with that first",
				config.WidthSetting, model.Duration(own.Storage.PartitionWidth), model.Duration(now.PartitionWidth)))
			return
		}
		if !k.settleable(ctx, own.Common()) {
			return
		}
		body, err := own.Common().Stored()
		if err != nil {
			failAPI(ctx, kindInternal, err.Error())
			return
		}
		ctx.Request.SetBody(body)
	}
	if k.common.Relays() {
		k.common.relay.AtFirstShard(ctx)
	} else {
		k.common.lead(join.GroupSamples, k.settle)(ctx)
	}
	if ctx.Response.StatusCode() == fasthttp.StatusNoContent {
		k.common.Current(context.Background()) // so that this node's status shows the change
	}
}

// settle has the leader change the settings.
func (k *keeping) settle(ctx *fasthttp.RequestCtx) {
	var wanted config.Common
	if err := json.Unmarshal(ctx.PostBody(), &wanted); err != nil {
		failAPI(ctx, kindBadData, err.Error())
		return
	}
	if !k.settleable(ctx, wanted) {
		return
	}
	limited, cancel := context.WithTimeout(context.Background(), commitMax)
	defer cancel()
	if err := k.common.Settle(limited, wanted); err != nil {
		comeAgain(ctx, err.Error())
		return
	}
	methodSettingsChange.AskOthers(k.common.calls(), settingsMax, struct{}{}) // A shard that is away fetches them later.
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// settleable reports whether all nodes can obey wanted, and else answers the request. The node
// that is asked and the leader both check, as either may be of an earlier version.
func (k *keeping) settleable(ctx *fasthttp.RequestCtx, wanted config.Common) bool {
	before, after := k.policy(), wanted.Policy()
	if !wanted.OwnGrace() && !before.KeepsMore(&after) {
		return true
	}
	err := k.common.GrantsGrace(context.Background())
	if err != nil {
		comeAgain(ctx, fmt.Sprintf("%v: earlier versions do not know %s and drop data at once; finish the upgrade before you keep less or set it", err, config.GraceSetting))
	}
	return err == nil
}

// retained is a member's database for retention: the leader decides which time is over for all.
// Each node removes by itself what has other reasons to go, by settings that are known to be current.
type retained struct {
	retain.Store
	common  *clustered
	current func(context.Context) bool
}

// DropBefore implements retention.Store.
func (r retained) DropBefore(ctx context.Context, t int64) error {
	if !r.common.Leads(join.GroupSamples) {
		return retention.ErrElsewhere
	}
	return r.common.DropBefore(ctx, t)
}

// Erase implements retention.Store.
func (r retained) Erase(ctx context.Context) (bool, error) {
	if !r.current(ctx) {
		return false, nil
	}
	return r.Store.Erase(ctx)
}

// wantsMonths reports whether month copies may be kept. Under retention.size they would
// either exceed the bound or push samples out.
func (k *keeping) wantsMonths() bool {
	return k.node.Config().Storage.MonthCopies && k.policy().BytesMax == 0
}
