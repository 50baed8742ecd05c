package transfer

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// TestReplayCost prints the CPU time of a week's replay of VARVE_REPLAY_RULES, beside that of its range queries.
func TestReplayCost(t *testing.T) {
	path := os.Getenv("VARVE_REPLAY_RULES")
	if path == "" {
		t.Skip("VARVE_REPLAY_RULES names no file")
	}
	groups := definition.Parser{}.Files([]string{path})[0].Groups
	read := map[string]bool{} // by alerts, also through recordings
	for range len(groups) {
		for _, g := range groups {
			for i, r := range g.Rules {
				for _, metric := range g.Inputs[i].Metrics {
					read[metric] = read[metric] || r.Alert != "" || read[r.Record]
				}
			}
		}
	}
	week := Filter{Start: daysAgo(8), End: daysAgo(1)}
	n := smallCluster(t, week, read)
	server := n.reader(t, query.Options{Timeout: time.Hour})
	alerts, alertQueries := someRules(t, groups, func(r rulefmt.Rule) bool { return r.Alert != "" })
	recordings, recordingQueries := someRules(t, groups, func(r rulefmt.Rule) bool { return read[r.Record] })
	from, err := OpenRules(recordings, server, week, 0)
	noError(t, err)
	mustImport(t, from, n.target(), Options{})
	_, err = n.db.Seal(t.Context())
	noError(t, err)
	measure := func(what string, work func()) {
		before, err := bench.CPUTime(os.Getpid())
		noError(t, err)
		work()
		after, err := bench.CPUTime(os.Getpid())
		noError(t, err)
		t.Log(what, after-before)
	}
	for range 3 {
		var stored, computed string
		measure("range queries of alerts", func() { askRanges(t, server, week, alertQueries) })
		measure("replay of alerts", func() { _, stored = replayText(t, alerts, server, week) })
		measure("range queries of recordings", func() { askRanges(t, server, week, recordingQueries) })
		measure("replay of both", func() { _, computed = replayText(t, []string{path}, server, week) })
		if stored != computed {
			t.Errorf("with stored recordings:\n%.9000s\nwith computed ones:\n%.9000s", stored, computed)
		}
		t.Logf("%d alerts and %d recordings; %d alerts fire", len(alertQueries), len(recordingQueries), strings.Count(stored, "): fires"))
	}
}

// smallCluster stores some metrics of 60 pods, and of one resource of the API servers, once a minute.
func smallCluster(t *testing.T, f Filter, metrics map[string]bool) *ruledNode {
	n, set, random := &ruledNode{node: newNode(t)}, bench.NewKubernetesSet(60, 0), rand.New(rand.NewPCG(1, 1))
	count := 0
	for i := range set.Series {
		m, b := set.Member(i), labels.NewBuilder(labels.EmptyLabels())
		for _, l := range m.Labels {
			b.Set(l.Name, l.Value)
		}
		if !metrics[b.Get("__name__")] || b.Get("resource") > "resource-00" {
			continue
		}
		var batch series.Batch
		batch.AddSeries(b.Labels())
		for at, v := f.Start.UnixMilli(), m.Start; at < f.End.UnixMilli(); at += 60_000 {
			if m.Kind != bench.Constant {
				v += float64(random.IntN(20))
			}
			batch.AddSample(at, 0, v)
		}
		_, err := n.db.Append(t.Context(), series.DefaultTenant, &batch)
		noError(t, err)
		if count++; count%100 == 0 {
			noError(t, n.db.Flush(t.Context()))
		}
	}
	t.Log(count, "series")
	return n
}

func someRules(t *testing.T, groups []definition.Group, keep func(rulefmt.Rule) bool) (files, queries []string) {
	var kept []definition.Written
	for _, g := range groups {
		g.Rules = slices.DeleteFunc(slices.Clone(g.Rules), func(r rulefmt.Rule) bool { return !keep(r) })
		kept = append(kept, g.Written)
		for _, r := range g.Rules {
			queries = append(queries, r.Expr)
		}
	}
	text, err := definition.Encode(map[string][]definition.Written{"groups": kept})
	noError(t, err)
	return rulesFile(t, string(text)), queries
}

func askRanges(t *testing.T, server *Target, f Filter, queries []string) {
	for _, text := range queries {
		form := url.Values{"query": {text}, "step": {"1m"}}
		setTime(form, "start", f.Start.UnixMilli())
		setTime(form, "end", f.End.UnixMilli())
		reply, err := server.HTTP.PostForm(server.URL+"/api/v1/query_range", form)
		noError(t, err)
		_, err = io.Copy(io.Discard, reply.Body)
		if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusOK {
			t.Fatal(text, reply.Status, err)
		}
	}
}
