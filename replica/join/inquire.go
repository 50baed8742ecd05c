package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

// One node cannot tell a dead shard from a cut link. So whatever gives data up makes an inquiry first:
//
//  1. The node greets every node that it knows, spares too. Those that respond are the witnesses.
//  2. Each witness, and the node itself, greets the nodes of the shard in question. It reports those that
//     have a store, and when it last got their heartbeats.
//  3. A witness that gives no report is not one that reaches nothing. The inquiry names it.

const (
	pathSight = "/v1/sight"
	// sightMax is how long a witness may take.
	sightMax = 15 * time.Second
	// quietFor is how long a node has to miss its heartbeats until it counts as unheard.
	quietFor = 3 * time.Second
	// witnessesNamed bounds the witnesses in a message.
	witnessesNamed = 6
)

// ErrReached means that a shard or member is not known to be lost.
var ErrReached = errors.New("nothing is given up")

// Gossiper is a node that the gossip knows, in any state.
type Gossiper struct {
	Name, Address string
	Shard         placement.Number // 0: it is a spare
	Silence       time.Duration    // since its last heartbeat
}

// Sighting is a node with a store, as a witness finds it.
type Sighting struct {
	Name string `json:"name"`
	// Cluster is the id of its logs. It is empty if the witness does not know it.
	Cluster string `json:"cluster,omitempty"`
	Leads   bool   `json:"leads,omitempty"`
	// Responds says that it has answered just now. Otherwise its last heartbeat is Silence old.
	Responds bool          `json:"responds,omitempty"`
	Silence  time.Duration `json:"silence,omitempty"`
}

// testimony is what one witness says.
type testimony struct {
	witness hello
	seen    []Sighting
	err     error // why it does not tell
}

// Absent returns nil if no node that this one can reach reaches a shard, or the member of it with a name. It waits
// until their last heartbeats are old enough, and until the shard has fenced itself if it can.
// A refusal wraps ErrReached.
func (n *Node) Absent(ctx context.Context, shard placement.Number, name string) error {
	subject, quiet := name, quietFor
	if name == "" {
		subject = fmt.Sprint("shard ", shard)
		if Fences(n.Map(), shard) {
			quiet += contactLease
		}
	}
	concerns := func(s Sighting) bool { return name == "" || s.Name == name }
	for waited := false; ; waited = true {
		all := n.inquire(ctx, shard)
		if ctx.Err() != nil { // The silence of the nodes proves nothing.
			return fmt.Errorf("ask the nodes whether they reach %s: %w", subject, context.Cause(ctx))
		}
		alive := func(s Sighting) bool { return concerns(s) && (s.Responds || waited && s.Silence < quietFor) }
		if err := reached(all, shard, name, alive); err != nil {
			return err
		}
		if err := untold(all, subject); err != nil {
			return err
		}
		silence := quiet
		for _, t := range all {
			for _, s := range t.seen {
				if concerns(s) {
					silence = min(silence, s.Silence)
				}
			}
		}
		if silence >= quiet {
			return nil
		}
		sleep.For(ctx, quiet-silence+askPause)
	}
}

