package query

import (
	"bytes"
	"compress/gzip"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
)

const (
	dashboardScrapes  = 40
	dashboardInterval = 30 * time.Second
)

// dashboardData writes twenty minutes of samples around midnight to Prometheus's storage, and
// to a world in which a third of them is sealed, a third flushed and a third in memory.
type dashboardData struct {
	t      *testing.T
	world  *world
	store  storage.Storage
	engine *promql.Engine
	random *rand.Rand
}

func newDashboardData(t *testing.T, store storage.Storage) *dashboardData {
	start := time.Date(2030, 1, 1, 23, 56, 0, 0, time.UTC)
	return &dashboardData{
		t: t, store: store, random: rand.New(rand.NewPCG(1, 2)),
		engine: promql.NewEngine(promql.EngineOpts{MaxSamples: 1e7, Timeout: time.Minute}),
		world: &world{
			from: start.UnixMilli(), to: start.Add(dashboardScrapes * dashboardInterval).UnixMilli(),
			width: 24 * time.Hour, batches: []afterBatch{thenSeal, thenReopen, thenNothing},
		},
	}
}

func (d *dashboardData) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *dashboardData) parse(text string) labels.Labels {
	ls, err := parser.NewParser(parser.Options{}).ParseMetric(text)
	d.check(err)
	return ls
}

// generate stores series of a kind. Counters restart once.
func (d *dashboardData) generate(kind string, ls labels.Labels) {
	values := make([]float64, dashboardScrapes)
	count := func() {
		total := 0.0
		for i := range values {
			if i == dashboardScrapes*3/4 {
				total = 0
			}
			total += float64(1+d.random.IntN(900)) / 100
			values[i] += total
		}
	}
	switch name := ls.Get("__name__"); kind {
	case "zero":
	case "one", "gauge":
		for i := range values {
			if values[i] = 1; kind == "gauge" {
				values[i] += float64(d.random.IntN(1 << 30))
			}
		}
	case "counter":
		count()
	case "histogram":
		for _, le := range []string{"0.01", "0.1", "1.0", "+Inf"} {
			count()
			d.storeScraped(withLabel(withLabel(ls, "__name__", name+"_bucket"), "le", le), values)
		}
		d.generate("counter", withLabel(ls, "__name__", name+"_sum"))
		ls = withLabel(ls, "__name__", name+"_count")
	default:
		d.t.Fatalf("unknown command %q", kind)
	}
	d.storeScraped(ls, values)
}

// storeScraped adds jitter and a missed scrape. Half way a pod *-new replaces a pod *-old.
func (d *dashboardData) storeScraped(ls labels.Labels, values []float64) {
	var points []promql.FPoint
	for i, v := range values {
		if i != dashboardScrapes/4 {
			points = append(points, promql.FPoint{T: d.world.from + int64(i)*dashboardInterval.Milliseconds() + int64(i*i%7), F: v})
		}
	}
	switch half := len(points) / 2; {
	case strings.HasSuffix(ls.Get("pod"), "-old"):
		points = points[:half+1]
		points[half].F = math.Float64frombits(value.StaleNaN)
	case strings.HasSuffix(ls.Get("pod"), "-new"):
		points = points[half-2:]
	}
	d.storePoints(ls, points)
}

func (d *dashboardData) storePoints(ls labels.Labels, points []promql.FPoint) {
	w, s := d.world, &worldSeries{labels: ls.WithoutEmpty()}
	appender := d.store.Appender(d.t.Context())
	var ref storage.SeriesRef
	for _, p := range points {
		var err error
		if ref, err = appender.Append(ref, s.labels, p.T, p.F); err != nil {
			d.t.Fatalf("%s: %v", ls, err)
		}
		s.samples = append(s.samples, worldSample{time: p.T, value: p.F, batch: int((p.T - w.from) * int64(len(w.batches)) / (w.to - w.from + 1))})
	}
	d.check(appender.Commit())
	w.series = append(w.series, s)
}

// scrape takes the names and labels of a real exposition, and makes up the values.
func (d *dashboardData) scrape(file string, target labels.Labels) {
	packed, err := os.ReadFile("../testdata/scrapes/" + file)
	d.check(err)
	reader, err := gzip.NewReader(bytes.NewReader(packed))
	d.check(err)
	text, err := io.ReadAll(reader)
	d.check(err)
	kind := ""
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "# TYPE") {
			kind = strings.Replace(strings.Fields(line)[3], "untyped", "counter", 1)
		} else if strings.HasPrefix(line, "node_") {
			ls := d.parse(line[:strings.LastIndexByte(line, ' ')])
			target.Range(func(l labels.Label) { ls = withLabel(ls, l.Name, l.Value) })
			d.generate(kind, ls)
		}
	}
}

// record stores Prometheus's answer to an expression under a name.
func (d *dashboardData) record(name, expr string) {
	r := Request{Query: expr, Start: time.UnixMilli(d.world.from), End: time.UnixMilli(d.world.to), Step: dashboardInterval}
	for _, s := range d.askPrometheus(r).(promql.Matrix) {
		d.storePoints(withLabel(s.Metric, "__name__", name), s.Floats)
	}
}

func (d *dashboardData) askPrometheus(r Request) parser.Value {
	var q promql.Query
	var err error
	if r.Step == 0 {
		q, err = d.engine.NewInstantQuery(d.t.Context(), d.store, nil, r.Query, r.Start)
	} else {
		q, err = d.engine.NewRangeQuery(d.t.Context(), d.store, nil, r.Query, r.Start, r.End, r.Step)
	}
	if err != nil {
		d.t.Fatalf("%s: %v", r.Query, err)
	}
	d.t.Cleanup(q.Close)
	result := q.Exec(d.t.Context())
	if result.Err != nil {
		d.t.Fatalf("%s: %v", r.Query, result.Err)
	}
	return result.Value
}
