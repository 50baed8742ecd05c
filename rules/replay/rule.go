package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
)

const (
	// failedQueriesMax bounds the search for the rounds in which an expression fails. Each takes about two queries.
	failedQueriesMax = 1000
	warningsMax      = 10
)

// errUnfit ends the replay of one alerting rule. The others go on.
var errUnfit = errors.New("cannot be replayed")

// rule is what recording and alerting rules share.
type rule struct {
	group  *definition.Group
	index  int
	name   string
	labels labels.Labels
	rounds status.Rounds

	failedQueries, failedRounds int
	firstFailure                string
	warnings                    []string
}

// consumer takes the result of the rounds from first to last.
type consumer func(result promql.Matrix, first, last int64) error

// evaluate passes on the results of some rounds in order. It leaves out the rounds whose query fails.
func (u *rule) evaluate(ctx context.Context, r *run, first, last int64, use consumer) error {
	inputs := u.group.Inputs[u.index]
	if call := inputs.RangeDependent(); call != "" {
		return fmt.Errorf("%s %w, because it uses %s", u.name, errUnfit, call)
	}
	q := status.RangeQuery{Text: inputs.Query, First: first, Last: last, Step: u.rounds.Every}
	if err := r.supply(ctx, u, &q); err != nil {
		return err
	}
	return u.ask(ctx, r.history, q, use)
}

// ask halves a query that fails, because one bad round fails all rounds of a range query.
func (u *rule) ask(ctx context.Context, from status.History, q status.RangeQuery, use consumer) error {
	answered := false
	warnings, err := from.Range(ctx, q, func(result promql.Matrix) error {
		answered = true
		return use(u.withoutOmitted(result), q.First, q.Last)
	})
	u.warn(warnings...)
	// A shorter window does not help a recording that is read far back, so its query is split here.
	splits := errors.Is(err, status.ErrOverLimit) && q.First < q.Last && u.group.Rules[u.index].Record != ""
	if answered || !splits && !errors.Is(err, status.ErrEvaluation) {
		return err
	}
	if q.First == q.Last {
		u.fail(q.First, err.Error())
		u.failedQueries++
		if u.failedQueries > failedQueriesMax {
			return fmt.Errorf("%s %w, because it fails in more than %d rounds, first at %s",
				u.name, errUnfit, failedQueriesMax, u.firstFailure)
		}
		return nil
	}
	early, late := q, q
	early.Last = u.rounds.Until(q.First + (q.Last-q.First)/2)
	late.First = early.Last + q.Step
	if err := u.ask(ctx, from, early, use); err != nil {
		return err
	}
	return u.ask(ctx, from, late, use)
}

// withoutOmitted removes the values that are no results of the rule. It reuses the arrays of the points.
func (u *rule) withoutOmitted(result promql.Matrix) promql.Matrix {
	inputs := u.group.Inputs[u.index]
	if !inputs.AsInVmalert {
		return result
	}
	var kept promql.Matrix
	for _, s := range result {
		s.Floats = slices.DeleteFunc(s.Floats, func(p promql.FPoint) bool { return inputs.Omits(p.F) })
		if len(s.Floats)+len(s.Histograms) > 0 {
			kept = append(kept, s)
		}
	}
	return kept
}

func (u *rule) fail(at int64, why string) {
	if u.failedRounds == 0 {
		u.firstFailure = gap.TimeText(at) + ": " + why
	}
	u.failedRounds++
}

// overLimit fails a round that has more results than the group allows.
func (u *rule) overLimit(at int64, results int) bool {
	over := u.group.Limit > 0 && results > u.group.Limit
	if over {
		u.fail(at, fmt.Sprintf("%d results exceed the group's limit of %d", results, u.group.Limit))
	}
	return over
}

const sameLabels = "two results get the same labels"

func (u *rule) warn(warnings ...string) {
	for _, w := range warnings {
		if len(u.warnings) < warningsMax && !slices.Contains(u.warnings, w) {
			u.warnings = append(u.warnings, w)
		}
	}
}

// eachRound turns a range result into the vectors of its rounds. origins has the series of each sample.
// Both slices are reused.
func eachRound(result promql.Matrix, first, last, step int64, visit func(at int64, samples promql.Vector, origins []int) error) error {
	rest := slices.Clone(result)
	var samples promql.Vector
	var origins []int
	for at := first; at <= last; at += step {
		samples, origins = samples[:0], origins[:0]
		for i := range rest {
			switch s := &rest[i]; {
			case len(s.Floats) > 0 && s.Floats[0].T == at:
				samples = append(samples, promql.Sample{Metric: s.Metric, T: at, F: s.Floats[0].F})
				s.Floats = s.Floats[1:]
			case len(s.Histograms) > 0 && s.Histograms[0].T == at:
				samples = append(samples, promql.Sample{Metric: s.Metric, T: at, H: s.Histograms[0].H})
				s.Histograms = s.Histograms[1:]
			default:
				continue
			}
			origins = append(origins, i)
		}
		if err := visit(at, samples, origins); err != nil {
			return err
		}
	}
	return nil
}
