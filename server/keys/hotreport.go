package keys

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/hot"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keyspaces"
)

const (
	hotKeysDefault = 100
	hotKeysMax     = 1000
	// hotKeysInMetric bounds the series of one scrape.
	hotKeysInMetric = 10
	// gatherMax is how long other nodes may take to tell their hot keys.
	gatherMax = 2 * time.Second
)

type hotAnswer struct {
	Keys      []hot.Report `json:"keys"`
	Nodes     int          `json:"nodes"`
	Unreached []string     `json:"unreached"`
}

// tellHotKeys answers with the sum of all nodes, and to another node with this one's part.
func (v hotCollector) tellHotKeys(ctx *fasthttp.RequestCtx) {
	limit, err := hotKeysDefault, error(nil)
	if text := string(ctx.QueryArgs().Peek("limit")); text != "" {
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 || limit > hotKeysMax {
			front.FailAPI(ctx, front.KindBadData, "limit expects a number from 1 to "+strconv.Itoa(hotKeysMax))
			return
		}
	}
	answer := hotAnswer{Keys: v.hotKeys(), Nodes: 1, Unreached: []string{}}
	for name, body := range v.askOtherNodes(ctx, "/kv/hot?limit="+strconv.Itoa(hotKeysMax)) {
		var other hotAnswer
		if json.Unmarshal(body, &other) != nil {
			answer.Unreached = append(answer.Unreached, name)
			continue
		}
		answer.Keys = append(answer.Keys, other.Keys...)
		answer.Nodes++
	}
	slices.Sort(answer.Unreached)
	if name := string(ctx.QueryArgs().Peek("keyspace")); name != "" {
		answer.Keys = slices.DeleteFunc(answer.Keys, func(k hot.Report) bool { return k.Keyspace != name })
	}
	answer.Keys = hot.Rank(answer.Keys, limit)
	front.SendJSON(ctx, answer)
}

type hotCollector struct {
	*values
	spaces *keyspaces.Service
}

func (v hotCollector) collectMetrics() {
	with := metric.In(v.node.Registry, "varve_kv_")
	hotKey := with.Declare("hot_key_requests_per_second",
		"Estimated requests per second for each of the ten hottest keys of this node. Rank 1 is the hottest of its keyspace; GET /kv/hot names the keys.", "keyspace", "rank")
	pointReads := with.Declare("point_reads_total",
		"Reads of single keys on disk, by source: cache, shared (the read of another request) or store.", "source")
	hotCache := with.Declare("hot_cache_bytes", "Bytes in the cache of recently read keys on disk.")
	hotCacheLimit := with.Declare("hot_cache_limit_bytes",
		"Bytes that the cache of recently read keys on disk may hold now. The limit falls when series or requests need the memory.")
	with.Collect(func(to metric.Scrape) {
		stats := v.hot.cache.Stats()
		for source, n := range map[string]int64{"cache": stats.Cached, "shared": stats.Shared, "store": stats.Stored} {
			pointReads(to, float64(n), source)
		}
		hotCache(to, float64(stats.Bytes))
		hotCacheLimit(to, float64(v.hot.cache.Limit()))
		if !sleep.Ended(v.node.Ready) {
			return
		}
		// Keys may be secrets, and a label would stay in every system that scrapes this one.
		ranks := map[string]int{}
		for _, k := range hot.Rank(v.hotKeys(), hotKeysInMetric) {
			ranks[k.Keyspace]++
			hotKey(to, k.PerSecond, k.Keyspace, strconv.Itoa(ranks[k.Keyspace]))
		}
	})
}
