package otlp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/writers"
)

// replicaExport is export k of two replicas that take turns. They have started a millisecond apart, and the younger one
// has counted more. Edits replace texts, and PID then becomes the replica's number.
func replicaExport(k int, edits ...string) []byte {
	text := fmt.Sprintf(`{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"shop"}},
		{"key":"process.pid","value":{"intValue":PID}}]},"scopeMetrics":[{"metrics":[{"name":"orders",
		"sum":{"isMonotonic":true,"aggregationTemporality":2,"dataPoints":[
		{"startTimeUnixNano":170000000000PID000000,"timeUnixNano":%d000000000,"asDouble":%d}]}}]}]}]}`, 1700000010+k, k%2*1000+k)
	return []byte(strings.ReplaceAll(strings.NewReplacer(edits...).Replace(text), "PID", fmt.Sprint(k%2)))
}

func TestSeveralWriters(t *testing.T) {
	const counter = `"sum":{"isMonotonic":true,`
	for name, c := range map[string]struct {
		edits   []string
		tenants [2]string
		want    string
	}{
		"counter":         {want: "orders_total shop [process.pid]"},
		"histogram":       {edits: []string{counter, `"histogram":{`, "asDouble", "count"}, want: "orders_count shop [process.pid]"},
		"exponential":     {edits: []string{counter, `"exponentialHistogram":{`, "asDouble", "sum"}, want: "orders shop [process.pid]"},
		"equal resources": {edits: []string{":PID", ":1"}, want: "orders_total shop []"},
		"the older leads": {edits: []string{":PID", ":1", `"asDouble":`, `"asDouble":-`}, want: "orders_total shop []"},
		"equal ids":       {edits: []string{":PID", ":1", "process.pid", serviceInstance}, want: "orders_total shop []"},
		"own ids":         {edits: []string{"process.pid", serviceInstance}},
		"two gateways":    {edits: []string{"0PID0", "000"}},
		"deltas":          {edits: []string{`Temporality":2`, `Temporality":1`}},
		"two tenants":     {tenants: [2]string{"a", "b"}},
	} {
		shared, got := new(Writers), ""
		for k := range 10 {
			d := NewDecoder(Options{Deltas: NewDeltas(DeltaOptions{})})
			d.Watch(shared, c.tenants[k%2], func(_ string, s writers.Sighting) { got = fmt.Sprint(s.Metric, " ", s.Job, " ", s.Attributes) })
			if err := d.Decode(new(series.Batch), protobufOf(t, replicaExport(k, c.edits...))); err != nil {
				t.Fatal(err)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
