package report

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/tenant"
)

// TestMain starts the clock of fasthttp, which never ends, outside the bubbles.
func TestMain(m *testing.M) {
	_ = new(fasthttp.ResponseHeader).Header()
	m.Run()
}

// leader is the other node of a shard.
type leader func(context.Context) ([]byte, error)

func (leader) Replicas(placement.Number) []call.Replica {
	return []call.Replica{{Node: placement.Node{Name: "n1"}, Self: true}, {Node: placement.Node{Name: "n2"}, Leads: true}}
}

func (l leader) To(string) call.Send {
	return func(ctx context.Context, _ placement.Number, _ call.Request) ([]byte, error) { return l(ctx) }
}

// world is a node whose routes say that all is well, and its leader.
type world struct {
	*Service
	t           *testing.T
	slow        string // hook, leader or the end of a path
	own, theirs []health.Finding
	cluster     string // its status
	query       string // further parameters of a report
	rules       string // their report
	refusal     error  // of the leader
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, own: []health.Finding{{Part: "data", Severity: health.OK, Text: "Whole."}}}
	delay := func(what string) {
		if w.slow != "" && strings.HasSuffix(what, w.slow) {
			time.Sleep(time.Minute)
		}
	}
	ready := make(chan struct{})
	close(ready)
	w.Service = New(Options{
		Ready: ready, Metrics: prometheus.NewRegistry(), Enter: func() (func(), error) { return func() {}, nil },
		Route: func(request *fasthttp.RequestCtx, _ string) {
			delay(string(request.Path()))
			request.SetBodyString(`{"data":{"alone":true,"reloadConfigSuccess":true,"disk":{"outlook":"lasts"},"to":"b","last":{}}}`)
			if w.cluster != "" && strings.HasSuffix(string(request.Path()), "/cluster") {
				request.SetBodyString(w.cluster)
			}
			if w.rules != "" && strings.HasSuffix(string(request.Path()), "/rules") {
				request.SetBodyString(w.rules)
			}
			if strings.HasPrefix(string(request.Path()), "/alertmanager") {
				request.NotFound()
			}
		},
	})
	hook := Hook{"gaps", func(context.Context) []health.Finding {
		delay("hook")
		return w.own
	}}
	w.Attach(Parts{Name: "n1", Hooks: []Hook{hook}, Map: placement.Initial, Calls: leader(func(ctx context.Context) ([]byte, error) {
		if w.slow == "leader" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		body, _ := json.Marshal(share{Hooks: w.theirs})
		return body, w.refusal
	})})
	return w
}

// report returns the parts by name, and the whole report's state under the empty one.
func (w *world) report(name string, mayName ...string) map[string]health.Part {
	var request fasthttp.RequestCtx
	request.Request.SetRequestURI("/?timeout=2s" + w.query)
	began := time.Now()
	data, refused := w.Serve(&request, name, mayName)
	if refused != nil || time.Since(began) > 2*time.Second {
		w.t.Fatalf("after %v: %v", time.Since(began), refused)
	}
	time.Sleep(time.Hour) // The slow part ends.
	parts := map[string]health.Part{"": {State: data.(health.Report).State}}
	for _, p := range data.(health.Report).Parts {
		parts[p.Name] = p
	}
	return parts
}

func TestWhatIsSilentIsUnknown(t *testing.T) {
	for slow, part := range map[string]string{"hook": "data", "leader": "data", "/rules": "alerts", "/ha": "ha"} {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t)
			if r := w.report(tenant.Default); r[""].State != health.OK || r["data"].Findings[0].Text != "Whole." {
				t.Fatalf("at first: %+v", r)
			}
			w.slow = slow
			for _, name := range []string{tenant.Default, "a"} {
				r := w.report(name)
				if p := r[part]; p.State != health.Unknown || p.Findings[0].Advice == "" || r["server"].State != health.OK {
					t.Errorf("without %s, %s gets %+v", slow, name, r)
				}
			}
		})
	}
}

func TestASlowGroupLeavesNothingUnknownAfterAStart(t *testing.T) {
	for seconds, want := range map[int]health.Severity{60: health.Unknown, 3600: health.OK} {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.rules = fmt.Sprintf(`{"data":{"groups":[{"interval":%d,"rules":[{"type":"alerting","health":"unknown"}]}]}}`, seconds)
			if got := w.report(tenant.Default)["alerts"]; got.State != want {
				t.Errorf("with an interval of %d s: %+v", seconds, got)
			}
		})
	}
}

func TestAGroupThatIsFarBehindIsAWarning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.rules = `{"data":{"groups":[{"name":"near","lag":130},{"name":"far","lag":900,"waiting":"shard 1 is away"}]}}`
		part := w.report(tenant.Default)["alerts"]
		text, _ := json.Marshal(part)
		if part.State != health.Warning || !strings.Contains(string(text), `[{"text":"group far lags by 15 min: shard 1 is away"}]`) {
			t.Errorf("got %s", text)
		}
	})
}

func TestACrowdedShardNamesOnlyTenantsThatTheCallerMayName(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cluster = `{"data":{"complete":true,"groups":[{}],"sharding":{"layouts":{"tenants":{"shop":{"whole":true}}},
			"shards":[{"number":1,"series":900,"crowded":{"seriesMean":450,"largest":[{"name":"shop","series":600}]}}]}}}`
		if got := fmt.Sprint(w.report(tenant.Default)["cluster"]); !strings.Contains(got, "shop has 600 series there, and is whole") {
			t.Error(got)
		}
		got := fmt.Sprint(w.report(tenant.Default, tenant.Default)["cluster"])
		if !strings.Contains(got, "shard-crowded") || strings.Contains(got, "shop") {
			t.Error(got)
		}
	})
}

