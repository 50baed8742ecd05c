package twin

import (
	"bytes"
	"fmt"
	"time"
)

// deltaTenant gets OTLP deltas. Prometheus would refuse those that share a millisecond, so their known total is the oracle.
const deltaTenant = "functions"

// sendDeltas reports values for one millisecond, each from a sender of its own.
func (w *twins) sendDeltas(at time.Time, values ...int) {
	for _, v := range values {
		body := fmt.Appendf(nil, `{"resourceMetrics":[{"scopeMetrics":[{"scope":{"name":"sender%d"},"metrics":[{"name":"orders",
			"sum":{"aggregationTemporality":1,"dataPoints":[{"timeUnixNano":%d,"asInt":%[1]d}]}}]}]}]}`, v, at.UnixNano())
		w.varve.call(w.varve.running()[0], "POST", "/v1/metrics", body, "Content-Type", "application/json", "X-Scope-OrgID", deltaTenant)
	}
}

// beginDeltas lets two senders report before a step. The function that it returns adds a retry and a third sender,
// and checks the total.
func (w *twins) beginDeltas() (finish func()) {
	at := time.Now()
	w.sendDeltas(at, 1, 2)
	return func() {
		if time.Since(at) > time.Hour { // Days have passed, and no sender retries for so long.
			return
		}
		w.sendDeltas(at, 2, 7)
		path := fmt.Sprint("/api/v1/query?query=sum_over_time(orders[3s])&time=", at.Unix()+2)
		if got := w.varve.call(w.varve.running()[0], "GET", path, nil, "X-Scope-OrgID", deltaTenant); !bytes.Contains(got, []byte(`,"10"]`)) {
			w.t.Fatalf("the deltas of %s do not add up to 10: %s", stamp(at), got)
		}
	}
}
