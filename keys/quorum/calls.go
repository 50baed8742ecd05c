package quorum

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
)

// The body of each call begins with four strings, each behind its size as a uvarint: the caller, the node that it
// means, the stored name of a keyspace, and a route of keys/antientropy. The version of the caller's list follows as a
// uvarint. Methods leave empty what they do not need.
const (
	methodSync     = "copies.sync"     // the route's body follows
	methodExchange = "copies.exchange" // the same for the route of that name, which is called for each write
	methodRun      = "copies.run"      // the request follows as a frame, once the node has sent an empty one
	methodState    = "copies.state"    // a question follows, as JSON

	// acceptWait is how long a node may take to accept a passed request, and passWait how long to carry it out.
	acceptWait = 500 * time.Millisecond
	passWait   = 5 * time.Second
)

type envelope struct {
	from, to, stored, route string
	version                 uint64
}

func (e envelope) seal(method string, body []byte) call.Request {
	sealed := make([]byte, 0, 128+len(body))
	for _, text := range [...]string{e.from, e.to, e.stored, e.route} {
		sealed = append(binary.AppendUvarint(sealed, uint64(len(text))), text...)
	}
	return call.Request{Method: method, Body: append(binary.AppendUvarint(sealed, e.version), body...)}
}

// Handle has a server pass the calls of other nodes to s.
func (s *Service) Handle(server *call.Server) {
	handle := func(method string, limit time.Duration, serve func(context.Context, *call.Call, envelope) error) {
		server.Handle(method, call.Method{Limit: limit, Serve: func(ctx context.Context, c *call.Call) error {
			in := fields.New(c.Body)
			text := func() string { return string(in.Take(in.Uvarint())) }
			e := envelope{text(), text(), text(), text(), in.Uvarint()}
			switch {
			case in.Bad() || e.to != s.options.Name:
				return fmt.Errorf("the node at this address is %s, and not %.64q", s.options.Name, e.to)
			case s.current().unsure:
				return errors.New("the node has yet to learn which copies it has")
			}
			c.Body = in.Rest()
			return serve(ctx, c, e)
		}})
	}
	handle(methodSync, 0, s.serveSync)
	handle(methodExchange, passWait, s.serveSync)
	handle(methodRun, 0, s.serveRun)
	handle(methodState, 0, s.serveState)
}

// network implements antientropy.Network over the cluster port.
type network struct {
	*Service
	book atomic.Pointer[book]
	// shift turns the order in which nodes get passed requests.
	shift atomic.Uint64
}

// book says where nodes are.
type book struct {
	made   time.Time
	places map[string]place
}

type place struct {
	shard   placement.Number
	address string
	silent  bool
}

func (n *network) find(name string) (place, error) {
	b := n.book.Load()
	if b == nil || time.Since(b.made) > lookEvery || b.places[name].address == "" { // A node that starts knows few.
		b = n.options.Cluster.newBook()
		n.book.Store(b)
	}
	p, known := b.places[name]
	if !known {
		return p, fmt.Errorf("the address of %s is not known", name)
	}
	return p, nil
}

// newBook has the members of all shards, and the nodes that were members and still run.
func (c *Cluster) newBook() *book {
	b := &book{made: time.Now(), places: map[string]place{}}
	for _, h := range c.Heard() {
		if !h.Place.Spare {
			b.places[h.Name] = place{shard: placement.Number(h.Place.Number()), address: h.Address}
		}
	}
	for _, shard := range c.Map().Serving() {
		for _, r := range c.Client.Replicas(shard) {
			b.places[r.Name] = place{shard, r.Address, r.Silent}
		}
	}
	return b
}

func (n *network) call(ctx context.Context, method string, e envelope, body []byte) ([]byte, error) {
	p, err := n.find(e.to)
	if err != nil {
		return nil, err
	}
	e.from = n.options.Name
	return n.options.Cluster.Client.Node(ctx, p.shard, p.address, e.seal(method, body))
}

// Call implements antientropy.Network.
func (n *network) Call(ctx context.Context, peer string, part crdt.PartID, route string, body []byte) ([]byte, error) {
	method := methodSync
	if route == antientropy.RouteExchange {
		method = methodExchange
	}
	reply, err := n.call(ctx, method, envelope{to: peer, stored: part.Space, route: route, version: n.current().version(part.Space)}, body)
	if err == nil {
		reply, err = n.detachLoss(ctx, peer, reply)
	}
	if err == nil && route == antientropy.RoutePage {
		err = n.checkPeer(ctx, part.Space, peer)
	}
	return reply, err
}

// Barrier implements antientropy.Network. A copy needs no log, so it only follows the policies that the node has.
func (n *network) Barrier(context.Context) error {
	n.current()
	return nil
}

