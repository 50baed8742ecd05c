package homes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/keys/quorum"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/region/residency"
)

var methodOrder = call.JSONMethod[order, orderReply]{Name: "region-keyspace", At: call.KeysLeader}

const (
	// partsMax bounds the parts of all keyspaces with regions.
	partsMax = 256
	// leaveWait is how long a region that leaves waits for a peer to have its last change.
	leaveWait = 2 * time.Second
	// An order follows a keyspace that moves for movedWait. Each wait looks again after lookEvery.
	movedWait, lookEvery = 6 * time.Second, 50 * time.Millisecond
)

// order is a change for the leader of a keyspace's shard. It may come twice.
type order struct {
	Space string
	// One of these is set: the new rules, the prefix of a part to promote, a deletion, or a wait for the peers.
	Sites   *sites.Sites `json:",omitempty"`
	Promote *string      `json:",omitempty"`
	Drop    bool         `json:",omitempty"`
	Await   bool         `json:",omitempty"`
	// Repair, in place of those, asks how the keyspace stands with its peers. If it is true, a comparison begins.
	Repair *bool `json:",omitempty"`

	Force bool `json:",omitempty"`
	// Recalled says that the Sites come from a peer's memory, and so may be older than what other peers know.
	Recalled bool `json:",omitempty"`
}

type orderReply struct {
	Failure *crdt.Failure   `json:",omitempty"`
	Moved   bool            `json:",omitempty"`
	Repair  quorum.Keyspace `json:",omitzero"`
}

func conflict(format string, args ...any) error {
	return crdt.Refuse(record.ErrConflict, format, args...)
}

type recalledKey struct{}

// Recalled marks the context of a declaration that comes back from a peer. That one replaces no policy.
func Recalled(ctx context.Context) context.Context {
	return context.WithValue(ctx, recalledKey{}, true)
}

func recalled(ctx context.Context) bool { return ctx.Value(recalledKey{}) != nil }

// Declare implements crdt.Service.
func (s *Service) Declare(ctx context.Context, name string, p policy.Policy, force bool, store func(policy.Policy) error) error {
	if s.o.Link == nil {
		return crdt.Refuse(crdt.ErrUnsupported, "regions needs the setting region.name on this server")
	}
	if err := s.declaring.take(ctx); err != nil {
		return err
	}
	err := s.declare(ctx, name, p, force, store)
	if s.declaring.free(); err == nil && !recalled(ctx) {
		_ = s.give(ctx, order{Space: name, Await: true}) // The keyspace is declared all the same.
	}
	return err
}

// declare takes the step first that may refuse: of a new keyspace the policy, which looks for keys of another
// engine, and else the state.
func (s *Service) declare(ctx context.Context, name string, p policy.Policy, force bool, store func(policy.Policy) error) error {
	if err := s.checkCount(name, p); err != nil {
		return err
	}
	o := order{Space: name, Sites: &p.Sites, Force: force, Recalled: recalled(ctx)}
	before, declared, damage := s.o.Policies.Get(name)
	if declared && o.Recalled && !before.Equal(p) {
		return nil
	}
	if len(before.Regions) > 0 {
		if err := s.give(ctx, o); err != nil {
			return err
		}
		return store(p)
	}
	if damage == nil && s.onOtherShards(name) {
		return conflict("%s lies on other shards: export and delete it before it gets regions", name)
	}
	if err := store(p); err != nil {
		return err
	}
	return s.give(ctx, o)
}

func (s *Service) onOtherShards(name string) bool {
	if s.o.Shards == nil {
		return false
	}
	m := s.o.Shards.Newest()
	placed := m.PlaceOf(unitOf(name))
	return placed != nil && (placed.Wanted != placement.First || !m.Arrived(placed.Name))
}

func (s *Service) checkCount(name string, p policy.Policy) error {
	names, err := s.o.Policies.Names()
	count := len(p.Parts())
	for _, other := range without(names, name) {
		if p, _, _ := s.o.Policies.Get(other); len(p.Regions) > 0 {
			count += len(p.Parts())
		}
	}
	if count > partsMax {
		return conflict("keyspaces with regions and their rules would be %d, and the limit is %d", count, partsMax)
	}
	return err
}

