package reads

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

const day = 24 * time.Hour

var promQL = parser.NewParser(parser.Options{EnableExperimentalFunctions: true})

// samples has one series of each name, whose job is the name's first word.
type samples struct {
	storage.Querier
	usage.Source
	names []string
}

func labelsOf(name string) labels.Labels {
	return labels.FromStrings("__name__", name, "job", strings.Split(name, "_")[0])
}

func (samples) Close() error { return nil }

func (s samples) Usage(_ context.Context, _, _ int64, _ [][]*labels.Matcher, visit usage.Visitor) (_ annotations.Annotations, err error) {
	for _, name := range s.names {
		err = errors.Join(err, visit(labelsOf(name), series.Usage{DiskBytes: 10}))
	}
	return nil, err
}

func (s samples) LabelValues(_ context.Context, _ string, _ *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	return slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return !labels.Selector(ms).Matches(labelsOf(name)) }), nil, nil
}

// world is a leader and a node of another shard, which have recorded for 40 days.
type world struct {
	testing.TB
	now          time.Time
	leader, node *Recorder
	options      Options // of node
	nodes        []Node
	regions      []string
	cut          error
	question     Question
}

func newWorld(t testing.TB, names ...string) *world {
	w := &world{TB: t, now: time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)}
	o := Options{
		Name: "leader", Rows: memkv.New(memkv.Options{}), Group: lead.Alone, Nodes: func() []Node { return w.nodes },
		Regions: func(string) []string { return w.regions }, Tenants: func() []string { return []string{"anonymous"} },
		Keep: func([]byte) error { return nil }, Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
	}
	w.leader = Open(o)
	o.Name, o.Further = "node", true
	o.Keep = func(note []byte) error { w.options.Note = note; return nil }
	o.Leader = func(ctx context.Context, _ placement.Number, r call.Request) ([]byte, error) {
		var m message
		if err := errors.Join(w.cut, json.Unmarshal(r.Body, &m)); err != nil {
			return nil, err
		}
		return nil, w.leader.store(ctx, m)
	}
	w.options = o
	w.start()
	flush := func(ctx context.Context, _ placement.Number, _ call.Request) ([]byte, error) {
		return nil, w.node.flush(ctx)
	}
	w.nodes = []Node{{Name: "leader"}, {Name: "node", Send: flush}}
	from := samples{names: names}
	w.question = Question{
		Tenant: "anonymous", Since: 30 * day, Usage: from, Parse: promQL.ParseExpr, Hold: func(int64) error { return nil },
		Samples: storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return from, nil }),
	}
	w.report()
	w.now = w.now.Add(40 * day)
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) start() {
	w.now = w.now.Add(time.Second)
	w.node = Open(w.options)
}

func (w *world) read(tenants, query string) {
	expr, err := promQL.ParseExpr(query)
	w.must(err)
	Client{To: w.node, Tenants: tenants}.Parsed(expr)
}

func (w *world) report() *Report {
	r, _, err := w.leader.Report(w.Context(), w.question)
	w.must(err)
	r.Advise(false)
	return r
}

