package rules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"text/template/parse"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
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
)

// field is a label or an annotation of an alerting rule.
type field struct {
	name, text string
	templated  bool
}

func newFields(pairs labels.Labels) (fields []field) {
	pairs.Range(func(l labels.Label) {
		f := field{l.Name, l.Value, strings.Contains(l.Value, "{{")}
		if f.templated {
			f.text = countSteps(variables + f.text)
		}
		fields = append(fields, f)
	})
	return fields
}

// countSteps calls step at the start of every loop body and every nested template. Nothing else
// can end a template that runs too long.
func countSteps(text string) string {
	if !strings.Contains(text, "range") && !strings.Contains(text, "template") {
		return text
	}
	root, trees := parse.New(separator), map[string]*parse.Tree{}
	root.Mode = parse.SkipFuncCheck
	if _, err := root.Parse(text, "", "", trees); err != nil {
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
	alert   string
	at      time.Time
	samples promql.Vector
	data    []any // of each sample, made on demand
	steps   int
}

// fields returns the value of each field for each sample.
func (e *expansion) fields(ctx context.Context, fields []field) [][]string {
	values := make([][]string, len(fields))
	for i, f := range fields {
		if !f.templated || len(e.samples) == 0 {
			values[i] = slices.Repeat([]string{f.text}, len(e.samples))
			continue
		}
		values[i] = e.field(ctx, f)
		for j, value := range values[i] {
			values[i][j] = strings.ToValidUTF8(value[:min(len(value), expandedBytesMax)], "\uFFFD")
		}
	}
	return values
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
	e.steps = 0
	all, err := e.execute(ctx, `{{range .}}{{block "\xff" .}}`+f.text+separator+"{{end}}{{end}}", e.data)
	if values := strings.Split(all, separator); err == nil && len(values) == len(e.data)+1 {
		return values[:len(e.data)]
	}
	e.steps = 0
	values := make([]string, len(e.data))
	var failure error
	for i, data := range e.data {
		if values[i], err = e.execute(ctx, f.text, data); err != nil {
			values[i], failure = fmt.Sprintf("<error expanding template: %s>", err), err
		}
	}
	if failure != nil {
		e.group.problem = fmt.Errorf("template %q of alert %s: %w", f.name, e.alert, failure)
	}
	return values
}

func (e *expansion) execute(ctx context.Context, text string, data any) (string, error) {
	query := func(ctx context.Context, text string, at time.Time) (promql.Vector, error) {
		result, _, err := e.group.tenant.query(ctx, text, at)
		return result, err
	}
	expander := template.NewTemplateExpander(ctx, text, "__alert_"+e.alert, data, model.Time(e.at.UnixMilli()), query, &e.group.settings.ExternalURL, nil)
	expander.Funcs(map[string]any{"step": func() (string, error) {
		stepsMax := stepsBase + stepsPerAlert*len(e.samples)
		if e.steps++; e.steps > stepsMax {
			return "", fmt.Errorf("the template takes more than %d steps", stepsMax)
		}
		return "", ctx.Err()
	}})
	return expander.Expand()
}
