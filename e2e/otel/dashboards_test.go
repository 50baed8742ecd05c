//go:build e2e && linux

package otel

import (
	"compress/gzip"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/e2e/processtest"
)

// dashboards sends the queries of the built-in dashboards to a node.
type dashboards struct {
	t        *testing.T
	node     *processtest.Node
	backends []string            // the addresses to which the SDKs export
	queries  map[string][]string // by "dashboard: panel: legend"
}

// checkDashboards wants each host to be up on All hosts, and the known counts in the tables of Applications.
func (f *fleet) checkDashboards(node *processtest.Node, hosts []string, rounds int) {
	t := f.t
	d := dashboards{t: t, node: node, backends: []string{f.addresses["spans"], strings.Split(f.url(""), "/")[2]}}
	// The tests of the web UI keep this file current.
	plain, err := gzip.NewReader(strings.NewReader(readFile(t, "../../web/ui/test/builtin.json.gz")))
	must(t, err)
	must(t, json.NewDecoder(plain).Decode(&d.queries))

	up := map[string]float64{}
	for _, host := range hosts {
		up[host] = 1
	}
	d.wantColumn("hosts: Hosts at the end of the range, worst first: State", "node", "instance", up)

	type table struct{ title, service, label string }
	requests := map[table]map[string]float64{}
	failed := map[table]map[string]float64{}
	for _, count := range recorded.Counts(rounds) {
		add := func(to table, row string) {
			if requests[to] == nil {
				requests[to] = map[string]float64{}
				failed[to] = map[string]float64{}
			}
			requests[to][row] += float64(count.Requests)
			failed[to][row] += float64(count.Errors)
		}
		switch count.Kind {
		case recorded.HTTPServer, recorded.RPCServer, recorded.ServerSpans:
			add(table{"application: Key figures of this range", count.Service, "job"}, count.Service)
			add(table{"application: Routes", count.Service, "route"}, strings.TrimSpace(count.Method+" "+count.Name))
		case recorded.HTTPClient:
			add(table{"application: Outgoing HTTP calls", count.Service, "server"}, f.addresses[count.Name+"-1"])
		case recorded.Database:
			add(table{"application: Database calls", count.Service, "operation"}, "postgresql "+count.Name+" orders")
		}
	}
	for table := range requests {
		d.wantColumn(table.title+": Requests", table.service, table.label, requests[table])
		d.wantColumn(table.title+": Errors", table.service, table.label, failed[table])
	}
}

// wantColumn checks the cells of a table by the label of their rows. chosen is the value of the dashboard's menu.
func (d dashboards) wantColumn(legend, chosen, label string, want map[string]float64) {
	d.t.Helper()
	variables := strings.NewReplacer("$__range", "3600s", "$__window", "300s", "$job", chosen)
	got := map[string]float64{}
	for _, expression := range d.queries[legend] {
		for _, row := range query(d.t, d.node.URL(), variables.Replace(expression), time.Now()) {
			got[row.Metric[label]] += number(row.Value[1])
		}
	}
	// The SDK for Node.js counts its own exports among the outgoing calls.
	maps.DeleteFunc(got, func(row string, _ float64) bool { return slices.Contains(d.backends, row) })
	d.t.Logf("%s: %s %s: %v", d.node.Name, legend, chosen, got)
	if !maps.Equal(got, want) {
		d.t.Errorf("want %v", want)
	}
}
