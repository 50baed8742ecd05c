package server

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/server/front"
)

// memoryStatus is what requests hold of the memory that they share.
type memoryStatus struct {
	LimitBytes int64         `json:"limitBytes"`
	Waiting    int           `json:"waiting"` // requests
	Uses       []memory.Held `json:"uses"`
	// Kept is what is there without any request, each bounded by itself.
	Kept []keptMemory `json:"kept"`
	// Basis says how the limit of the Go heap comes about.
	Basis memoryBasis `json:"basis"`
	// Node says how series, requests and caches divide the node's limit.
	Node memory.Shares `json:"node"`
}

type memoryBasis struct {
	Bytes    uint64 `json:"bytes"`      // that the node may use
	Source   string `json:"source"`     // where it found that figure
	KeyBytes uint64 `json:"keyBytes"`   // of Bytes, set aside at the start for the memory keyspaces
	Given    bool   `json:"gomemlimit"` // the environment sets the limit

	limitSource string // for memoryStatus.Node
}

func (n *Node) memoryBasis() memoryBasis {
	r := n.resources
	return memoryBasis{r.Memory + r.KeyMemory, r.Source, r.KeyMemory, n.options.KeepMemoryLimit, r.LimitSource}
}

type keptMemory struct {
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`
}

// keptBy are the metrics that tell what is kept.
var keptBy = []struct{ metric, name string }{
	{"varve_tsdb_head_bytes", "samples in memory"},
	{"varve_kv_cache_bytes", "block cache"},
	{"varve_kv_hot_cache_bytes", "key cache"},
	{"varve_query_cache_bytes", "query cache"},
	{"varve_tsdb_facts_cache_bytes", "series cache"},
	{"varve_tsdb_times_cache_bytes", "timestamp cache"},
}

// keptMemories reads them. What cannot be gathered is left out.
func keptMemories(from prometheus.Gatherer) []keptMemory {
	all, _ := from.Gather() // with an error, it returns what it could gather
	kept := []keptMemory{}
	for _, k := range keptBy {
		for _, family := range all {
			if family.GetName() == k.metric && len(family.Metric) > 0 {
				kept = append(kept, keptMemory{k.name, int64(family.Metric[0].GetGauge().GetValue())})
			}
		}
	}
	return kept
}

func memoryRoute(b *memory.Budget, metrics prometheus.Gatherer, basis memoryBasis) api.Route {
	tell := func(ctx *fasthttp.RequestCtx) {
		front.SucceedAPI(ctx, memoryStatus{b.Limit(), b.Waiting(), b.Held(), keptMemories(metrics), basis, b.Shares(basis.limitSource)})
	}
	return front.NodeStatus.On("GET", "/api/v1/status/memory", tell)
}
