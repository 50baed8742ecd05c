package shardtest

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// TestDeltasAddUpThroughNewLeaders sends to every node, while the lead of shard 1 goes round and comes back.
func TestDeltasAddUpThroughNewLeaders(t *testing.T) {
	const body = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"host.name","value":{"intValue":%d}}]},
		"scopeMetrics":[{"metrics":[{"name":"m%d","sum":{"isMonotonic":true,"aggregationTemporality":1,
		"dataPoints":[{"timeUnixNano":"%d","asInt":1}]}}]}]}]}`
	const rounds, nodes, metrics = 4, 4, 6
	withFleet(t, layout{shards: []int{3, 1}, flags: []string{"--otlp.convert-deltas"}}, func(f *fleet) {
		f.share(false)
		for round := range rounds {
			if round > 0 {
				old := f.leader(1)
				f.isolate(true, old)
				time.Sleep(10 * time.Second)
				f.isolate(false, old)
				time.Sleep(10 * time.Second)
			}
			at := time.Now().UnixNano()
			for i := range nodes * metrics {
				node := 1 + i/metrics
				sent := f.demand(node, http.MethodPost, "/v1/metrics", fmt.Sprintf(body, node, i%metrics, at), "Content-Type", "application/json")
				f.contains("a delta", sent, "{}")
			}
		}
		time.Sleep(time.Second)
		f.wantValue(4, `sum({__name__=~"m._total"})`, rounds*nodes*metrics)
		for i := range metrics {
			f.contains("the offer", f.get(4, instant(fmt.Sprintf("sum(increase(m%d_total[1h])) * 0", i), time.Now())), "query.use-start-timestamps")
		}
	})
}
