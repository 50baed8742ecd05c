package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
)

// Status is how the shards stand, as one node finds them.
type Status struct {
	// Shard is that node's.
	Shard    placement.Number `json:"shard"`
	Revision uint64           `json:"revision"`
	Version  uint64           `json:"version"`
	Paused   bool             `json:"paused"`
	Shards   []ShardStatus    `json:"shards"` // by number, ended ones too
	Spares   []Spare          `json:"spares"` // by name
	Moves    []Move           `json:"moves"`
	Keys     []KeyStatus      `json:"keys,omitempty"` // by kind and name
	Cuts     []Cut            `json:"cuts,omitempty"`
	Warnings []string         `json:"warnings"`

	Replacements []Replacement `json:"replacements"` // by shard

	Layouts placement.Layouts `json:"layouts,omitzero"`
}

// ShardStatus is how one shard stands.
type ShardStatus struct {
	Number placement.Number `json:"number"`
	State  placement.State  `json:"state"`
	// Dedicated says that the first shard gets no slots, and Draining that a shard's drain has not finished.
	Dedicated bool `json:"dedicated,omitempty"`
	Draining  bool `json:"draining,omitempty"`
	// Summary says in words what the shard does. It is "ok" if there is nothing to say.
	Summary string       `json:"summary"`
	Nodes   []NodeStatus `json:"nodes"` // by name
	// Majority says that it has a leader, and Full that it lacks the disk space to take samples.
	Majority bool `json:"majority"`
	Full     bool `json:"full"`
	// Cut says which shards cannot reach it and which can, unless all agree.
	Cut string `json:"cut,omitempty"`
	// Slots is the number of slots that it owns, Held of those of which it has history, and Erasing of
	// those that it has yet to erase.
	Slots   int `json:"slots"`
	Held    int `json:"held"`
	Erasing int `json:"erasing"`
	// Series and Bytes are those of the node that has most.
	Series int64         `json:"series"`
	Bytes  int64         `json:"bytes"`
	Detour *DetourStatus `json:"detour,omitempty"`
	// KeyBytes are those of keys and documents on disk.
	KeyBytes int64     `json:"keyBytes,omitempty"`
	Crowded  *Crowding `json:"crowded,omitempty"`
	// MajorityZone is the zone that has a majority of its nodes.
	MajorityZone string `json:"majorityZone,omitempty"`
	// Waiting says why the job loop cannot take its next step for the shard.
	Waiting string `json:"waiting,omitempty"`
	// Problems are those of its nodes that have responded.
	Problems []members.Problem `json:"problems,omitempty"`
}

// ProblemsElsewhere returns the problems of the other shards. S may be nil.
func (s *Status) ProblemsElsewhere() (all []members.Problem) {
	for i := 0; s != nil && i < len(s.Shards); i++ {
		if s.Shards[i].Number != s.Shard {
			all = append(all, s.Shards[i].Problems...)
		}
	}
	return all
}

// KeepTenants removes the names of all other tenants. Nil keeps all, and s may be nil.
func (s *Status) KeepTenants(names []string) {
	if s == nil || names == nil {
		return
	}
	s.Layouts.Tenants = maps.Clone(s.Layouts.Tenants)
	maps.DeleteFunc(s.Layouts.Tenants, func(name string, _ placement.Layout) bool { return !slices.Contains(names, name) })
	for i := range s.Shards {
		if c := s.Shards[i].Crowded; c != nil {
			c.Largest = slices.DeleteFunc(c.Largest, func(t placement.TenantUsage) bool { return !slices.Contains(names, t.Name) })
		}
	}
}

// led reports whether the shard's leader has responded to this node.
func (s *ShardStatus) led() bool {
	return slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Leads })
}

// NodeStatus is how one node of a shard stands. Its figures are 0 if it did not respond.
type NodeStatus struct {
	placement.Node
	placement.Usage
	Up    bool `json:"up"`
	Leads bool `json:"leads"`
}

// DetourStatus says since when others take a number of a shard's slots.
type DetourStatus struct {
	Since time.Time `json:"since"`
	Slots int       `json:"slots"`
}