// Drop implements crdt.Service.
func (s *Service) Drop(ctx context.Context, name string, force bool, forget func() error) error {
	if err := s.declaring.take(ctx); err != nil {
		return err
	}
	defer s.declaring.free()
	if err := s.give(ctx, order{Space: name, Drop: true, Force: force}); err != nil {
		return err
	}
	return forget()
}

// give has the leader of a keyspace's shard carry out an order.
func (s *Service) give(ctx context.Context, o order) error {
	_, err := s.ask(ctx, o)
	return err
}

// ask is give with the reply.
func (s *Service) ask(ctx context.Context, o order) (orderReply, error) {
	if s.o.Shards == nil {
		return s.answer(ctx, o)
	}
	var reply orderReply
	err := call.Follow(ctx, s.o.Shards, movedWait, func() (err error) {
		shard := s.o.Shards.Newest().PartsOf(unitOf(o.Space))[0].Shard
		reply, err = methodOrder.Ask(ctx, s.o.Shards.Client.Leader, shard, o)
		switch {
		case err != nil:
			return crdt.Refuse(crdt.ErrUnavailable, "shard %d, which has %s, has not confirmed the change: %v", shard, o.Space, err)
		case reply.Moved:
			return call.ErrOtherMap
		}
		return reply.Failure.Err()
	})
	if errors.Is(err, call.ErrOtherMap) {
		err = crdt.Refuse(crdt.ErrUnavailable, "%s is moving to another shard", o.Space)
	}
	return reply, err
}

func (s *Service) serveOrder(ctx context.Context, o order) (orderReply, error) {
	reply, err := s.answer(ctx, o)
	if errors.Is(err, kv.ErrNotLeader) {
		return reply, err
	}
	return orderReply{crdt.FailureOf(err), rerouted(err), reply.Repair}, nil
}

func (s *Service) answer(ctx context.Context, o order) (reply orderReply, err error) {
	if o.Repair == nil {
		return reply, s.obey(ctx, o)
	}
	reply.Repair, err = s.repair(ctx, o.Space, *o.Repair)
	return reply, err
}

func (s *Service) obey(ctx context.Context, o order) error {
	switch {
	case o.Promote != nil:
		return s.promote(ctx, o.Space, *o.Promote, o.Force)
	case o.Await && s.site != nil:
		s.awaitPeers(ctx, o.Space)
		return nil
	case !o.Drop && (o.Sites == nil || s.site == nil):
		return crdt.Refuse(crdt.ErrUnsupported, "the leader of the shard of %s has no region.name, or does not know the order", o.Space)
	}
	if err := s.changing.take(ctx); err != nil {
		return err
	}
	defer s.changing.free()
	err := s.change(ctx, o)
	if err == nil && o.Drop {
		s.o.Conflicts.forget(o.Space)
	}
	return err
}

// change gives a keyspace new rules, or none.
//
//  1. The parts that this region leaves take no more writes.
//  2. It waits until a peer's clock covers each one's.
//  3. keys/antientropy lets go of them, and of all parts if the prefixes change. Peers get errors meanwhile.
//  4. One transaction checks the keys against the new prefixes, drops the parts and stores the state.
//
// Steps 1 to 3 are in memory. So step 4 checks that no other node can have written since.
func (s *Service) change(ctx context.Context, o order) error {
	term, owned := s.o.Group.View().OwnTerm(), s.o.Units.Get(unitOf(o.Space))
	var before *state
	err := s.o.Store.Update(ctx, o.Space, func(tx *crdt.Tx) (err error) {
		if before, err = s.read(tx.Reader, o.Space); errors.Is(err, kv.ErrCorrupt) && (o.Sites != nil || o.Force) {
			return nil // The parts stay, and the regions agree anew.
		}
		if err == nil && before != nil && o.Sites != nil {
			err = cmp.Or(before.checkHomes(o.Space, *o.Sites, s.name), checkPrefixes(tx, o.Space, before.Sites, *o.Sites))
		}
		return err
	})
	if err != nil {
		return err
	}
	left, withdrawn := s.leaves(before, o.Sites)
	_ = s.refresh(ctx) // The error may be another keyspace's.
	var served *space
	s.look(o.Space, func(sp *space) {
		served = sp
		sp.stopped = left
	})
	defer func() {
		s.look(o.Space, func(sp *space) {
			sp.stopped = nil
			sp.withdrawn = nil
		})
		_ = s.refresh(context.WithoutCancel(ctx)) // Lead repeats it.
	}()
	if served == nil && len(withdrawn) > 0 && s.site != nil {
		return crdt.Refuse(crdt.ErrUnavailable, "this node has just begun to serve %s", o.Space)
	}
	if !o.Force && len(left) > 0 {
		if err := s.awaitCopies(ctx, o.Space, before, left); err != nil {
			return err
		}
	}
	if len(withdrawn) > 0 {
		if err := s.joining.Acquire(ctx, joinsMax); err != nil {
			return err
		}
		defer s.joining.Release(joinsMax)
		s.look(o.Space, func(sp *space) { sp.withdrawn = withdrawn })
		_ = s.refresh(context.WithoutCancel(ctx)) // It tells keys/antientropy whatever other keyspaces fail.
	}
	return s.o.Store.Update(context.WithoutCancel(ctx), o.Space, func(tx *crdt.Tx) error {
		same := served == nil
		s.look(o.Space, func(sp *space) { same = same || sp == served })
		if !same || s.o.Group.View().OwnTerm() != term || s.o.Units.Get(unitOf(o.Space)) != owned {
			return kv.ErrNotLeader
		}
		return s.store(tx, o)
	})
}

