package server

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

// exportedSeries is a histogram that an SDK exports every minute. All times are minutes before noon.
type exportedSeries struct {
	service, metric string
	attributes      string // as name=value, separated by spaces
	exponential     bool
	started         int // the process, whose start the SDK gives to all series
	first, last     int // exports
	atFirst         int // the count in the first export
	perMinute       int
	slow            bool
	deltas          bool // each export has the requests of its minute
}

const (
	currentHTTP = "http.server.request.duration"
	earlierHTTP = "http.server.duration"
	daysAgo     = 3 * 24 * 60
)

// export sends a request for each minute, the oldest first.
func (v builtInViews) export(all ...exportedSeries) {
	v.t.Helper()
	oldest := slices.MaxFunc(all, func(a, b exportedSeries) int { return a.first - b.first })
	for minute := oldest.first; minute >= 0; minute-- {
		metrics := pmetric.NewMetrics()
		for _, s := range all {
			if minute > s.first || minute < s.last {
				continue
			}
			resource := metrics.ResourceMetrics().AppendEmpty()
			resource.Resource().Attributes().PutStr("service.name", s.service)
			resource.Resource().Attributes().PutStr("telemetry.sdk.name", "opentelemetry")
			metric := resource.ScopeMetrics().AppendEmpty().Metrics().AppendEmpty()
			metric.SetName(s.metric)
			s.atFirst += s.perMinute * (s.first - minute)
			s.first, s.last = minute, minute
			s.addPoints(metric)
		}
		body, err := new(pmetric.ProtoMarshaler).MarshalMetrics(metrics)
		if err != nil {
			v.t.Fatal(err)
		}
		recorded.Send(v.t, v.node.url(""), []recorded.Request{{Body: body}})
	}
}

// addPoints puts all requests into one bucket, which ends at 1 second if they are slow, and else at a quarter.
func (s exportedSeries) addPoints(metric pmetric.Metric) {
	second := 1000.0
	metric.SetUnit("ms")
	if s.metric == currentHTTP {
		second = 1
		metric.SetUnit("s")
	}
	if s.exponential {
		metric.SetEmptyExponentialHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	} else {
		metric.SetEmptyHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}
	if s.deltas {
		metric.Histogram().SetAggregationTemporality(pmetric.AggregationTemporalityDelta)
	}
	ago := func(minutes int) pcommon.Timestamp {
		return pcommon.NewTimestampFromTime(noon.Add(-time.Duration(minutes)*time.Minute - 7*time.Second))
	}
	for minute := s.first; minute >= s.last; minute-- {
		count := uint64(s.atFirst + s.perMinute*(s.first-minute))
		started := s.started
		if s.deltas {
			count, started = uint64(s.perMinute), minute+1
		}
		buckets, seconds := []uint64{count, 0, 0}, 0.2
		if s.slow {
			buckets, seconds = []uint64{0, 0, count}, 0.9
		}
		var point interface {
			Attributes() pcommon.Map
			SetStartTimestamp(pcommon.Timestamp)
			SetTimestamp(pcommon.Timestamp)
			SetCount(uint64)
			SetSum(float64)
		}
		if s.exponential {
			p := metric.ExponentialHistogram().DataPoints().AppendEmpty()
			p.Positive().SetOffset(-3)
			p.Positive().BucketCounts().FromRaw(buckets)
			point = p
		} else {
			p := metric.Histogram().DataPoints().AppendEmpty()
			p.ExplicitBounds().FromRaw([]float64{second / 4, second / 2, second})
			p.BucketCounts().FromRaw(append(buckets, 0))
			point = p
		}
		point.SetStartTimestamp(ago(started))
		point.SetTimestamp(ago(minute))
		point.SetCount(count)
		point.SetSum(float64(count) * second * seconds)
		for pair := range strings.FieldsSeq(s.attributes) {
			name, value, _ := strings.Cut(pair, "=")
			point.Attributes().PutStr(name, value)
		}
	}
}

