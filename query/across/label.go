package across

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
)

// Label names the tenant of a series.
const Label = api.TenantLabel

// storedPrefix is put before a stored Label, and before every name that could be the result of that.
const storedPrefix = "original_"

// clashes reports whether a name is Label after any number of storedPrefix.
func clashes(name string) bool {
	rest, ok := strings.CutSuffix(name, Label)
	for ok && rest != "" {
		rest, ok = strings.CutPrefix(rest, storedPrefix)
	}
	return ok
}

func shownName(stored string) string {
	if clashes(stored) {
		return storedPrefix + stored
	}
	return stored
}

// storedName undoes shownName. Label itself has no stored name.
func storedName(shown string) string {
	if clashes(shown) {
		return strings.TrimPrefix(shown, storedPrefix)
	}
	return shown
}

// labeler gives series their tenant. The zero value works.
type labeler struct {
	builder labels.ScratchBuilder
	bytes   int64 // of the labels that are not charged yet
}

func (l *labeler) label(tenant string, ls labels.Labels) labels.Labels {
	l.builder.Reset()
	l.builder.Add(Label, tenant)
	ls.Range(func(stored labels.Label) { l.builder.Add(shownName(stored.Name), stored.Value) })
	l.builder.Sort()
	ls = l.builder.Labels()
	l.bytes += int64(ls.ByteSize())
	return ls
}

// charge has the request's budget hold the new labels.
func (l *labeler) charge(ctx context.Context) error {
	bytes := l.bytes
	l.bytes = 0
	if holder, ok := series.BudgetFrom(ctx).(interface{ Hold(n int64) error }); ok && bytes > 0 {
		return holder.Hold(bytes)
	}
	return nil
}

// chooses reports whether a tenant satisfies the matchers on Label.
func chooses(ms []*labels.Matcher, tenant string) bool {
	return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return m.Name == Label && !m.Matches(tenant) })
}

// storedMatchers returns the matchers that a tenant's storage gets.
func storedMatchers(ms []*labels.Matcher) (stored []*labels.Matcher) {
	for _, m := range ms {
		switch {
		case m.Name == Label:
		case clashes(m.Name):
			renamed := *m
			renamed.Name = storedName(m.Name)
			stored = append(stored, &renamed)
		default:
			stored = append(stored, m)
		}
	}
	return stored
}

var anySeries = labels.MustNewMatcher(labels.MatchRegexp, model.MetricNameLabel, ".*")

// storedSelector is storedMatchers for a selection, which needs at least one matcher.
func storedSelector(ms []*labels.Matcher) []*labels.Matcher {
	if stored := storedMatchers(ms); len(stored) > 0 {
		return stored
	}
	return []*labels.Matcher{anySeries}
}
