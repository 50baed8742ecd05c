package twin

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/storage"
)

// amendments make Prometheus's rules manager behave as the intended differences say. They stand
// between the manager and its files, queries and storage, and outlast its restarts. They leave a
// rule alone until a restart, a move or a removal affects it.
//
// The script says which rule is which: a rule is its *rule, wherever the files have it.
type amendments struct {
	w *twins

	mu     sync.Mutex
	states map[*rule]*ruleState
	// restarted is false until the first stop. A new folder has no warm-up.
	restarted bool
	// removedNames are those of all alerting rules that were ever removed.
	removedNames map[string]bool
	// leftUntil is when the last move between shards is complete.
	leftUntil time.Time

	// Of the running process.
	plain    rules.ManagerOptions // as Prometheus has them
	manager  *rules.Manager
	loader   *lastGoodLoader
	external labels.Labels
	since    time.Time
	alive    context.Context
}

// ruleState is what is known of a rule.
type ruleState struct {
	rule rules.Rule
	// group is nil for a removed rule.
	group *rules.Group
	index int
	// defined is its last group in the files.
	defined *group
	// place is the file, the group and the position among the rules of the same name.
	groupKey string
	position int

	// written are the series of its last evaluation.
	written map[uint64]labels.Labels
	// left are its series on another shard that it has not written since its move.
	left map[uint64]labels.Labels
	// carried says that Prometheus does not know written, so stale markers are set here.
	carried bool
	// stored are its alerts as of their last change of state, which is what outlasts a stop.
	stored map[uint64]*carriedAlert
	// held are the alerts that Prometheus's rule does not have yet.
	held map[uint64]*carriedAlert
	// warmUntil is how long after a start its alerts wait for missing series.
	warmUntil time.Time
	// removal is nil unless the rule has left the files.
	removal *removal
}

// removal is the end of a rule.
type removal struct {
	at, due time.Time
	offset  time.Duration
	done    bool
}

func newAmendments(w *twins) *amendments {
	return &amendments{w: w, states: map[*rule]*ruleState{}, removedNames: map[string]bool{}}
}

func (a *amendments) newManager(o *rules.ManagerOptions) *rules.Manager {
	a.mu.Lock()
	defer a.mu.Unlock()
	o.Metrics = rules.NewGroupMetrics(nil)
	a.plain, a.since, a.alive = *o, time.Now(), a.w.prometheus.sockets.alive
	o.QueryFunc, o.AppendableV2 = a.query, a
	a.manager = rules.NewManager(o)
	a.loader = &lastGoodLoader{GroupLoader: o.GroupLoader, good: map[string]*rulefmt.RuleGroups{}}
	o.GroupLoader = a.loader
	// Only the groups of the first update restore alerts in Prometheus's way.
	a.w.must(a.manager.Update(beat, nil, labels.EmptyLabels(), externalURL, nil))
	return a.manager
}

// lastGoodLoader keeps the last good groups of a broken file.
type lastGoodLoader struct {
	rules.GroupLoader
	good   map[string]*rulefmt.RuleGroups
	errors []error
	// limit is never reached. A new one makes Prometheus rebuild a group that is otherwise the same.
	limit int
}

func (l *lastGoodLoader) Load(file string, ignoreUnknown bool, scheme model.ValidationScheme) (*rulefmt.RuleGroups, []error) {
	if groups, errs := l.GroupLoader.Load(file, ignoreUnknown, scheme); errs == nil {
		l.good[file] = groups
	} else {
		l.errors = append(l.errors, errs...)
	}
	for i := range l.good[file].Groups {
		l.good[file].Groups[i].Limit = l.limit
	}
	return l.good[file], nil
}

