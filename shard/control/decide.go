package control

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// facts are a command with all that decides it, besides the map. Its methods are pure edits of the map.
type facts struct {
	Command
	survey  survey
	planner *placement.Planner
	spares  []Spare
	// undeleted says which shard has yet to carry out a deletion.
	undeleted error
	// pinned says what the command's shard has that cannot move.
	pinned error
	now    time.Time
}

func (c *Control) pause(m *placement.Map, paused bool) error {
	switch {
	case m.Revision > 0:
	case len(c.options.Spares()) == 0:
		return errors.New("the cluster has never grown and has no spare, so nothing moves")
	case !paused:
		return errDone
	default:
		c.options.Describe(m)
	}
	m.Paused = paused
	return nil
}

func (f *facts) grow(m *placement.Map) (o Outcome, err error) {
	if err := forming(m); err != nil {
		return o, err
	}
	if err := f.majorities(m); err != nil {
		return o, err
	}
	// A full disk may hold up the moves, and a drain may not fit. Growing is the way out of both.
	full := slices.ContainsFunc(m.Serving(), func(n placement.Number) bool { return f.survey[n].full() })
	if err := moving(m); err != nil && !full && !slices.ContainsFunc(m.Serving(), m.Draining) {
		return o, err
	}
	var open []placement.Spare
	for _, s := range f.spares {
		if m.ShardOf(s.Name) == nil && (len(f.Spares) == 0 || slices.Contains(f.Spares, s.Name)) {
			open = append(open, s.Spare)
		}
	}
	for _, name := range f.Spares {
		if !slices.ContainsFunc(open, func(s placement.Spare) bool { return s.Name == name }) {
			return o, fmt.Errorf("%s is no spare that is up", name)
		}
	}
	formed, err := m.Form(open, f.Replicas, f.History)
	if err != nil {
		return o, err
	}
	for _, n := range formed {
		nodes := m.Shard(n).Nodes
		o.Formed = append(o.Formed, Formed{n, nodes})
		o.Warnings = append(o.Warnings, frailties(n, nodes)...)
	}
	if len(m.Serving()) == 1 {
		o.Notes = append(o.Notes, "Choose layouts before you confirm this grow, with varve cluster layout: "+
			"on several shards, a tenant that is split keeps its layout. "+
			"For Kubernetes choose --split --by=namespace,pod, so that the shards compute groups and joins by pod.",
			"While shard 1 is down, its share of the rule groups stops, and their alerts do not fire. "+
				"With three or more shards, varve cluster drain --shard=1 gives these groups to the others.")
	}
	o.Warnings = append(o.Warnings, f.survey.limitWarnings()...)
	o.Plan, err = f.preview(m, formed)
	return o, err
}

// preview returns the plan that the job loop will make once new shards are founded. It leaves m alone.
func (f *facts) preview(m *placement.Map, formed []placement.Number) (plan placement.Plan, err error) {
	p := *f.planner
	p.Usage = maps.Clone(p.Usage)
	_, err = m.Next(func(founded *placement.Map) (err error) {
		for _, n := range formed {
			s := founded.Shard(n)
			s.State = placement.Active
			s.ID = "planned"
			for _, spare := range f.spares {
				if slices.Contains(s.Nodes, spare.Node) {
					p.Usage[n] = fullest(p.Usage[n], placement.Usage{DiskUsed: spare.DiskUsed, DiskTotal: spare.DiskTotal})
				}
			}
		}
		plan, err = p.Grow(founded)
		return err
	})
	return plan, err
}

func (f *facts) drain(m *placement.Map) (o Outcome, err error) {
	if f.Node != "" {
		return f.drainNode(m)
	}
	n := f.Shard
	s := m.Shard(n)
	switch {
	case s == nil:
		return o, fmt.Errorf("there is no shard %d", n)
	case s.State == placement.Ended, s.State == placement.Draining && !f.LoseData, s.Dedicated:
		return o, errDone
	case s.History != "", s.State == placement.Forming: // It has never had a sample.
		m.End(n)
		return o, nil
	case f.survey.cutOff(n) != nil:
		return o, f.survey.cutOff(n)
	case f.LoseData && f.survey[n].leader() != nil:
		return o, fmt.Errorf("shard %d has a majority: drain it without --lose-data, and nothing is lost", n)
	case f.LoseData:
		dedicated := m.Shard(placement.First).Dedicated
		o.Plan, err = f.planner.Lose(m, n)
		if dedicated && !m.Shard(placement.First).Dedicated {
			o.Warnings = append(o.Warnings, "shard 1 gets slots again, since no other shard accepts samples")
		}
		return o, err
	case f.survey[n].leader() == nil:
		return o, fmt.Errorf("shard %d has no majority: bring its nodes back, or give up its samples with --lose-data", n)
	}
	if err := cmp.Or(leavesTwo(m, n), f.pinned, f.movable(m, n)); err != nil {
		return o, err
	}
	if n != placement.First {
		o.Warnings = displaced(m, n)
	}
	o.Warnings = append(o.Warnings, f.survey.limitWarnings()...)
	o.Plan, err = f.planner.Drain(m, n)
	return o, err
}

// leavesTwo returns nil unless a drain leaves a dedicated first shard with less than two others. One could get no detour.
func leavesTwo(m *placement.Map, drained placement.Number) error {
	switch left := len(m.Sharers()) - 1; {
	case left >= 2:
	case drained == placement.First:
		return fmt.Errorf("shard 1 cannot be drained: it needs 2 other shards to get its slots, and has %d; run varve cluster grow first", left)
	case m.Shard(placement.First).Dedicated:
		return errors.New("shard 1 has no slots, so 2 other shards have to stay: run varve cluster cancel --shard=1 first")
	}
	return nil
}

