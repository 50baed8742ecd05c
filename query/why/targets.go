package why

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Targets describes the scrape targets that a selector names.
type Targets struct {
	// Matchers counts the matchers that name each active target. Targets that fewer matchers name are left out.
	Matchers int `json:"matchers,omitempty"`
	Up       int `json:"up,omitempty"`
	Down     int `json:"down,omitempty"`
	// Job and Instance are those of a target that is down, or else of a dropped one. Without an Instance,
	// the job has no target at all.
	Job      string `json:"job,omitempty"`
	Instance string `json:"instance,omitempty"`
	Error    string `json:"error,omitempty"`
	// Rule is the number of the rule that dropped the target. Action describes the rule, and Input what it read.
	Rule   int    `json:"rule,omitempty"`
	Action string `json:"action,omitempty"`
	Input  string `json:"input,omitempty"`
}

// Merge adds further targets, such as those of another shard.
func (t *Targets) Merge(other Targets) {
	switch {
	case other.Matchers > t.Matchers:
		*t = other
	case other.Matchers == t.Matchers:
		up := t.Up + other.Up
		down := t.Down + other.Down
		if t.Instance == "" && other.Job != "" {
			*t = other
		}
		t.Up = up
		t.Down = down
	}
}

// fault says why none of the targets delivers samples, or returns "".
func (t *Targets) fault() string {
	target := "target " + code(t.Instance) + " of the job " + code(t.Job)
	switch {
	case t.Up > 0 || t.Job == "":
		return ""
	case t.Down == 1:
		return "The " + target + " is down: " + code(t.Error) + "."
	case t.Down > 1:
		return number(float64(t.Down)) + " matching targets are down. The " + target + " fails with " + code(t.Error) + "."
	case t.Rule == 0:
		return "Discovery has found no valid target for the job " + code(t.Job) + "."
	}
	text := "Relabelling drops the " + target + ". Rule " + number(float64(t.Rule)) + " is " + code(t.Action)
	if t.Input != "" {
		text += ", and the target has " + code(t.Input)
	}
	return text + "."
}

// target adds a finding if the targets of an empty selector deliver no samples. Stored says that the
// selector has series at some time.
func (s *search) target(ctx context.Context, n *parser.VectorSelector, c scope, stored bool) (found bool) {
	ms := slices.DeleteFunc(slices.Clone(n.LabelMatchers), func(m *labels.Matcher) bool { return m.Name == model.MetricNameLabel })
	if stored {
		ms = append(ms, s.origins(ctx, n)...)
	}
	if s.ended(ctx) || !slices.ContainsFunc(ms, needsValue) {
		return false
	}
	var t Targets
	if !stored || c.end >= s.now.Add(-s.lookback-s.request.Step).UnixMilli() { // The scraper knows only the present.
		t = s.scraped(ctx, ms)
	}
	name := metricOf(n)
	writtenWhileDown := name == "up" || strings.HasPrefix(name, "scrape_")
	if writtenWhileDown && t.Down > 0 {
		return false
	}
	text := t.fault()
	if text == "" && !writtenWhileDown && !c.computed {
		text = s.storedAsDown(ctx, ms, c.end)
	}
	if text != "" {
		s.add(Finding{Kind: KindTarget, Expr: n.String(), Text: text, Metric: name, Job: t.Job})
	}
	return text != ""
}

func needsValue(m *labels.Matcher) bool { return !m.Matches("") }

var targetLabels = []string{model.JobLabel, model.InstanceLabel}

// origins returns matchers for the jobs and instances of a selector's series, where these are few.
func (s *search) origins(ctx context.Context, n *parser.VectorSelector) (ms []*labels.Matcher) {
	for _, name := range targetLabels {
		if slices.ContainsFunc(n.LabelMatchers, func(m *labels.Matcher) bool { return m.Name == name && m.Type == labels.MatchEqual }) {
			continue
		}
		if values := s.list(ctx, always, name, n.LabelMatchers); len(values) > 0 && len(values) <= listedMax {
			if m, err := anyOf(name, values); err == nil {
				ms = append(ms, m)
			}
		}
	}
	return ms
}

// anyOf returns a matcher for exactly these values.
func anyOf(name string, values []string) (*labels.Matcher, error) {
	if len(values) == 1 {
		return labels.NewMatcher(labels.MatchEqual, name, values[0])
	}
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = regexp.QuoteMeta(value)
	}
	return labels.NewMatcher(labels.MatchRegexp, name, strings.Join(quoted, "|"))
}

// scraped asks the scraper, once for each selector.
func (s *search) scraped(ctx context.Context, ms []*labels.Matcher) Targets {
	selector := (&parser.VectorSelector{LabelMatchers: ms}).String()
	if known, ok := s.targets[selector]; ok || s.from.Targets == nil {
		return known
	}
	if s.err = s.spend(ctx); s.err != nil {
		return Targets{}
	}
	t, warnings := s.from.Targets(ctx, selector)
	s.warnings.Merge(warnings)
	if len(warnings) > 0 { // Each further call would wait for the same leader.
		s.from.Targets = nil
	}
	s.targets[selector] = t
	return t
}

// storedAsDown reads the metric up, which also covers the past and the targets of other scrapers.
func (s *search) storedAsDown(ctx context.Context, ms []*labels.Matcher, at int64) string {
	ms = slices.DeleteFunc(slices.Clone(ms), func(m *labels.Matcher) bool {
		return !slices.Contains(targetLabels, m.Name) && !namesHost(m.Name)
	})
	if !slices.ContainsFunc(ms, needsValue) {
		return ""
	}
	up := (&parser.VectorSelector{Name: "up", LabelMatchers: ms}).String()
	if got := s.ask(ctx, probe{text: "max(" + up + ")", start: at, end: at}); got.empty() || got.high != 0 {
		return ""
	}
	return "Every matching target is down at the last time that the query reads: " + code(up) + " is 0."
}