func readNames(r *Report) string {
	var names []string
	for _, m := range r.Metrics {
		if !m.Unread {
			names = append(names, m.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestWhatAQueryReads(t *testing.T) {
	for query, want := range map[string]string{
		`max_over_time(rate(a{code="500"}[1m])[1h:])`:     "a",
		`topk(scalar(a), -{"b"})`:                         "a b",
		`avg(a{__ignore_usage__=""}) + b`:                 "b",
		`h_sum`:                                           "h_bucket h_sum",
		`{__name__=~"a|b",code="500"}`:                    "a b",
		`{__name__=~".+",job="b"}`:                        "b b_info",
		`{job="a",__tenant_id__="anonymous"}`:             "a",
		`{job="a",x="` + strings.Repeat("x", 9000) + `"}`: "a",
		`info(a)`:                      "a target_info",
		`info(a, {version=~".+"})`:     "a target_info",
		`info(a, {__name__="b_info"})`: "a b_info",
		`info(a, {__name__!="target_info", version=~".+"})`: "a b_info",
	} {
		w := newWorld(t, "a", "b", "b_info", "h_bucket", "h_sum", "target_info")
		w.read("anonymous", query)
		w.read("other", "b")
		if got := readNames(w.report()); got != want {
			t.Errorf("%.60s reads %q, want %q", query, got, want)
		}
		w.now = w.now.Add(31 * day)
		if got := readNames(w.report()); got != "" {
			t.Errorf("%.60s still reads %q", query, got)
		}
	}
}

func TestTemplatesCountWithoutHavingRun(t *testing.T) {
	for template, want := range map[string]string{
		`A slow query: {{ $labels.query }} {{ "a query" }}`:        "",
		`{{ query "a" | first }} {{ "b" | query }}`:                "a b",
		"{{ with printf `a{x='%s'}` $labels.x | query }}{{ end }}": "a",
		`{{ range query (printf "b{x=%q}" $labels.x) }}{{ end }}`:  "b",
		`{{ printf "x_%s" $labels.x | query }}`:                    "unknown",
		`{{ print $labels.x "_total" | query }}`:                   "unknown",
		`{{ query $labels.x }}`:                                    "unknown",
	} {
		w := newWorld(t, "a", "b")
		alert := status.Rule{Query: "up", Alerting: &status.Alerting{Annotations: labels.FromStrings("text", template)}}
		w.question.Rules.Groups = []status.Group{{Rules: []status.Rule{alert}}}
		if r := w.report(); readNames(r)+strings.Repeat("unknown", len(r.Missed)) != want {
			t.Errorf("%s reads %q and misses %q, want %q", template, readNames(r), r.Missed, want)
		}
	}
}

func TestACancelledReportParsesNoFurtherDashboards(t *testing.T) {
	w := newWorld(t, "a")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	parsed := 0
	w.question.Views = func(_ context.Context, read func(string) bool) error {
		for _, query := range []string{"a", "b", "c"} {
			read(query)
		}
		return nil
	}
	w.question.Parse = func(text string) (parser.Expr, error) {
		parsed++
		cancel()
		return promQL.ParseExpr(text)
	}
	if _, _, err := w.leader.Report(ctx, w.question); !errors.Is(err, context.Canceled) || parsed != 1 {
		t.Errorf("%v after %d queries", err, parsed)
	}
}

func TestMissedReadsForbidThePolicy(t *testing.T) {
	for _, c := range []struct {
		want  string
		event func(*world)
	}{
		{"", func(w *world) { w.node.Close(); w.start() }},
		{"", func(w *world) { w.cut = kv.ErrUnconfirmed; w.report(); w.cut = nil }},
		{"", func(w *world) { w.report(); w.join() }},
		{lapseCrash, func(w *world) { w.start() }},
		{lapseCrash, func(w *world) { w.start(); w.node.Close(); w.start() }},
		{lapseChain, func(w *world) { w.options.Note = nil; w.start() }},
		{lapseStopped, func(w *world) { w.node.Close(); w.now = w.now.Add(2 * day); w.start() }},
		{lapseOff, func(w *world) { w.options.Off = true; w.start(); w.node.Close(); w.options.Off = false; w.start() }},
		{lapseRemoved, func(w *world) { w.nodes = w.nodes[:1] }},
		{lapseShared, func(w *world) { w.regions = []string{"us"}; w.must(w.leader.tend(w.Context())); w.regions = nil }},
		{lapseRestore, func(w *world) { w.leader.o.Origin++ }},
		{lapseMemory, func(w *world) { w.node.pendingBytes += setBytesMax; w.read("anonymous", "b") }},
		{lapseOverflow, func(w *world) {
			for i := range selectorsMax + 1 {
				w.read("anonymous", fmt.Sprintf(`{id="%d"}`, i))
			}
		}},
		{"node records no reads", func(w *world) { w.options.Off = true; w.start() }},
		{"node does not respond", func(w *world) { w.cut = call.ErrBroken }},
		{"recording began", func(w *world) { w.question.Since = 41 * day }},
		{"no client but rules", func(w *world) { w.now = w.now.Add(31 * day); w.read("anonymous", "up") }},
		{"x.yml do not load", func(w *world) { w.question.Rules.SourceErrors = []status.SourceError{{File: "x.yml"}} }},
	} {
		w := newWorld(t, "a", "b")
		w.read("anonymous", "a")
		c.event(w)
		r := w.report()
		if !strings.Contains(fmt.Sprint(r.Obstacles, r.Missed), c.want) || (r.Policy != "") != (c.want == "") || c.want == "" && readNames(r) != "a" {
			t.Errorf("want %q, got %+v", c.want, r)
		}
		if r.Advise(true); strings.Contains(r.Policy, c.want) != (len(r.Obstacles) == 0) {
			t.Errorf("after accepting %q: %+v", c.want, r)
		}
		w.now = w.now.Add(32 * day)
		if r := w.report(); len(r.Missed) > 0 {
			t.Errorf("a month later: %q", r.Missed)
		}
	}
}

// join adds a node.
func (w *world) join() {
	w.nodes = append(w.nodes, Node{Name: "new", Send: w.nodes[1].Send})
	w.must(w.leader.tend(w.Context()))
	w.options.Name, w.options.Note = "new", nil
	w.start()
}

func TestBroadSelectorsCanBeIgnored(t *testing.T) {
	var names []string
	for i := range 30 {
		names = append(names, fmt.Sprint("node_", i))
	}
	w := newWorld(t, names...)
	w.read("anonymous", `node_1 + {job="node"}`)
	w.read("", `{job=~"node|secret"}`)
	r := w.report()
	if len(r.Broad) != 2 || r.Broad[1] != (Broad{`{job="node"}`, 29}) || r.UnreadBytes != 0 || strings.Contains(fmt.Sprint(r), "secret") {
		t.Fatalf("%+v", r)
	}
	w.question.Ignore = []string{r.Broad[0].Selector, `{ job='node' }`}
	if r = w.report(); readNames(r) != "node_1" || !strings.Contains(r.Policy, `ignored the reads of {job="node"}`) {
		t.Errorf("%+v", r)
	}
}

//test:unraced
func TestSweepBoundsTheRows(t *testing.T) {
	w := newWorld(t, "a")
	var b kv.Batch
	for i := range tenantRowsMax + 1 {
		key{"anonymous", kindName, Other, fmt.Sprintf("%06d", i)}.set(&b, dayOf(w.now.Unix()))
	}
	key{"gone", kindName, Other, "a"}.set(&b, w.now.Add(-KeptFor-day).Unix())
	w.must(w.leader.o.Rows.Apply(&b, kv.NoSync))
	r := w.report()
	kept, err := w.leader.list(key{Tenant: "anonymous", Kind: kindName}.bytes())
	w.must(err)
	gone, err := w.leader.list(tenantPrefix("gone"))
	if err != nil || len(kept) != tenantRowsMax || len(gone) > 0 || !strings.Contains(fmt.Sprint(r.Missed), lapseRows) {
		t.Errorf("%d rows, %v, %q, %v", len(kept), gone, r.Missed, err)
	}
}

func TestPendingEntriesBecomeAWarning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		deliver, mended := w.options.Leader, time.Now().Add(70*time.Minute)
		w.options.Now = time.Now
		w.options.Leader = func(ctx context.Context, n placement.Number, r call.Request) ([]byte, error) {
			if time.Now().Before(mended) {
				return nil, call.ErrBroken
			}
			return deliver(ctx, n, r)
		}
		w.start()
		w.read("anonymous", "a")
		go func() { _ = w.node.Run(t.Context()) }()
		for i, want := range []int{0, 1, 0} {
			time.Sleep(32 * time.Minute)
			if got := w.node.Findings(t.Context()); len(got) != want {
				t.Errorf("step %d: %v", i, got)
			}
		}
	})
}

// FuzzNames takes any text as a row, a template and an unread metric.
func FuzzNames(f *testing.F) {
	for _, name := range []string{"a", "a.b", `"\|'${x}`, " é\n# ", "t\x00m\x01a", `{{ query "b" }}`} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if e, err := decode([]byte(name), make([]byte, 8)); err == nil && string(e.bytes()) != string(prefix)+name {
			t.Errorf("the row comes back as %q", e.bytes())
		}
		s := survey{Question: Question{Parse: promQL.ParseExpr}, families: map[string]entry{}, selectors: map[key]entry{}}
		s.readTemplate(name)
		name = "x" + strings.ToValidUTF8(name, "")
		w := newWorld(t, name, "up", "varve_x")
		w.read("anonymous", "other")
		var file struct {
			Retention struct{ Policies []struct{ Match string } }
		}
		w.must(yaml.Unmarshal([]byte(w.report().Policy), &file))
		ms, err := promQL.ParseMetricSelector(file.Retention.Policies[0].Match)
		w.must(err)
		for _, other := range []string{name, name + "x", "xa_b", "", "up", "varve_x"} {
			if labels.Selector(ms).Matches(labelsOf(other)) != (other == name) {
				t.Errorf("%v is wrong about %q", ms, other)
			}
		}
	})
}

func BenchmarkRecordAQuery(b *testing.B) {
	for name, query := range map[string]string{
		"tiny": "up", "pattern": `{__name__=~"node_.*",job="node"}`,
		"panel": `1 - sum by (x) (rate(a{job="a"}[5m]) + rate(b{job="a"}[5m])) / sum by (x) (rate(c[5m])) * on (x) d`,
	} {
		b.Run(name, func(b *testing.B) {
			w := newWorld(b)
			w.node.o.Now = time.Now
			expr, err := promQL.ParseExpr(query)
			w.must(err)
			b.ReportAllocs()
			for b.Loop() {
				Client{To: w.node, Tenants: "anonymous"}.Parsed(expr)
			}
		})
	}
}
