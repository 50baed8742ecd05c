package join

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
)

const (
	// noShard is the shard of a spare.
	noShard placement.Number = 0
	// shardNodes is how many nodes a shard needs to outlast the loss of one.
	shardNodes = 3
)

// ShardOptions say which shard a node without a store may enter.
type ShardOptions struct {
	// Spare makes the node wait until the map lists it.
	Spare bool
	// Only is the only shard that it may enter; 0: any. Without Spare it joins that shard once it is active.
	Only placement.Number
	// Offer makes the node known as a spare. Enter calls it again and again while the node is one. It may be nil.
	Offer func(context.Context) error
	// Heard returns the nodes that the gossip knows to be up. It may be nil.
	Heard func() []Heard
	// Gossip returns all nodes that the gossip knows. It may be nil.
	Gossip func() []Gossiper
	// Download fills a folder with a store from a backup, and goes on where an earlier call has stopped.
	Download func(context.Context, Download) error
}

// Heard is what a node says of itself in the gossip.
type Heard struct {
	Name, Address string
	Revision      uint64 // of the map that it has logged
}

// Charter is what the store of a further shard begins with.
type Charter struct {
	Map *placement.Map `json:"map"`
	// Settings are the cluster's. This package does not read them.
	Settings json.RawMessage `json:"settings,omitempty"`
}

// place is where a node stands among the shards. Node.mu guards it.
type place struct {
	shard     placement.Number
	known     *placement.Map // the newest
	saved     uint64         // the revision in mapFile
	outsiders int            // how many of the named nodes are spares or of further shards
	// entering has the nodes that this leader does not hear and that are on their way in, by name.
	entering map[string]Progress
	copiers  map[uint64]Progress // see Copiers
	idle     map[uint64]bool     // likewise
	// opened is when the node began to answer, and brought the map that a further shard has sent since. See knock.go.
	opened  time.Time
	brought *placement.Map
}

// further returns a shard's number as files and messages have it. They leave out the first one.
func further(shard placement.Number) placement.Number {
	if shard == placement.First {
		return 0
	}
	return shard
}

// Shard returns the number of the shard that the node is in or enters. That of a spare is 0.
func (n *Node) Shard() placement.Number { return n.placed().shard }

func (n *Node) placed() place {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.place
}

func (n *Node) changePlace(change func(*place)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.place)
}

// Charter returns what the store of a further shard has to begin with, if this node founds one, or nil.
func (n *Node) Charter() (*Charter, error) {
	text := n.known().Charter
	if text == "" {
		return nil, nil
	}
	c := new(Charter)
	if err := json.Unmarshal([]byte(text), c); err != nil {
		return nil, fmt.Errorf("read what the new shard begins with: %w", err)
	}
	return c, nil
}

// founders returns how many nodes make up the shard at first.
func (n *Node) founders() int {
	p := n.placed()
	if s := p.known.Shard(p.shard); s != nil && p.shard != placement.First {
		return len(s.Nodes)
	}
	return len(n.o.Nodes) - p.outsiders
}

// choose returns the shard of a node that has never been in one. Named says that it is among the named nodes.
func (o *ShardOptions) choose(m *placement.Map, name string, named bool) placement.Number {
	if s := m.ShardOf(name); s != nil && (o.Only == 0 || o.Only == s.Number) {
		return s.Number
	}
	wanted := m.Shard(o.Only)
	switch {
	case o.Spare, m.ShardOf(name) != nil, m.Replaced(name) != nil:
		return noShard
	case wanted != nil && wanted.State == placement.Active && wanted.Restore == "" && !slices.Contains(m.Absent(), o.Only):
		return o.Only
	case o.Only != 0:
		return noShard
	case len(m.Shards) == 1:
		return placement.First
	case named && len(m.Shard(placement.First).Nodes) < shardNodes: // as after a restore or a reset
		return placement.First
	}
	return noShard
}

