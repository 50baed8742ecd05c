package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

// sendValue sends a value of the metric name by a route.
func (n *testNode) sendValue(route, name string, at time.Time, v float64, headers ...string) answer {
	n.t.Helper()
	switch route {
	case "influx":
		return n.do("POST", "/write", fmt.Sprintf(",a=b %s=%v %d\n", name, v, at.UnixNano()))
	case "text":
		return n.do("POST", "/api/v1/import/prometheus", fmt.Sprintln(name, v, at.UnixMilli()))
	case "csv":
		return n.do("POST", "/api/v1/import/csv?format=1:time:unix_ms,2:metric:"+name, fmt.Sprint(at.UnixMilli(), ",", v))
	case "jsonl":
		return n.do("POST", "/api/v1/import", fmt.Sprintf(`{"metric":{"__name__":%q},"values":[%v],"timestamps":[%d]}`, name, v, at.UnixMilli()))
	case "otlp":
		const gauge = `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":%q,"gauge":{"dataPoints":[{"timeUnixNano":"%d","asDouble":%v}]}}]}]}]}`
		return n.do("POST", "/v1/metrics", fmt.Sprintf(gauge, name, at.UnixNano(), v), "Content-Type", "application/json")
	}
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", name))
	b.AddSample(at.UnixMilli(), 0, v)
	return n.do("POST", "/api/v1/write", string(snappy.Encode(nil, remotewrite.AppendV1(nil, &b))), headers...)
}

func TestEachRouteRefusesAValueThatLoses(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	earlier := noon.Add(-time.Hour)
	for _, route := range []string{"remote", "otlp", "influx", "text", "csv", "jsonl"} {
		stored, refused := 204, 400
		if route == "otlp" {
			stored, refused = 200, 200
		}
		for _, at := range []time.Time{earlier, noon, noon} {
			n.sendValue(route, route, at, 950).want(t, route, stored, "")
		}
		n.sendValue(route, route, noon, 9.5).want(t, route, refused, "refused 1 sample (duplicate)")
		if route != "remote" && route != "otlp" {
			n.sendValue(route, route, earlier, 9.5).want(t, route+", late", refused, "varve correct")
		}
		n.query(route, noon).want(t, route, 200, `"950"`)
	}
	n.get("/api/v1/status/refused").want(t, "the list", 200, `"duplicate"`)
	n.sendValue("remote", "remote", earlier, 1, remotewrite.HeaderImport, remotewrite.ImportChecked).want(t, "an import", 400, "duplicate")
	for _, header := range [][]string{{remotewrite.HeaderImport, "true"}, {remotewrite.HeaderImport, "rules"}, {forward.HeaderForwardedBy, "x"}} {
		n.sendValue("remote", "remote", noon, 1, header...).want(t, fmt.Sprint(header), 204, "")
	}
}

func TestEventsWithinAMillisecondAllCount(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	at := noon.Add(-time.Minute)
	events := func(nanos ...int64) string {
		var s strings.Builder
		for _, after := range nanos {
			fmt.Fprintln(&s, "hit n=1", at.UnixNano()+after)
		}
		return s.String()
	}
	for range 2 {
		for _, body := range []string{events(0), events(1, 2, 2), events(3, 1e6)} {
			n.do("POST", "/write", body).want(t, body, 204, "")
		}
		n.query("sum_over_time(hit_n[1h])", noon).want(t, "the events", 200, `"5"`)
	}
	n.do("POST", "/write", fmt.Sprintln("hit n=0", at.UnixNano()+2)).want(t, "an equal time", 400, "partial write: refused 1 sample (duplicate)")
}

func TestAPushGetsTheLabelsOfItsPath(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	const push = "/api/v1/import/prometheus/metrics/"
	n.do("PUT", push+"job/a%20b/dir@base64/L3Zhcg==/none@base64/=", "done{job=\"own\"} 1\n").want(t, "a push", 200, "")
	n.query("done", noon).want(t, "its series", 200, `{"__name__":"done","dir":"/var","job":"a b"}`)
	for _, wrong := range []string{"job", "job/a/b", "job@base64/!", "a=b/c"} {
		n.do("POST", push+wrong, "done 1\n").want(t, wrong, 400, "job/NAME/LABEL/VALUE")
	}
	n.do("PUT", "/api/v1/import/prometheus", "put 1\n").want(t, "PUT", 204, "")
}
