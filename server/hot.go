package server

import (
	"bytes"
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/model/hot"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/space"
	"github.com/varve-db/varve/server/auth"
)

// hotPart counts and limits the requests to /kv/v1 that clients send to this node.
type hotPart struct {
	tracker hot.SharedTracker // of keyspace/key
	limiter hot.Limiter
	limited prometheus.Counter
}

// attachHot adds hot keys to the parts of a node.
func (v *values) attachHot(_ context.Context, p *parts) error {
	n := v.node
	cache := hot.NewCache(v.transactions.Rows(), hot.CacheOptions{
		Family: keyspace.Generic, BytesMax: v.config.Hot.Cache(n.resources.Memory), Now: n.options.Now,
	})
	v.transactions.Observe(cache.Observe)
	v.options.Get, v.guard = cache.Get, v.guardKeys
	v.options.Admit = func(ctx *fasthttp.RequestCtx, name string) time.Duration {
		if refusal := v.admit(ctx, name, v.rates(name)); refusal != nil {
			return max(refusal.RetryAfter, time.Millisecond)
		}
		return 0
	}
	v.hot.limited = promauto.With(n.registry).NewCounter(prometheus.CounterOpts{
		Name: "varve_kv_rate_limited_total", Help: "HTTP requests refused because of a keyspace's rate or client_rate.",
	})
	n.registry.MustRegister(hotCollector{v, cache})
	p.routes = append(p.routes, route{methods: get, path: "/kv/hot", handle: v.tellHotKeys, scope: auth.Read, shared: true, bodyBytesMax: bodyless, accepts: strict.Parameters("limit keyspace")})
	return nil
}

// guardKeys samples and limits the requests to /kv/v1.
func (v *values) guardKeys(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		segment, key, _ := bytes.Cut(bytes.TrimPrefix(ctx.URI().PathOriginal(), []byte("/kv/v1/")), []byte("/"))
		name := unescaped(segment)
		if ctx.UserValue(passedKey{}) == nil && len(key) > 0 && v.hot.tracker.Due() {
			v.sampleKey(name, unescaped(key))
		}
		v.serveWithinRate(ctx, name, handle)
	}
}

// serveWithinRate counts a request where it enters the cluster, since only that node knows its
// client. The leader counts a passed request once more, so the keyspace's rate holds for all nodes.
func (v *values) serveWithinRate(ctx *fasthttp.RequestCtx, name string, handle fasthttp.RequestHandler) {
	rates := v.rates(name)
	if ctx.UserValue(passedKey{}) != nil {
		rates.Client = 0
	}
	refusal := v.admit(ctx, name, rates)
	if refusal == nil {
		handle(ctx)
		return
	}
	if ctx.Request.Header.ContentLength() != 0 && !ctx.IsGet() && !ctx.IsHead() { // nobody reads the body
		ctx.SetConnectionClose()
	}
	ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, strconv.Itoa(int(refusal.RetryAfter/time.Second)+1))
	failAPICode(ctx, fasthttp.StatusTooManyRequests, "too_many_requests", refusal.Error())
}

// unescaped leaves a malformed segment as it is: its handler refuses it.
func unescaped(segment []byte) string {
	if text, err := url.PathUnescape(string(segment)); err == nil {
		return text
	}
	return string(segment)
}

func (v *values) sampleKey(name, key string) {
	if _, isDatabase := policy.Database(name); !isDatabase { // those count their own keys
		v.hot.tracker.Sample([]byte(name+"/"+key), v.node.options.Now().UnixMilli())
	}
}

// rates returns the limits of a keyspace. One whose policy cannot be read has none.
func (v *values) rates(name string) hot.Rates {
	p, _, _ := v.policies.Get(name)
	return hot.Rates{Keyspace: p.Rate, Client: p.ClientRate}
}

func (v *values) databaseRates(n int) hot.Rates { return v.rates(space.Name(n)) }

// admit counts a request to a keyspace. A client is a user at an address.
func (v *values) admit(ctx *fasthttp.RequestCtx, name string, rates hot.Rates) *hot.Refusal {
	if rates == (hot.Rates{}) {
		return nil
	}
	client := callerOf(ctx).identity.Name + "@" + ctx.RemoteIP().String()
	refusal := v.hot.limiter.Admit(name, client, rates, v.node.options.Now())
	if refusal != nil {
		v.hot.limited.Inc()
	}
	return refusal
}

// hotKeys returns this node's hot keys, in no order.
func (v *values) hotKeys() (keys []hot.Report) {
	for _, k := range v.hot.tracker.Hot(v.node.options.Now().UnixMilli()) {
		var name string
		name, k.Name, _ = strings.Cut(k.Name, "/")
		keys = append(keys, hot.NewReport(name, k))
	}
	if term := v.redis.service.Current(); term != nil {
		ofDatabases, _ := term.Server.HotKeys() // none while a slow script runs
		for _, k := range ofDatabases {
			keys = append(keys, hot.NewReport(space.Name(k.Database), k.Key))
		}
	}
	return keys
}
