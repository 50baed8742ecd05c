package rules

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"
)

// waiting is an alert from before a restart or a change of its rule. It enters the machine when the
// query returns it, or else at until. After an outage neither answer of the query is proof: a
// result may rest on old samples, and a missing one on input that has not come back yet.
type waiting struct {
	promrules.Alert
	// seen is the last evaluation before the outage.
	seen, until time.Time
	// firesAfter keeps a pending alert from firing on old samples.
	firesAfter time.Time
	// storedQuery is the expression in the alert's row. restore clears it.
	storedQuery string
	// hint marks an alert known from ALERTS_FOR_STATE alone. It may belong to another rule of
	// the same name, so it counts only if the query returns it.
	hint bool
	// muted marks a firing alert that is not sent unless the query returns it.
	muted bool
}

// stored reports whether the alert is still as its row had it.
func (w *waiting) stored() bool { return w.storedQuery != "" }

// yieldsTo reports whether another rule's record of the same alert is the better one.
func (w *waiting) yieldsTo(other *waiting) bool {
	switch {
	case w.hint:
		return true
	case other.stored():
		return false // an interrupted move has left that row
	case w.State != other.State:
		return w.State < other.State
	}
	return other.ActiveAt.Unix() <= w.ActiveAt.Unix()
}

// takeOut moves all alerts from the machine to waiting, and returns that map.
func (a *alerting) takeOut() map[uint64]*waiting {
	a.machine.ForEachActiveAlert(func(alert *promrules.Alert) {
		a.waiting[alert.Labels.Hash()] = &waiting{Alert: *alert}
	})
	a.machine = newMachine(a.machine.Name(), a.machine.HoldDuration(), a.machine.KeepFiringFor())
	return a.waiting
}

// adopt adds the alerts of a rule that has moved here. They are sent again, because their last
// validity came from the interval of the old group.
func (a *alerting) adopt(alerts []waiting) {
	own := a.takeOut()
	for _, w := range alerts {
		if known := own[w.Labels.Hash()]; known == nil || known.yieldsTo(&w) {
			w.LastSentAt = time.Time{}
			own[w.Labels.Hash()] = &w
		}
	}
}

// endWaitsEarly lifts the deadlines that new input has made needless.
func (r *rule) endWaitsEarly(ctx context.Context, g *Group, at time.Time, returned map[uint64]labels.Labels) {
	a, seen := r.alerting, at
	for hash, w := range a.waiting {
		_, ok := returned[hash]
		heldBack := ok && at.Before(w.firesAfter) && at.Sub(w.ActiveAt) >= a.machine.HoldDuration()
		missed := !ok && at.Before(w.until) && !w.hint
		if (heldBack || missed) && w.seen.Before(seen) {
			seen = w.seen
		}
	}
	if seen.Equal(at) {
		return
	}
	input := g.freshness(ctx, r, seen, at)
	for _, w := range a.waiting {
		if input >= inputResumed {
			w.firesAfter = time.Time{}
		}
		if input == inputNew {
			w.until = time.Time{}
		}
	}
}

// holdBack updates the pending alerts that must not fire yet, and returns result without them.
func (a *alerting) holdBack(at time.Time, result promql.Vector, annotations map[uint64]labels.Labels) promql.Vector {
	return slices.DeleteFunc(result, func(s promql.Sample) bool {
		w := a.waiting[s.Metric.Hash()]
		if w == nil || !at.Before(w.firesAfter) {
			return false
		}
		w.Value, w.Annotations = s.F, annotations[s.Metric.Hash()]
		w.hint, w.until = false, time.Time{} // it ends as soon as the query misses it
		return true
	})
}

// admit moves the waiting alerts that are due into the machine. An extra evaluation makes their
// entries, which are then overwritten. The other alerts do not notice it: a second evaluation at
// the same time changes nothing.
func (a *alerting) admit(ctx context.Context, at time.Time, result promql.Vector, returned map[uint64]labels.Labels) error {
	extended, due := slices.Clip(result), false
	for hash, w := range a.waiting {
		switch _, ok := returned[hash]; {
		case ok:
			due = due || !at.Before(w.firesAfter)
		case at.Before(w.until):
		case w.hint:
			delete(a.waiting, hash)
		default:
			if w.muted && w.State == promrules.StateFiring { // keep_firing_for must not revive it
				w.State, w.ResolvedAt = promrules.StateInactive, at
			}
			extended, due = append(extended, promql.Sample{Metric: w.Labels}), true
		}
	}
	if !due {
		return nil
	}
	if _, err := a.machine.Eval(ctx, 0, at, given(extended), nil, 0); err != nil {
		return err
	}
	a.machine.ForEachActiveAlert(func(alert *promrules.Alert) {
		hash := alert.Labels.Hash()
		if w := a.waiting[hash]; w != nil {
			*alert = w.Alert
			delete(a.waiting, hash)
		}
	})
	return nil
}

// waitingSamples appends the samples of the alerts outside the machine. A muted alert writes no
// ALERTS_FOR_STATE: the next start would conclude from it that the alert was still being sent.
func (a *alerting) waitingSamples(samples promql.Vector, at time.Time) promql.Vector {
	for _, w := range a.waiting {
		if w.hint {
			continue
		}
		forState, alert := alertSamples(&w.Alert, at)
		samples = append(samples, alert)
		if !w.muted {
			samples = append(samples, forState)
		}
	}
	return samples
}