// leaves returns the parts that go while their prefixes stay, and all that keys/antientropy has to let go of.
func (s *Service) leaves(before *state, next *sites.Sites) (left, withdrawn []string) {
	if before == nil {
		return nil, nil
	}
	for _, rule := range before.Sites.Parts() {
		if next == nil {
			left = append(left, rule.Prefix)
		} else if to := next.RuleFor([]byte(rule.Prefix)); to.Prefix == rule.Prefix && !slices.Contains(to.Regions, s.name) {
			left = append(left, rule.Prefix)
		}
	}
	if next != nil && digest(*next) != digest(before.Sites) {
		return left, slices.Collect(maps.Keys(before.Parts))
	}
	return left, left
}

// checkHomes refuses rules that change the home of a part which this region holds.
func (st *state) checkHomes(name string, next sites.Sites, region string) error {
	for _, rule := range next.Parts() {
		if !st.holds(rule.Prefix) || !slices.Contains(rule.Regions, region) {
			continue
		}
		switch what, home := subject(name, rule.Prefix), st.home(rule.Prefix); {
		case rule.Home != home && (home == "" || rule.Home == ""):
			if rule.Home != st.rule(rule.Prefix).Home {
				return conflict("%s cannot gain or lose a home: export it, delete it in all regions, declare it and import", what)
			}
		case rule.Home != home && rule.Home != st.rule(rule.Prefix).Home:
			return conflict("the home of %s is %s, and a declaration cannot change it: run varve region promote in %s", what, home, rule.Home)
		case home != "" && !slices.Contains(rule.Regions, home):
			return conflict("the home of %s is %s: promote another region before you remove it", what, home)
		}
	}
	return nil
}

// checkPrefixes refuses a prefix that comes or goes while a key here has it.
func checkPrefixes(tx *crdt.Tx, name string, before, next sites.Sites) error {
	for _, rule := range slices.Concat(before.Rules, next.Rules) {
		prefix := []byte(rule.Prefix)
		if before.RuleFor(prefix).Prefix == next.RuleFor(prefix).Prefix {
			continue
		}
		found := false
		p, err := tx.Part(before.RuleFor(prefix).Prefix)
		if err == nil {
			err = p.Walk(prefix, func(key []byte, stored crdt.Row) bool {
				found = bytes.HasPrefix(key, prefix) && stored.Shows()
				return bytes.HasPrefix(key, prefix) && !found
			})
		}
		if found {
			return conflict("keys of %s have the prefix %q, so its rule cannot come or go: export and delete them first", name, prefix)
		}
		if err != nil && !errors.Is(err, crdt.ErrNoPart) {
			return err
		}
	}
	return nil
}

