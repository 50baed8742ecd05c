package transfer

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/replay"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/server/local/backend"
)

// ruledHour is the time in which rules run. The input begins with it.
var ruledHour = Filter{Start: midnight.Add(-2 * time.Hour), End: midnight.Add(-time.Hour)}

// ruledNode is a node with random input, and with rule groups whose rounds the test starts.
type ruledNode struct {
	*node
	files    []string
	settings rules.Settings
	groups   []*rules.Group
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func rulesFile(t *testing.T, text string) []string {
	path := filepath.Join(t.TempDir(), "rules.yml")
	noError(t, os.WriteFile(path, []byte(text), 0o600))
	return []string{path}
}

func newRuledNode(t *testing.T, seed uint64, text string) *ruledNode {
	random := rand.New(rand.NewPCG(seed, 1))
	n := &ruledNode{node: newNode(t), files: rulesFile(t, text), settings: rules.Settings{
		Interval: oneOf(random, 20*time.Second, 45*time.Second), QueryOffset: oneOf(random, 0, 7*time.Second),
		ExternalLabels: map[string]string{"site": "north"},
	}}
	file := definition.Parser{}.File(fmt.Sprint(seed), []byte(text)) // The path sets the phases.
	noError(t, definition.Errors([]definition.File{file}))
	for _, g := range file.Groups {
		n.groups = append(n.groups, rules.NewGroup(g, backend.NewRules(n.db, time.Minute), n.settings))
	}
	var batch series.Batch
	for host, name := range []string{"load", "load", "load", "load", "latency"} {
		batch.AddSeries(labels.FromStrings("__name__", name, "host", fmt.Sprint(host), "zone", fmt.Sprint(host%2)))
		level := 5.0
		for at := ruledHour.Start.UnixMilli(); at < ruledHour.End.UnixMilli(); at += 10_000 + random.Int64N(10_000) {
			if random.IntN(6) == 0 {
				level = float64(random.IntN(10))
			}
			switch {
			case name == "latency":
				h := &histogram.FloatHistogram{CounterResetHint: histogram.GaugeType, Count: level, ZeroCount: level, ZeroThreshold: 1}
				batch.AddHistogram(series.Histogram{Timestamp: at, Float: h})
			case level == 0:
				batch.AddSample(at, 0, math.Float64frombits(value.StaleNaN))
			default:
				batch.AddSample(at, 0, level)
			}
		}
	}
	_, err := n.db.Append(t.Context(), series.DefaultTenant, &batch)
	noError(t, err)
	return n
}

// run evaluates the rounds between two minutes of the hour, a group at a time, and later by a shift.
func (n *ruledNode) run(t *testing.T, from, to int64, shift time.Duration) {
	start := ruledHour.Start.UnixMilli()
	for _, g := range n.groups {
		s := g.Status()
		rounds := status.Rounds{Every: status.Milliseconds(s.Interval), Phase: status.Milliseconds(s.Phase)}
		for at := rounds.From(start + from*60_000); at <= start+to*60_000; at += rounds.Every {
			g.Evaluate(t.Context(), time.UnixMilli(at+status.Milliseconds(s.QueryOffset)).Add(shift))
		}
	}
}

// reader serves the node's queries, rules and replays.
func (n *ruledNode) reader(t *testing.T, limits query.Options) *Target {
	routes := api.New(api.Deps{
		Engine: query.New(limits), Queryable: local.New(n.db, series.DefaultTenant), Now: func() time.Time { return midnight },
		Rules: func(series.TenantID) (report status.Report, _ error) {
			for _, g := range n.groups {
				report.Groups = append(report.Groups, g.Status())
			}
			return report, nil
		},
	}, api.Options{Replayer: replay.Replayer{Settings: func() rules.Settings { return n.settings }, Memory: limits.Memory.Use("queries")}}).Routes()
	s := &fasthttp.Server{Handler: func(rc *fasthttp.RequestCtx) {
		for _, r := range routes {
			if r.Path == string(rc.Path()) {
				r.Handle(rc)
			}
		}
	}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	served := make(chan error, 1)
	go func() { served <- s.Serve(listener) }()
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		_ = s.Shutdown()
		noError(t, <-served)
	})
	return &Target{URL: "http://" + listener.Addr().String(), HTTP: http.DefaultClient}
}

