package unittest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// run is one test under way.
type run struct {
	test
	step     time.Duration // between rounds
	fuzzy    bool
	parser   definition.Parser
	start    time.Time
	db       rules.Backend
	inputs   []input
	groups   []*rules.Group
	failures []error
}

// input is a series of the test. The values before next are in the database.
type input struct {
	labels labels.Labels
	values []parser.SequenceValue
	next   int
}

// execute evaluates the groups round by round. It returns what keeps the test from going on.
func (r *run) execute(ctx context.Context, groups []definition.Group, open Open) (err error) {
	address, err := url.Parse(r.ExternalURL)
	if err = errors.Join(err, r.parse()); err != nil {
		return err
	}
	db, closeDB, err := open(ctx, r.start.Add(r.length()), r.step)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeDB()) }()
	r.db = db
	settings := rules.Settings{Parser: r.parser, Interval: r.step, ExternalLabels: r.ExternalLabels, ExternalURL: *address}
	for _, g := range groups {
		r.groups = append(r.groups, rules.NewGroup(g, db, settings))
	}
	for round := range r.length()/r.step + 1 { // counted: a sum of steps can overflow
		elapsed := round * r.step
		if err := r.round(ctx, elapsed); err != nil {
			return fmt.Errorf("at %s: %w", model.Duration(elapsed), err)
		}
		for _, check := range r.Alerts {
			if time.Duration(check.At).Truncate(r.step) == elapsed {
				r.checkAlerts(check)
			}
		}
	}
	for _, check := range r.Queries {
		if err := r.checkQuery(ctx, check); err != nil {
			r.failures = append(r.failures, fmt.Errorf("%s at %s: %w", check.Expr, check.At, err))
		}
	}
	return nil
}

// parse reads the start and the input series.
func (r *run) parse() error {
	if seconds, err := strconv.ParseFloat(cmp.Or(r.Start, "0"), 64); err == nil {
		r.start = time.UnixMilli(int64(math.Round(seconds * 1e3)))
	} else if r.start, err = time.Parse(time.RFC3339Nano, r.Start); err != nil {
		return fmt.Errorf("start_timestamp is %q: write seconds since 1970, or RFC 3339", r.Start)
	}
	for _, in := range r.Input {
		ls, values, err := parser.NewParser(parser.Options{}).ParseSeriesDesc(in.Series + " " + in.Values)
		if err != nil {
			return fmt.Errorf("input series %s: %w", in.Series, err)
		}
		r.inputs = append(r.inputs, input{labels: ls, values: values})
	}
	return nil
}

// length is the time of the last check.
func (r *run) length() time.Duration {
	var last model.Duration
	for _, check := range r.Alerts {
		last = max(last, check.At)
	}
	for _, check := range r.Queries {
		last = max(last, check.At)
	}
	return time.Duration(last)
}

func (r *run) round(ctx context.Context, elapsed time.Duration) error {
	errs := []error{ctx.Err(), r.feed(ctx, elapsed)}
	for _, g := range r.groups {
		g.Evaluate(ctx, r.start.Add(elapsed))
		for _, rule := range g.Status().Rules {
			if rule.LastError != "" {
				errs = append(errs, fmt.Errorf("rule %s: %s", rule.Name, rule.LastError))
			}
		}
	}
	return errors.Join(errs...)
}

// feed appends the input up to a time. As in a server, a rule cannot see later samples.
func (r *run) feed(ctx context.Context, elapsed time.Duration) error {
	var batch series.Batch
	gap := time.Duration(r.Interval)
	for i := range r.inputs {
		in := &r.inputs[i]
		for ; in.next < len(in.values) && time.Duration(in.next) <= elapsed/gap; in.next++ {
			v, at := in.values[in.next], r.start.Add(time.Duration(in.next)*gap).UnixMilli()
			if v.Omitted {
				continue
			}
			reason, detail := batch.AddSeries(in.labels)
			if reason == "" && v.Histogram != nil {
				reason, detail = batch.AddHistogram(series.Histogram{Timestamp: at, Float: v.Histogram})
			} else if reason == "" {
				batch.AddSample(at, 0, v.Value)
			}
			if reason != "" {
				return fmt.Errorf("input series %s: %s", in.labels, detail)
			}
		}
	}
	if len(batch.Rows) == 0 {
		return nil
	}
	outcome, err := r.db.Append(ctx, series.DefaultTenant, &batch)
	if err == nil && !outcome.Refused.Empty() {
		err = fmt.Errorf("input series: %s", outcome.Refused)
	}
	return err
}
