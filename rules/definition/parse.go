package definition

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/internal/regexlimit"
)

// Group is a valid rule group.
type Group struct {
	Written
	// Source is the path of the group's file, or its namespace if it is Stored.
	Source string
	Stored bool
	// Confined marks a group of a PrometheusRule outside the trusted namespaces.
	Confined bool
	// Bytes is the text of a Stored group, with its aliases expanded and its labels in each rule.
	Bytes int
	// Inputs has an entry for each rule.
	Inputs []Inputs
}

// Inputs describes what the expression of a rule reads.
type Inputs struct {
	// Query is what the engine runs, in its canonical form.
	Query string
	// Shown is what people see. No setting changes it for valid PromQL, so stored alerts recognise their rule by it.
	Shown string
	// ShownIn is the dialect in which Shown means Query. It is empty if no setting names MetricsQL.
	ShownIn string
	// AsInVmalert says that rules.dialect applies. Without it, DiffersAsQuery says that query.dialect rewrites the rule's text.
	AsInVmalert, DiffersAsQuery bool
	// Metrics are the names in its selectors. Unnamed means that it may read other metrics too.
	Metrics []string
	Unnamed bool
	// Reaches are the reads that a retention may cut short.
	Reaches []Reach
}

var rangeDependent = regexp.MustCompile(`\b(start|end|step|range)\(\)`)

// RangeDependent returns a call that means something else in a range query than in a rule, or "".
func (in Inputs) RangeDependent() string { return rangeDependent.FindString(in.Query) }

// Parser parses rule groups. The zero value works.
type Parser struct {
	// Expression parses PromQL within the server's limits; nil: without limits.
	Expression func(text string) (parser.Expr, error)
	Dialects   Dialects
	// Patterns bounds all rules of a request together. It is nil for files and stored groups.
	Patterns *regexlimit.Budget
	// Lookback is the server's. MetricsQL looks that far for the sample before a window.
	Lookback time.Duration
	// Names says which names are valid; default UTF-8.
	Names model.ValidationScheme
	// IgnoreUnknownFields accepts rule files with fields that Prometheus does not have.
	IgnoreUnknownFields bool
	// WarnOfIgnored reports an ignored part of a file as a warning, as Prometheus does, and not in File.Ignored.
	WarnOfIgnored bool
}

// AnyExpression parses all PromQL that a server may have turned on. It is for clients, whose server has the last word.
func AnyExpression(text string) (parser.Expr, error) {
	all := parser.Options{EnableExperimentalFunctions: true, EnableBinopFillModifiers: true, EnableUnquotedUTF8Names: true}
	return native.NewParser(all).ParseExpr(text)
}

// expressions is Prometheus's parser for one text. It remembers the inputs of all that rulefmt
// validates, so that nothing is parsed twice.
type expressions struct {
	parser.Parser
	parse  func(string) (parser.Expr, error)
	inputs map[string]Inputs
}

// ParseExpr implements parser.Parser.
func (e expressions) ParseExpr(text string) (parser.Expr, error) {
	expr, err := e.parse(text)
	if err != nil {
		return nil, ruleError{err}
	}
	e.inputs[text] = inputsOf(expr)
	return expr, nil
}

func inputsOf(expr parser.Expr) Inputs {
	in := Inputs{Query: expr.String(), Reaches: reachesOf(expr)}
	in.Shown = in.Query
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.Call:
			in.Unnamed = in.Unnamed || n.Func.Name == "info"
		case *parser.VectorSelector:
			i := slices.IndexFunc(n.LabelMatchers, func(m *labels.Matcher) bool {
				return m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual
			})
			if i < 0 {
				in.Unnamed = true
			} else {
				in.Metrics = append(in.Metrics, n.LabelMatchers[i].Value)
			}
		}
		return nil
	})
	slices.Sort(in.Metrics)
	in.Metrics = slices.Compact(in.Metrics)
	return in
}

func (p Parser) expressions() expressions {
	parse := metricsql.Parser(p.Dialects.syntax(), p.promQL())
	if p.Patterns != nil {
		parse = p.Patterns.Parser(parse)
	}
	return expressions{parser.NewParser(parser.Options{EnableExperimentalFunctions: true}), parse, map[string]Inputs{}}
}

// parse parses a rule file in UTF-8.
func (p Parser) parse(source string, text []byte) ([]Group, []error) {
	e := p.expressions()
	var document yaml.Node
	// rulefmt reads on after a syntax error, which the YAML decoder does not always survive.
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, []error{intake.ExplainYAML(text, err)}
	}
	parsed, errs := rulefmt.Parse(text, p.IgnoreUnknownFields, cmp.Or(p.Names, model.UTF8Validation), e, slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		excuseVmalertFile(&document, errs[0])
	}
	if len(errs) > 0 && acceptCatchUp(errs[0]) {
		p.IgnoreUnknownFields = true
		return p.parse(source, text)
	}
	if len(errs) > 0 {
		errs[0] = explainDuration(text, errs[0])
		return nil, errs
	}
	groups := make([]Group, len(parsed.Groups))
	for i, g := range parsed.Groups {
		groups[i] = Group{Written: Written{RuleGroup: g}, Source: source}
		if err := p.readInputs(&groups[i], e); err != nil {
			return nil, []error{err}
		}
	}
	if err := readCatchUp(&document, groups); err != nil {
		return nil, []error{err}
	}
	return groups, nil
}

