package unittest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// alertCheck lists the alerts of one name that must fire at a time.
type alertCheck struct {
	At   model.Duration `yaml:"eval_time"`
	Name string         `yaml:"alertname"`
	Want []struct {
		Labels      map[string]string `yaml:"exp_labels"`
		Annotations map[string]string `yaml:"exp_annotations"`
	} `yaml:"exp_alerts"`
}

// queryCheck lists the samples that a query must return at a time.
type queryCheck struct {
	At   model.Duration `yaml:"eval_time"`
	Expr string
	Want []struct {
		Labels, Histogram string
		Value             float64
	} `yaml:"exp_samples"`
}

func (r *run) checkAlerts(check alertCheck) {
	if check.Name == "" {
		r.failures = append(r.failures, fmt.Errorf("the alert_rule_test at %s has no alertname", check.At))
		return
	}
	var got, want []string
	for _, g := range r.groups {
		for _, a := range g.Status().Alerts() {
			if a.State == status.Firing && a.Labels.Get(labels.AlertName) == check.Name {
				got = append(got, fmt.Sprint(a.Labels, " annotations ", a.Annotations))
			}
		}
	}
	for _, a := range check.Want {
		named := labels.NewBuilder(labels.FromMap(a.Labels)).Set(labels.AlertName, check.Name).Labels()
		want = append(want, fmt.Sprint(named, " annotations ", labels.FromMap(a.Annotations)))
	}
	if err := difference(want, got); err != nil {
		r.failures = append(r.failures, fmt.Errorf("alert %s at %s: %w", check.Name, check.At, err))
	}
}

func (r *run) checkQuery(ctx context.Context, check queryCheck) error {
	text, err := r.parser.Translate(check.Expr)
	if err != nil {
		return err
	}
	result, _, _, err := r.db.Query(ctx, series.DefaultTenant, text, r.start.Add(time.Duration(check.At)))
	if err != nil {
		return err
	}
	p := parser.NewParser(parser.Options{})
	var got, want []string
	wanted := map[string]float64{}
	for _, w := range check.Want {
		s := promql.Sample{F: w.Value}
		if s.Metric, err = p.ParseMetric(w.Labels); err != nil {
			return fmt.Errorf("labels %q: %w", w.Labels, err)
		}
		if w.Histogram != "" {
			_, values, err := p.ParseSeriesDesc("{} " + w.Histogram)
			if err != nil || len(values) != 1 || values[0].Histogram == nil {
				return errors.Join(fmt.Errorf("%q is not one histogram", w.Histogram), err)
			}
			s.H = values[0].Histogram
		}
		want, wanted[s.Metric.String()] = append(want, describe(s)), s.F
	}
	for _, s := range result {
		if w, ok := wanted[s.Metric.String()]; ok && (s.F == w || r.fuzzy && math.Nextafter(s.F, w) == w) {
			s.F = w
		}
		got = append(got, describe(s))
	}
	return difference(want, got)
}

// describe gives equal samples the same text. A histogram's hint about counter resets depends on
// how it was stored, and does not count.
func describe(s promql.Sample) string {
	if s.H == nil {
		return fmt.Sprint(s.Metric, " ", s.F)
	}
	kind := "histogram"
	if s.H.CounterResetHint == histogram.GaugeType {
		kind = "gauge histogram"
	}
	return fmt.Sprintf("%s %s of schema %d %s", s.Metric, kind, s.H.Schema, s.H)
}

// difference returns nil if both lists have the same lines, in any order.
func difference(want, got []string) error {
	var lines []string
	for _, w := range want {
		if i := slices.Index(got, w); i >= 0 {
			got = slices.Delete(got, i, i+1)
		} else {
			lines = append(lines, "\n  missing:    "+w)
		}
	}
	for _, g := range got {
		lines = append(lines, "\n  unexpected: "+g)
	}
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines)
	return errors.New("results differ" + strings.Join(lines, ""))
}
