package keys

import (
	"bytes"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/keys/hot"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/part"
)

// hotState counts and limits the requests to /kv/v1 that clients send to this node.
type hotState struct {
	cache   *hot.Cache
	tracker hot.SharedTracker // of keyspace/key
	limiter hot.Limiter
	limited prometheus.Counter
}

func (h *hotState) init(n Node, store *txn.Store) {
	size := n.Config.Hot.Cache(n.Resources.Memory)
	h.cache = hot.NewCache(store.Rows(), hot.CacheOptions{Family: keyspace.Generic, BytesMax: size})
	n.Memory.AddCaches(memory.Shrinkable{BytesMax: size, Resize: h.cache.Resize, Wanted: h.cache.Wanted})
	store.Observe(h.cache.Observe)
	h.limited = metric.In(n.Registry, "varve_kv_").Counter("rate_limited_total",
		"HTTP requests refused because of a keyspace's rate or client_rate.")
}

// hotPart reports hot keys.
func (v *values) hotPart(spaces *keyspaces.Service) part.Part {
	reports := hotCollector{v, spaces}
	reports.collectMetrics()
	report := front.NodeStatus.On("GET", "/kv/hot", reports.tellHotKeys).Accepting("limit keyspace")
	report.Over = func(_ *fasthttp.RequestCtx, s api.Shards) placement.Number { return s.Own() }
	return part.Part{Name: "hot keys", Routes: []api.Route{report}}
}

// delay counts a request to a keyspace, and returns how long a refused one has to wait.
func (v *values) delay(ctx *fasthttp.RequestCtx, name string) time.Duration {
	if refusal := v.admit(ctx, name, v.rates(name)); refusal != nil {
		return max(refusal.RetryAfter, time.Millisecond)
	}
	return 0
}

// admitKey samples and limits the requests to /kv/v1, and limits those to /kv/commands.
func (v *values) admitKey(ctx *fasthttp.RequestCtx) bool {
	if segment, ok := bytes.CutPrefix(ctx.URI().PathOriginal(), []byte("/kv/commands/")); ok {
		return v.withinRate(ctx, unescaped(segment))
	}
	segment, key, _ := bytes.Cut(bytes.TrimPrefix(ctx.URI().PathOriginal(), []byte("/kv/v1/")), []byte("/"))
	name := unescaped(segment)
	if !front.Forwarded(ctx) && len(key) > 0 && v.hot.tracker.Due() {
		v.sampleKey(name, unescaped(key))
	}
	return v.withinRate(ctx, name)
}

// withinRate counts a request where it enters the cluster, since only that node knows its
// client. The leader counts a forwarded request again, so the keyspace's rate holds for all nodes.
func (v *values) withinRate(ctx *fasthttp.RequestCtx, name string) bool {
	rates := v.rates(name)
	if front.Forwarded(ctx) {
		rates.Client = 0
	}
	refusal := v.admit(ctx, name, rates)
	if refusal == nil {
		return true
	}
	if ctx.Request.Header.ContentLength() != 0 && !ctx.IsGet() && !ctx.IsHead() { // nobody reads the body
		ctx.SetConnectionClose()
	}
	ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, strconv.Itoa(int(refusal.RetryAfter/time.Second)+1))
	front.FailAPICode(ctx, fasthttp.StatusTooManyRequests, "too_many_requests", refusal.Error())
	return false
}

// unescaped leaves a malformed segment as it is: its handler refuses it.
func unescaped(segment []byte) string {
	if text, err := url.PathUnescape(string(segment)); err == nil {
		return text
	}
	return string(segment)
}

func (v *values) countKey(name string, key []byte) {
	if v.hot.tracker.Due() {
		v.sampleKey(name, string(key))
	}
}

func (v *values) sampleKey(name, key string) {
	p, _, _ := v.policies.Get(name)
	_, isDatabase := policy.Database(name)
	if (!isDatabase || p.Engine == policy.CRDT) && v.mayKeep(name, []byte(key)) { // A database in memory counts its own keys.
		v.hot.tracker.Sample([]byte(name+"/"+key), v.node.Now().UnixMilli())
	}
}

// rates returns the limits of a keyspace. One whose policy cannot be read has none.
func (v *values) rates(name string) hot.Rates {
	p, _, _ := v.policies.Get(name)
	if p.Rate > 0 && p.Shard == policy.Split { // Each shard takes its part of the rate.
		owned := v.units.Get(placement.Name{Kind: placement.Keyspace, Name: name}).Owned.Len()
		p.Rate *= float64(owned) / placement.Slots
	}
	return hot.Rates{Keyspace: p.Rate, Client: p.ClientRate}
}

func (v *values) databaseRates(n int) hot.Rates { return v.rates(persist.Name(n)) }

// admit counts a request to a keyspace. A client is a user at an address.
func (v *values) admit(ctx *fasthttp.RequestCtx, name string, rates hot.Rates) *hot.Refusal {
	if rates == (hot.Rates{}) {
		return nil
	}
	client := front.CallerOf(ctx).Identity.Name + "@" + ctx.RemoteIP().String()
	refusal := v.hot.limiter.Admit(name, client, rates, v.node.Now())
	if refusal != nil {
		v.hot.limited.Inc()
	}
	return refusal
}

// hotKeys returns this node's hot keys, in no order.
func (v hotCollector) hotKeys() (keys []hot.Report) {
	for _, k := range v.hot.tracker.Hot(v.node.Now().UnixMilli()) {
		var name string
		name, k.Name, _ = strings.Cut(k.Name, "/")
		keys = append(keys, hot.NewReport(name, k))
	}
	if term := v.spaces.Current(); term != nil {
		ofDatabases, _ := term.Server.HotKeys() // none while a slow script runs
		for _, k := range ofDatabases {
			keys = append(keys, hot.NewReport(persist.Name(k.Database), k.Key))
		}
	}
	return keys
}
