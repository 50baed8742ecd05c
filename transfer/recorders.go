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
	others   []ruleSelector    // the selectors without such a name
	before   int64             // Newer samples are no history.
	warning  string
}

// ruleSelector is a selector of a rule.
type ruleSelector struct {
	rule     string
	matchers []*labels.Matcher
}

// NoteRules asks the server, before an import, which series its recording rules select. Warnings tells of those rules.
func (r *Relabelled) NoteRules(ctx context.Context, to *Target, now time.Time) {
	var list struct {
		Groups []struct {
			Rules []struct{ Name, Query string }
		}
	}
	if _, own := r.Source.(*backfill); own || to.ask(ctx, "rules?type=record", nil, &list) != nil {
		return
	}
	r.recorders = recorders{byMetric: map[string]string{}, before: now.Add(-historyAge).UnixMilli()}
	for _, g := range list.Groups {
		for _, rule := range g.Rules {
			reads, _ := selectionsOf(rule.Query, Filter{}) // A query that does not parse names nothing.
			for _, read := range reads {
				if i := slices.IndexFunc(read.Matchers, onName); i >= 0 && read.Matchers[i].Type == labels.MatchEqual {
					r.recorders.byMetric[read.Matchers[i].Value] = rule.Name
				} else {
					r.recorders.others = append(r.recorders.others, ruleSelector{rule.Name, read.Matchers})
				}
			}
		}
	}
}

func (r *recorders) observe(b *series.Batch, row int) {
	if len(r.byMetric)+len(r.others) == 0 || r.warning != "" {
		return
	}
	ls, samples := b.Labels(row), b.Rows[row].Samples
	times := b.Timestamps[samples.Start:samples.End]
	if rule := r.reader(ls); rule != "" && (len(times) == 0 || slices.Min(times) < r.before) {
		r.warning = fmt.Sprintf("recording rules read imported metrics, as %s reads %s. Their rounds before the import lacked these "+
			"samples: if those rounds read the imported times, delete their results, and run varve rules backfill",
			rule, ls.Get(series.MetricName))
	}
}

// reader returns a rule that may read a series, or nothing.
func (r *recorders) reader(ls series.Labels) string {
	fails := func(m *labels.Matcher) bool { return !m.Matches(string(ls.Get(m.Name))) }
	for _, s := range r.others {
		if !slices.ContainsFunc(s.matchers, fails) {
			return s.rule
		}
	}
	return r.byMetric[string(ls.Get(series.MetricName))]
}