// Each service has one request a second, and its first error.
func TestApplicationsCountsFirstErrorsAndNoOldRequests(t *testing.T) {
	v := startWithViews(t, false)
	oldProcess := func(service, metric, ok, failed string, exponential bool) {
		s := exportedSeries{service: service, metric: metric, exponential: exponential, started: daysAgo}
		good, bad := s, s
		good.attributes, good.first, good.atFirst, good.perMinute = ok, 20, 1_000_000, 60
		bad.attributes, bad.first, bad.atFirst = failed, 3, 1
		v.export(good, bad)
	}
	const ok, failed = "http.response.status_code=404", "http.response.status_code=500 error.type=500"
	const python = "http.method=GET http.target=/items/{id} http.status_code="
	oldProcess("explicit", currentHTTP, ok, failed, false)
	oldProcess("exponential", currentHTTP, ok, failed, true)
	oldProcess("exception", currentHTTP, ok, "error.type=java.io.IOException", false)
	oldProcess("python", earlierHTTP, python+"200", python+"503", false)
	oldProcess("grpc", "rpc.server.duration", "rpc.grpc.status_code=5", "rpc.grpc.status_code=14", false)
	oldProcess("both names", currentHTTP, ok, failed, false)
	oldProcess("both names", earlierHTTP, python+"200", python+"503", false)
	want := tally{}
	for _, service := range []string{"explicit", "exponential", "exception", "python", "grpc", "both names"} {
		want[service] = [2]float64{1201, 1}
	}
	v.export(
		exportedSeries{service: "ended", metric: currentHTTP, exponential: true, attributes: failed, started: 31, first: 30, last: 30, atFirst: 3},
		exportedSeries{service: "restarted", metric: currentHTTP, attributes: failed, started: 31, first: 30, last: 20, atFirst: 3},
		exportedSeries{service: "restarted", metric: currentHTTP, attributes: failed, started: 19, first: 18, atFirst: 4},
		// A Collector gives its series another label.
		exportedSeries{service: "relabeled", metric: currentHTTP, attributes: ok, started: daysAgo, first: 20, last: 11, atFirst: 1e6, perMinute: 60},
		exportedSeries{service: "relabeled", metric: currentHTTP, attributes: ok + " host=a", started: daysAgo, first: 10, atFirst: 2e6, perMinute: 60},
	)
	want["ended"] = [2]float64{3, 3}
	want["restarted"] = [2]float64{7, 7}
	want["relabeled"] = [2]float64{19 * 60, 0}
	v.wantTable("application: Routes", "python", "route", tally{"GET /items/{id}": want["python"]})

	for service, counts := range want {
		v.wantTable(keyFigures, service, "job", tally{service: counts})
		rates, errors := v.graph("application: Requests per second: requests", service), v.graph("application: Error rate: errors", service)
		if len(rates[service]) == 0 || len(errors[service]) == 0 {
			t.Fatalf("%s has no line: %v, %v", service, rates[service], errors[service])
		}
		if peak := slices.Max(rates[service]); peak == 0 || peak > 1.1 {
			t.Errorf("%s has up to %v requests a second", service, peak)
		}
		if peak := slices.Max(errors[service]); (peak > 0) != (counts[1] > 0) {
			t.Errorf("%s has %v errors, and an error rate of up to %v", service, counts[1], peak)
		}
	}
	if p95 := v.column(servicesTable+": p95", "", "job"); p95["python"] < 0.2 || p95["python"] > 0.25 || p95["python"] != p95["explicit"] {
		t.Errorf("the durations in seconds are %v", p95)
	}
}

func TestWhatChangedNamesTheRouteInEachGraphOfApplications(t *testing.T) {
	v := startWithViews(t, false)
	for _, c := range []struct {
		dashboard, metric, status string
		exponential               bool
	}{{"earlier", earlierHTTP, "http.status_code", false}, {"exponential", currentHTTP, "http.response.status_code", true}} {
		s := exportedSeries{service: c.dashboard, metric: c.metric, exponential: c.exponential, started: daysAgo, first: 100, atFirst: 1e6, perMinute: 600}
		for _, route := range []string{"/a", "/b", "/c"} {
			s.attributes = c.status + "=200 http.route=" + route
			v.export(s)
		}
		s.attributes, s.first, s.atFirst, s.slow = c.status+"=500 http.route=/b", 15, 600, true
		v.export(s)
		for _, legend := range []string{"Requests per second: requests", "Error rate: errors", "Duration, p95: p95"} {
			var report struct {
				Findings []struct {
					Metric          string
					Labels, Implied json.RawMessage
				}
			}
			v.ask("query_changes", c.dashboard+": "+legend, c.dashboard, url.Values{"start": beforeNoon(16 * time.Minute)})[0].data(t, &report)
			named := false
			for _, f := range report.Findings {
				named = named || f.Metric == "" && strings.Contains(string(f.Labels)+string(f.Implied), `"http_route":"/b"`)
			}
			if !named {
				t.Errorf("%s of %s: the causes are %s", legend, c.dashboard, report.Findings)
			}
		}
	}
}