// reached returns a refusal that says who reaches the nodes that are alive, or nil.
func reached(all []testimony, shard placement.Number, member string, alive func(Sighting) bool) error {
	var nodes, witnesses []string
	leads := false
	for i := range all {
		t := &all[i]
		for _, s := range t.seen {
			if !alive(s) {
				continue
			}
			nodes = append(nodes, s.Name)
			leads = leads || s.Leads
			if s.Name != t.witness.Name {
				witnesses = append(witnesses, t.witness.described())
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	text := strings.Join(nodes, " is up, ") + " is up"
	if witnesses = slices.Compact(witnesses); len(witnesses) > witnessesNamed {
		witnesses = append(witnesses[:witnessesNamed], fmt.Sprint(len(witnesses)-witnessesNamed, " more"))
	}
	if len(witnesses) > 0 {
		text += ", and is reached by " + strings.Join(witnesses, ", ")
	}
	switch {
	case member != "":
		return fmt.Errorf("%w: %s. Repair the network if a link is cut", ErrReached, text)
	case leads:
		return fmt.Errorf("%w: shard %d has a majority: %s. Repair the network if a link is cut. "+
			"A drain without --lose-data ends the shard and loses nothing", ErrReached, shard, text)
	}
	return fmt.Errorf("%w: shard %d still has data: %s. Bring a majority back, or go on with that data by varve cluster reset. "+
		"To do without it, stop each of these nodes and move its folder away", ErrReached, shard, text)
}

// untold returns a refusal if a witness does not tell.
func untold(all []testimony, subject string) error {
	for i := range all {
		if t := &all[i]; t.err != nil {
			return fmt.Errorf("%w: %s does not say whether it reaches %s (%w). Try again, or stop that node",
				ErrReached, t.witness.described(), subject, t.err)
		}
	}
	return nil
}

func (h *hello) described() string {
	if h.Spare {
		return "the spare " + h.Name
	}
	return fmt.Sprintf("%s of shard %d", h.Name, max(h.Shard, placement.First))
}

// inquire returns what this node and all that it reaches find of a shard, by the witnesses' names.
func (n *Node) inquire(ctx context.Context, shard placement.Number) []testimony {
	addresses := n.addresses(func(placement.Number) bool { return true })
	all := make([]testimony, len(addresses)+1)
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() { all[i] = n.question(ctx, address, shard) })
	}
	all[len(addresses)] = testimony{witness: n.hello(), seen: n.sight(ctx, shard)}
	asking.Wait()
	all = slices.DeleteFunc(all, func(t testimony) bool { return t.witness.Name == "" })
	slices.SortFunc(all, func(a, b testimony) int { return cmp.Compare(a.witness.Name, b.witness.Name) })
	return all
}

// question returns the zero value if no other node responds at the address.
func (n *Node) question(ctx context.Context, address string, shard placement.Number) (t testimony) {
	h, err := n.askHello(ctx, address, 0)
	if err != nil || h.Life == n.life {
		return t
	}
	t.witness = h
	ctx, cancel := context.WithTimeout(ctx, sightMax)
	defer cancel()
	t.err = n.ask(ctx, address, fmt.Sprint(pathSight, "?shard=", shard), nil, &t.seen)
	if h.stores(shard) {
		t.seen = append(t.seen, h.sighting())
	}
	return t
}

func (n *Node) serveSight(w http.ResponseWriter, r *http.Request) {
	shard, err := strconv.ParseUint(r.FormValue("shard"), 10, 16)
	if err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	reply(w, n.sight(r.Context(), placement.Number(shard)))
}

// sight returns the nodes of a shard that this one reaches or has heard, itself too.
func (n *Node) sight(ctx context.Context, shard placement.Number) (seen []Sighting) {
	answers := n.askEach(ctx, n.addresses(func(of placement.Number) bool { return of == shard }), 0)
	for _, a := range append(answers, answer{hello: n.hello()}) {
		if a.err == nil && a.hello.stores(shard) {
			seen = append(seen, a.hello.sighting())
		}
	}
	for _, g := range n.gossipers() {
		if g.Shard == shard && g.Name != n.o.Name {
			seen = append(seen, Sighting{Name: g.Name, Silence: g.Silence})
		}
	}
	return seen
}

// stores reports whether the node has a store of a shard.
func (h *hello) stores(shard placement.Number) bool {
	return h.Cluster != "" && !h.Spare && h.Shard == further(shard)
}

func (h *hello) sighting() Sighting {
	return Sighting{Name: h.Name, Cluster: h.Cluster, Leads: h.Leads, Responds: true}
}

func (n *Node) gossipers() []Gossiper {
	if n.o.Shards.Gossip == nil {
		return nil
	}
	return n.o.Shards.Gossip()
}

// addresses returns all addresses at which the map, the gossip, the logs or the settings have nodes of some shards.
// Spares have the number 0.
func (n *Node) addresses(wanted func(placement.Number) bool) (all []string) {
	add := func(shard placement.Number, address string) {
		if address != "" && wanted(shard) {
			all = append(all, address)
		}
	}
	m := n.Map()
	for i := range m.Shards {
		for _, listed := range m.Shards[i].Nodes {
			add(m.Shards[i].Number, listed.Address)
		}
	}
	for _, g := range n.gossipers() {
		add(g.Shard, g.Address)
	}
	for _, address := range n.hello().Members {
		add(n.Shard(), address)
	}
	for _, address := range n.o.Nodes {
		add(placement.First, address)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