// serveSync answers only under the caller's list, which has to last until the answer. Else a new node could have read
// this one's rows before an exchange is stored that a replaced node has confirmed too.
func (s *Service) serveSync(ctx context.Context, c *call.Call, e envelope) error {
	if e.route != antientropy.RouteWait {
		s.fetchList(ctx, e.stored, e.version)
	}
	if err := s.checkList(e); err != nil {
		return err
	}
	reply, err := s.site.Serve(ctx, e.from, crdt.PartID{Space: e.stored}, e.route, c.Body)
	if err == nil {
		err = s.checkList(e)
	}
	if err != nil {
		return err
	}
	return c.Reply(s.attachLoss(e, reply))
}

func (s *Service) checkList(e envelope) error {
	needsCopies := e.route == antientropy.RouteExchange || e.route == antientropy.RouteList
	switch sp := s.current().spaces[e.stored]; {
	case e.route == antientropy.RouteWait: // It tells of no row.
	case sp == nil:
		return fmt.Errorf("%s does not know this declaration of the keyspace", e.to)
	case sp.policy.NodesVersion != e.version:
		return fmt.Errorf("%s has version %d of the list of nodes, and %s has %d", e.to, sp.policy.NodesVersion, e.from, e.version)
	case needsCopies && (!sp.listed || !slices.Contains(sp.policy.Nodes, e.from)):
		return fmt.Errorf("%s and %s do not both have a copy", e.from, e.to)
	}
	return nil
}

// outcome is the reply to a passed request.
type outcome struct {
	Answer  *crdt.Answer  `json:",omitempty"`
	Failure *crdt.Failure `json:",omitempty"`
	// Declined says that the node cannot use its copy now, and has done nothing.
	Declined bool `json:",omitempty"`
}

// pass has another listed node run a request. Why says why this one cannot.
func (s *Service) pass(ctx context.Context, r *crdt.Request, why error) (*crdt.Answer, error) {
	stored := crdt.Stored(r.Space, r.Policy)
	list := r.Policy
	if sp := s.current().spaces[stored]; sp != nil {
		list = sp.policy
	}
	request, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, passWait)
	defer cancel()
	others := why.Error()
	for _, name := range s.network.prefer(list.Nodes) {
		o, sent, err := s.passTo(ctx, envelope{from: s.options.Name, to: name, stored: stored, version: list.NodesVersion}, request)
		switch {
		case err == nil && !o.Declined:
			return o.Answer, o.Failure.Err()
		case err == nil:
			err = o.Failure.Err()
		case sent && r.Writes():
			return nil, crdt.Refuse(crdt.ErrUnconfirmed, "%s did not respond, so the write may have happened or not: %v", name, err)
		}
		s.network.shift.Add(1)
		others += fmt.Sprintf("; %s: %v", name, err)
	}
	return nil, crdt.Refuse(crdt.ErrUnavailable, "%s", others)
}

// prefer returns the other nodes of a list: silent ones last, and from a start that differs between callers.
func (n *network) prefer(nodes []string) []string {
	var heard, silent []string
	start := xxh3.HashString(n.options.Name)>>1 + n.shift.Load()
	for i := range nodes {
		name := nodes[(start+uint64(i))%uint64(len(nodes))]
		if p, _ := n.find(name); p.silent {
			silent = append(silent, name)
		} else if name != n.options.Name {
			heard = append(heard, name)
		}
	}
	return append(heard, silent...)
}

// passTo sends the request only once the node has accepted the call, since a call may be repeated and an increment may not.
func (s *Service) passTo(ctx context.Context, e envelope, request []byte) (o outcome, sent bool, err error) {
	p, err := s.network.find(e.to)
	if err != nil {
		return o, false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	patience := time.AfterFunc(acceptWait, cancel)
	stream, err := s.options.Cluster.Client.Open(ctx, p.shard, p.address, e.seal(methodRun, nil))
	patience.Stop()
	if err != nil {
		return o, false, err
	}
	defer stream.Close()
	if _, err := stream.Receive(); err != nil {
		return o, false, err
	}
	if err := stream.Send(request); err != nil {
		return o, true, err
	}
	if o, err = call.JSON[outcome](stream.Receive()); err == nil {
		_, _ = stream.Receive() // The end of the call frees the connection.
	}
	return o, true, err
}

func (s *Service) serveRun(ctx context.Context, c *call.Call, e envelope) error {
	s.fetchList(ctx, e.stored, e.version)
	sp := s.current().spaces[e.stored]
	if sp == nil || !sp.listed {
		return errors.New("it has no copy")
	}
	if err := c.Send(nil); err != nil {
		return err
	}
	r, err := call.JSON[crdt.Request](c.Receive(ctx))
	if err != nil {
		return err
	}
	r.Space = sp.name
	r.Policy = sp.policy
	answer, err := s.runHere(ctx, &r)
	return call.SendJSON(c.Reply, outcome{answer, crdt.FailureOf(err), lacksCopy(err)})
}
