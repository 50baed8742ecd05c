package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"
)

const (
	// RosterMax bounds the nodes that gossip makes known.
	RosterMax = 256

	beatPause = time.Second
	// freshMax is how long a member may be silent while another life of its name
	// does not take its place, unless it began later.
	freshMax = 3 * beatPause
	// forgetAfter is how long members are listed that went without a word.
	forgetAfter = 24 * time.Hour
)

var errFull = errors.New("too many nodes are known")

// roster judges by the times that it is given who is there. Each start of a node is
// a life of its own, as it may have another address and another Raft id; of those
// with one name the list shows one.
type roster struct {
	self  string // this node's life
	log   *slog.Logger
	lives map[string]*life
	shown map[string]view
	// ticked is when tick ran last.
	ticked time.Time
}

type life struct {
	about
	figures Figures
	number  uint64
	gossip  string // IP address and port for packets: see address.go
	known   bool   // to the gossip, as alive
	met     time.Time
	heard   time.Time
	ahead   time.Duration
	offset  offset
	warned  bool
	link    exchange

	resolved string    // the Address that was last reached
	doubted  time.Time // when Address was last due to be resolved
}

// view is what a change of which is told.
type view struct {
	Node
	State State
}

func newRoster(self string, log *slog.Logger, now time.Time) *roster {
	return &roster{self: self, log: log, lives: map[string]*life{}, shown: map[string]view{}, ticked: now}
}

// admit says whether the gossip may add a node.
func (r *roster) admit(id string) error {
	if r.lives[id] == nil && len(r.lives) >= RosterMax {
		return errFull
	}
	return nil
}

// meet takes what the gossip says of a node that is alive.
func (r *roster) meet(id string, a about, gossip string, now time.Time) {
	if a.Left {
		delete(r.lives, id)
		return
	}
	l := r.lives[id]
	if l == nil {
		if r.admit(id) != nil {
			return
		}
		l = &life{gossip: gossip, met: now, heard: now, link: exchange{packet: now}}
		r.lives[id] = l
	}
	l.about, l.known = a, true
}

// lose notes that the gossip has given a node up. Whether it is there is judged by its
// heartbeats alone.
func (r *roster) lose(id string) {
	if l := r.lives[id]; l != nil {
		l.known = false
	}
}

// hear takes a heartbeat. One that is old, or sent again by somebody else, says
// nothing about now.
func (r *roster) hear(b heartbeat, now time.Time) {
	l := r.lives[b.Life]
	if l == nil || b.Life == r.self {
		return
	}
	l.link.take(&b, now)
	if b.Number <= l.number {
		return
	}
	l.link.has = b.Has
	l.link.deaf = b.Deaf
	l.link.to = b.To
	l.number, l.figures, l.heard = b.Number, b.Figures, now
	if b.Time != 0 {
		l.ahead = time.UnixMilli(b.Time).Sub(now)
		l.offset.take(l.ahead, b.Ahead)
	}
}

// tick judges anew. It runs each beatPause.
func (r *roster) tick(now time.Time) {
	// If this process was stopped, nobody could be heard meanwhile.
	if gap := now.Sub(r.ticked) - beatPause; gap >= freshMax {
		for _, l := range r.lives {
			if l.heard = l.heard.Add(gap); l.heard.After(now) {
				l.heard = now
			}
		}
	}
	r.ticked = now
	if l := r.lives[r.self]; l != nil {
		l.heard = now
	}
	current := r.current(now)
	for id, l := range r.lives {
		silent, other := now.Sub(l.heard), current[l.Name]
		switch {
		case silent >= DownAfter && other != l, silent >= forgetAfter && !l.known:
			delete(r.lives, id)
		case other != l && !l.warned && l.besides(other):
			l.warned = true
			r.log.Error("two nodes have one name: give each its own", "name", l.Name, "addresses", []string{l.Address, other.Address})
		}
	}
	r.logChanges(now)
}

// logChanges logs how the list differs from the last one.
func (r *roster) logChanges(now time.Time) {
	seen := map[string]view{}
	for name, l := range r.current(now) {
		seen[name] = view{l.Node, l.state(now)}
	}
	for name, v := range seen {
		if before, ok := r.shown[name]; !ok || before.State != v.State || before.Address != v.Address || before.RaftID != v.RaftID {
			level := slog.LevelInfo
			if v.State == Down {
				level = slog.LevelWarn
			}
			r.log.Log(context.Background(), level, "member seen", "state", v.State.String(), "name", name, "raft_id", v.RaftID, "address", v.Address)
		}
	}
	for name := range r.shown {
		if _, ok := seen[name]; !ok {
			r.log.Info("member has left", "name", name)
		}
	}
	r.shown = seen
}

func (l *life) state(now time.Time) State {
	switch silent := now.Sub(l.heard); {
	case silent >= DownAfter:
		return Down
	case silent >= SuspectAfter:
		return Suspect
	}
	return Up
}

// current returns the life that counts of each name.
func (r *roster) current(now time.Time) map[string]*life {
	chosen := map[string]*life{}
	for _, l := range r.lives {
		if other := chosen[l.Name]; other == nil || l.replaces(other, now) {
			chosen[l.Name] = l
		}
	}
	return chosen
}

// replaces prefers whoever is heard, and of two that are the later start. Clocks that
// went back between two starts delay that by freshMax.
func (l *life) replaces(other *life, now time.Time) bool {
	if now.Sub(l.heard) < freshMax && now.Sub(other.heard) < freshMax {
		return l.Start > other.Start
	}
	return l.heard.After(other.heard)
}

// besides reports whether both lives were heard after either had begun.
func (l *life) besides(other *life) bool {
	begun := l.met
	if other.met.After(begun) {
		begun = other.met
	}
	return l.heard.Sub(begun) > freshMax && other.heard.Sub(begun) > freshMax
}

// list returns the members by name.
func (r *roster) list(now time.Time) []Member {
	members := make([]Member, 0, len(r.lives))
	for _, l := range r.current(now) {
		m := Member{Node: l.Node, Figures: l.figures, Number: l.number, State: l.state(now), Heard: l.heard, Ahead: l.ahead}
		m.Offset = l.offset.measured()
		if l == r.lives[r.self] {
			m.Offset = new(time.Duration)
		}
		m.Notes = l.link.notes
		m.NoPackets = m.State == Up && l.link.streams >= streamsNoticed
		if self := r.lives[r.self]; self != nil {
			m.SendsTo = cmp.Or(l.link.to, self.gossip)
		}
		m.Applied = maps.Clone(l.figures.Applied)
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members
}

// absent returns whom to look for: where members were that are down, or that the gossip
// has given up, though they may be heard again; and the seeds where nobody else is.
// Found says to which address a seed's name led.
func (r *roster) absent(seeds []string, found map[string]string, now time.Time) []string {
	up, missing := map[string]bool{}, []string(nil)
	for _, l := range r.current(now) {
		switch state := l.state(now); {
		case !l.known || state == Down:
			missing = append(missing, l.gossip)
		case state == Up:
			up[l.Address], up[l.gossip] = true, true
		}
	}
	for _, seed := range seeds {
		if !up[seed] && !up[found[seed]] {
			missing = append(missing, seed)
		}
	}
	return missing
}
