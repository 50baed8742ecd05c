package definition

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// Written is a group as its author wrote it.
type Written struct {
	rulefmt.RuleGroup `yaml:",inline"`
	// CatchUp is nil without the key. Prometheus and release 0.3.0 refuse the key with either value.
	CatchUp *bool `yaml:"catch_up,omitempty"`
}

// CatchesUp reports whether the group evaluates the rounds that it has missed.
func (w Written) CatchesUp() bool { return w.CatchUp != nil && *w.CatchUp }

// acceptCatchUp removes rulefmt's complaints about the key from an error. It reports whether there were no others.
func acceptCatchUp(err error) bool {
	fields, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return false
	}
	fields.Errors = slices.DeleteFunc(fields.Errors, func(text string) bool {
		return strings.HasSuffix(text, ": field catch_up not found in type rulefmt.RuleGroup")
	})
	return len(fields.Errors) == 0
}

// readCatchUp gives the groups of a file their key.
func readCatchUp(document *yaml.Node, groups []Group) error {
	var file struct {
		Groups []struct {
			CatchUp *bool `yaml:"catch_up"`
		}
	}
	if err := document.Decode(&file); err != nil {
		return fmt.Errorf("catch_up must be true or false: %w", err)
	}
	for i := range groups {
		g := &groups[i]
		g.CatchUp = file.Groups[i].CatchUp
		for _, r := range g.Rules {
			if g.CatchesUp() && r.Alert != "" {
				return fmt.Errorf("group %q has catch_up and may lag, so it cannot have alerts: move %q to another group", g.Name, r.Alert)
			}
		}
	}
	return nil
}

// miscounts names the parts of rule i that aggregate a counter wrongly.
func (p Parser) miscounts(g Group, i int) (notes []string) {
	expr, err := p.promQL()(g.Inputs[i].Shown)
	if err != nil || g.Rules[i].Record == "" {
		return nil
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.AggregateExpr:
			if v, ok := n.Expr.(*parser.VectorSelector); ok && n.Op == parser.SUM && namesCounter(v.Name) {
				notes = append(notes, v.Name+" looks like a counter, so its sum falls when a series ends: sum its rate or increase")
			}
		case *parser.MatrixSelector:
			if v, ok := n.VectorSelector.(*parser.VectorSelector); ok && v.Anchored && n.Range != time.Duration(g.Interval) {
				notes = append(notes, fmt.Sprintf("anchored ranges of %s add up only with \"interval: %[1]s\"", model.Duration(n.Range)))
			}
		}
		return nil
	})
	return notes
}

func namesCounter(metric string) bool {
	endings := []string{"_total", "_count", "_sum", "_bucket"}
	return slices.ContainsFunc(endings, func(end string) bool { return strings.HasSuffix(metric, end) })
}
