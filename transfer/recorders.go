package transfer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// roundJitter is how long after its time a punctual round may begin.
const roundJitter = 100 * time.Millisecond

// recorders finds a recording rule of the server that has run without imported samples. The zero value finds none.
type recorders struct {
	all      []*ruleSelector
	byMetric map[string][]*ruleSelector
	others   []*ruleSelector // without a metric's name
	problem  error           // Why the rules are unknown.
	began    int64
	oldest   int64 // of all samples
	listing  listing
}

// ruleGroup is a group as the server lists it.
type ruleGroup struct {
	Interval, QueryOffset float64
	LastEvaluation        time.Time
	Late, CatchUp         bool
	Rules                 []struct{ Name, Query string }
}

// roundBy returns the last millisecond that the group may have evaluated by a time.
func (g *ruleGroup) roundBy(at time.Time) int64 {
	onSchedule := !g.LastEvaluation.IsZero() && !g.Late && !g.CatchUp
	if interval := time.Duration(g.Interval * float64(time.Second)); interval > 0 && onSchedule {
		at = g.LastEvaluation.Add(max(at.Sub(g.LastEvaluation)+roundJitter, 0).Truncate(interval))
	}
	return at.UnixMilli() - int64(g.QueryOffset*1000)
}

// ruleSelector is a selector of a rule, with the oldest imported sample that it matches.
type ruleSelector struct {
	group    *ruleGroup
	rule     string
	matchers []*labels.Matcher
	offset   int64 // in milliseconds
	oldest   int64
	metric   string
}

// NoteRules asks the server, before an import, which series its recording rules select. Warnings tells of those rules.
func (r *Relabelled) NoteRules(ctx context.Context, to *Target, now time.Time) {
	var list struct{ Groups []*ruleGroup }
	r.recorders = recorders{byMetric: map[string][]*ruleSelector{}, began: now.UnixMilli(), oldest: gap.Open}
	r.recorders.problem = to.ask(ctx, "rules?type=record", nil, &list)
	own, _ := r.Source.(*backfill)
	for _, g := range list.Groups {
		for _, rule := range g.Rules {
			if own != nil && slices.ContainsFunc(own.rules, func(filled recording) bool { return filled.name == rule.Name }) {
				continue
			}
			reads, err := selectionsOf(rule.Query, Filter{Start: now, End: now})
			if err != nil { // It may read any series.
				reads = []gap.Selection{{Max: now.UnixMilli()}}
			}
			for _, read := range reads {
				offset := now.UnixMilli() - read.Max
				r.recorders.add(&ruleSelector{group: g, rule: rule.Name, matchers: read.Matchers, offset: offset, oldest: gap.Open})
			}
		}
	}
}

func (r *recorders) add(s *ruleSelector) {
	r.all = append(r.all, s)
	if i := slices.IndexFunc(s.matchers, onName); i >= 0 && s.matchers[i].Type == labels.MatchEqual {
		s.matchers = s.matchers[i : i+1] // The server may add other labels.
		r.byMetric[s.matchers[0].Value] = append(r.byMetric[s.matchers[0].Value], s)
	} else {
		r.others = append(r.others, s)
	}
}

// labelNames returns the labels by which observe matches series.
func (r *recorders) labelNames() (names []string) {
	for _, s := range r.all {
		for _, m := range s.matchers {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (r *recorders) observe(b *series.Batch, row int) {
	ls, at, oldest := b.Labels(row), b.Rows[row], gap.Open
	for _, t := range b.Timestamps[at.Samples.Start:at.Samples.End] {
		oldest = min(oldest, t)
	}
	for _, h := range b.Histograms[at.Histograms.Start:at.Histograms.End] {
		oldest = min(oldest, h.Timestamp)
	}
	r.oldest = min(r.oldest, oldest)
	fails := func(m *labels.Matcher) bool { return !m.Matches(string(ls.Get(m.Name))) }
	for _, list := range [][]*ruleSelector{r.others, r.byMetric[string(ls.Get(series.MetricName))]} {
		for _, s := range list {
			if oldest < s.oldest && !slices.ContainsFunc(s.matchers, fails) {
				s.oldest = oldest
				s.metric = string(ls.Get(series.MetricName))
			}
		}
	}
}

// warning returns what the report says of outdated recordings, or nothing. The rounds after the gap's opening have met that gap.
func (r *recorders) warning(now time.Time) string {
	const advice = ". Their rounds before the import lacked these samples: if those rounds read the imported times, " +
		"delete their results, and run varve rules backfill"
	if r.listing.restricted { // The announcer has warned, and the caller cannot follow the advice.
		return ""
	}
	if r.problem != nil {
		return fmt.Sprintf("recording rules may read imported metrics, but the server did not list its rules (%v)%s", r.problem, advice)
	}
	doubt := ""
	if r.listing.Regions && r.oldest < r.began {
		doubt = "recording rules of other regions may read imported metrics" + advice
	}
	for _, s := range r.all {
		switch evaluated := s.group.roundBy(cmp.Or(r.listing.at, now)) - s.offset; {
		case s.oldest <= min(evaluated, gap.Open-1):
			return fmt.Sprintf("recording rules read imported metrics, as %s reads %s%s", s.rule, s.metric, advice)
		case r.listing.Relabels && r.oldest <= evaluated:
			doubt = "recording rules may read imported series that the server has relabelled" + advice
		}
	}
	return doubt
}
