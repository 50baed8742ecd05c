package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/terminal"
)

const (
	// successorWait is how long a successor may give no sign of life until another one takes over. One that
	// restarts goes on with its copy.
	successorWait = 5 * time.Minute
	// electionWait is how long a shard may be without a leader and still count as having had a majority.
	electionWait = 10 * time.Second
)

// The states of a replacement.
const (
	Planned = "planned" // The node is down, and not for long enough.
	Blocked = "blocked" // It is due or has begun, and cannot go on.
	Running = "running"
)

// Replacement is how the replacement of one node stands.
type Replacement struct {
	Shard placement.Number `json:"shard"`
	Node  string           `json:"node"`
	// By is the successor, once there is one. It is Node if the replacement is being taken back.
	By    string `json:"by,omitempty"`
	Drain bool   `json:"drain"`
	State string `json:"state"`
	// Since is when it began. Before that it is since when the node counts as down.
	Since time.Time `json:"since"`
	// Bytes and BytesDone are those of the successor's copy, while it copies.
	Bytes     int64 `json:"bytes"`
	BytesDone int64 `json:"bytesDone"`
	// Waiting says why it is planned or blocked.
	Waiting string `json:"waiting,omitempty"`
	// Summary says all that in words.
	Summary string `json:"summary"`
}

func begun(n placement.Number, r *placement.Replacement) Replacement {
	return Replacement{Shard: n, Node: r.Node, By: r.By.Name, Drain: r.Drain, State: Running, Since: time.UnixMilli(r.Since).UTC()}
}

func (r Replacement) blocked(why error) Replacement {
	if why != nil && !errors.Is(why, errDone) {
		r.State = Blocked
		r.Waiting = why.Error()
	}
	return r
}

func (r *Replacement) summary() string {
	text := fmt.Sprintf("%s replaces %s", r.By, r.Node)
	switch r.By {
	case "":
		text = r.Node + " is down, and its replacement"
	case r.Node:
		text = r.Node + " stays, since its successor has failed"
	}
	switch {
	case r.Waiting != "" && r.By == "":
		return text + " waits: " + r.Waiting
	case r.Waiting != "":
		return text + ", and waits: " + r.Waiting
	case r.Bytes > 0:
		return fmt.Sprintf("%s: %d %% copied", text, int(100*float64(r.BytesDone)/float64(r.Bytes)))
	}
	return text
}

// replacements returns those that the map has, with what the job loop knows of them, and those that it plans.
func replacements(m *placement.Map, found []Replacement) []Replacement {
	all := []Replacement{}
	for i := range m.Shards {
		s := &m.Shards[i]
		r := s.Replacement()
		if r != nil {
			all = append(all, begun(s.Number, r))
		}
		at := len(all) - 1
		for _, one := range found {
			switch {
			case one.Shard != s.Number:
			case r != nil && one.Node == r.Node && one.By == r.By.Name:
				all[at] = one
			case one.By == "" && (r == nil || one.Node != r.Node):
				all = append(all, one)
			}
		}
	}
	for i := range all {
		all[i].Summary = all[i].summary()
	}
	return all
}

// roster returns what the shard's leader knows of its nodes, or nil.
func (all replies) roster() []placement.Presence {
	if leader := all.leader(); leader != nil {
		return leader.Roster
	}
	return nil
}

func presence(roster []placement.Presence, name string) placement.Presence {
	if i := slices.IndexFunc(roster, func(p placement.Presence) bool { return p.Name == name }); i >= 0 {
		return roster[i]
	}
	return placement.Presence{Name: name}
}

// outage is placement.Outage for the nodes of all serving shards. Those that enter a shard do not count.
func (c *Control) outage(m *placement.Map, found survey) error {
	var up, down []placement.Node
	for _, n := range m.Serving() {
		for _, r := range found[n] {
			switch {
			case m.Shard(n).Replacement().Enters(r.Name), presence(found[n].roster(), r.Name).Entering:
			case r.Silent:
				down = append(down, r.Node)
			default:
				up = append(up, r.Node)
			}
		}
	}
	if len(down) == 0 {
		return nil
	}
	var spares []placement.Spare
	for _, s := range c.options.Spares() {
		spares = append(spares, s.Spare)
	}
	return placement.Outage(up, down, spares)
}

