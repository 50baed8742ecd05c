package reads

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// Rules and saved views count as readers without having run.

const literal = `("(?:[^"\\]|\\.)*"|` + "`[^`]*`)"

var (
	templateAction  = regexp.MustCompile(`(?s)\{\{(?:` + literal + `|.)*?\}\}`)
	templateLiteral = regexp.MustCompile(literal)
	templateCall    = regexp.MustCompile(`[{(|=\s]query\b`)
	// templateQuery finds the text in: query "up", query (printf "up" ...), "up" | query, and printf "up" ... | query.
	templateQuery = regexp.MustCompile(`\bquery\s+(?:\(\s*printf\s+)?` + literal +
		`|(?:[{(=-]|with|range|if)\s*` + literal + `\s*\|\s*query\b|` +
		`\bprintf\s+` + literal + `[^|"` + "`" + `]*\|\s*query\b`)
)

func (s *survey) readStanding(ctx context.Context) error {
	for _, broken := range s.Rules.SourceErrors {
		s.refuse("the rules of %s do not load, so their reads are unknown: run varve rules check", broken.File)
	}
	for _, g := range s.Rules.Groups {
		for _, rule := range g.Rules {
			if err := ctx.Err(); err != nil {
				return err
			}
			known := s.readQuery(rule.Query, Rule, false)
			if rule.Alerting != nil {
				template := func(l labels.Label) { known = s.readTemplate(l.Value) && known }
				rule.Labels.Range(template)
				rule.Annotations.Range(template)
			}
			if !known {
				s.report.Missed = append(s.report.Missed,
					fmt.Sprintf("the rule %q builds a query whose metrics are known only when it runs", rule.Name))
			}
		}
	}
	if s.Views == nil {
		return nil
	}
	err := s.Views(ctx, func(text string) bool {
		return ctx.Err() == nil && s.readQuery(text, Dashboard, false) // A query that does not parse reads nothing.
	})
	return cmp.Or(err, ctx.Err())
}

// readTemplate reports whether it has understood each call of query in an alert's template.
func (s *survey) readTemplate(text string) bool {
	unknown := 0
	for _, action := range templateAction.FindAllString(text, -1) {
		calls := len(templateCall.FindAllString(templateLiteral.ReplaceAllString(action, ""), -1))
		for _, found := range templateQuery.FindAllStringSubmatch(action, calls) {
			query, err := strconv.Unquote(strings.Join(found[1:], ""))
			if err == nil && s.readQuery(strings.ReplaceAll(query, "%q", `"%s"`), Rule, true) {
				calls--
			}
		}
		unknown += calls
	}
	return unknown == 0
}

// readQuery reports whether the metrics of a query are known. In a format of printf, a matcher with a verb may match anything.
func (s *survey) readQuery(text string, by Reader, format bool) bool {
	expr, err := s.Parse(text)
	if err != nil {
		return false
	}
	verbs := strings.Count(text, "%")
	eachSelector(expr, func(ms []*labels.Matcher) {
		ms = slices.DeleteFunc(slices.Clone(ms), func(m *labels.Matcher) bool {
			verbs -= strings.Count(m.Value, "%")
			return format && strings.Contains(m.Value, "%")
		})
		s.include(entry{keyOf(ms, by), dayOf(s.now.Unix())})
	})
	return !format || verbs == 0 // node_%s parses as a remainder.
}
