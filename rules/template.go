package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/template/parse"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"

	"github.com/varve-db/varve/internal/metricsql/native"
)

const (
	// variables are those that Prometheus offers to the templates of alerts.
	variables = "{{$labels := .Labels}}{{$externalLabels := .ExternalLabels}}{{$externalURL := .ExternalURL}}{{$value := .Value}}"
	// separator ends the text of one alert where many are expanded together. It is no UTF-8.
	separator = "\xff\x00\xff"
	// A template may take stepsBase loop iterations and nested calls in one round, and
	// stepsPerAlert more for each alert.
	stepsBase     = 20_000
	stepsPerAlert = 200
	// expandedBytesMax bounds one expanded label or annotation.
	expandedBytesMax = 64 << 10
	// templatesTimeMax bounds all templates of a rule in one round.
	templatesTimeMax = 2 * time.Minute
)

var (
	errTemplatesSlow = fmt.Errorf("the templates of the rule take more than %v", templatesTimeMax)
	errGroupRemoved  = errors.New("the group was removed")
)

// field is a label or an annotation of an alerting rule.
type field struct {
	name, text string
	templated  bool
	// bounded says that the template counts its bytes.
	bounded bool
}

func newFields(pairs labels.Labels, bounded bool) (fields []field) {
	pairs.Range(func(l labels.Label) {
		f := field{l.Name, l.Value, strings.Contains(l.Value, "{{"), bounded}
		if f.templated {
			if f.text = variables + f.text; bounded {
				f.text = countBytes(f.text)
			}
			f.text = countSteps(f.text)
		}
		fields = append(fields, f)
	})
	return fields
}

// fixedBytes returns what fields add to each alert, without the results of templates.
func fixedBytes(fields []field) (n int) {
	for _, f := range fields {
		if n += valueBytes + len(f.name); !f.templated {
			n += len(f.text)
		}
	}
	return n
}

// parseTemplate returns the templates that text defines, and text itself under the name separator.
func parseTemplate(text string) (map[string]*parse.Tree, error) {
	root, trees := parse.New(separator), map[string]*parse.Tree{}
	root.Mode = parse.SkipFuncCheck
	_, err := root.Parse(text, "", "", trees)
	return trees, err
}

// countSteps calls step at the start of every loop body and every nested template. Nothing else
// can end a template that runs too long.
func countSteps(text string) string {
	if !strings.Contains(text, "range") && !strings.Contains(text, "template") {
		return text
	}
	trees, err := parseTemplate(text)
	if err != nil {
		return text // its expansion reports the error
	}
	var starts []parse.Pos
	for _, tree := range trees {
		starts = appendLoopStarts(append(starts, tree.Root.Pos), tree.Root)
	}
	slices.Sort(starts)
	var counted strings.Builder
	var done parse.Pos
	for _, start := range starts {
		counted.WriteString(text[done:start] + "{{- step}}")
		done = start
	}
	return counted.String() + text[done:]
}

func appendLoopStarts(starts []parse.Pos, list *parse.ListNode) []parse.Pos {
	if list == nil {
		return starts
	}
	for _, node := range list.Nodes {
		var branch parse.BranchNode
		switch n := node.(type) {
		case *parse.RangeNode:
			branch, starts = n.BranchNode, append(starts, n.List.Pos)
		case *parse.IfNode:
			branch = n.BranchNode
		case *parse.WithNode:
			branch = n.BranchNode
		}
		starts = appendLoopStarts(appendLoopStarts(starts, branch.List), branch.ElseList)
	}
	return starts
}

// expansion expands the templates of one rule for the samples of one round.
type expansion struct {
	group   *Group
	rule    *rule       // takes the warnings of queries; may be nil
	meter   *roundMeter // nil: the node's memory is not charged
	alert   string
	at      time.Time
	samples promql.Vector
	data    []any // of each sample, made on demand
	steps   int
	bytes   *allowance // nil: they are not counted
	err     error      // fails the rule, while the error of a template only replaces its text
}

// keep charges bytes that the alerts will hold.
func (e *expansion) keep(bytes int) {
	if e.err == nil && e.meter != nil {
		e.err = e.meter.keep(int64(bytes))
	}
}

// hold charges the bytes that the running template holds.
func (e *expansion) hold(bytes int) error {
	if e.err == nil && e.meter != nil {
		e.err = e.meter.holdForTemplate(int64(bytes))
	}
	return e.err
}