// survey asks the others, and decides what a node without a usable store does next. It also returns
// the answers of the node's shard.
func (n *Node) survey(ctx context.Context) (decision, []answer) {
	named := n.askEach(ctx, n.o.Nodes, 0)
	n.learnFrom(ctx, named)
	if n.hasEnded() {
		if err := n.vacate(); err != nil {
			return decision{refuse: err}, nil
		}
	}
	if err := n.leaveIfReplaced(ctx); err != nil {
		return decision{refuse: err}, nil
	}
	self := n.hello()
	if o := &n.o.Shards; self.Data && (o.Spare || o.Only > placement.First) {
		return decision{refuse: fmt.Errorf("a spare begins with an empty folder, and %s has a store: move it away", n.o.Folder)}, nil
	}
	answers := ofFirstShard(named)
	if n.known().Stage == stageNone && !self.Data {
		among := slices.ContainsFunc(named, func(a answer) bool { return a.hello.Life == n.life })
		n.changePlace(func(p *place) { p.shard = n.o.Shards.choose(p.known, n.o.Name, among) })
	}
	n.changePlace(func(p *place) { p.outsiders = len(named) - len(answers) })
	n.find(named)
	n.checkAddress(ctx)
	p := n.placed()
	if p.shard == noShard {
		return n.standBy(ctx, named), nil
	}
	member := func(a answer) bool { return a.hello.Member }
	if p.shard != placement.First || p.known.Revision > 0 && !self.Data && !slices.ContainsFunc(answers, member) {
		answers = n.askListed(ctx)
	} else {
		answers = n.withSuccessors(ctx, answers)
	}
	return n.byMap(ctx, decide(n.hello(), answers), named), answers
}

// standBy offers the node as a spare, if it is fit for one.
func (n *Node) standBy(ctx context.Context, named []answer) decision {
	for _, a := range named {
		if a.hello.Floor > n.o.Level {
			return decision{refuse: fmt.Errorf("%w (this node has level %d, the cluster %d)", errOld, n.o.Level, a.hello.Floor)}
		}
	}
	if offer := n.o.Shards.Offer; offer != nil && n.located() {
		if err := offer(ctx); err != nil {
			return decision{refuse: err}
		}
	}
	if !slices.ContainsFunc(named, func(a answer) bool { return a.hello.Member }) {
		return decision{wait: "a response from a member among the nodes of cluster.join: this node is a spare"}
	}
	return decision{wait: members.StandingBy}
}

// byMap keeps a decision from founding a shard again, and from joining other logs than the map lists.
func (n *Node) byMap(ctx context.Context, d decision, named []answer) decision {
	p := n.placed()
	s := p.known.Shard(p.shard)
	switch {
	case s == nil:
		return decision{wait: "the map of shards"}
	case p.shard == placement.First && (!d.found || n.hello().Data):
		return d // The first shard corrects its own id after a restore.
	case d.found && s.ID != "":
		return decision{wait: fmt.Sprintf("a node of shard %d that has its data: all have empty folders, and a shard is never founded again "+
			"(put a folder back, run varve cluster restore --shard, or give it up with varve cluster drain --lose-data)", s.Number)}
	case d.found && p.shard != placement.First:
		return n.chartered(ctx, ofFirstShard(named))
	case len(d.join) > 0 && s.ID != "" && d.join[0].hello.Cluster != s.ID:
		return decision{wait: fmt.Sprintf("a member of shard %d with the id %s: %s has another one", s.Number, s.ID, d.join[0].hello.Name)}
	}
	return d
}

// chartered decides to found a further shard if the first shard's log still lists it without an id.
// The map of a replica that lags is not enough for that.
func (n *Node) chartered(ctx context.Context, first []answer) decision {
	failed := errors.New("none responds")
	for _, a := range first {
		var c Charter
		if !a.hello.Member {
			continue
		}
		if failed = n.askLarge(ctx, a.named, pathCharter, &c); failed != nil {
			continue
		}
		if c.Map == nil || c.Map.Check() != nil {
			failed = placement.ErrCorrupt
			continue
		}
		n.learn(c.Map)
		s := c.Map.ShardOf(n.o.Name)
		if s == nil || s.Number != n.Shard() || s.State != placement.Forming && s.Restore == "" || s.ID != "" {
			return decision{wait: "the nodes of its shard, by a newer map"}
		}
		text, err := json.Marshal(c)
		return decision{found: true, charter: string(text), restore: s.Restore, refuse: err}
	}
	return decision{wait: fmt.Sprintf("a node of shard 1 to confirm the new shard (%v)", failed)}
}

