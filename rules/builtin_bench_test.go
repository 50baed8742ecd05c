package rules

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/tsdb"
)

// BenchmarkBuiltinGroups evaluates each group once over an hour of 5,000 hosts with agents, of which 50 have stopped.
func BenchmarkBuiltinGroups(b *testing.B) {
	now := time.Now()
	db, err := tsdb.Open(b.Context(), memkv.New(memkv.Options{}), tsdb.Options{})
	must(b, err)
	defer db.Close()
	store := backend.NewRules(db, time.Minute)
	const recorded = "builtin:target_last_sample"
	for host := range 5000 {
		end := now
		if host < 50 {
			end = now.Add(-3 * time.Minute)
		}
		var batch series.Batch
		for name, v := range map[string]float64{
			"up": 1, "node_boot_time_seconds": 1, "scrape_series_added": 0, "scrape_samples_post_metric_relabeling": 1, recorded: 0,
		} {
			batch.AddSeries(labels.FromStrings("__name__", name, "job", "node", "instance", fmt.Sprint(host), "host", fmt.Sprint(host)))
			for at, every := now.Add(-time.Hour), fleetTick; at.Before(end); at = at.Add(every) {
				if name == recorded {
					v, every = float64(at.Unix()), 30*time.Second
				}
				batch.AddSample(at.UnixMilli(), 0, v)
			}
		}
		_, err := store.Append(b.Context(), series.DefaultTenant, &batch)
		must(b, err)
	}
	for _, file := range (definition.Parser{}).Files([]string{definition.HostAlerts, definition.ServiceAlerts}) {
		for _, defined := range file.Groups {
			g := NewGroup(defined, store, Settings{})
			b.Run(defined.Name, func(b *testing.B) {
				for b.Loop() {
					g.Evaluate(b.Context(), now)
				}
				for _, r := range g.rules {
					must(b, r.err)
				}
			})
		}
	}
}
