package shardtest

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// TestDeltasAddUpThroughNewLeaders sends to every node, while the lead of shard 1 goes round and comes back.
func TestDeltasAddUpThroughNewLeaders(t *testing.T) {
	const body = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"container.id","value":{"intValue":%d}}]},
		"scopeMetrics":[{"metrics":[{"name":"m%d","sum":{"isMonotonic":true,"aggregationTemporality":1,
		"dataPoints":[{"timeUnixNano":"%d","asInt":1}]}}]}]}]}`
	const rounds, nodes, metrics = 4, 4, 6
	withFleet(t, layout{shards: []int{3, 1}}, func(f *fleet) {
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
			f.wantValue(4, fmt.Sprintf("sum(increase(m%d_total[1h] anchored))", i), rounds*nodes)
		}
	})
}

func TestOnlyRequestsWithDeltasGoToShard1(t *testing.T) {
	const body = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"telemetry.sdk.name","value":{"stringValue":"opentelemetry"}}]},
		"scopeMetrics":[{"metrics":[{"name":"m%d","sum":{"isMonotonic":true,"aggregationTemporality":%[1]d,
		"dataPoints":[{"startTimeUnixNano":"%[2]d","timeUnixNano":"%[3]d","asInt":7}]}}]}]}]}`
	const delta, cumulative = 1, 2
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.share(false)
		for _, temporality := range []int{cumulative, delta} {
			sent := fmt.Sprintf(body, temporality, time.Now().Add(-time.Minute).UnixNano(), time.Now().UnixNano())
			for range 2 { // The second is a retry.
				f.contains("an export", f.demand(2, http.MethodPost, "/v1/metrics", sent, "Content-Type", "application/json"), "{}")
			}
			time.Sleep(time.Second)
			f.wantValue(1, fmt.Sprintf("increase(m%d_total[1h] anchored)", temporality), 7)
		}
		for i := 1; i <= 2; i++ {
			f.contains("the requests that a node has served", f.get(i, "/metrics"), `varve_ingest_requests_total{code="2xx",protocol="otlp"} 2`)
		}
	})
}
