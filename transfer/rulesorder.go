package transfer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// trial is a pass over some rules that checks their results, and stores nothing.
type trial struct {
	first, last int
	// cycle is the last rule in a cycle of names with the first, or 0. The rules up to it must not
	// read each other's results at all, since the trial cannot tell what they would make of them.
	cycle int
}

// tryAhead runs a trial before a rule that may select the results of later rules.
func (b *backfill) tryAhead(ctx context.Context, part Part) error {
	r, t := b.rules[part.index], trial{first: part.index}
	for i := t.first + 1; i < len(b.rules); i++ {
		later := b.rules[i]
		selects := func(read gap.Selection) bool { return read.Max >= b.filter.Start.UnixMilli() && later.mayMatch(read) }
		if slices.ContainsFunc(r.reads, selects) {
			t.last = i
			if later.name != r.name && slices.Contains(r.Metrics, later.name) {
				t.cycle = i
			}
		}
	}
	triedBefore := t.cycle == 0 && t.last < b.tried
	if b.trial != nil || t.last == 0 || triedBefore {
		return nil
	}
	b.tried = t.last + 1
	dry := *b
	dry.trial = &t
	dry.incomplete = maps.Clone(b.incomplete)
	parts, err := b.Parts(ctx)
	for i := t.first; err == nil && i <= t.last; i++ {
		err = dry.Read(ctx, parts[i], batchSink(func(*series.Batch) error { return nil }))
	}
	return err
}

// mayMatch reports whether the rule's name and labels fit a selector.
func (r recording) mayMatch(read gap.Selection) bool {
	return !slices.ContainsFunc(read.Matchers, func(m *labels.Matcher) bool {
		if m.Name == model.MetricNameLabel {
			return !m.Matches(r.name)
		}
		return r.labels.Has(m.Name) && !m.Matches(r.labels.Get(m.Name))
	})
}

func onName(m *labels.Matcher) bool { return m.Name == model.MetricNameLabel }

// checkUnread refuses a result that its own rule or an earlier one selects. One range query
// evaluates many rounds, so that rule has run without the result. A selector without a name
// is not meant for the rule's own results.
func (b *backfill) checkUnread(rule int, result map[string]recorded) error {
	t := trial{first: rule}
	if b.trial != nil {
		t = *b.trial
	}
	name := b.rules[rule].name
	for i, reader := range b.rules[:max(rule, t.cycle)+1] {
		for _, read := range reader.reads {
			if !b.rules[rule].mayMatch(read) || i == rule && !slices.ContainsFunc(read.Matchers, onName) {
				continue
			}
			for _, s := range result {
				switch {
				case len(s.points) == 0 || int64(s.points[0].Timestamp) > read.Max || !labels.Selector(read.Matchers).Matches(s.labels):
				case i == rule:
					return fmt.Errorf("rule %s cannot be backfilled, because it reads its own result %s: use a file without this rule", name, s.labels)
				case i > rule:
					return fmt.Errorf("rules %s and %s cannot be backfilled, because they read each other's metrics: "+
						"leave out both rules, or give each its own run if their series form no cycle", b.rules[t.first].name, b.rules[t.cycle].name)
				case i >= t.first:
					return fmt.Errorf("rule %[2]s cannot be backfilled, because it would run without the result %[3]s: "+
						"backfill %[1]s first, or leave out both rules if they read each other", name, reader.name, s.labels)
				default:
					return fmt.Errorf("rule %[1]s cannot be backfilled, because rule %[2]s has already run without its result %[3]s: "+
						"delete what this run has stored, then put %[1]s first, or leave out both rules if they read each other", name, reader.name, s.labels)
				}
			}
		}
	}
	return nil
}
