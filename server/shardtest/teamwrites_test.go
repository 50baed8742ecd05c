package shardtest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

// writerRights are the rights of tokens, by name.
var writerRights = map[string]string{
	"all":        "scopes: [read, write]",
	"a":          "scopes: [read, write], labels: {team: a}",
	"b":          "scopes: [read, write], labels: {team: b}",
	"replica":    "scopes: [write], labels: {prometheus_replica: a}",
	"relabelled": "scopes: [write], labels: {zone: a}",
}

func writerSecret(name string) string { return name + strings.Repeat("-secret", 5) }

// withWriters runs a test on a fleet that has those tokens.
func withWriters(t *testing.T, l layout, test func(f *fleet)) {
	folder := t.TempDir()
	save := func(name, text string) {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("web.yml", "{}")
	l.flags = append(l.flags, "--web.config.file="+filepath.Join(folder, "web.yml"))
	withFleet(t, l, func(f *fleet) {
		if len(l.shards) > 1 {
			f.share(false)
		}
		text := "tokens:\n"
		for name, rights := range writerRights {
			save(name, writerSecret(name))
			text += fmt.Sprintf("- {name: %s, token_file: %[1]s, %s}\n", name, rights)
		}
		save("web.yml", text)
		for i := range f.nodes {
			if i != reference || l.reference {
				f.must(f.server(i).Reload())
			}
		}
		test(f)
	})
}

// claimingWrite adds 1 to each of some series that claim to be of team c.
type claimingWrite struct {
	metric, path, kind, body string
	series                   int
}

func claimingRemoteWrite(metric string, version int, replica string) claimingWrite {
	w, encode := claimingWrite{metric: metric, path: "/api/v1/write?", kind: "application/x-protobuf", series: 16}, remotewrite.AppendV1
	if version == 2 {
		w.kind += ";proto=io.prometheus.write.v2.Request"
		encode = remotewrite.AppendV2
	}
	var b series.Batch
	for i := range w.series {
		b.AddSeries(labels.FromStrings(series.MetricName, metric, "i", fmt.Sprint(i), "prometheus", "k8s", "prometheus_replica", replica, "team", "c"))
		b.AddSample(time.Now().UnixMilli(), 0, 1)
	}
	w.body = string(snappy.Encode(nil, encode(nil, &b)))
	return w
}

func claimingWrites(replica string) []claimingWrite {
	const delta = `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"delta","sum":{"isMonotonic":true,"aggregationTemporality":1,
		"dataPoints":[{"timeUnixNano":"%d","asInt":1,"attributes":[{"key":"team","value":{"stringValue":"c"}}]}]}}]}]}]}`
	const line = `{"metric":{"__name__":"json","team":"c"},"values":[1],"timestamps":[%d]}`
	return []claimingWrite{
		claimingRemoteWrite("v1", 1, ""), claimingRemoteWrite("v2", 2, ""),
		claimingRemoteWrite("paired1", 1, replica), claimingRemoteWrite("paired2", 2, replica),
		{"delta_total", "/v1/metrics?", "application/json", fmt.Sprintf(delta, time.Now().UnixNano()), 1},
		{"influx_f", "/write?", "text/plain", "influx,team=c f=1", 1},
		{"text", "/api/v1/import/prometheus?", "text/plain", `text{team="c"} 1`, 1},
		{"json", "/api/v1/import?", "text/plain", fmt.Sprintf(line, time.Now().UnixMilli()), 1},
		{"csv", "/api/v1/import/csv?format=1:label:team,2:metric:csv&", "text/plain", "c,1", 1},
	}
}

func (w claimingWrite) send(f *fleet, node int, token, query string) response {
	return f.ask(node, http.MethodPost, w.path+query, w.body, "Content-Type", w.kind, "Authorization", "Bearer "+writerSecret(token))
}

// TestTeamsThatSendEqualBytesKeepTheirOwnTotals has team c write first, so that its series are known by their bytes.
func TestTeamsThatSendEqualBytesKeepTheirOwnTotals(t *testing.T) {
	teams := []struct {
		name, token, query, elected, standby string
		rounds                               int
	}{
		{"c", "all", "", "0", "1", 3},
		{"a", "a", "", "1", "0", 4},
		{"b", "b", "extra_label=team=c", "0", "1", 5},
		{"d", "all", "extra_label=team=d", "1", "0", 6},
	}
	for _, l := range []layout{{shards: []int{2, 1}}, {shards: []int{3}, reference: true}} {
		l.file = pairFile
		l.flags = []string{"--otlp.convert-deltas"}
		withWriters(t, l, func(f *fleet) {
			entries := func(node int) []int {
				if l.reference {
					return []int{node, reference}
				}
				return []int{node}
			}
			for round := range 6 {
				for _, team := range teams[max(round-2, 0):] {
					for _, node := range entries(1 + round%3) {
						standby := claimingRemoteWrite("paired1", 1, team.standby)
						for _, w := range claimingWrites(team.elected) {
							if r := w.send(f, node, team.token, team.query); r.code != 200 && r.code != 204 || r.header.Get("Varve-Warning") != "" {
								f.t.Fatalf("%s of team %s at node %d: %v %v", w.metric, team.name, node, r, r.header)
							}
						}
						f.contains("the standby", standby.send(f, node, team.token, team.query), "202")
					}
				}
				time.Sleep(2 * time.Second)
			}
			for _, team := range teams {
				for _, w := range claimingWrites("") {
					selector := w.metric
					if team.token == "all" {
						selector += fmt.Sprintf("{team=%q}", team.name)
					}
					query := "sum(sum_over_time(" + selector + "[1h]))"
					if w.metric == "delta_total" {
						query = "sum(" + selector + ")"
					}
					for _, node := range entries(3) {
						f.wantValue(node, query, team.rounds*w.series, "Authorization", "Bearer "+writerSecret(team.token))
					}
				}
			}
		})
	}
}

func TestNoSettingChangesTheLabelsOfCredentials(t *testing.T) {
	l := layout{shards: []int{1}, file: pairFile + "\nwrite_relabel_configs: [{source_labels: [i], target_label: zone}]"}
	withWriters(t, l, func(f *fleet) {
		w := claimingRemoteWrite("m", 1, "")
		f.contains("a relabelled label", w.send(f, 1, "relabelled", ""), "503", "write_relabel_configs", "zone")
		f.contains("the replica label", w.send(f, 1, "replica", ""), "503", "ha.replica-label")
		f.contains("another label", w.send(f, 1, "a", ""), "204")
		f.wantValue(1, "count(m)", w.series, "Authorization", "Bearer "+writerSecret("all"))
	})
}

func TestAnImportBehindAProxyListsItsGapWithTheLabels(t *testing.T) {
	withFleet(t, layout{shards: []int{1}}, func(f *fleet) {
		now := time.Now().UnixMilli()
		path := fmt.Sprintf("/api/v1/gaps/import?id=a-1&state=running&min=%d&max=%d&extra_label=team=a&extra_label=site=x", now-1000, now)
		if warning := f.demand(1, http.MethodPost, path, "").header.Get("Varve-Warning"); warning != "" {
			f.t.Error(warning)
		}
		f.contains("the gaps", f.get(1, "/api/v1/gaps"), `site=\"x\"`, `team=\"a\"`)
	})
}
