package rules

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// fleetTick is the step of a fleet's clock.
const fleetTick = 15 * time.Second

// exporter is a target with its agent. It sends what Varve, Prometheus and vmagent send: stale markers after a failed
// scrape and after a reload, and nothing at a stop.
type exporter struct {
	labels labels.Labels
	every  time.Duration
	page   map[string]float64
	change func(scrape int) // runs before each scrape; may be nil

	failing, stopped, restarted bool
	unscraped                   bool          // It has no up.
	lag                         time.Duration // of each sample
	pace                        int           // the most scrapes that arrive in a tick; 0: all

	scrapes int
	last    time.Time
	queue   []queuedScrape
}

type queuedScrape struct {
	at, due time.Time
	values  map[string]float64
}

func (e *exporter) markers() map[string]float64 {
	values := map[string]float64{}
	for _, name := range append(slices.Collect(maps.Keys(e.page)), "up") {
		values[name] = math.Float64frombits(value.StaleNaN)
	}
	return values
}

func (e *exporter) scrape(now time.Time) {
	if e.change != nil {
		e.change(e.scrapes)
	}
	values := maps.Clone(e.page)
	values["up"] = 1
	if e.failing {
		values = e.markers()
		values["up"] = 0
	}
	values["scrape_samples_post_metric_relabeling"], values["scrape_series_added"] = values["up"], 0
	if e.restarted {
		values["scrape_series_added"] = values["up"]
	}
	if e.unscraped {
		values = maps.Clone(e.page)
	}
	e.queue = append(e.queue, queuedScrape{now, now.Add(e.lag), values})
	e.last, e.restarted = now, false
	e.scrapes++
}

// removeByReload sends the markers as late as Prometheus does.
func (e *exporter) removeByReload() {
	e.stopped = true
	e.queue = append(e.queue, queuedScrape{e.last.Add(e.every), e.last.Add(e.every * 21 / 10), e.markers()})
}

func stopAll(all ...*exporter) {
	for _, e := range all {
		e.stopped = true
	}
}

func startAll(all ...*exporter) {
	for _, e := range all {
		e.stopped, e.restarted = false, true
	}
}

// fleet is a node with the built-in alerts and its targets, on a fake clock.
type fleet struct {
	*node
	exporters []*exporter
	down      bool
	firing    map[string]bool
	events    []string // since the last call of hear
}

func simulateFleet(t *testing.T, test func(f *fleet)) {
	bubble.Test(t, func(t *testing.T) {
		f := &fleet{node: newNode(t), firing: map[string]bool{}}
		f.files = []string{definition.HostAlerts, definition.ServiceAlerts}
		f.start()
		must(t, f.broken)
		test(f)
		for _, g := range f.groups() {
			for _, r := range g.Rules {
				if r.LastError != "" {
					t.Errorf("%s: %s", r.Name, r.LastError)
				}
			}
		}
	})
}

// add starts a target. agent is its external label, and may be empty.
func (f *fleet) add(agent, job, instance string, page map[string]float64) *exporter {
	own := labels.FromStrings("agent", agent, "job", job, "instance", instance).WithoutEmpty()
	e := &exporter{labels: own, every: fleetTick, page: page, restarted: true}
	f.exporters = append(f.exporters, e)
	return e
}

func (f *fleet) host(agent, instance string) *exporter {
	return f.add(agent, "linux", instance, map[string]float64{"node_boot_time_seconds": 1})
}

func (f *fleet) redis(agent string, up float64) *exporter {
	return f.add(agent, "redis", "cache", map[string]float64{"redis_up": up})
}

func (f *fleet) pass(minutes float64) {
	for range time.Duration(minutes*float64(time.Minute)) / fleetTick {
		for _, e := range f.exporters {
			if !e.stopped && time.Since(e.last) >= e.every {
				e.scrape(time.Now())
			}
		}
		if !f.down {
			f.deliver()
		}
		time.Sleep(fleetTick)
		synctest.Wait()
	}
	for _, a := range f.takeSent() {
		key, firing := a.Labels.String(), a.kind == "firing"
		if f.firing[key] != firing {
			f.firing[key] = firing
			f.events = append(f.events, fmt.Sprintf("%s %s %s/%s", a.kind, a.Name(), a.Labels.Get("agent"), a.Labels.Get("instance")))
		}
	}
}

func (f *fleet) deliver() {
	var batch series.Batch
	for _, e := range f.exporters {
		for sent := 1; len(e.queue) > 0 && !e.queue[0].due.After(time.Now()); sent++ {
			for name, v := range e.queue[0].values {
				metric, err := parser.NewParser(parser.Options{}).ParseMetric(name)
				must(f.t, err)
				all := labels.NewBuilder(metric)
				e.labels.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
				batch.AddSeries(all.Labels())
				batch.AddSample(e.queue[0].at.UnixMilli(), 0, v)
			}
			e.queue = e.queue[1:]
			if sent == e.pace {
				break
			}
		}
	}
	_, err := f.Append(f.t.Context(), series.DefaultTenant, &batch)
	must(f.t, err)
}

// downtime stops the server, while the agents fill their queues.
func (f *fleet) downtime(minutes float64) {
	f.stop()
	f.down = true
	f.pass(minutes)
	f.down = false
	f.start()
}

// hear lets time pass, and checks all that has begun to fire or has resolved, in any order.
func (f *fleet) hear(minutes float64, want ...string) {
	f.t.Helper()
	f.pass(minutes)
	slices.Sort(f.events)
	if want = slices.Sorted(slices.Values(want)); !slices.Equal(f.events, want) {
		f.t.Errorf("heard %q\nwant  %q", f.events, want)
	}
	f.events = nil
}

func (f *fleet) wantSummary(want string) {
	f.t.Helper()
	var all []string
	for _, g := range f.groups() {
		for _, a := range g.Alerts() {
			all = append(all, a.Annotations.Get("summary"))
		}
	}
	if !slices.Contains(all, want) {
		f.t.Errorf("%q is not among %q", want, all)
	}
}
