package ingest

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/series"
)

// claimsOf returns one request in several forms. The word mb15 is a sample of the metric m with team="b" at 15 s.
// A final ! makes it a stale marker.
func claimsOf(t *testing.T, words string) map[string]teamWrite {
	var floats, histograms series.Batch
	var inPoints, inResources []string
	for word := range strings.FieldsSeq(words) {
		var metric, team string
		var seconds int64
		if _, err := fmt.Sscanf(word, "%1s%1s%d", &metric, &team, &seconds); err != nil {
			t.Fatal(err)
		}
		v, flags := 1.0, ""
		if strings.HasSuffix(word, "!") {
			v, flags = math.Float64frombits(value.StaleNaN), `"flags":1,`
		}
		ls := labels.FromStrings(series.MetricName, metric, "team", team)
		floats.AddSeries(ls)
		floats.AddSample(1000*seconds, 0, v)
		histograms.AddSeries(ls)
		histograms.AddHistogram(series.Histogram{Timestamp: 1000 * seconds, Int: &histogram.Histogram{Sum: v}})
		const resource = `{"resource":{"attributes":[%s]},"scopeMetrics":[{"metrics":[
			{"name":%q,"gauge":{"dataPoints":[{%s"timeUnixNano":"%d000000000","asInt":1,"attributes":[%s]}]}}]}]}`
		attribute := fmt.Sprintf(`{"key":"team","value":{"stringValue":%q}}`, team)
		inPoints = append(inPoints, fmt.Sprintf(resource, "", metric, flags, seconds, attribute))
		inResources = append(inResources, fmt.Sprintf(resource, attribute, metric, flags, seconds, ""))
	}
	return map[string]teamWrite{
		"version 1":  {"/api/v1/write", typeV1, string(bodyV1(&floats))},
		"version 2":  {"/api/v1/write", typeV2, string(bodyV2(&floats))},
		"histograms": {"/api/v1/write", typeV2, string(bodyV2(&histograms))},
		"points":     {OTLPPath, jsonType, `{"resourceMetrics":[` + strings.Join(inPoints, ",") + "]}"},
		"resources":  {OTLPPath, jsonType, `{"resourceMetrics":[` + strings.Join(inResources, ",") + "]}"},
	}
}

func TestOnlySeriesThatOverlapCountAsMerged(t *testing.T) {
	for requests, merged := range map[string]bool{
		"mb10 mc10":               true,
		"ma10 mc10":               true,
		"mb10, mc10":              true,
		"mb10, mc15, md20, mb25":  true,
		"mb10 mb25, mc15":         true,
		"mb10, mb3610, mc3610":    true,
		"mb10 nc10, mb25 nc25":    false,
		"mb10, mb10":              false,
		"mb10, mc25, mb10, mc40":  false,
		"mc25, mb10, mc40":        false,
		"mb10, mb25! mc25, md40":  false,
		"mb10, mc25, mc40, mb400": false,
	} {
		for form := range claimsOf(t, "") {
			h, _ := teamDoor(Options{OTLP: otlp.Options{Promote: []string{"team"}}})
			warnings := ""
			for words := range strings.SplitSeq(requests, ",") {
				reply := claimsOf(t, words)[form].send(h, "", ofTeam("a"))
				if reply.StatusCode()/100 != 2 {
					t.Fatalf("%s, %s: %v", requests, form, reply)
				}
				warnings += string(reply.Header.Peek(strict.WarningHeader))
			}
			if strings.Contains(warnings, `(merged_series): the credentials or extra_label set {team="a"}`) != merged {
				t.Errorf("%s, %s: %q", requests, form, warnings)
			}
		}
	}
}

func TestTeamsAndTenantsMergeNothingWithEachOther(t *testing.T) {
	h, _ := teamDoor(Options{})
	for _, c := range []struct{ tenant, team, words string }{{"x", "a", "mc10"}, {"x", "b", "md10"}, {"y", "a", "me10"}} {
		h.TenantName = func(*fasthttp.RequestCtx) string { return c.tenant }
		if reply := claimsOf(t, c.words)["version 1"].send(h, "", ofTeam(c.team)); reply.Header.Peek(strict.WarningHeader) != nil {
			t.Error(c, reply)
		}
	}
}

func TestFindingMergesAllocatesNothingPerSample(t *testing.T) {
	var b series.Batch
	for i := range 1000 {
		b.AddSeries(labels.FromStrings(series.MetricName, "m", "team", fmt.Sprint(i)))
		b.AddSample(1, 0, 1)
	}
	a := new(account)
	find := New(nil, Options{}).mergeFinder(new(fasthttp.RequestCtx), []labels.Label{{Name: "team", Value: "a"}}, a)
	n := testing.AllocsPerRun(3, func() {
		for row := range b.Rows {
			find(&b, row, 0)
		}
	})
	// The count includes the few allocations of other goroutines, such as those that earlier tests left to end.
	if perSample := n / float64(len(b.Rows)); perSample > 0.1 || a.merged.Empty() {
		t.Errorf("%v allocations for %d samples, and found %q", n, len(b.Rows), a.merged)
	}
}