// update loads the rule files, and gives each rule that has changed its place what it had.
func (a *amendments) update(global config.GlobalConfig, files []string) error {
	a.loader.errors, a.loader.limit = nil, 1000+slices.Index(sites, global.ExternalLabels.Get(siteLabel))
	if err := a.manager.Update(time.Duration(global.EvaluationInterval), files, global.ExternalLabels, externalURL, a.evaluate); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.external = global.ExternalLabels
	gone, touched := maps.Clone(a.states), map[string]bool{}
	var replaced []*ruleState
	for _, g := range a.manager.RuleGroups() {
		positions := map[string]int{}
		defined := a.w.files.groups[slices.IndexFunc(a.w.files.groups, func(d *group) bool { return d.name == g.Name() })]
		for i, r := range defined.rules {
			key, position := rules.GroupKey(g.File(), g.Name()), positions[r.Record+r.Alert]
			positions[r.Record+r.Alert]++
			s := a.states[r]
			if s == nil {
				s = &ruleState{groupKey: key, position: -1, stored: map[uint64]*carriedAlert{}, held: map[uint64]*carriedAlert{}}
				a.states[r] = s
			}
			moved := s.groupKey != key || s.removal != nil
			if moved || s.position != position {
				s.takeOut()
				replaced = append(replaced, s)
			}
			if moved && a.w.apart(s.defined, defined) {
				a.leaveShard(s, g)
			}
			s.defined = defined
			if moved && len(s.written)+len(s.held) > 0 {
				touched[s.groupKey], touched[key] = true, true
				s.noteMove(g.Rules()[i])
			}
			if _, alerting := g.Rules()[i].(*rules.AlertingRule); alerting && a.restarted && time.Now().Equal(a.since) {
				s.warmUntil = a.since.Add(warmUp + g.QueryOffset())
			} else if moved {
				s.warmUntil = time.Time{}
			}
			s.rule, s.group, s.index, s.groupKey, s.position, s.removal = g.Rules()[i], g, i, key, position, nil
			delete(gone, r)
		}
	}
	for _, s := range gone {
		if s.removal == nil {
			a.remove(s)
		}
	}
	for _, s := range replaced {
		clearAlerts(s.rule)
	}
	for _, s := range a.states {
		if s.group != nil && touched[s.groupKey] && time.Now().After(a.since) {
			a.send(s, time.Now(), true)
			s.store(time.Now())
		}
	}
	return errors.Join(a.loader.errors...)
}

// remove ends the alerts of a rule at the first slot of its group after two intervals. Prometheus
// ends the series of a recording rule by itself.
func (a *amendments) remove(s *ruleState) {
	s.takeOut()
	now, g := time.Now(), s.group
	s.group, s.removal = nil, &removal{at: now, due: now}
	if _, alerting := s.rule.(*rules.AlertingRule); !alerting {
		s.written, s.removal.done = nil, true
		return
	}
	a.removedNames[s.rule.Name()] = true
	if g == nil { // during an outage; started ends it
		for _, other := range a.manager.RuleGroups() {
			if rules.GroupKey(other.File(), other.Name()) == s.groupKey {
				s.removal.offset = other.QueryOffset()
			}
		}
		return
	}
	r, alive := s.removal, a.alive
	r.due, r.offset = g.EvalTimestamp(now.Add(3*g.Interval()).UnixNano()), g.QueryOffset()
	time.AfterFunc(time.Until(r.due)+time.Microsecond, func() { // after the group's round
		a.mu.Lock()
		defer a.mu.Unlock()
		if s.removal == r && alive.Err() == nil {
			a.end(s)
		}
	})
}

// noteRemoval precedes a start. A second leader may repeat the rule's resolutions before Prometheus has read its files.
func (a *amendments) noteRemoval(r *rule) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.removedNames[r.Alert] = true
}

func (a *amendments) end(s *ruleState) {
	to := a.plain.AppendableV2.AppenderV2(context.Background())
	for _, series := range s.written {
		_, _ = to.Append(0, series, 0, s.removal.at.Add(-s.removal.offset).UnixMilli(), staleMarker, nil, nil, storage.AOptions{}) // a refusal shows as a difference
	}
	if err := to.Commit(); err != nil {
		a.w.t.Error(err)
	}
	for _, h := range s.held {
		if h.State == rules.StateFiring {
			h.State, h.ResolvedAt = rules.StateInactive, s.removal.due
			a.plain.NotifyFunc(context.Background(), s.rule.Query().String(), new(h.Alert))
		}
	}
	s.written, s.held, s.stored, s.removal.done = nil, nil, nil, true
}

var staleMarker = math.Float64frombits(value.StaleNaN)

// started ends the rules that were removed during the outage.
func (a *amendments) started() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.states {
		if s.removal != nil && !s.removal.done {
			a.end(s)
		}
	}
}

// stopped keeps what Varve stores: the alerts, and so their series.
func (a *amendments) stopped() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.restarted = true
	for _, s := range a.states {
		s.group, s.carried, s.written, s.held = nil, true, map[uint64]labels.Labels{}, map[uint64]*carriedAlert{}
		for hash, row := range s.stored {
			s.held[hash] = &carriedAlert{Alert: row.Alert, query: row.query, seen: row.seen, restoring: true}
			s.held[hash].LastSentAt = time.Time{}
			for _, sample := range row.samples() {
				s.written[sample.Metric.Hash()] = sample.Metric
			}
		}
	}
}

// removing reports whether Varve may still have alerts of a removed rule that a start would end,
// or would give to a rule of the same name.
func (a *amendments) removing() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r, s := range a.states {
		if s.removal != nil && (!s.removal.done || hasNamesake(r) && time.Since(s.removal.due) < 20*time.Minute) {
			return true
		}
	}
	return false
}