// interrupted returns an error once the templates have to end.
func (e *expansion) interrupted(ctx context.Context) error {
	if wanted := e.group.wanted.Load(); wanted != nil && wanted.definition == nil {
		e.err = cmp.Or(e.err, errGroupRemoved)
	} else if ctx.Err() != nil {
		e.err = cmp.Or(e.err, context.Cause(ctx))
	}
	return e.err
}

// fields returns the value of each field for each sample. They are incomplete if e.err is set.
func (e *expansion) fields(ctx context.Context, fields []field) [][]string {
	values := make([][]string, len(fields))
	for i := 0; i < len(fields) && e.err == nil; i++ {
		if f := fields[i]; !f.templated || len(e.samples) == 0 {
			values[i] = slices.Repeat([]string{f.text}, len(e.samples))
			continue
		}
		values[i] = e.field(ctx, fields[i])
		for j := 0; j < len(values[i]) && e.err == nil; j++ {
			values[i][j] = boundText(values[i][j])
			e.keep(len(values[i][j]))
		}
		_ = e.interrupted(ctx) // it sets e.err
	}
	return values
}

// boundText returns a valid copy of an expanded text. The copy frees what is cut off.
func boundText(text string) string {
	const mark = " <cut at 64 KiB>"
	if len(text) > expandedBytesMax {
		text = text[:expandedBytesMax-len(mark)] + mark
	}
	return strings.ToValidUTF8(strings.Clone(text), "\uFFFD")
}

// field expands one template. Parsing costs far more than executing, so it first tries all
// samples in one loop. If that fails, each sample gets its own text or its own error.
func (e *expansion) field(ctx context.Context, f field) []string {
	if e.data == nil {
		settings := e.group.settings
		address := settings.ExternalURL.String()
		for _, s := range e.samples {
			e.data = append(e.data, template.AlertTemplateData(s.Metric.Map(), settings.ExternalLabels, address, s))
		}
	}
	e.reset(ctx, f)
	all, err := e.execute(ctx, `{{range .}}{{block "\xff" .}}`+f.text+separator+"{{end}}{{end}}", e.data)
	if values := strings.Split(all, separator); err == nil && len(values) == len(e.data)+1 {
		return values[:len(e.data)]
	}
	e.reset(ctx, f)
	values := make([]string, len(e.data))
	var failure error
	for i, data := range e.data {
		if e.interrupted(ctx) != nil {
			return nil
		}
		if values[i], err = e.execute(ctx, f.text, data); err != nil {
			values[i], failure = fmt.Sprintf("<error expanding template: %s>", err), err
		}
	}
	if failure != nil {
		e.group.problem = fmt.Errorf("template %q of alert %s: %w", f.name, e.alert, failure)
	}
	return values
}

// reset gives a field all its steps and bytes.
func (e *expansion) reset(ctx context.Context, f field) {
	if e.steps, e.bytes = 0, nil; f.bounded {
		e.bytes = &allowance{limit: bytesBase + bytesPerAlert*len(e.samples), hold: func(bytes int) error {
			return cmp.Or(e.interrupted(ctx), e.hold(bytes))
		}}
	}
}

// translate reads the query of a template in the dialect of its rule.
func (e *expansion) translate(text string) (string, error) {
	if e.rule == nil || !e.rule.inputs.AsInVmalert {
		return text, native.Refuse(text)
	}
	return e.group.settings.Parser.Translate(text)
}

func (e *expansion) execute(ctx context.Context, text string, data any) (string, error) {
	query := func(ctx context.Context, text string, at time.Time) (promql.Vector, error) {
		text, err := e.translate(text)
		if err != nil {
			return nil, err
		}
		answer, err := e.group.tenant.query(ctx, text, at, 0)
		if e.rule != nil {
			e.rule.warn(answer.Warnings)
		}
		return answer.Vector, err
	}
	expander := template.NewTemplateExpander(ctx, text, "__alert_"+e.alert, data, model.Time(e.at.UnixMilli()), query, &e.group.settings.ExternalURL, nil)
	expander.Funcs(map[string]any{"step": func() (string, error) {
		stepsMax := stepsBase + stepsPerAlert*len(e.samples)
		if e.steps++; e.steps > stepsMax {
			return "", fmt.Errorf("the template needs more than %d steps", stepsMax)
		}
		return "", e.interrupted(ctx)
	}})
	expander.Funcs(patterns{e.bytes, func() error { return e.interrupted(ctx) }}.functions())
	if e.bytes != nil {
		expander.Funcs(e.bytes.functions())
	}
	return expander.Expand()
}