// successor chooses a spare whose disk has room for a shard.
func successor(m *placement.Map, n placement.Number, node string, spares []Spare, found survey) (placement.Node, error) {
	var open []placement.Spare
	small := ""
	for _, s := range spares {
		switch {
		case m.ShardOf(s.Name) != nil || s.For != 0 && s.For != n:
		case s.DiskTotal > 0 && s.DiskTotal-s.DiskUsed < found[n].usage().Bytes*11/10:
			small = s.Name
		default:
			open = append(open, s.Spare)
		}
	}
	by, ok := m.Shard(n).Successor(node, open)
	switch {
	case ok:
		return by, nil
	case small != "":
		return by, fmt.Errorf("the disk of the spare %s is too small for shard %d", small, n)
	}
	return by, fmt.Errorf("shard %d has no spare: start a node with --cluster.spare", n)
}

// replace takes the steps of replacements that are due, and returns how all stand.
func (l *loop) replace(ctx context.Context, m *placement.Map, found survey) (all []Replacement) {
	outage := l.outage(m, found)
	l.since("outage", 0, outage != nil)
	down := map[string]time.Time{}
	now := l.options.Now()
	for _, n := range m.Serving() {
		s := m.Shard(n)
		roster := found[n].roster()
		l.timeAbsent(n, found[n], outage != nil, down)
		r := s.Replacement()
		if r != nil {
			all = append(all, l.proceed(ctx, s, found, now.Sub(cmp.Or(down[r.By.Name], now))))
		}
		for _, p := range roster {
			if p.Absent() && !r.Leaves(p.Name) && !r.Enters(p.Name) && l.options.Settings().ReplaceAfter > 0 {
				planned := Replacement{Shard: n, Node: p.Name, State: Planned, Since: down[p.Name]}
				planned = l.begin(ctx, planned, found, outage)
				planned.Since = planned.Since.UTC() // That drops the monotonic reading, by which begin waits.
				all = append(all, planned)
			}
		}
	}
	l.down = down
	return all
}

// timeAbsent adds to down since when the nodes of a shard are absent. After an outage or the loss of a
// majority the nodes return one by one, so each has its full time again.
func (l *loop) timeAbsent(n placement.Number, all replies, outage bool, down map[string]time.Time) {
	roster := all.roster()
	if lasted := l.since("roster", n, roster == nil); roster == nil && lasted < electionWait && !outage {
		for _, r := range all {
			if since, known := l.down[r.Name]; known {
				down[r.Name] = since
			}
		}
	}
	for _, p := range roster {
		switch since, known := l.down[p.Name]; {
		case !p.Absent():
		case known && !outage:
			down[p.Name] = since
		default:
			down[p.Name] = l.options.Now()
		}
	}
}

// begin replaces a node that is down, if that is due.
func (l *loop) begin(ctx context.Context, r Replacement, found survey, outage error) Replacement {
	after := l.options.Settings().ReplaceAfter
	now := l.options.Now()
	if outage != nil {
		r.Waiting = outage.Error() + "; varve cluster drain " + terminal.ShellWord(r.Node) + " replaces it all the same"
		if l.since("outage", 0, true) >= after {
			r.State = Blocked
		}
		return r
	}
	if left := after - now.Sub(r.Since); left > 0 {
		r.Waiting = fmt.Sprintf("cluster.replace-after ends in %s", model.Duration(left.Truncate(time.Second)+time.Second))
		return r
	}
	if err := l.spare(ctx, r.Node); err != nil {
		return r.blocked(err)
	}
	var started *placement.Replacement
	err := l.change(ctx, func(next *placement.Map) (err error) {
		l.options.Describe(next)
		f := facts{Command: Command{Node: r.Node}, survey: found, spares: l.options.Spares(), now: now}
		started, err = f.replace(next, r.Shard)
		return err
	})
	if err != nil {
		return r.blocked(err)
	}
	l.options.Log.Warn("a spare replaces a node that is down", "shard", r.Shard, "name", r.Node, "by", started.By.Name)
	return begun(r.Shard, started)
}