func (a *amendments) recordingRemovedSince(t time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r, s := range a.states {
		if r.Record != "" && s.removal != nil && s.removal.at.After(t) {
			return true
		}
	}
	return false
}

// justRemoved returns the alerting rule that was removed last, if its alerts have not ended.
func (a *amendments) justRemoved() (last *rule) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r, s := range a.states {
		if s.removal != nil && !s.removal.done && (last == nil || s.removal.at.After(a.states[last].removal.at)) {
			last = r
		}
	}
	return last
}

// knows reports whether a rule of this name is or was in the files.
func (a *amendments) knows(like *rule) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r := range a.states {
		if r.Record+r.Alert == like.Record+like.Alert {
			return true
		}
	}
	return false
}

// round is one evaluation of a group. Prometheus queries and appends for each rule in turn.
type round struct {
	at      time.Time
	states  []*ruleState
	queried int
	open    *ruleState // queried, but without an appender yet
}

type roundKey struct{}

func (a *amendments) evaluate(ctx context.Context, g *rules.Group, at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := &round{at: at, states: make([]*ruleState, len(g.Rules()))}
	for _, s := range a.states {
		if s.group == g {
			r.states[s.index] = s
		}
	}
	rules.DefaultEvalIterationFunc(context.WithValue(ctx, roundKey{}, r), g, at)
	for _, s := range r.states {
		a.send(s, at, false)
		s.store(at)
		s.noteEvaluation(at)
	}
}

func (a *amendments) query(ctx context.Context, text string, at time.Time) (promql.Vector, error) {
	r := ctx.Value(roundKey{}).(*round)
	r.open = r.states[r.queried]
	r.queried++
	result, err := a.plain.QueryFunc(ctx, text, at)
	if err != nil {
		a.w.t.Errorf("the rule %s fails in Prometheus: %v", text, err)
	}
	if len(r.open.held) > 0 || r.at.Before(r.open.warmUntil) {
		result = a.release(r.open, r.at, result)
	}
	return result, err
}

// AppenderV2 serves a rule's results, or the stale markers of rules that have left a group.
func (a *amendments) AppenderV2(ctx context.Context) storage.AppenderV2 {
	to := a.plain.AppendableV2.AppenderV2(ctx)
	r, inRound := ctx.Value(roundKey{}).(*round)
	if inRound && r.open != nil {
		s := r.open
		r.open = nil
		return &resultAppender{AppenderV2: to, state: s, ms: r.at.Add(-s.group.QueryOffset()).UnixMilli(), written: map[uint64]labels.Labels{}}
	}
	if !inRound {
		a.mu.Lock()
		defer a.mu.Unlock()
	}
	kept := map[string]bool{"ALERTS": true, "ALERTS_FOR_STATE": true}
	for r, s := range a.states {
		kept[r.Record] = kept[r.Record] || s.removal == nil
	}
	return cleanupAppender{to, kept}
}

// cleanupAppender leaves out the stale markers for metrics that are kept.
type cleanupAppender struct {
	storage.AppenderV2
	kept map[string]bool
}

func (c cleanupAppender) Append(ref storage.SeriesRef, ls labels.Labels, st, ms int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	if c.kept[ls.Get(model.MetricNameLabel)] {
		return 0, nil
	}
	return c.AppenderV2.Append(ref, ls, st, ms, v, h, fh, o)
}

// resultAppender adds the samples of held alerts, and the stale markers of a carried rule.
type resultAppender struct {
	storage.AppenderV2
	state   *ruleState
	ms      int64
	written map[uint64]labels.Labels
}

func (r *resultAppender) Append(ref storage.SeriesRef, ls labels.Labels, st, ms int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	if !value.IsStaleNaN(v) {
		r.written[ls.Hash()] = ls
		delete(r.state.left, ls.Hash())
	} else if r.state.carried {
		return 0, nil
	}
	return r.AppenderV2.Append(ref, ls, st, ms, v, h, fh, o)
}

func (r *resultAppender) Commit() error {
	s := r.state
	var errs []error
	for _, h := range s.held {
		for _, sample := range h.samples() {
			_, err := r.Append(0, sample.Metric, 0, r.ms, sample.F, nil, nil, storage.AOptions{})
			errs = append(errs, err)
		}
	}
	for hash, series := range s.written {
		if _, goesOn := r.written[hash]; s.carried && !goesOn {
			_, err := r.AppenderV2.Append(0, series, 0, r.ms, staleMarker, nil, nil, storage.AOptions{})
			errs = append(errs, err)
		}
	}
	s.written, s.carried = r.written, len(s.held) > 0
	return errors.Join(append(errs, r.AppenderV2.Commit())...)
}
