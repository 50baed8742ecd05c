package otlp

import (
	"fmt"
	"testing"
)

func TestOnlyAKnownStartMovesItsPoint(t *testing.T) {
	const sdk = `{"key":"telemetry.sdk.name","value":{"stringValue":"opentelemetry"}}`
	for _, c := range []struct {
		off             bool
		agent, resource string
		at, want        int64
	}{
		{at: 5_000_001, want: 6},
		{at: 5_000_001, want: 5, resource: sdk, off: true},
		{at: 5_000_000, want: 6, resource: sdk},
		{at: 5_000_000, want: 6, agent: "OTel-OTLP-Exporter-JavaScript/0.200.0"},
		{at: 5_000_000, want: 5, agent: "OpenTelemetry Collector Contrib/0.120.0"},
		{at: 5_000_000, want: 5, resource: sdk + `,{"key":"url.scheme","value":{"stringValue":"http"}}`},
		{at: 9_000_000, want: 9, resource: sdk},
	} {
		d := NewDecoder(Options{SeparateStarts: !c.off, NoTargetInfo: true})
		d.SetUserAgent([]byte(c.agent))
		point := fmt.Sprintf(`"aggregationTemporality":2,"dataPoints":[{"startTimeUnixNano":5000000,"timeUnixNano":%d`, c.at)
		b := mustSettle(t, d, fmt.Appendf(nil, `{"resourceMetrics":[{"resource":{"attributes":[%s]},"scopeMetrics":[{"metrics":[
			{"name":"c","sum":{"isMonotonic":true,%[2]s,"asInt":1}]}}, {"name":"level","sum":{%[2]s,"asInt":1}]}},
			{"name":"h","exponentialHistogram":{%[2]s}]}}]}]}]}`, c.resource, point))
		got := [...]int64{b.StartOf(0), b.Timestamps[0], b.Histograms[0].Start, b.Histograms[0].Timestamp, b.Timestamps[1]}
		if want := [...]int64{5, c.want, 5, c.want, c.at / nanosecondsPerMillisecond}; got != want {
			t.Errorf("%+v: got %v, want %v", c, got, want)
		}
	}
}