// proceed ends the replacement under way in a shard, or finds another successor. Silent is how long the
// present one has been absent, if it is.
func (l *loop) proceed(ctx context.Context, s *placement.Shard, found survey, silent time.Duration) Replacement {
	r := s.Replacement()
	status := begun(s.Number, r)
	roster := found[s.Number].roster()
	by := presence(roster, r.By.Name)
	step := func(event string, edit func(next *placement.Map) error) error {
		return l.step(ctx, event, s, func(next *placement.Map) error {
			if still := next.Shard(s.Number).Replacement(); still == nil || still.By != r.By || !slices.Equal(still.Out, r.Out) {
				return errDone
			}
			return edit(next)
		})
	}
	switch {
	case roster == nil:
		return status.blocked(fmt.Errorf("shard %d has no majority", s.Number))
	case by.Member && !slices.ContainsFunc(roster, func(p placement.Presence) bool { return r.Leaves(p.Name) }) && !by.Entering:
		return status.blocked(step("node replaced", func(next *placement.Map) error {
			next.Succeeded(s.Number)
			return nil
		}))
	case by.Absent() && silent >= successorWait:
		return status.blocked(step("the successor of a node has failed, and another one takes over", func(next *placement.Map) error {
			return l.redirect(next, s.Number, found)
		}))
	case by.Absent() && silent >= 3*roundEvery:
		return status.blocked(fmt.Errorf("%s does not respond", by.Name))
	case by.Waiting != "":
		return status.blocked(fmt.Errorf("%s waits for %s", by.Name, by.Waiting))
	}
	status.Bytes = by.Bytes
	status.BytesDone = by.BytesDone
	return status
}

// redirect drops a successor that has failed. The node for which the replacement began stays if it runs,
// unless it is drained and there is another spare.
func (l *loop) redirect(m *placement.Map, n placement.Number, found survey) error {
	s := m.Shard(n)
	r := s.Replacement()
	by, err := successor(m, n, r.Node, l.options.Spares(), found)
	old := slices.IndexFunc(s.Nodes, func(node placement.Node) bool { return node.Name == r.Node })
	if old >= 0 && presence(found[n].roster(), r.Node).Heard && (err != nil || !r.Drain) {
		return m.Redirect(n, s.Nodes[old])
	}
	if err != nil {
		return fmt.Errorf("%s does not respond, and %w", r.By.Name, err)
	}
	return m.Redirect(n, by)
}

// drainNode replaces a node at an operator's wish, whether it runs or not.
func (f *facts) drainNode(m *placement.Map) (o Outcome, err error) {
	s := m.ShardOf(f.Node)
	if s == nil {
		return o, fmt.Errorf("no shard has a node %q; a spare needs no drain", f.Node)
	}
	r := s.Replacement()
	roster := f.survey[s.Number].roster()
	other := slices.IndexFunc(roster, func(p placement.Presence) bool { return !p.Heard })
	switch {
	case r.Leaves(f.Node):
		err = errDone
	case r == nil && other >= 0 && presence(roster, f.Node).Heard:
		return o, fmt.Errorf("%s of the same shard is down or on its way in: wait for it, or drain it first", roster[other].Name)
	default:
		if r, err = f.replace(m, s.Number); err != nil {
			return o, err
		}
	}
	status := begun(s.Number, r)
	status.Summary = status.summary()
	o.Replacement = &status
	after := slices.DeleteFunc(slices.Clone(s.Nodes), func(n placement.Node) bool { return r.Leaves(n.Name) || r.Enters(n.Name) })
	o.Warnings = frailties(s.Number, append(after, r.By))
	return o, err
}

// replace begins the replacement of f.Node.
func (f *facts) replace(m *placement.Map, n placement.Number) (*placement.Replacement, error) {
	if r := m.Shard(n).Replacement(); r != nil {
		return nil, fmt.Errorf("shard %d replaces one node at a time, and %s is being replaced", n, r.Node)
	}
	unwanted := func(s Spare) bool { return len(f.Spares) > 0 && !slices.Contains(f.Spares, s.Name) }
	by, err := successor(m, n, f.Node, slices.DeleteFunc(slices.Clone(f.spares), unwanted), f.survey)
	switch {
	case f.survey[n].leader() == nil:
		return nil, fmt.Errorf("shard %d has no majority, and a replacement needs one", n)
	case m.Paused:
		return nil, errors.New("replacements are paused: run varve cluster resume")
	case err != nil:
		return nil, err
	}
	err = m.Replace(n, placement.Replacement{Node: f.Node, By: by, Since: f.now.UnixMilli(), Drain: f.Verb == Drain})
	return m.Shard(n).Replacement(), err
}
