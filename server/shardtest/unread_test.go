package shardtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/query/reads"
	"github.com/varve-db/varve/server"
)

func (f *fleet) usage(i int, since string, headers ...string) reads.Report {
	f.t.Helper()
	var reply struct{ Data reads.Report }
	f.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, "/api/v1/status/usage?since="+since, "", headers...).body), &reply))
	return reply.Data
}

func advised(r reads.Report) string {
	return strings.Join(regexp.MustCompile(`\|[\w:]+`).FindAllString(r.Policy, -1), "")
}

// writeOld gives each series samples of four days ago and of yesterday. It returns the former time.
func (f *fleet) writeOld(i int, all []string, headers ...string) time.Time {
	old := time.Now().Add(-90 * time.Hour)
	var lines strings.Builder
	for _, one := range all {
		for n, at := range []time.Time{old.Add(-30 * time.Second), old, old.Add(72 * time.Hour)} {
			fmt.Fprintln(&lines, one, n+1, at.UnixMilli())
		}
	}
	f.write(i, lines.String(), headers...)
	return old
}

func TestEachWayOfReadingKeepsAMetric(t *testing.T) {
	// The day ends ten minutes after the start.
	l := layout{ahead: map[int]time.Duration{1: -10 * time.Minute}, options: func(o *server.Options) { o.CacheCostMin = -1 }}
	withFleet(t, l, func(f *fleet) {
		team := []string{"X-Scope-OrgID", "team"}
		get := func(path string, headers ...string) response {
			return f.demand(1, http.MethodGet, path, "", headers...)
		}
		get(instant("early", time.Now()))
		old := f.writeOld(1, strings.Fields(`cached pattern_a labelled{x="y"} series names values exported federated exemplar explained failed `+
			`read0 read1 across everywhere ruled former templated viewed target_info up early searched unread`))
		f.writeOld(1, strings.Fields("across everywhere secret"), team...)
		f.write(1, fmt.Sprintln("young 1", time.Now().Add(-time.Hour).UnixMilli()))
		cached := ranged("sum(cached)", old.Truncate(time.Hour), old.Add(time.Hour), time.Minute)
		get(cached)
		get(cached)
		r := f.usage(1, "2d")
		f.contains("a young record", r, "recording began", "true built-in }")
		if slices.ContainsFunc(r.Metrics, func(m reads.Metric) bool {
			return m.Name == "early" && m.Unread || (m.Name == "young") != (m.Spared == "new")
		}) {
			t.Errorf("early must be read, and only young must be new: %+v", r)
		}
		time.Sleep(11 * time.Minute)

		hits := func() string {
			return regexp.MustCompile(`(?m)^varve_query_cache.*hit.*`).FindString(get("/metrics").body)
		}
		before := hits()
		if get(cached, "X-Dashboard-Uid", "d"); hits() == before {
			t.Errorf("the cache has not answered: %q", before)
		}
		for _, path := range []string{
			instant(`{__name__=~"pattern.+"} or info({x="y"})`, old), "/api/v1/series?match[]=series", "/api/v1/labels?match[]=names",
			"/api/v1/label/x/values?match[]=values", "/api/v1/export?match[]=exported", "/federate?match[]=federated",
			"/api/v1/query_exemplars?query=exemplar", "/api/v1/query_explain?execute=true&query=explained",
			"/api/v1/query_why?query=searched", "/api/v1/label/__name__/values", "/api/v1/status/cardinality?match[]=unread",
		} {
			get(path)
		}
		f.contains("a failure", f.get(1, instant(`label_replace(failed, "a", "", "b", "(")`, old)), `"error"`)
		for kind := range prompb.ReadRequest_ResponseType(2) {
			q := &prompb.Query{Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: fmt.Sprint("read", int(kind))}}}
			body, err := (&prompb.ReadRequest{Queries: []*prompb.Query{q}, AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{kind}}).Marshal()
			f.must(err)
			f.demand(1, http.MethodPost, "/api/v1/read", string(snappy.Encode(nil, body)))
		}
		get(instant("across", old), "X-Scope-OrgID", "team|anonymous|nobody")
		get(instant("everywhere", old), "X-Scope-OrgID", "*")
		f.demand(1, http.MethodPut, "/api/v1/views/v", `{"panels":[{"queries":["viewed"]}]}`)
		f.demand(1, http.MethodPost, "/config/v1/rules/n", `{name: g, interval: 1s, rules: [{alert: A, expr: 'former{code="500"}'}]}`)
		time.Sleep(5 * time.Second)
		f.demand(1, http.MethodPost, "/config/v1/rules/n",
			`{name: g, interval: 1d, rules: [{alert: A, expr: ruled, annotations: {a: '{{ query "templated" }}'}}]}`)
		f.restart(1)

		r = f.usage(1, "30s")
		if advised(r) != "|early|searched|unread|young" || strings.Contains(fmt.Sprint(r), "secret") {
			t.Errorf("%+v", r)
		}
		if r := f.usage(1, "30s", team...); advised(r) != "|secret" || r.MetricCount != 3 {
			t.Errorf("%+v", r)
		}
		if r := f.usage(1, "30s", "X-Scope-OrgID", "nobody"); r.MetricCount > 0 || strings.Contains(get("/metrics").body, "nobody") {
			t.Errorf("a read has made a tenant: %+v", r)
		}
		f.contains("a long period", f.get(1, "/api/v1/status/usage?since=2y"), "400 ", "400d")
		f.kill(1)
		f.start(1)
		f.awaitReady(1)
		if r := f.usage(1, "30s"); r.Policy != "" || !strings.Contains(fmt.Sprint(r.Missed), "did not stop cleanly") {
			t.Errorf("after a kill: %+v", r)
		}
	})
}

