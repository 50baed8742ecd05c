package ingest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
)

// teamOTLP has a usual point, one that claims a team, a histogram, a delta and target_info.
const teamOTLP = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s"}},
	{"key":"team","value":{"stringValue":"b"}}]},"scopeMetrics":[{"metrics":[
	{"name":"g","gauge":{"dataPoints":[{"timeUnixNano":"1000000","asInt":1},
		{"timeUnixNano":"2000000","asInt":1,"attributes":[{"key":"team","value":{"stringValue":"b"}}]}]}},
	{"name":"h","histogram":{"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1000000","count":1,"bucketCounts":[1]}]}},
	{"name":"d","sum":{"isMonotonic":true,"aggregationTemporality":1,"dataPoints":[{"timeUnixNano":"%d000000","asInt":5}]}}]}]}]}`

type teamWrite struct{ path, kind, body string }

// teamWrites returns requests that claim team b, for every route that takes samples.
func teamWrites(t *testing.T) (all []teamWrite) {
	var b series.Batch
	b.AddSeries(labels.FromStrings(series.MetricName, "m", "team", "b"))
	b.AddSample(1, 0, 1)
	for _, r := range New(nil, Options{}).Routes() {
		switch p := r.Path; {
		case r.Needs != api.Write, strings.HasSuffix(p, "/query"), strings.HasPrefix(p, "/internal/"):
		case p == "/api/v1/write", p == ThanosPath, strings.HasSuffix(p, "/push"):
			all = append(all, teamWrite{p, typeV1, string(bodyV1(&b))}, teamWrite{p, typeV2, string(bodyV2(&b))})
		case strings.HasSuffix(p, "/metrics"):
			all = append(all, teamWrite{p, jsonType, fmt.Sprintf(teamOTLP, 1)})
		case strings.Contains(p, "/write"):
			all = append(all, teamWrite{p, "", "m,team=b f=1"})
		case p == "/api/v1/import/prometheus":
			all = append(all, teamWrite{p, "", `m{team="b"} 1`})
		case p == pushPath+"*":
			all = append(all, teamWrite{pushPath + "team/b", "", `m{team="b"} 1`})
		case p == "/api/v1/import":
			all = append(all, teamWrite{p, "", `{"metric":{"__name__":"m","team":"b"},"values":[1],"timestamps":[1]}`})
		case p == "/api/v1/import/csv":
			all = append(all, teamWrite{p, "", "b,1"})
		default:
			t.Fatalf("%s has no request", p)
		}
	}
	return all
}

func ofTeam(name string) *restrict.Restriction {
	return &restrict.Restriction{Labels: labels.FromStrings("team", name)}
}

func (w teamWrite) send(h *Handler, query string, as *restrict.Restriction) *fasthttp.Response {
	var request fasthttp.Request
	request.SetRequestURI(w.path + "?format=1:label:team,2:metric:m&" + query)
	request.Header.SetMethod(fasthttp.MethodPost)
	request.Header.SetContentType(w.kind)
	request.SetBodyString(w.body)
	ctx := new(fasthttp.RequestCtx)
	ctx.Init(&request, nil, nil)
	if as != nil {
		ctx.SetUserValue(restrict.Key{}, as)
	}
	for _, r := range h.Routes() {
		if strings.HasPrefix(w.path, pushPath) && r.Path == pushPath+"*" || r.Path == w.path {
			r.Handle(ctx)
		}
	}
	return &ctx.Response
}

func teamDoor(o Options) (*Handler, *fixture) {
	o.OTLP.Deltas = otlp.NewDeltas(otlp.DeltaOptions{})
	d := &fixture{keeper: new(keeper)}
	return New(d.keeper, o), d
}

func TestEveryDoorSetsTheForcedLabels(t *testing.T) {
	for _, typed := range []bool{false, true} {
		h, d := teamDoor(Options{OTLP: otlp.Options{TypeAndUnitLabels: typed}})
		for _, w := range teamWrites(t) {
			for _, c := range []struct {
				query, all, none string
				as               *restrict.Restriction
			}{
				{"extra_label=team=c&extra_label=&extra_label=team=a", `team="a"`, `"b"`, nil},
				{"extra_label=team=", "__name__", "team", nil},
				{"extra_label=le=x", `le="x"`, "Inf", nil},
				{"extra_label=team=", `team="a"`, `"b"`, ofTeam("a")},
				{"extra_label=team=b&extra_label=site=x", `site="x", team="a"`, `"b"`, ofTeam("a")},
				{"", "__name__", "site", nil}, // The worker keeps nothing.
			} {
				reply := w.send(h, c.query, c.as)
				got := d.stored()
				if got == "" || strings.Count(got, c.all) != strings.Count(got, "\n") || strings.Contains(got, c.none) {
					t.Errorf("%s?%s stored\n%s", w.path, c.query, got)
				}
				if reply.StatusCode()/100 != 2 || len(reply.Body()) > len("{}\n") || reply.Header.Peek(strict.WarningHeader) != nil {
					t.Errorf("%s?%s: %v", w.path, c.query, reply)
				}
			}
		}
	}
}

func TestAWriteThatCannotKeepItsLabelsStoresNothing(t *testing.T) {
	h, d := teamDoor(Options{LabelRules: series.LabelRules{ValueBytesMax: 200}})
	h.ChangedBy = func(label string) string { return map[string]string{"zone": "write_relabel_configs"}[label] }
	for _, w := range teamWrites(t) {
		for want, as := range map[string]*restrict.Restriction{
			"403 Forbidden":           {},
			"503 Service Unavailable": {Labels: labels.FromStrings("zone", "z")},
			"label_too_long":          ofTeam(strings.Repeat("a", 201)),
		} {
			reply := w.send(h, "", as)
			if got := d.stored(); got != "" || !strings.Contains(reply.String(), want) {
				t.Errorf("%s: want %s: %v\nstored %s", w.path, want, reply, got)
			}
		}
	}
}

func TestAMalformedExtraLabelIsRefused(t *testing.T) {
	h, d := teamDoor(Options{})
	for _, w := range teamWrites(t) {
		for _, wrong := range []string{"x", "=x", "x=%ff"} {
			reply := w.send(h, "extra_label=site=x&extra_label="+wrong, nil)
			if stored := d.stored(); stored != "" || reply.StatusCode() != 400 || !strings.Contains(reply.String(), "extra_label is") {
				t.Errorf("%s, %s: stored %v: %v", w.path, wrong, stored, reply)
			}
		}
	}
}

func TestTeamsHaveTheirOwnSumsOfDeltas(t *testing.T) {
	h, d := teamDoor(Options{})
	for at, c := range []struct {
		team string
		sum  int
	}{{"a", 5}, {"b", 5}, {"a", 10}} {
		teamWrite{OTLPPath, jsonType, fmt.Sprintf(teamOTLP, at+1)}.send(h, "", ofTeam(c.team))
		if got, want := d.stored(), fmt.Sprintf("d_total\", job=\"s\", team=%q} %d %d\n", c.team, at+1, c.sum); !strings.Contains(got, want) {
			t.Errorf("stored\n%s, want %s", got, want)
		}
	}
}

// blaming refuses with words about other series.
type blaming struct{}

func (blaming) Append(context.Context, series.TenantID, *series.Batch) (o series.Outcome, _ error) {
	for _, reason := range []series.Reason{series.ReasonTooManySeries, series.ReasonTooManyOfMetric} {
		o.Refused.Add(reason, 1, 0, 0, func() (string, string) { return "{}", "hidden explodes" })
	}
	return o, nil
}

func TestARefusalTellsARestrictedCallerNothingOfOthers(t *testing.T) {
	h := New(blaming{}, Options{})
	for _, w := range teamWrites(t) {
		for _, as := range []*restrict.Restriction{nil, ofTeam("a")} {
			reply := w.send(h, "", as).String()
			if strings.Contains(reply, "hidden") != (as == nil) || !strings.Contains(reply, "too_many_series_of_metric") {
				t.Errorf("%s as %v: %s", w.path, as, reply)
			}
		}
	}
}

func TestARequestWithoutForcedLabelsAllocatesNothingForThem(t *testing.T) {
	h, ctx := New(nil, Options{}), new(fasthttp.RequestCtx)
	ctx.Request.SetRequestURI("/api/v1/write")
	// The count includes the allocations of other goroutines. Over so many runs, their average is rounded down to 0.
	if n := testing.AllocsPerRun(100_000, func() { _, _ = h.forcedLabels(ctx) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAnImportLearnsTheForcedLabels(t *testing.T) {
	h, _ := teamDoor(Options{})
	ctx := new(fasthttp.RequestCtx)
	ctx.Request.SetRequestURI("/api/v1/write?extra_label=site=x")
	ctx.Request.Header.Set("X-Varve-Import", "true")
	ctx.SetUserValue(restrict.Key{}, ofTeam("a"))
	forced, err := h.forcedLabels(ctx)
	tellImport(ctx, forced)
	if got := string(ctx.Response.Header.Peek("X-Varve-Forced-Labels")); err != nil || got != "site=x&team=a" {
		t.Error(got, err)
	}
}
