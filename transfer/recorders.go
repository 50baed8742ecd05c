package transfer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// recorders finds a recording rule of the server that has run without imported samples. The zero value finds none.
type recorders struct {
	byMetric map[string]string // a rule that names the metric
	before   int64             // Newer samples are no history.
	warning  string
}

// NoteRules asks the server, before an import, which metrics its recording rules name. Warnings tells of those rules.
func (r *Relabelled) NoteRules(ctx context.Context, to *Target, now time.Time) {
	var list struct {
		Groups []struct {
			Rules []struct{ Name, Query string }
		}
	}
	if _, own := r.Source.(*backfill); own || to.ask(ctx, "rules?type=record", nil, &list) != nil {
		return
	}
	r.recorders = recorders{byMetric: map[string]string{}, before: now.Add(-time.Minute).UnixMilli()}
	for _, g := range list.Groups {
		for _, rule := range g.Rules {
			reads, _ := selectionsOf(rule.Query, Filter{}) // A query that does not parse names nothing.
			for _, read := range reads {
				if i := slices.IndexFunc(read.Matchers, onName); i >= 0 && read.Matchers[i].Type == labels.MatchEqual {
					r.recorders.byMetric[read.Matchers[i].Value] = rule.Name
				}
			}
		}
	}
}

func (r *recorders) observe(b *series.Batch, row int) {
	if len(r.byMetric) == 0 || r.warning != "" {
		return
	}
	metric, samples := b.Labels(row).Get(series.MetricName), b.Rows[row].Samples
	if rule := r.byMetric[string(metric)]; rule != "" && (samples.Start == samples.End || b.Timestamps[samples.Start] < r.before) {
		r.warning = fmt.Sprintf("recording rules read imported metrics, as %s reads %s. Their rounds before the import lacked these "+
			"samples: if those rounds read the imported times, delete their results, and run varve rules backfill. "+
			"Rules do not wait for a file, or for an import in another region, so check their rounds during the import too", rule, metric)
	}
}