func TestAnotherRegionAndAPendingGapForbidThePolicy(t *testing.T) {
	withEUAndUS(t, layout{}, layout{}, func(w *globe, eu, us *fleet) {
		const accepting = "5s&accept_missed=true"
		eu.writeOld(1, []string{"read", "unread"})
		eu.usage(1, "5s")
		time.Sleep(10 * time.Second)
		eu.get(1, instant("read", time.Now()))
		if r := eu.usage(1, "5s"); r.Policy != "" || len(eu.usage(1, "5s", orgIDHeader, "private").Missed) > 0 {
			eu.t.Errorf("only a shared tenant must be refused: %+v", r)
		}
		eu.contains("the accepted policy", eu.usage(1, accepting).Policy, "|unread", "unknown here: us")
		w.cut(eu, us, true)
		cut := eu.awaitRegionGaps(2*time.Minute, "cut away us")[0]
		if r := eu.usage(1, accepting); r.Policy != "" || !strings.Contains(fmt.Sprint(r.Obstacles), cut.Text) {
			eu.t.Errorf("at a pending gap: %+v", r)
		}
	})
}

// expressionsIn returns those of a rule file or a dashboard, without Grafana's variables.
func expressionsIn(n *yaml.Node) (all []string) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == "expr" {
			all = append(all, grafanaVariable.ReplaceAllString(child.Value, "5m"))
		}
		all = append(all, expressionsIn(child)...)
	}
	return all
}

var grafanaVariable = regexp.MustCompile(`\$\{?[a-z_]+\}?`)

// replayed returns the queries of some files, and a series for each of their selectors.
func (f *fleet) replayed(paths []string) (queries, series []string) {
	found := map[string]bool{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		f.must(err)
		var root yaml.Node
		f.must(yaml.Unmarshal([]byte(strings.ReplaceAll(string(text), "varve_", "app_")), &root)) // A policy spares varve_ anyway.
		queries = append(queries, expressionsIn(&root)...)
	}
	for _, query := range queries {
		expr, err := parser.NewParser(parser.Options{}).ParseExpr(query)
		f.must(err)
		for _, ms := range parser.ExtractSelectors(expr) {
			b := labels.NewBuilder(labels.EmptyLabels())
			for _, m := range ms {
				if m.Matches(m.Value) {
					b.Set(m.Name, m.Value)
				}
			}
			if name := b.Get("__name__"); name != "" {
				found[name+b.Del("__name__").Labels().String()] = true
			}
		}
	}
	return queries, slices.Sorted(maps.Keys(found))
}

// VARVE_REPLAY names other rule files and dashboards, such as those of kube-prometheus.
func TestThePolicyForUnreadMetricsChangesNoAnswer(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}, file: "{}", flags: []string{"--web.enable-lifecycle"}}, func(f *fleet) {
		f.share(false)
		queries, series := f.replayed(strings.Fields(cmp.Or(os.Getenv("VARVE_REPLAY"), "../../web/grafana/dashboards/node.json")))
		want := ""
		for i := range 300 {
			series = append(series, fmt.Sprintf("unread_%03d", i))
			want += "|" + series[len(series)-1]
		}
		old := f.writeOld(4, series)
		names := f.get(4, "/api/v1/label/__name__/values").body
		f.usage(4, "1s")
		time.Sleep(2 * time.Second)
		began := time.Now()
		replay := func() (answers []string) {
			before, _ := platform.ProcessorTime()
			for i, query := range queries {
				answers = append(answers, f.get(1+i%4, instant(query, old)).String())
			}
			after, _ := platform.ProcessorTime()
			t.Logf("%d queries took %v of CPU time", len(queries), after-before)
			return answers
		}
		first := replay()

		// The leader fails to store its entries, and then restarts.
		leader := f.leader(placement.First)
		f.isolate(true, leader)
		time.Sleep(65*time.Second - time.Since(began))
		f.contains("a silent node", f.usage(4, "1s").Obstacles, f.nodes[leader].name+" does not respond")
		f.isolate(false, leader)
		f.restart(leader)
		r := f.usage(4, fmt.Sprint(int(time.Since(began).Seconds()), "s"))
		if advised(r) != want || f.get(4, "/api/v1/label/__name__/values").body != names {
			t.Fatalf("%q %q, advised: %.300s", r.Obstacles, r.Missed, advised(r))
		}

		f.layout.file = r.Policy
		for i := 1; i <= 4; i++ {
			f.demand(i, http.MethodPost, "/-/reload", "")
		}
		f.demand(1, http.MethodPost, "/api/v1/admin/cluster/settings", "")
		f.await("the policy", func() bool {
			return strings.Contains(f.get(4, instant(`{__name__=~"unread.+"}`, old)).body, `"result":[]`)
		})
		for i, answer := range replay() {
			if answer != first[i] {
				t.Errorf("%s:\n got %s\nwant %s", queries[i], answer, first[i])
			}
		}
		f.contains("the answers", first, `"value"`)
	})
}