func TestFindingsMergeAndStayWithTheirTenants(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, name := range []string{"", "a", "b"} {
			f := health.Finding{Part: "data", Severity: health.Warning, Tenant: name, Text: "of " + name, Nodes: []string{"n2"}}
			w.own = append(w.own, f)
			w.theirs = append(w.theirs, f)
		}
		for want, r := range map[string]map[string]health.Part{
			"of [n1 n2]of a[n1 n2]of b[n1 n2]": w.report(tenant.Default),
			"of [n1 n2]of b[n1 n2]":            w.report(tenant.Default, tenant.Default, "b"),
			"of a[]":                           w.report("a"),
			"":                                 w.report("c"),
		} {
			got := ""
			for _, f := range r["data"].Findings {
				got += fmt.Sprint(f.Text, f.Nodes)
			}
			if _, disk := r["disk"]; got != want || disk != strings.Contains(want, "n1") {
				t.Errorf("got %q, want %q; disk: %v", got, want, disk)
			}
		}
		w.own = []health.Finding{{Part: "data", Kind: "gap-lost", Severity: health.Warning}}
		if r := w.report("c"); r["data"].State != health.Warning {
			t.Errorf("a tenant lacks a gap of all tenants: %+v", r)
		}
	})
}

func TestEachKindLeadsToItsSteps(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	page := read("../../docs/reference/FINDINGS.md")
	for kind := range advice {
		if !strings.Contains(page, "`"+kind+"`") {
			t.Errorf("the manual lacks %s", kind)
		}
	}
	files, _ := filepath.Glob("*.go")
	for _, file := range files {
		for _, m := range regexp.MustCompile(`(?:say\([\w.]+, |fault\{|kind :?= (?:[\w.]+, )?)"([a-z-]+)"`).FindAllStringSubmatch(read(file), -1) {
			if advice[m[1]] == "" && m[1] != "summary" {
				t.Errorf("%s has no advice", m[1])
			}
		}
	}
}

func TestFailingBackgroundWorkIsAFinding(t *testing.T) {
	for name, want := range map[string]health.Severity{
		"varve_kv_background_failing": health.Problem, "varve_tsdb_flush_failing": health.Problem,
		"varve_tsdb_failed_seals": health.Warning, "varve_document_damaged_rows_total": health.Warning,
		"varve_retention_clock_ahead_seconds": health.Warning, "varve_retention_grace_partitions": health.Warning,
	} {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t)
			gauge := prometheus.NewGauge(prometheus.GaugeOpts{Name: name})
			w.o.Metrics.(*prometheus.Registry).MustRegister(gauge)
			for value, want := range []health.Severity{health.OK, want} {
				gauge.Set(float64(value))
				if got := w.report(tenant.Default)["disk"]; got.State != want {
					t.Errorf("%s is %d: %+v", name, value, got)
				}
			}
		})
	}
}

func TestASpareListsItsStoresAndWhatItLacks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.Service = New(w.o)
		w.o.Ready = make(chan struct{})
		w.cluster = `{"data":{"spare":true,"node":"n3","waiting":"a response","setAside":[{"node":"n2"},{"node":"n3"}]}}`
		r := w.report(tenant.Default)
		if len(r) != 3 || r["cluster"].State != health.Problem || r["disk"].Findings[0].Text != "n3 has 1 store set aside." {
			t.Errorf("%+v", r)
		}
	})
}

func TestTheJobsOfAReadOnlyNodeAreNoFinding(t *testing.T) {
	for readOnly, want := range map[bool]health.Severity{false: health.Warning, true: health.OK} {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.o.ReadOnly = readOnly
			for range 2 {
				_ = health.RunJob(w.ForJobs(t.Context()), "expiry", health.Brief, func(context.Context) error { return os.ErrPermission })
				time.Sleep(time.Minute)
			}
			if got := w.report(tenant.Default)["server"]; got.State != want {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestCulpritsComeAtOnceAndOnlyToTheirTenant(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.query = "&only=series"
		w.theirs = []health.Finding{
			{Part: "series", Severity: health.Warning, Tenant: "blue", Rule: "a"},
			{Part: "series", Severity: health.Warning, Tenant: "green", Rule: "b"},
			{Part: "series", Severity: health.Warning, Rule: "c"},
			{Part: "data", Severity: health.Problem},
		}
		for _, w.slow = range []string{"hook", "/rules"} {
			for name, want := range map[string]string{"blue": "a", "red": "", tenant.Default: "bc"} {
				began, got := time.Now(), ""
				parts := w.report(name, "green")
				for _, f := range parts["series"].Findings {
					got += f.Rule
				}
				if took := time.Since(began) - time.Hour; got != want || took > 0 || parts[""].State == health.Problem {
					t.Errorf("%s sees %v after %v, want the rules %q", name, parts, took, want)
				}
			}
		}
		w.slow = "leader"
		if got := w.report("red")["series"]; got.State != health.Unknown {
			t.Errorf("without the leader: %v", got)
		}
	})
}