// Progress is how far the moves of one holder are. Its figures are 0 until the mover has counted.
type Progress struct {
	Days      int   `json:"days"`
	DaysDone  int   `json:"daysDone"`
	Bytes     int64 `json:"bytes"`
	BytesDone int64 `json:"bytesDone"`
	// Waiting says what holds the mover up.
	Waiting string `json:"waiting,omitempty"`
}

// Move is the history that a holder has yet to give to owners.
type Move struct {
	From placement.Number   `json:"from"`
	To   []placement.Number `json:"to"`
	Progress
	// SecondsLeft is an estimate by the copy rate. It is 0 if that is not known.
	SecondsLeft int64 `json:"secondsLeft"`
}

// Status asks all nodes, which takes at most two seconds. It works without the first shard's leader.
// It returns nil for a cluster that has never grown and has no spare.
func (c *Control) Status(ctx context.Context) *Status {
	m := c.options.Maps.Newest()
	if m.Revision == 0 && len(c.options.Spares()) == 0 {
		return nil
	}
	s := c.survey(ctx, m, false)
	j := &jobs{}
	if leader := s[placement.First].leader(); leader != nil && leader.Jobs != nil {
		j = leader.Jobs
	}
	return c.describe(m, s, j)
}

func (c *Control) describe(m *placement.Map, s survey, j *jobs) *Status {
	status := &Status{
		Shard: c.options.Shard, Revision: m.Revision, Version: m.Version, Paused: m.Paused, Layouts: m.Layouts,
		Spares: append([]Spare{}, c.options.Spares()...), Moves: []Move{}, Keys: describeKeys(m, j), Warnings: []string{},
	}
	status.Replacements = replacements(m, j.Replacements)
	status.Spares = slices.DeleteFunc(status.Spares, func(spare Spare) bool { return m.ShardOf(spare.Name) != nil })
	slices.SortFunc(status.Spares, func(a, b Spare) int { return cmp.Compare(a.Name, b.Name) })
	for i := range m.Shards {
		n := m.Shards[i].Number
		shard := describeShard(m, n, s[n])
		if r := s.reach(c.options.Shard, n); r.certain(c.options.Shard) {
			shard.Majority = true
			shard.Cut = r.String()
			status.Cuts = r.withCuts(status.Cuts, n)
		}
		shard.Waiting = j.Waiting[n]
		var move *Move
		if to := receivers(m, n); len(to) > 0 {
			move = &Move{From: n, To: to, Progress: j.Progress[n]}
			if rate := c.options.Settings().CopyRate; rate > 0 {
				move.SecondsLeft = max(move.Bytes-move.BytesDone, 0) * int64(len(s[to[0]])) / rate
			}
			status.Moves = append(status.Moves, *move)
		}
		shard.Summary = summarize(m, &shard, move, keysSummary(m, n, j))
		if r := m.Shard(n).Replacement(); r != nil {
			shard.Summary = strings.TrimPrefix(shard.Summary+"; replaces "+r.Node, "ok; ")
		}
		status.noteOutage(&shard)
		status.Shards = append(status.Shards, shard)
		status.Warnings = append(status.Warnings, frailties(n, s[n].nodes())...)
	}
	status.markCrowded(m, s)
	if refusal := j.Waiting[0]; refusal != "" {
		status.Warnings = append(status.Warnings, "cluster.grow is auto, but the cluster cannot grow now: "+refusal)
	}
	return status
}

// noteOutage says in the rows of keys that their shard does not serve them to all nodes.
func (s *Status) noteOutage(shard *ShardStatus) {
	text := fmt.Sprintf("shard %d has no majority", shard.Number)
	if shard.Cut != "" {
		text = fmt.Sprintf("shard %d is cut off", shard.Number)
	} else if shard.Majority {
		return
	}
	for i := range s.Keys {
		if k := &s.Keys[i]; slices.ContainsFunc(k.Parts, func(p KeyPart) bool { return p.Shard == shard.Number }) {
			k.Summary = strings.TrimPrefix(k.Summary+"; "+text, "ok; ")
		}
	}
}

func (all replies) nodes() (nodes []placement.Node) {
	for _, r := range all {
		nodes = append(nodes, r.Node)
	}
	return nodes
}

