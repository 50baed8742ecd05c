package server

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/server/config"
)

// builtInViews sends the queries of the web UI's built-in dashboards to a node, for the hour before noon.
type builtInViews struct {
	t    *testing.T
	node *testNode
	// queries are listed by "dashboard: panel: legend". web/ui/test/builtin.test.mjs keeps their file current.
	queries map[string][]string
}

func startWithViews(t *testing.T, separate bool) builtInViews {
	t.Helper()
	node := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		c.OTLP.SeparateAuto = separate
		c.OTLP.NativeDeltas = true
	})
	return builtInViews{t: t, node: node, queries: readViewQueries(t, "builtin.json.gz")}
}

// readViewQueries reads a file in which a test of the web UI keeps the queries of built-in dashboards.
func readViewQueries(t *testing.T, name string) (queries map[string][]string) {
	t.Helper()
	file, err := os.Open("../web/ui/test/" + name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(plain).Decode(&queries)
	}
	if err != nil {
		t.Fatal(err)
	}
	return queries
}

// ask sends each query of a legend as the web UI does. chosen is the value of the dashboard's menu, or "job@environment".
func (v builtInViews) ask(path, legend, chosen string, form url.Values) (answers []answer) {
	v.t.Helper()
	if len(v.queries[legend]) == 0 {
		v.t.Fatalf("there is no %q among %q", legend, slices.Sorted(maps.Keys(v.queries)))
	}
	job, environment, _ := strings.Cut(chosen, "@")
	variables := strings.NewReplacer("$__range", "3600s", "$__window", "300s", "$job", job, "${environment:regex}", environment, "$instance", chosen)
	for _, query := range v.queries[legend] {
		form.Set("query", variables.Replace(query))
		headers := []string{"Content-Type", "application/x-www-form-urlencoded"}
		if strings.Contains(query, "start_timestamp(") {
			headers = append(headers, "X-Prometheus-Use-Start-Timestamps", "true")
		}
		a := v.node.do("POST", "/api/v1/"+path, form.Encode(), headers...)
		if a.code != 200 || strings.Contains(a.body, `"warnings"`) {
			v.t.Fatalf("%s of %s: %d %.2000s", legend, chosen, a.code, a.body)
		}
		answers = append(answers, a)
	}
	return answers
}

func beforeNoon(d time.Duration) []string {
	return []string{strconv.FormatInt(noon.Add(-d).Unix(), 10)}
}

// points returns the values of each series by one of its labels. A row of an environment is named "job@environment".
func (v builtInViews) points(label string, answers []answer) map[string][]float64 {
	v.t.Helper()
	all := map[string][]float64{}
	for _, a := range answers {
		var data struct {
			Result []struct {
				Metric map[string]string
				Value  []any
				Values [][]any
			}
		}
		a.data(v.t, &data)
		for _, s := range data.Result {
			if s.Value != nil {
				s.Values = [][]any{s.Value}
			}
			for _, point := range s.Values {
				value, err := strconv.ParseFloat(fmt.Sprint(point[1]), 64)
				if err != nil || math.IsNaN(value) {
					v.t.Fatalf("%v has the value %v", s.Metric, point[1])
				}
				row := strings.TrimSuffix(s.Metric[label]+"@"+s.Metric["environment"], "@")
				all[row] = append(all[row], value)
			}
		}
	}
	return all
}

// column returns the cells of a table by the label of their rows.
func (v builtInViews) column(legend, chosen, label string) map[string]float64 {
	v.t.Helper()
	cells := map[string]float64{}
	for row, values := range v.points(label, v.ask("query", legend, chosen, url.Values{"time": beforeNoon(0)})) {
		if len(values) > 1 {
			v.t.Errorf("%s of %s has %d values for %q", legend, chosen, len(values), row)
		}
		cells[row] = values[0]
	}
	return cells
}

// graph returns the lines by their job.
func (v builtInViews) graph(legend, chosen string) map[string][]float64 {
	v.t.Helper()
	return v.points("job", v.ask("query_range", legend, chosen, url.Values{"start": beforeNoon(time.Hour), "end": beforeNoon(0), "step": {"30"}}))
}

// tally has the requests and errors of each row.
type tally map[string][2]float64

func (t tally) add(row string, c recorded.Count) {
	t[row] = [2]float64{t[row][0] + float64(c.Requests), t[row][1] + float64(c.Errors)}
}

// wantTable checks the counts of a table, and that its other columns have the same rows.
func (v builtInViews) wantTable(table, chosen, label string, want tally) {
	v.t.Helper()
	got := tally{}
	errors, shares := v.column(table+": Errors", chosen, label), v.column(table+": Error rate", chosen, label)
	durations := v.column(table+": p95", chosen, label)
	for row, requests := range v.column(table+": Requests", chosen, label) {
		got[row] = [2]float64{requests, errors[row]}
		if share, ok := shares[row]; !ok || share != errors[row]/requests || durations[row] <= 0 || durations[row] > 10 {
			v.t.Errorf("%s of %s: %q has %v, the error rate %v and a p95 of %v s", table, chosen, row, got[row], share, durations[row])
		}
	}
	if !maps.Equal(got, want) {
		v.t.Errorf("%s of %s: got %v, want %v", table, chosen, got, want)
	}
}