// awaitCopies returns nil once a peer has the last change of each of some parts, which take no writes.
func (s *Service) awaitCopies(ctx context.Context, name string, st *state, prefixes []string) error {
	open := map[string]crdt.Clock{}
	err := s.o.Store.Update(ctx, name, func(tx *crdt.Tx) error { // In the lane, it follows all writes that have begun.
		for _, prefix := range prefixes {
			p, err := tx.Part(prefix)
			switch {
			case errors.Is(err, crdt.ErrNoPart):
			case err != nil:
				return err
			case p.State.Keys > 0, len(p.State.Clock()) > 0 && st.sharedWithAny(prefix):
				open[prefix] = p.State.Clock()
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	q := question{Digests: map[string]uint64{name: digest(st.Sites)}, Clocks: true}
	for again := s.site != nil; again && len(open) > 0; again = len(open) > 0 && sleep.For(ctx, lookEvery) {
		for _, peer := range st.peers() {
			// A peer that does not answer has nothing.
			reports, _ := region.Ask[map[string]report](ctx, s.o.Link, peer, region.Request{Route: routeReports, Args: about(name)}, q)
			maps.DeleteFunc(open, func(prefix string, own crdt.Clock) bool {
				theirs := reports[name].Parts[prefix].Clock
				return theirs != nil && len(own) > 0 && theirs.Includes(own)
			})
		}
	}
	if len(open) > 0 {
		return conflict("no other region has the last change of %s. If another region keeps these keys, let it catch up and try again. "+
			"Otherwise add --force (in the API, force=true) to lose what only this region has",
			subject(name, slices.Min(slices.Collect(maps.Keys(open)))))
	}
	return nil
}

// sharedWithAny reports whether a peer may hold a part, and so may have keys that were deleted here.
func (st *state) sharedWithAny(prefix string) bool {
	return slices.ContainsFunc(st.holders(prefix), func(peer string) bool {
		_, held := st.heldBy(peer, prefix)
		return held && st.Parts[prefix].Ledger.Has(peer)
	})
}

// store is the last step of change.
func (s *Service) store(tx *crdt.Tx, o order) error {
	if o.Sites == nil {
		all := spanOf(o.Space)
		return unit.Walk(tx.Reader, all, func(_, _ []byte) (bool, error) {
			tx.Writer.DeleteRange(all.Lower, all.Upper)
			return false, nil
		})
	}
	st, err := readOwn(tx, o.Space)
	if err != nil && !errors.Is(err, kv.ErrCorrupt) {
		return err
	}
	if st == nil {
		st = &state{Region: s.name, Sites: *o.Sites, Reports: map[string]report{}}
	}
	if err := cmp.Or(st.checkHomes(o.Space, *o.Sites, s.name), checkPrefixes(tx, o.Space, st.Sites, *o.Sites)); err != nil {
		return err
	}
	if digest(st.Sites) != digest(*o.Sites) {
		for peer, r := range st.Reports {
			r.Verdict = otherPrefixes
			st.Reports[peer] = r
		}
	}
	before := st.Parts
	st.Sites = *o.Sites
	st.Parts = map[string]*part{}
	for _, rule := range st.Sites.Parts() {
		st.Parts[rule.Prefix] = before[rule.Prefix]
		if before[rule.Prefix] == nil {
			st.Parts[rule.Prefix] = &part{Ledger: s.writersOf(tx, rule.Prefix)}
		}
	}
	st.settle(s.name)
	if !o.Recalled {
		st.declare(tx.Now().UnixMilli(), s.o.Store.Transactions().Origin().Time().UnixMilli(), o.Force)
	} else if before == nil {
		st.declare(0, 0, false)
	}
	for prefix := range before {
		if _, err := tx.Part(prefix); !st.holds(prefix) && !errors.Is(err, crdt.ErrNoPart) {
			tx.Drop(prefix)
		}
	}
	s.write(tx, o.Space, st)
	return nil
}

// writersOf returns the ledger of a part whose state is missing. Keys that have outlasted a damaged state stay here
// until the declarations of their writers are known again.
func (s *Service) writersOf(tx *crdt.Tx, prefix string) residency.Ledger {
	l := residency.Ledger{}
	if p, err := tx.Part(prefix); err == nil {
		for _, life := range p.State.Lives {
			if life.Site != "" && life.Site != s.name {
				l[life.Site] = residency.NewDeclaration([]string{s.name}, 0)
			}
		}
	}
	return l
}

// awaitPeers waits a little for a declared keyspace to serve, so that a client can use it at once.
func (s *Service) awaitPeers(ctx context.Context, name string) {
	_ = s.refresh(ctx) // Lead repeats it.
	s.wakeAll()
	ctx, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()
	st, _ := s.declared(name) // Then there is nothing to wait for.
	if st == nil {
		return
	}
	for prefix := range st.Parts {
		for st.holds(prefix) && !s.filled(ctx, name, prefix) && sleep.For(ctx, briefPause) {
		}
	}
}
