package homes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/region"
)

// The routes of the link. Each names a keyspace, at whose shard it is served.
const (
	routeReports  = "keyspaces"
	routeKeys     = "keys"
	routeHandOver = "promote"
	routeSync     = "sync/"

	argSpace  = "keyspace"
	argPrefix = "prefix"
	argDigest = "digest"
	argStamp  = "stamp"
)

// errStale means that nothing was done, because the two regions have different ledgers. Their next reports end that.
var errStale error = &region.Error{Code: "keys-stale", Text: "a change of the keyspace's regions has yet to reach both regions"}

const (
	// reportEvery is how often a leader asks each peer, and callWait how long it waits for one.
	reportEvery, callWait = time.Second, 5 * time.Second
)

// question asks for the reports of the keyspaces that lie on the shard which it reaches.
type question struct {
	Digests map[string]uint64 `json:"digests"`
	// Changed says that the caller has news, so the peer asks it back at once.
	Changed bool `json:"changed,omitempty"`
	Clocks  bool `json:"clocks,omitempty"`
	// Former has the keyspaces that the caller no longer shares with the peer.
	Former []string `json:"former,omitempty"`
}

func (s *Service) wakeOf(peer string) chan bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wakes[peer] == nil {
		s.wakes[peer] = make(chan bool, 2)
	}
	return s.wakes[peer]
}

func (s *Service) wake(peer string, changed bool) {
	select {
	case s.wakeOf(peer) <- changed:
	default:
	}
}

// wakeAll has this region and its peers exchange their reports now.
func (s *Service) wakeAll() {
	for _, peer := range s.o.Link.Peers() {
		s.wake(peer, true)
	}
}

func (s *Service) keepAsking(ctx context.Context, peer string) {
	ticker := time.NewTicker(reportEvery)
	defer ticker.Stop()
	for wake := s.wakeOf(peer); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			s.askAll(ctx, peer, false)
		case changed := <-wake:
			s.askAll(ctx, peer, changed)
		}
	}
}

// askAll asks a peer about all keyspaces that name it, once for each of its shards. The order is random, so
// that a shard which is down does not always use up the time.
func (s *Service) askAll(ctx context.Context, peer string, changed bool) {
	all, _ := s.owned() // refresh reports the error
	q := question{Digests: map[string]uint64{}, Changed: changed}
	var names []string
	for name, st := range all {
		if !slices.Contains(st.peers(), peer) {
			continue
		}
		q.Digests[name] = digest(st.Sites)
		names = append(names, name)
		noted := false
		s.look(name, func(sp *space) { noted = sp.first[peer] != nil })
		q.Clocks = q.Clocks || !noted
		if !st.names(peer) {
			q.Former = append(q.Former, name)
		}
	}
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	round, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	news := false
	for _, first := range names {
		if _, open := q.Digests[first]; !open {
			continue
		}
		reports, err := region.Ask[map[string]report](round, s.o.Link, peer, region.Request{Route: routeReports, Args: about(first)}, q)
		if err != nil {
			s.look(first, func(sp *space) { sp.asked[peer] = err })
		}
		for name, r := range reports {
			if prefixes, open := q.Digests[name]; open {
				if q.Clocks {
					s.look(name, func(sp *space) { sp.noteClocks(all[name], peer, r) })
				}
				news = s.hear(ctx, name, peer, prefixes, r) || news
			}
			delete(q.Digests, name)
		}
		delete(q.Digests, first)
	}
	if news {
		_ = s.refresh(ctx) // Lead repeats it, and logs the error.
		s.wakeAll()
	}
}

func about(name string) map[string]string { return map[string]string{argSpace: name} }

// hear stores a peer's report, which was given for prefixes with a digest. It reports whether that is news.
func (s *Service) hear(ctx context.Context, name, peer string, prefixes uint64, r report) (news bool) {
	st, err := s.declared(name)
	if st == nil {
		return false
	}
	if st.learnsFrom(peer, r) {
		err = s.amend(ctx, name, func(_ *crdt.Tx, st *state) error {
			if digest(st.Sites) != prefixes {
				return fmt.Errorf("the rules of %s have just changed", name)
			}
			st.hear(peer, r)
			return nil
		})
		news = err == nil
	}
	s.look(name, func(sp *space) { sp.asked[peer] = err })
	return news
}

// learnsFrom reports whether a peer's report would change the state.
func (st *state) learnsFrom(peer string, r report) bool {
	next := *st
	next.Reports = maps.Clone(st.Reports)
	next.Parts = map[string]*part{}
	for prefix, p := range st.Parts {
		next.Parts[prefix] = new(*p)
	}
	next.hear(peer, r)
	next.settle(st.Region)
	return !bytes.Equal(next.encode(), st.encode())
}

