package fromgrafana

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/web/views"
)

const (
	queryBytesMax  = 16 << 10
	legendRunesMax = 300
)

// queryDraft is one query of a panel.
type queryDraft struct {
	in     object
	ref    string // its letter in Grafana
	expr   string
	parsed parser.Expr // with example values for its variables
	// names are those by which Grafana knows its values, first the original and then the renamed ones. They may have {{labels}}.
	names []string
	unit  string // Grafana's
	style views.Style
	// renamed means that a regex no longer sees the original name.
	renamed bool

	settings   object // see keptSettings
	mappings   []mappingRule
	showsLabel bool // Grafana shows the field of a label instead of the values.
}

func (q *queryDraft) isInstant() bool { return q.in.flag("instant") && !q.in.flag("range") }
func (q *queryDraft) isTable() bool   { return q.in.text("format") == "table" }

// isNamedByData reports whether labels decide the name by which Grafana knows the values.
func (q *queryDraft) isNamedByData() bool {
	return q.names[0] == "" || legendLabel.MatchString(q.names[0])
}

// needsName reports whether the series may need their metric's name, which functions and operators drop.
func (q *queryDraft) needsName() bool { return strings.Contains(q.expr+q.style.Name, "__name__") }

// shownNames returns the names that a regex may match.
func (q *queryDraft) shownNames() []string {
	if q.renamed {
		return q.names[1:]
	}
	return q.names
}

func (q *queryDraft) rename(name string) {
	q.style.Name = clip(name, legendRunesMax)
	q.names = []string{q.names[0], q.style.Name}
	q.renamed = true
}

// convertQueries takes the queries that Grafana shows and that this server can run.
func (c *conversion) convertQueries(p *panelDraft) {
	var firstSource string
	for i, in := range p.in.children("targets") {
		source := querySource(p.in, in)
		if in.flag("hide") || c.isBlank(in, source) {
			continue
		}
		if len(p.queries) == views.QueriesMax {
			p.changes.addf("It shows only its first %d queries.", views.QueriesMax)
			break
		}
		q := &queryDraft{in: in, settings: object{}, ref: cmp.Or(oneLine(in.text("refId")), string(rune('A'+i%26)))}
		if err := c.convertQuery(q, source); err != nil {
			p.changes.addf("Query %s is left out, because %v.", q.ref, err)
			continue
		}
		p.queries = append(p.queries, q)
		if name := sourceName(source); name != "" {
			c.sources.used[name] = true
			firstSource = cmp.Or(firstSource, name)
			if name != firstSource {
				p.changes.addf("Its queries name several data sources, and all of them read this server.")
			}
		}
	}
	for _, q := range p.queries {
		switch {
		case !q.isTable():
			q.names = []string{q.style.Name}
		case len(p.queries) == 1:
			q.names = []string{"Value", "Value #" + q.ref}
		default:
			q.names = []string{"Value #" + q.ref}
		}
	}
}

// isBlank reports whether somebody has added a query and never filled it in.
func (c *conversion) isBlank(in object, source any) bool {
	for _, field := range []string{"expr", "expression", "query", "target", "rawSql", "measurement", "metricName"} {
		if strings.TrimSpace(in.text(field)) != "" {
			return false
		}
	}
	return c.sources.foreignType(source) == ""
}

func (c *conversion) convertQuery(q *queryDraft, source any) (err error) {
	switch kind := c.sources.foreignType(source); {
	case isExpression(source):
		return errors.New("it is an expression that Grafana computes")
	case kind != "":
		return fmt.Errorf("it reads the data source %s", kind)
	case q.in.text("expr") == "":
		return errors.New("it is not PromQL")
	}
	if legend := q.in.text("legendFormat"); legend != "__auto" {
		q.style.Name, _ = c.convertReferences(clip(legend, legendRunesMax))
	}
	q.expr, q.parsed, err = c.convertExpr(q.in.text("expr"))
	if labels, _ := q.resultLabels(); len(labels) == 1 && q.in.text("legendFormat") == "__auto" {
		q.style.Name = "{{" + labels[0] + "}}"
	}
	return err
}

// convertExpr returns an error unless an expression parses once its variables are filled in.
func (c *conversion) convertExpr(text string) (string, parser.Expr, error) {
	if len(text) > queryBytesMax {
		return "", nil, fmt.Errorf("it has more than %d KiB", queryBytesMax>>10)
	}
	if c.queryBytes > views.BytesMax {
		return "", nil, fmt.Errorf("an import parses at most %d KiB of queries", views.BytesMax>>10)
	}
	text, unfillable := c.convertReferences(strings.TrimSpace(text))
	if unfillable != "" {
		return "", nil, fmt.Errorf("it names %.40s, which Varve cannot fill in", unfillable)
	}
	var first error
	for _, form := range views.Widen(text, c.view.Variables) {
		c.queryBytes += max(len(text), len(form))
		parsed, err := c.parse(form)
		if err == nil {
			return text, parsed, nil
		}
		first = cmp.Or(first, err)
	}
	return "", nil, fmt.Errorf("it does not parse: %s", clip(first.Error(), 300))
}

// enclosed puts an expression in parentheses, which a comment at its end must not swallow.
func enclosed(expr string) string {
	if strings.Contains(expr, "#") {
		expr += "\n"
	}
	return "(" + expr + ")"
}