const (
	servicesTable = "applications: Services in the last 5 minutes of the range, worst first"
	keyFigures    = "application: Key figures of this range"
)

func TestApplicationsShowsTheCountsOfRealSenders(t *testing.T) {
	for _, separate := range []bool{false, true} {
		v := startWithViews(t, separate)
		recorded.Send(t, v.node.url(""), recorded.Load(t, noon, recorded.Services, recorded.Spans))
		services, routes, operations := tally{}, map[string]tally{}, tally{}
		for _, c := range recorded.Counts(recorded.Rounds) {
			switch c.Kind {
			case recorded.HTTPServer, recorded.RPCServer, recorded.ServerSpans:
				services.add(c.Service, c)
				if routes[c.Service] == nil {
					routes[c.Service] = tally{}
				}
				routes[c.Service].add(strings.TrimSpace(c.Method+" "+c.Name), c)
			case recorded.HTTPClient:
				v.wantCalls(c)
			case recorded.Database:
				operations.add("postgresql "+c.Name+" orders", c)
			}
		}
		if states := v.column(servicesTable+": State", "", "job"); len(states) != len(services) {
			t.Errorf("the list has the rows %v, want those of %v", states, services)
		}
		v.wantTable("application: Database calls", "checkout", "operation", operations)
		for service, want := range routes {
			v.wantTable("application: Routes", service, "route", want)
			v.wantTable(keyFigures, service, "job", tally{service: services[service]})
		}
		for _, legend := range []string{"Requests per second: requests", "Error rate: errors"} {
			for service := range services {
				lines := v.graph("application: "+legend, service)
				if len(lines[service]) == 0 || slices.Max(lines[service]) <= 0 {
					t.Errorf("%s of %s: %v", legend, service, lines[service])
				}
			}
		}
		for service, protocol := range map[string]string{"checkout": "HTTP", "inventory": "RPC"} {
			found := v.ask("query_exemplars", "application: Duration, p99 and exemplars: p99 ("+protocol+")", service, url.Values{})
			if !slices.ContainsFunc(found, func(a answer) bool { return strings.Contains(a.body, `"trace_id"`) }) {
				t.Errorf("the durations of %s have no exemplars", service)
			}
		}
	}
}

// wantCalls checks one row of the outgoing HTTP calls. The SDK of Node.js also counts its own exports.
func (v builtInViews) wantCalls(c recorded.Count) {
	v.t.Helper()
	const table = "application: Outgoing HTTP calls"
	got, want := tally{}, tally{}
	errors := v.column(table+": Errors", c.Service, "server")
	for server, requests := range v.column(table+": Requests", c.Service, "server") {
		if strings.HasPrefix(server, c.Name+":") {
			got[c.Name] = [2]float64{requests, errors[server]}
		}
	}
	want.add(c.Name, c)
	if !maps.Equal(got, want) {
		v.t.Errorf("the calls of %s: got %v, want %v", c.Service, got, want)
	}
}

func TestRealCollectorsAppearBesideANodeExporter(t *testing.T) {
	v := startWithViews(t, true)
	recorded.Send(t, v.node.url(""), recorded.Load(t, noon, recorded.Hosts))
	exporter := `node_load1{job="node",instance="old:9100"} 1` + "\n"
	v.node.do("POST", "/api/v1/import/prometheus", exporter).want(t, "the node exporter", 204, "")
	collectors := []string{"db-1", "web-1", "web-2"}
	const table = "hosts: Hosts at the end of the range, worst first: "
	states := v.column(table+"State", "node", "instance")
	if want := map[string]float64{"db-1": 1, "web-1": 1, "web-2": 1, "old:9100": 1}; !maps.Equal(states, want) {
		t.Errorf("the states are %v", states)
	}
	for name, most := range map[string]float64{"Fullest disk": 1, "Memory": 1, "CPU": 1, "Received": 1e10, "Sent": 1e10} {
		cells := v.column(table+name, "node", "instance")
		values := slices.Collect(maps.Values(cells))
		if !slices.Equal(slices.Sorted(maps.Keys(cells)), collectors) || slices.Min(values) < 0 || slices.Max(values) > most {
			t.Errorf("%s: %v", name, cells)
		}
	}
	silent := `builtin:host_silent{agent="web-1",host_name="web-1",instance="web-1"} 1` + "\n"
	v.node.do("POST", "/api/v1/import/prometheus", silent).want(t, "the recording", 204, "")
	for host, want := range map[string]float64{"web-1": 0, "web-2": 1} {
		listed, ok := v.column(table+"State", "node", "instance")[host]
		if own := v.column("host: Key figures: State", host, "host_name"); !ok || listed != want || !maps.Equal(own, map[string]float64{host: want}) {
			t.Errorf("beside a silent host, %s has the states %v and %v", host, listed, own)
		}
	}
	for legend := range v.queries {
		// The recorded machine has no swap.
		if strings.HasPrefix(legend, "host: ") && !strings.HasSuffix(legend, "swap used") {
			hosts := v.points("host_name", v.ask("query", legend, "web-2", url.Values{"time": beforeNoon(0)}))
			if len(hosts) != 1 || hosts["web-2"] == nil {
				t.Errorf("%s: %v", legend, hosts)
			}
		}
	}
}