// movable returns nil if a shard can begin to give history to all others.
func (f *facts) movable(m *placement.Map, n placement.Number) error {
	for _, other := range m.Sharers() {
		if other != n && (m.Shard(other).Detour != nil || f.survey[other].full()) {
			return fmt.Errorf("shard %d accepts no samples now, and would get slots: it needs disk space, "+
				"and a detour ends after five sound minutes", other)
		}
	}
	return cmp.Or(f.survey.undamaged(n), f.majorities(m), forming(m), moving(m), f.undeleted)
}

// estimate plans a cluster of another size. New nodes are like those of the first shard.
func (f *facts) estimate(m *placement.Map) (o Outcome, err error) {
	if err := errors.Join(forming(m), f.majorities(m)); err != nil {
		return o, err
	}
	sharers := m.Sharers()
	nodes := 0
	first := m.Shard(placement.First)
	if first.Dedicated {
		nodes = len(first.Nodes)
	}
	for _, n := range sharers {
		nodes += len(m.Shard(n).Nodes)
	}
	if o.Nodes = f.Nodes; o.Nodes == 0 {
		o.Nodes = nodes + len(f.spares)
	}
	o.MonthlyCost = float64(o.Nodes) * f.Price
	var drained []placement.Number
	for ; nodes > o.Nodes; sharers = sharers[:len(sharers)-1] {
		last := sharers[len(sharers)-1]
		if last == placement.First {
			return o, fmt.Errorf("shard 1 has %d nodes, and cannot end", nodes)
		}
		if first.Dedicated && len(sharers) <= 2 {
			return o, fmt.Errorf("the cluster needs %d nodes while shard 1 has no slots: varve cluster cancel --shard=1 gives it a share", nodes)
		}
		drained = append(drained, last)
		nodes -= len(m.Shard(last).Nodes)
	}
	if len(drained) > 0 || o.Nodes-nodes < f.Replicas {
		o.Plan, err = f.planner.Drain(m, drained...)
	} else {
		o.Plan, err = f.imagine(m, o.Nodes-nodes)
	}
	if err != nil {
		o.Refusal = err.Error()
	}
	return o, nil
}

// imagine plans the growth by a number of spares.
func (f facts) imagine(m *placement.Map, count int) (placement.Plan, error) {
	f.spares = make([]Spare, count)
	open := make([]placement.Spare, count)
	for i := range count {
		open[i].Name = "new-" + strconv.Itoa(i)
		f.spares[i] = Spare{Spare: open[i], DiskTotal: f.planner.Usage[placement.First].DiskTotal}
	}
	formed, err := m.Form(open, f.Replicas, f.History)
	if err != nil {
		return placement.Plan{}, err
	}
	return f.preview(m, formed)
}

// majorities returns nil if every serving shard has a leader.
func (f *facts) majorities(m *placement.Map) error {
	for _, n := range m.Serving() {
		if err := f.survey.cutOff(n); err != nil {
			return err
		}
		if f.survey[n].leader() == nil {
			return fmt.Errorf("shard %d has no majority", n)
		}
	}
	return nil
}

// forming returns nil unless a new shard awaits its slots.
func forming(m *placement.Map) error {
	for i := range m.Shards {
		if s := &m.Shards[i]; s.State == placement.Forming || s.History != "" {
			return fmt.Errorf("a grow is under way: shard %d awaits its slots", s.Number)
		}
	}
	return nil
}

// moving returns nil unless history has yet to move or to be erased.
func moving(m *placement.Map) error {
	const wait = "wait until varve cluster status shows no move"
	const later = wait + ", or run varve cluster cancel"
	for i := range m.Shards {
		switch s := &m.Shards[i]; {
		case s.State == placement.Draining:
			return fmt.Errorf("a drain of shard %d is under way: %s", s.Number, later)
		case len(receivers(m, s.Number)) > 0 && m.Paused:
			return fmt.Errorf("shard %d has history to give away, and moves are paused: run varve cluster resume, and %s", s.Number, later)
		case len(receivers(m, s.Number)) > 0:
			return fmt.Errorf("a move is under way: shard %d gives history away; %s", s.Number, later)
		case !s.Erasing.Empty():
			return fmt.Errorf("a move is under way: shard %d erases what it gave away; %s", s.Number, wait)
		}
	}
	return nil
}

// receivers returns the shards to which a holder has yet to give history.
func receivers(m *placement.Map, holder placement.Number) (numbers []placement.Number) {
	var slots placement.Set
	for i := range m.Holds {
		if h := &m.Holds[i]; h.Shard == holder && h.Moves() {
			slots = slots.Union(h.Slots)
		}
	}
	for i := 0; i < len(m.Shards) && !slots.Empty(); i++ {
		if s := &m.Shards[i]; !s.Slots.Intersect(slots).Empty() {
			numbers = append(numbers, s.Number)
		}
	}
	return numbers
}

// frailties returns the warnings about a shard's nodes.
func frailties(n placement.Number, nodes []placement.Node) []string {
	if len(nodes) == 1 && n != placement.First {
		return []string{fmt.Sprintf("shard %d has one node: its samples are lost with that node's disk", n)}
	}
	if zone := placement.MajorityZone(nodes); zone != "" {
		return []string{fmt.Sprintf("shard %d has a majority of its nodes in zone %s: it stops if that zone fails", n, zone)}
	}
	return nil
}