func describeShard(m *placement.Map, n placement.Number, all replies) ShardStatus {
	s := m.Shard(n)
	u := all.usage()
	shard := ShardStatus{
		Number: n, State: s.State, Nodes: []NodeStatus{}, Majority: all.leader() != nil, Full: all.full(),
		Dedicated: s.Dedicated, Draining: m.Draining(n), KeyBytes: u.KeyBytes,
		Slots: s.Slots.Len(), Erasing: s.Erasing.Len(), Series: u.Series, Bytes: u.Bytes, MajorityZone: placement.MajorityZone(all.nodes()),
	}
	for i := range m.Holds {
		if h := &m.Holds[i]; h.Shard == n {
			shard.Held += h.Slots.Len()
		}
	}
	if s.Detour != nil {
		shard.Detour = &DetourStatus{Since: time.UnixMilli(s.Detour.Since).UTC(), Slots: s.Detour.Slots.Len()}
	}
	for _, r := range all {
		node := NodeStatus{Node: r.Node, Up: r.report != nil || s.State == placement.Forming && !r.Silent}
		node.Up = node.Up || presence(all.roster(), r.Name).Entering
		if r.report != nil {
			node.Usage = r.report.Usage
			node.Tenants = nil
			node.Leads = r.report.Leads
			shard.Problems = append(shard.Problems, r.report.Problems...)
		}
		shard.Nodes = append(shard.Nodes, node)
	}
	slices.SortFunc(shard.Nodes, func(a, b NodeStatus) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortStableFunc(shard.Problems, func(a, b members.Problem) int { return cmp.Compare(a.Node, b.Node) })
	return shard
}

// summarize says in words what a shard does. Move may be nil.
func summarize(m *placement.Map, s *ShardStatus, move *Move, keys string) string {
	var parts []string
	say := func(applies bool, text string) {
		if applies {
			parts = append(parts, text)
		}
	}
	serves := s.State == placement.Active || s.State == placement.Draining
	say(s.State != placement.Active, string(s.State))
	say(m.Shard(s.Number).Lost, "its samples were given up")
	say(s.Dedicated && s.Draining, "draining")
	say(s.State == placement.Active && m.Shard(s.Number).History != "" || m.Shard(s.Number).Returning, "awaits its slots")
	responds := slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Up })
	say(serves && !s.Majority && responds, "no majority")
	say(serves && !s.Majority && !responds, "no majority, or cut off")
	say(s.Cut != "", s.Cut)
	say(s.Full, "disks are full")
	for _, n := range s.Nodes {
		say(!n.Up && (responds || s.Cut == ""), n.Name+" does not respond")
	}
	for _, p := range s.Problems {
		say(s.Majority && !p.Advisory(), fmt.Sprintf("%s has a problem (%s)", p.Node, p.Kind))
	}
	if s.Detour != nil {
		parts = append(parts, "detour since "+s.Detour.Since.Format(time.RFC3339))
		say(s.led() && !s.Full && s.Waiting == "", "its slots return once it has been sound for "+model.Duration(returnAfter).String())
	}
	if move != nil {
		parts = append(parts, move.summary(m.Paused))
	}
	say(move == nil && s.Erasing > 0, "erases what it gave away")
	say(keys != "", keys)
	say(s.Waiting != "", s.Waiting)
	return cmp.Or(strings.Join(parts, "; "), "ok")
}

func (m *Move) summary(paused bool) string {
	text := "gives history to " + strings.ReplaceAll(strings.Trim(fmt.Sprint(m.To), "[]"), " ", ", ")
	if m.Days > 0 {
		text += fmt.Sprintf(": %d of %d days", m.DaysDone, m.Days)
	}
	switch {
	case paused:
		text += ", paused"
	case m.Waiting != "":
		text += ", waits: " + m.Waiting
	case m.SecondsLeft > 0:
		text += ", " + Roughly(m.SecondsLeft) + " left"
	}
	return text
}

// Roughly returns an estimated time for a person.
func Roughly(seconds int64) string {
	if seconds > 90*60 {
		return fmt.Sprintf("%d h", (seconds+1800)/3600)
	}
	return fmt.Sprintf("%d min", max((seconds+30)/60, 1))
}