func (n *ruledNode) backfill(t *testing.T, interval time.Duration) *backfill {
	from, err := OpenRules(n.files, n.reader(t, query.Options{}), ruledHour, interval)
	noError(t, err)
	mustImport(t, from, n.target(), Options{})
	return from.(*backfill)
}

// randomRules returns two groups. Their recordings, and their alerts if wanted, read the input or earlier recordings.
func randomRules(seed uint64, alerts bool) string {
	random := rand.New(rand.NewPCG(seed, 2))
	metrics := []string{"load"}
	expression := func() string {
		return strings.ReplaceAll(oneOf(random, "M", "M > 3", "max by (zone) (M)", "min_over_time(M[2m])", "M offset 90s",
			"count_over_time(M[3m])", "M and on (zone) load > 5", "max_over_time(M[3m:1m])", "histogram_count(native0)",
		), "M", oneOf(random, metrics...))
	}
	text := "groups:\n"
	for g := range 2 {
		text += fmt.Sprintf("- {name: g%d, %s rules: [{record: native%[1]d, expr: latency},\n", g,
			oneOf(random, "", "interval: 1m,", "interval: 25s, query_offset: 1m,"))
		for i := range 4 {
			name := fmt.Sprintf("r%d%d", g, i)
			text += fmt.Sprintf("  {record: %s, expr: '%s', labels: {%s}},\n", name, expression(), oneOf(random, "", "team: a"))
			metrics = append(metrics, name)
			if alerts {
				text += fmt.Sprintf("  {alert: A%s, expr: '(%s) > %d', for: %ds, keep_firing_for: %ds, labels: {%s}},\n",
					name, expression(), random.IntN(7), oneOf(random, 0, 50, 120), oneOf(random, 0, 60, 130),
					oneOf(random, "", "severity: page", "at: '{{ $labels.zone }} {{ $externalLabels.site }}'", "high: '{{ gt $value 7.0 }}'"))
			}
		}
		text += "  ]}\n"
	}
	return text
}

//test:unraced
func TestBackfillEqualsTheLiveRecording(t *testing.T) {
	base := seeds.Of(t)
	for i := range uint64(4) {
		text := randomRules(base+i, false)
		live, filled := newRuledNode(t, base+i, text), newRuledNode(t, base+i, text)
		live.run(t, 0, 60, 0)
		if i%2 == 1 {
			filled.run(t, 0, 25, 0)
		}
		for range 2 {
			filled.backfill(t, 0)
			filled.contents(t).want(t, text, live.contents(t))
		}
	}
}

// Prometheus has recorded the middle of the hour at its own phase.
func TestBackfillSkipsRoundsOfAnotherPhase(t *testing.T) {
	n := newRuledNode(t, 1, "groups: [{name: g, interval: 1m, rules: [{record: r, expr: vector(1)}]}]")
	n.run(t, 20, 40, 13*time.Second)
	for _, skipped := range []string{"[20 results ", "[60 results "} {
		said := fmt.Sprint(n.backfill(t, 0).Skipped())
		if got := len(n.contents(t).without("host")); got != 60 || !strings.HasPrefix(said, skipped) {
			t.Errorf("r has %d samples, and the report says %s", got, said)
		}
	}
}

func TestBackfillWarnsOfAnotherInterval(t *testing.T) {
	n := newRuledNode(t, 1, "groups: [{name: g, rules: [{record: r, expr: vector(1)}]}]")
	if said := fmt.Sprint(n.backfill(t, 2*time.Minute).Warnings()); !strings.Contains(said, "ran every 120s, but the server") {
		t.Errorf("the report says %s", said)
	}
}

// The series ends at every second round, so one of the shorter ranges stops just before a stale marker.
func TestBackfillWritesEachStaleMarkerOnce(t *testing.T) {
	n := newRuledNode(t, 1, "groups: [{name: g, interval: 10m, rules: [{record: r, expr: 'vector(time() % 1200) < 600'}]}]")
	reader := n.reader(t, query.Options{})
	written := 0
	for _, minutes := range []time.Duration{20, 30, 60, 60} {
		from, err := OpenRules(n.files, reader, Filter{Start: ruledHour.Start, End: ruledHour.Start.Add(minutes * time.Minute)}, 0)
		noError(t, err)
		written += mustImport(t, from, n.target(), Options{}).Samples
	}
	if stored := len(n.contents(t).without("host")); written != stored || stored < 5 {
		t.Errorf("wrote %d samples, and %d are stored", written, stored)
	}
}
