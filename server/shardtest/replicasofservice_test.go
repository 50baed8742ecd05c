package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// replicaExport is export k of two OpenTelemetry processes that take turns.
func replicaExport(began time.Time, k int) string {
	at := func(n int) int64 { return began.Add(time.Duration(n) * 10 * time.Second).UnixNano() }
	return fmt.Sprintf(`{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}},
		{"key":"container.id","value":{"intValue":%d}}]},"scopeMetrics":[{"metrics":[{"name":"orders","sum":{"isMonotonic":true,
		"aggregationTemporality":2,"dataPoints":[{"startTimeUnixNano":%d,"timeUnixNano":%d,"asDouble":%d}]}}]}]}]}`,
		k%2, at(k%2-2), at(k), 10_000-k%2*6000+k)
}

func TestReplicasOfAServiceAreReportedOverShards(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		f.share(false)
		// The seventh export shows two writers. Its finding lasts ten minutes, of which half a minute is left.
		began, team := time.Now().Add(-10*time.Minute-30*time.Second), []string{"X-Scope-OrgID", "a"}
		for k := range 12 {
			for _, i := range []int{1, reference} {
				f.demand(i, http.MethodPost, "/v1/metrics", replicaExport(began, k), append(team, "Content-Type", "application/json")...)
			}
		}
		found := func(i int, text string, headers ...string) bool {
			return strings.Contains(f.demand(i, http.MethodGet, "/api/v1/status/health", "", headers...).body, text)
		}
		rate := instant(`sum(rate(orders_total[5m]))`, began.Add(2*time.Minute))
		for _, i := range []int{2, reference} {
			f.await("the finding, before any query", func() bool { return found(i, "has several senders", team...) })
			if found(i, "false-resets", "X-Scope-OrgID", "b") {
				t.Error("another tenant sees the finding")
			}
			f.contains("a rate", f.get(i, rate, team...), "several senders write", "service.instance.id")
		}
		time.Sleep(time.Minute)
		f.await("the end of the finding", func() bool { return !found(1, "false-resets", team...) })
	})
}
