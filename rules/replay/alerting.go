package replay

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/status"
)

// What alerts count for in memory, with their part of the response.
const (
	alertBytes  = 512
	labelCopies = 5
	spanBytes   = 512
)

// never is the time of an event that has not happened.
const never = math.MinInt64

// changing finds the templates whose text may change from round to round.
var changing = regexp.MustCompile(`\{\{.*(\$value|\.Value|\bnow\b)`)

// alerting is an alerting rule. Its alerts change their state as in Prometheus's AlertingRule, which
// allocates too much for each round to be used here.
type alerting struct {
	rule
	hold, keepFiring int64
	// first and last are the rounds to report. next is the round to evaluate, and nextStored the one to compare.
	first, last, next, nextStored int64
	runUp                         runUp

	alerts    map[string]*alert // by their labels
	active    []*alert          // pending or firing
	uncharged int64             // bytes
	unfit     error
}

// runUp is the rounds before the first one to report.
type runUp struct {
	begin int64
	// inDoubt says that keep_firing_for may have held an alert through all of them.
	inDoubt bool
}

// alert is one label set of a rule.
type alert struct {
	labels labels.Labels
	// seen is the last round that had it, and missedSince the first round after that.
	activeSince, seen, missedSince int64
	firing                         bool
	// paused says that it has been absent for longer than keep_firing_for, so its state is known.
	paused           bool
	replayed, stored spans
}

// newAlerting begins with the rounds that most alerts need, and further milliseconds before those.
func newAlerting(u rule, request status.ReplayRequest, further int64) *alerting {
	written := u.group.Rules[u.index]
	newest := request.Now.UnixMilli()
	if g := u.rounds.Running; g != nil && newest-g.LastEvaluation.UnixMilli() < 2*u.rounds.Every {
		newest = min(newest, g.LastEvaluation.UnixMilli()) // A round that is running has yet to store its ALERTS.
	}
	a := &alerting{
		rule: u, hold: time.Duration(written.For).Milliseconds(), keepFiring: time.Duration(written.KeepFiringFor).Milliseconds(),
		first: u.rounds.From(request.Start.UnixMilli()), last: u.rounds.Until(min(request.End.UnixMilli(), newest-u.rounds.Offset)),
		alerts: map[string]*alert{},
	}
	// An alert that fires in the first round has become pending before it.
	a.next = u.rounds.Until(u.rounds.Until(a.first-a.keepFiring) - a.hold - further)
	a.runUp.begin = a.next
	a.nextStored = a.first
	if a.first > a.last {
		a.warn("the range has no finished round of the group")
	}
	return a
}

// advance evaluates and compares the rounds up to a time. After an error it can go on where it was.
func (a *alerting) advance(ctx context.Context, r *run, until int64) error {
	if a.next <= until {
		err := a.evaluate(ctx, r, a.next, until, func(result promql.Matrix, first, last int64) error {
			return a.consume(ctx, r, result, first, last)
		})
		if err != nil {
			return err
		}
		a.next = until + a.rounds.Every
	}
	return a.readStored(ctx, r, until)
}

// consume runs the rounds of a result. It expands templates once for each series, unless their text may change.
func (a *alerting) consume(ctx context.Context, r *run, result promql.Matrix, first, last int64) error {
	changes := changing.MatchString(a.labels.String())
	known := make([]*alert, len(result))
	var present []*alert
	return eachRound(result, first, last, a.rounds.Every, func(at int64, samples promql.Vector, origins []int) error {
		var fresh promql.Vector
		for i, origin := range origins {
			if changes || known[origin] == nil {
				known[origin] = nil
				fresh = append(fresh, samples[i])
			}
		}
		if err := a.label(ctx, r.labeler, at, fresh); err != nil {
			return err
		}
		present = present[:0]
		for _, origin := range origins {
			if known[origin] == nil {
				known[origin] = a.alertOf(fresh[0].Metric)
				fresh = fresh[1:]
			}
			present = append(present, known[origin])
		}
		a.round(at, present)
		a.next = at + a.rounds.Every
		return a.charge(r)
	})
}

func (a *alerting) label(ctx context.Context, labeler *rules.Labeler, at int64, samples promql.Vector) error {
	if len(samples) == 0 {
		return nil
	}
	err := labeler.Label(ctx, a.name, a.labels, time.UnixMilli(at+a.rounds.Offset), samples)
	if errors.Is(err, rules.ErrLabelQuery) {
		return fmt.Errorf("%s %w, because %w", a.name, errUnfit, err)
	}
	return err
}

func (a *alerting) alertOf(ls labels.Labels) *alert {
	key := ls.String()
	if a.alerts[key] == nil {
		a.alerts[key] = &alert{labels: ls.Copy(), activeSince: never, seen: never}
		a.uncharged += alertBytes + labelCopies*int64(len(key))
	}
	return a.alerts[key]
}

func (a *alerting) charge(r *run) error {
	bytes := a.uncharged
	if bytes == 0 {
		return nil
	}
	a.uncharged = 0
	return r.keep(bytes)
}

// round moves the alerts on by the result of one round. A failed round leaves them as they are.
func (a *alerting) round(at int64, present []*alert) {
	for _, one := range present {
		if one.seen == at {
			a.fail(at, sameLabels)
			return
		}
		one.paused = one.paused || !a.bridges(max(one.seen, a.runUp.begin-a.rounds.Every), at-a.rounds.Every)
		one.seen = at
	}
	a.extendFiring(at)
	for _, one := range present {
		one.missedSince = never
		if one.activeSince == never {
			one.activeSince = at
			a.active = append(a.active, one)
		}
	}
	a.endAlerts(func(one *alert) bool {
		if one.seen == at {
			return false
		}
		if one.missedSince == never {
			one.missedSince = at
		}
		return !one.firing || at-one.missedSince >= a.keepFiring
	})
	if a.overLimit(at, len(a.active)) {
		a.endAlerts(func(*alert) bool { return true })
	}
	for _, one := range a.active {
		if !one.firing && at-one.activeSince >= a.hold {
			one.firing = true
			one.replayed = append(one.replayed, span{at, at})
			a.uncharged += spanBytes
		}
	}
	if at == a.first && a.keepFiring > 0 {
		for _, one := range a.alerts {
			a.runUp.inDoubt = a.runUp.inDoubt || one.seen != never && !one.paused && !one.firing && a.bridges(one.seen, at)
		}
	}
}

// bridges reports whether a firing alert that was last seen in one round still fires in another.
func (a *alerting) bridges(seen, at int64) bool { return at-seen-a.rounds.Every < a.keepFiring }

// extendFiring notes that the firing alerts have fired until a round, also through failed rounds.
func (a *alerting) extendFiring(until int64) {
	for _, one := range a.active {
		if one.firing {
			one.replayed[len(one.replayed)-1].end = until
		}
	}
}

func (a *alerting) endAlerts(ends func(*alert) bool) {
	a.active = slices.DeleteFunc(a.active, func(one *alert) bool {
		if !ends(one) {
			return false
		}
		one.activeSince = never
		one.firing = false
		return true
	})
}
