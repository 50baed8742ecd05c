// Package metricsql rewrites VictoriaMetrics's MetricsQL as PromQL text, and explains errors that MetricsQL or Grafana causes.
//
// Above: query, and the parsers of rules. Below: native, for what PromQL cannot express.
// Everything may be called by many goroutines.
package metricsql

import (
	"fmt"
	"regexp"
	"strings"

	mql "github.com/VictoriaMetrics/metricsql"
	"github.com/prometheus/prometheus/promql/parser"
)

// form is a construct of MetricsQL, which the parser's error shows, or else the query's text.
type form struct {
	inError, inQuery *regexp.Regexp
	// In these texts, $1 and $2 stand for the groups of the expression that matched.
	metricsQL, promQL string
	// lacksRange marks a mistake that people also make who have never used MetricsQL.
	lacksRange bool
}

func function(name string) *regexp.Regexp {
	return regexp.MustCompile(`unknown function with name "` + name + `"`)
}

func word(name string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)unexpected identifier "` + name + `"`)
}

func withoutRange(name string) *regexp.Regexp {
	return regexp.MustCompile(`expected type range vector in call to function "` + name + `", got instant vector`)
}

var forms = []form{
	{inQuery: regexp.MustCompile(`(?i)^(?:\s|#.*\n)*with\s*\(`), metricsQL: `WITH (f = a + b) f / c`, promQL: `(a + b) / c`},
	{inError: word(`default`), metricsQL: `q default 0`, promQL: `q or vector(0)`},
	{inError: word(`keep_metric_names`), metricsQL: `abs(m) keep_metric_names`, promQL: `label_replace(abs(m), "__name__", "m", "", "")`},
	{inError: function(`label_set`), metricsQL: `label_set(q, "a", "b")`, promQL: `label_replace(q, "a", "b", "", "")`},
	{
		inError:   function(`(topk|bottomk)_(min|max|avg|last)`),
		metricsQL: `${1}_$2(3, q)`, promQL: `q and $1(3, ${2}_over_time(q[1h:] @ end()))`,
	},
	{
		inError:   function(`(topk|bottomk)_median`),
		metricsQL: `${1}_median(3, q)`, promQL: `q and $1(3, quantile_over_time(0.5, q[1h:] @ end()))`,
	},
	{
		inError:   function(`rollup_(rate|deriv)`),
		metricsQL: `rollup_$1(m[5m], "max")`, promQL: `max_over_time($1(m[1m])[5m:])`,
	},
	{
		inError:   function(`rollup_(increase|delta)`),
		metricsQL: `rollup_$1(m[5m], "max")`, promQL: `max_over_time(idelta(m[1m])[5m:])`,
	},
	{inError: function(`rollup(?:_\w+)?`), metricsQL: `rollup(m[5m], "max")`, promQL: `max_over_time(m[5m])`},
	{
		inError:   withoutRange(`quantile_over_time`),
		metricsQL: `quantile_over_time(0.9, m)`, promQL: `quantile_over_time(0.9, m[5m])`, lacksRange: true,
	},
	{
		inError:   withoutRange(`(i?rate|increase|i?delta|deriv|changes|resets|\w+_over_time)`),
		metricsQL: `$1(m)`, promQL: `$1(m[5m])`, lacksRange: true,
	},
}

// variable finds a variable of Grafana in its group. It skips strings and comments, where $ is valid.
var variable = regexp.MustCompile(`"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\x60[^\x60]*\x60|#.*|(\$\w{1,80}|\$\{[\w:.]{1,80}\}|\[\[\w{1,80}\]\])`)

// awaitsValue matches a query that ends with the operator of a matcher. Outside of braces, != compares numbers.
var awaitsValue = regexp.MustCompile(`(?:[=!]~|[^=!<>]=|\{[^}]*!=)\s*$`)

// matchesMax bounds the strings and comments that the search for a variable passes.
const matchesMax = 1000

// Explain adds the PromQL form to the error of a query that fails to parse because it is MetricsQL, and names the setting.
// It names a variable that Grafana would have replaced. It returns other errors as they are.
func Explain(query string, err error, parse Parse) error {
	for _, m := range variable.FindAllStringSubmatchIndex(query, matchesMax) {
		if start, end := m[2], m[3]; start >= 0 {
			return fmt.Errorf("%w; %s", err, variableHint(query[:start], query[start:end]))
		}
	}
	err = withForm(query, err)
	if readsSeries(query, parse) {
		return fmt.Errorf("%w; to read MetricsQL, set query.dialect=metricsql", err)
	}
	return err
}

// variableHint says what to write for a variable that follows the text before.
func variableHint(before, name string) string {
	bare := strings.Trim(name, "${}[]")
	switch {
	case awaitsValue.MatchString(before):
		return fmt.Sprintf("a label's value needs quotes: write `\"$%s\"` if a view has that variable, or else the value in quotes", bare)
	case bare == "__window":
		return "only the web UI fills in `$__window`: elsewhere write a duration, such as `5m`"
	case bare == "__rate_interval" || bare == "__interval":
		return fmt.Sprintf("`%s` is a variable of Grafana: write `$__window` in the web UI, or a duration such as `5m`", name)
	}
	return fmt.Sprintf("`%s` is a variable of Grafana: replace it with its value, such as `5m` for an interval", name)
}

// readsSeries reports whether a query is supported MetricsQL with a selector. `1 > 2` is more likely a mistake.
func readsSeries(query string, parse Parse) bool {
	var text string
	if read(query, func(e mql.Expr) { text = newGrid(Times{}).lower(e).text }) != nil {
		return false
	}
	expr, err := parse(text)
	return err == nil && len(parser.ExtractSelectors(expr)) > 0
}

func withForm(query string, err error) error {
	message := err.Error()
	for _, f := range forms {
		pattern, text := f.inError, message
		if pattern == nil {
			pattern = f.inQuery
			text = query
		}
		if groups := pattern.FindStringSubmatchIndex(text); groups != nil {
			from := pattern.ExpandString(nil, f.metricsQL, text, groups)
			to := pattern.ExpandString(nil, f.promQL, text, groups)
			if f.lacksRange {
				return fmt.Errorf("%w; add a range: `%s` is written `%s` in PromQL", err, from, to)
			}
			return fmt.Errorf("%w; MetricsQL's `%s` is written `%s` in PromQL", err, from, to)
		}
	}
	return err
}