func (n *Node) serveCharter(w http.ResponseWriter, r *http.Request) {
	parts, err := n.open()
	if err == nil && (parts.Charter == nil || n.Shard() != placement.First) {
		err = errors.New("this node is not of the first shard")
	}
	var c Charter
	if err == nil {
		c, err = parts.Charter(r.Context())
	}
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	reply(w, c)
}

// ofFirstShard returns the answers without those of spares and of further shards.
func ofFirstShard(answers []answer) []answer {
	return slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return a.hello.Spare || a.hello.Shard != 0 })
}

// askListed asks the nodes that the map lists in this node's shard. Another node at the address of one
// counts as no response.
func (n *Node) askListed(ctx context.Context) []answer {
	p := n.placed()
	s := p.known.Shard(p.shard)
	if s == nil {
		return nil
	}
	heard := append(slices.DeleteFunc(n.o.Shards.Heard(), n.isBlindGuess), Heard{Name: n.o.Name, Address: n.Address()})
	addresses := make([]string, len(s.Nodes))
	for i, listed := range s.Nodes {
		addresses[i] = listed.Address
		for _, h := range heard {
			if h.Name == listed.Name && h.Address != "" {
				addresses[i] = h.Address
			}
		}
	}
	answers := n.askEach(ctx, addresses, 0)
	for i, a := range answers {
		if a.err == nil && (a.hello.Name != s.Nodes[i].Name || a.hello.Cluster != "" && a.hello.Shard != further(s.Number)) {
			other := fmt.Errorf("%q is there, and is not %q of shard %d", a.hello.Name, s.Nodes[i].Name, s.Number)
			answers[i] = answer{named: a.named, err: other}
		}
	}
	return answers
}

// withSuccessors adds the listed nodes that respond to the named ones of the first shard, once that shard
// has replaced nodes: none of the named ones may be left.
func (n *Node) withSuccessors(ctx context.Context, named []answer) []answer {
	if !n.Map().Shard(placement.First).Replaces() {
		return named
	}
	for _, a := range n.askListed(ctx) {
		if a.err == nil && !slices.ContainsFunc(named, func(b answer) bool { return b.hello.Name == a.hello.Name }) {
			named = append(named, a)
		}
	}
	return named
}

// hasEnded reports whether the map lists the id of this node's shard as ended.
func (n *Node) hasEnded() bool {
	i := n.known()
	s := n.Map().Shard(i.Shard)
	return s != nil && (s.State == placement.Ended && s.ID == i.Cluster || slices.Contains(s.Retired, i.Cluster))
}

// end records that the node is to give up its store. Moved says that the others have its data.
func (n *Node) end(moved bool) error {
	return n.become(identity{Stage: stageEnded, Cluster: n.Cluster(), Name: n.o.Name, Moved: moved && n.known().Diverged == ""})
}

// vacate gives up the store of a shard that has ended, or of a replaced node. It removes only one whose data has
// moved. The identity goes last, so that a process that is killed meanwhile goes on.
func (n *Node) vacate() error {
	what, why := "the shard of this node has ended", aside.GivenUp
	if n.replaced() {
		what, why = "this node was replaced", aside.Replaced
	}
	err := n.o.Aside.Put(replacedFolder, aside.Recopied)
	if n.known().Moved {
		n.o.Log.Warn(what+": it removes its store and is a spare", "shard", n.Shard(), "id", n.Cluster())
		err = errors.Join(err, os.RemoveAll(n.StoreFolder()))
	} else {
		n.o.Log.Warn(what+": it sets its store aside and is a spare", "shard", n.Shard(), "id", n.Cluster())
		err = errors.Join(err, n.o.Aside.Put(n.o.Store, why))
	}
	if err := errors.Join(err, os.RemoveAll(filepath.Join(n.o.Folder, joiningFolder))); err != nil {
		return fmt.Errorf("give up the store of a former member: %w", err)
	}
	if err := removeIdentity(n.o.Folder); err != nil {
		return fmt.Errorf("become a spare: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.identity = identity{}
	n.store.data = false
	n.place = place{shard: noShard, known: n.place.known}
	return nil
}