// Reread gives the rules of a group that another parser has read the meaning that they have for p.
func (p Parser) Reread(g *Group) error { return p.readInputs(g, p.expressions()) }

func (p Parser) readInputs(g *Group, e expressions) (err error) {
	g.Inputs = make([]Inputs, len(g.Rules))
	for i, r := range g.Rules {
		if _, parsed := e.inputs[r.Expr]; !parsed {
			_, err = e.ParseExpr(r.Expr)
		}
		if err == nil {
			g.Inputs[i], err = p.inDialect(*g, r.Expr, e.inputs[r.Expr])
		}
		if err != nil {
			return fmt.Errorf("group %q, rule %d, %q: %w", g.Name, i+1, g.RuleName(i), err)
		}
	}
	return nil
}

// Decode reads one group, in YAML or JSON, without checking its rules.
func Decode(content []byte) (Written, error) {
	group, err := decode(content)
	return group, err
}

func decode(content []byte) (Written, error) {
	// Grafana and mimirtool send two fields that Prometheus does not have.
	var sent struct {
		Written         `yaml:",inline"`
		SourceTenants   []string        `yaml:"source_tenants"`
		EvaluationDelay *model.Duration `yaml:"evaluation_delay"`
		Groups          yaml.Node       `yaml:"groups"`
	}
	text, err := intake.WholeWithin(content, SentBytesMax)
	if err != nil {
		return sent.Written, err
	}
	if len(text) > GroupBytesMax {
		return sent.Written, fmt.Errorf("the group has %d bytes, more than the %d that are accepted", len(text), GroupBytesMax)
	}
	if err := checkKeys(text); err != nil {
		return sent.Written, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err = decoder.Decode(&sent); err != nil {
		hideGoTypes(err)
		var keys map[string]yaml.Node
		_ = yaml.Unmarshal(text, &keys) // Then err has a complaint that is not excused.
		if excuseVmalert(err, keys) {
			err = nil
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		err = errors.New("the text is empty: send a group with name and rules")
	case err != nil:
		err = explainDuration(text, intake.ExplainYAML(text, err))
	case !sent.Groups.IsZero(), intake.SecondDocument(text) != nil:
		err = errors.New("send one group at a time, with name and rules at the top")
	case len(sent.SourceTenants) > 0:
		err = errors.New("source_tenants is not supported: a rule reads its own tenant")
	}
	sent.QueryOffset = cmp.Or(sent.QueryOffset, sent.EvaluationDelay)
	return sent.Written, err
}

// hideGoTypes cuts the declaration of a struct from the errors about unknown fields.
func hideGoTypes(err error) {
	if fields, ok := errors.AsType[*yaml.TypeError](err); ok {
		for i, text := range fields.Errors {
			fields.Errors[i], _, _ = strings.Cut(text, " in type struct ")
		}
	}
}

// GroupBytesMax bounds the text of a single group.
const GroupBytesMax = 1 << 20

// SentBytesMax bounds what a compressed group unpacks to. Its line ends may be longer than those of its text.
const SentBytesMax = 4 * GroupBytesMax

// sharedBytesMax bounds the labels of a group times its rules, as each rule gets a copy.
const sharedBytesMax = 16 << 20

// Group parses and checks a single group of a namespace.
func (p Parser) Group(namespace string, content []byte) (Group, error) {
	decoded, err := decode(content)
	if err != nil {
		return Group{}, err
	}
	if size := textBytes(decoded); size > GroupBytesMax {
		return Group{}, fmt.Errorf("the group has %d bytes with its aliases expanded, more than the %d that are accepted", size, GroupBytesMax)
	}
	shared := len(decoded.Rules) * pairBytes(decoded.Labels)
	if shared > sharedBytesMax {
		return Group{}, fmt.Errorf("the group's labels use %d bytes in all its rules, more than the %d that are accepted", shared, sharedBytesMax)
	}
	// Only whole files can be validated. Positions in this file would mislead the sender.
	file, err := Encode(map[string][]Written{"groups": {decoded}})
	if err != nil {
		return Group{}, err
	}
	groups, errs := p.parse(namespace, file)
	if p.Patterns != nil && p.Patterns.Err() != nil { // Each further rule has the same error.
		return Group{}, fmt.Errorf("in all rules of the request together, %w", p.Patterns.Err())
	}
	for i, err := range errs {
		errs[i] = errors.New(string(bytes.TrimLeft([]byte(err.Error()), "0123456789: ")))
	}
	if len(errs) > 0 {
		return Group{}, errors.Join(errs...)
	}
	groups[0].Stored = true
	groups[0].Bytes = textBytes(decoded) + shared
	return groups[0], nil
}

// textBytes is the length of all texts in the rules of a group.
func textBytes(g Written) (n int) {
	for _, r := range g.Rules {
		n += len(r.Record) + len(r.Alert) + len(r.Expr) + pairBytes(r.Labels) + pairBytes(r.Annotations)
	}
	return n
}

func pairBytes(pairs map[string]string) (n int) {
	for name, value := range pairs {
		n += len(name) + len(value)
	}
	return n
}