func (s *Service) serveReports(ctx context.Context, c *region.Call) error {
	var q question
	if err := json.Unmarshal(c.Body, &q); err != nil {
		return err
	}
	if err := s.o.Group.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: %w", region.ErrUnavailable, err)
	}
	if q.Changed {
		s.wake(c.Peer, false)
	}
	reports := map[string]report{}
	for name := range q.Digests {
		first := name == c.Args[argSpace]
		if !first && !s.o.Units.Get(unitOf(name)).Whole() {
			continue
		}
		err := s.o.Store.View(ctx, name, func(tx *crdt.Tx) (err error) {
			reports[name], err = s.reportOf(tx, name, c.Peer, &q)
			return err
		})
		if err != nil && first {
			return err
		}
		if err != nil {
			delete(reports, name)
		}
	}
	return c.ReplyJSON(reports)
}

// reportOf gives no clock of a part that is being left. Else two regions could each leave it to the other.
func (s *Service) reportOf(tx *crdt.Tx, name, peer string, q *question) (report, error) {
	st, err := s.read(tx.Reader, name)
	if p, _, damage := s.o.Policies.Get(name); damage == nil && len(p.Regions) == 0 {
		st = nil
		if !slices.Contains(q.Former, name) {
			s.noteLacked(lacked{name, peer})
		}
	}
	r := st.reportTo(peer, q.Digests[name])
	if err != nil || !q.Clocks {
		return r, err
	}
	var stopped []string
	s.look(name, func(sp *space) { stopped = sp.stopped })
	for prefix, one := range r.Parts {
		if p, err := tx.Part(prefix); err == nil && st.holds(prefix) && !slices.Contains(stopped, prefix) {
			one.Clock = new(p.State.Clock())
			r.Parts[prefix] = one
		}
	}
	return r, nil
}

// Network returns the way of keys/antientropy to the other regions.
func (s *Service) Network() Network { return Network{s} }

// Network implements antientropy.Network.
type Network struct{ s *Service }

// Call implements antientropy.Network. It waits a little for a change of the regions to reach both ends.
func (n Network) Call(ctx context.Context, peer string, id crdt.PartID, route string, body []byte) ([]byte, error) {
	for until := time.Now().Add(briefWait); ; {
		reply, err := n.call(ctx, peer, id, route, body)
		if !errors.Is(err, errStale) || time.Now().After(until) || !sleep.For(ctx, lookEvery) {
			return reply, err
		}
	}
}

// call reads the ledger after the body was made, so the stamp covers all keys in it. A quorum read also calls from a node
// that does not lead, where keys/antientropy knows of no barred peer. The questions for a life and for a page have no keys.
func (n Network) call(ctx context.Context, peer string, id crdt.PartID, route string, body []byte) ([]byte, error) {
	st, err := n.s.declared(id.Space)
	if st == nil {
		return nil, cmp.Or(err, errNoState(id.Space))
	}
	if route != antientropy.RouteLife && route != antientropy.RoutePage {
		if err := n.s.allows(st, id, peer, true); err != nil {
			return nil, crdt.Refuse(crdt.ErrUnavailable, "%v", err)
		}
	}
	args := map[string]string{argSpace: id.Space, argPrefix: id.Prefix, argDigest: st.digestText()}
	if p := st.Parts[id.Prefix]; p != nil {
		args[argStamp] = p.stamp
	}
	return n.s.o.Link.Call(ctx, peer, region.Request{Route: routeSync + route, Args: args, Body: body})
}

// Barrier implements antientropy.Network.
func (n Network) Barrier(ctx context.Context) error { return n.s.o.Group.Barrier(ctx) }

func (st *state) digestText() string { return strconv.FormatUint(digest(st.Sites), 16) }

// serveSync lets keys/antientropy answer a peer whose prefixes and ledger are the same from before the answer until after it.
func (s *Service) serveSync(ctx context.Context, c *region.Call) error {
	id := crdt.PartID{Space: c.Args[argSpace], Prefix: c.Args[argPrefix]}
	route := strings.TrimPrefix(c.Route, routeSync)
	check := func() error {
		if err := s.o.Units.Get(unitOf(id.Space)).Slots(nil); err != nil {
			return err
		}
		st, err := s.declared(id.Space)
		if st != nil && st.digestText() != c.Args[argDigest] {
			return fmt.Errorf("%w: the rules of %s have other prefixes in %s", region.ErrForbidden, id.Space, s.name)
		}
		onlyStatus := route == antientropy.RouteLife || route == antientropy.RouteWait
		if st == nil || !st.holds(id.Prefix) || onlyStatus { // No key moves.
			return err
		}
		return cmp.Or(s.allows(st, id, c.Peer, true), st.checkStamp(id.Prefix, c.Args[argStamp]))
	}
	if err := check(); err != nil {
		return err
	}
	reply, err := s.site.Serve(ctx, c.Peer, id, route, c.Body)
	if err = cmp.Or(err, check()); err != nil {
		return err // It may have stored rows. Another try does no harm.
	}
	return c.Reply(reply)
}
