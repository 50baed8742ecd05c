package homes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/region"
)

const (
	// A request waits for briefWait, in steps of briefPause, while this region is about to be able to serve it.
	briefWait, briefPause = 2 * time.Second, 10 * time.Millisecond
	// passWait bounds a passed request.
	passWait = 10 * time.Second
	// passedCopies is how often a passed write is in memory: as text, decoded, as rows, and in the reply.
	passedCopies = 4
	// joinsMax bounds the passed writes whose rows are being joined.
	joinsMax = 1 << 20
)

// errBrief marks a refusal that is likely to end soon.
var errBrief = errors.New("try again")

func brief(format string, args ...any) error {
	return crdt.Refuse(errors.Join(crdt.ErrUnavailable, errBrief), format, args...)
}

// patiently repeats try for a little while as long as its refusal is brief.
func patiently(ctx context.Context, try func() (*crdt.Answer, error)) (*crdt.Answer, error) {
	var until time.Time
	for {
		answer, err := try()
		if !errors.Is(err, errBrief) {
			return answer, err
		}
		if until.IsZero() {
			until = time.Now().Add(briefWait)
		}
		if time.Now().After(until) || !sleep.For(ctx, briefPause) {
			return nil, err
		}
	}
}

// Run implements crdt.Runner. In a cluster a write comes to the leader, and a read after a barrier.
func (s *Service) Run(ctx context.Context, r *crdt.Request) (*crdt.Answer, error) {
	if s.o.Link == nil {
		return s.runAlone(ctx, r)
	}
	request := *r
	prefixes, warning := partsOf(&request, s.name)
	outside := func(prefix string) bool { return !slices.Contains(r.Policy.RuleFor([]byte(prefix)).Regions, s.name) }
	if i := slices.IndexFunc(prefixes, outside); i >= 0 && r.Policy.Outside != sites.Pass {
		return nil, errOutside(r, prefixes[i])
	} else if i < 0 && !r.AtHome && !r.Writes() {
		answer, err := s.inner.Run(ctx, &request)
		return warned(answer, warning), err
	}
	answer, err := patiently(ctx, func() (*crdt.Answer, error) { return s.route(ctx, &request, prefixes) })
	return warned(answer, warning), err
}

// runAlone serves a node without a region, whose writes no peer would ever see.
func (s *Service) runAlone(ctx context.Context, r *crdt.Request) (*crdt.Answer, error) {
	if r.Writes() || r.AtHome || r.R > 1 {
		return nil, crdt.Refuse(crdt.ErrUnsupported, "%s has regions, and this node has no region.name: it serves only local reads", r.Space)
	}
	st, err := s.declared(r.Space)
	if st == nil {
		return nil, cmp.Or(err, s.o.Units.Get(unitOf(r.Space)).Slots(nil), errNoState(r.Space))
	}
	request := *r
	prefixes, warning := partsOf(&request, st.Region)
	if i := slices.IndexFunc(prefixes, func(prefix string) bool { return !st.holds(prefix) }); i >= 0 {
		return nil, errOutside(r, prefixes[i])
	}
	answer, err := s.inner.Run(ctx, &request)
	return warned(answer, warning), err
}

func errOutside(r *crdt.Request, prefix string) error {
	regions := strings.Join(r.Policy.RuleFor([]byte(prefix)).Regions, ", ")
	return crdt.Refuse(crdt.ErrElsewhere, "this region does not hold %s: ask one of %s", subject(r.Space, prefix), regions)
}

func warned(a *crdt.Answer, warning string) *crdt.Answer {
	if a != nil && warning != "" {
		a.Warning = strings.TrimSuffix(warning+"; "+a.Warning, "; ")
	}
	return a
}

// partsOf returns the prefixes of the parts that a request uses. It has a listing skip those that a region does
// not hold, and says so.
func partsOf(r *crdt.Request, region string) (prefixes []string, warning string) {
	for _, key := range r.Keys() {
		if prefix := r.Policy.RuleFor(key).Prefix; !slices.Contains(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	if r.List == nil {
		return prefixes, ""
	}
	list := *r.List
	list.Skips = nil
	r.List = &list
	var elsewhere []string
	for _, rule := range r.Policy.Parts() {
		switch {
		case !bytes.HasPrefix([]byte(rule.Prefix), list.Prefix) && rule.Prefix != r.Policy.RuleFor(list.Prefix).Prefix:
		case slices.Contains(rule.Regions, region):
			prefixes = append(prefixes, rule.Prefix)
		default:
			list.Skips = append(list.Skips, rule.Prefix)
			elsewhere = append(elsewhere, rule.Regions...)
		}
	}
	if slices.Sort(elsewhere); len(elsewhere) > 0 {
		warning = "the list has only the keys that this region holds: others lie in " + strings.Join(slices.Compact(elsewhere), ", ")
	}
	return prefixes, warning
}

// route runs a request in a region that may serve all its parts: here, or else in the nearest.
func (s *Service) route(ctx context.Context, r *crdt.Request, prefixes []string) (*crdt.Answer, error) {
	if err := s.o.Units.Await(ctx, func() error { return s.o.Units.Get(unitOf(r.Space)).Slots(nil) }); err != nil {
		return nil, err
	}
	st, err := s.read(s.o.Store.Transactions().Rows(), r.Space)
	if err = cmp.Or(err, agrees(st, r)); err != nil {
		return nil, err
	}
	able := []string{s.name}
	homed := r.AtHome || r.Writes()
	for i, prefix := range prefixes {
		if !st.holds(prefix) && st.Sites.Outside != sites.Pass {
			return nil, brief("the rules of %s are changing: declare it again if this lasts", r.Space)
		}
		regions := st.rule(prefix).Regions
		if home := st.home(prefix); home != "" && homed {
			regions = []string{home}
		} else if r.AtHome && len(regions) > 1 {
			return nil, crdt.Refuse(crdt.ErrUnsupported, "read=home needs a home, and %s has none", subject(r.Space, prefix))
		}
		if err := errRival(st, r.Space, prefix); err != nil && homed {
			return nil, err
		}
		if i == 0 {
			able = regions
		}
		able = without(able, without(able, regions...)...)
	}
	switch {
	case len(able) == 0:
		return nil, crdt.Refuse(crdt.ErrUnsupported, "one request cannot span keys that different regions write or hold: send them apart")
	case slices.Contains(able, s.name):
		return s.runHere(ctx, r, nil)
	}
	return s.pass(ctx, r, st, prefixes, s.nearest(able))
}

// agrees returns nil if a request puts its keys into the parts that the state has.
func agrees(st *state, r *crdt.Request) error {
	switch {
	case st == nil:
		return brief("%v", errNoState(r.Space))
	case !slices.EqualFunc(st.Sites.Rules, r.Policy.Rules, func(a, b sites.Rule) bool { return a.Prefix == b.Prefix }):
		return brief("the rules of %s are changing: declare it again if this lasts", r.Space)
	}
	return nil
}

func errRival(st *state, name, prefix string) error {
	if peer := st.rival(prefix); peer != "" {
		return crdt.Refuse(crdt.ErrUnavailable, "%s and %s declare different homes of %s: run varve region promote --force in one",
			st.Region, peer, subject(name, prefix))
	}
	return nil
}

// nearest sorts regions by their round trips, those out of reach last.
func (s *Service) nearest(regions []string) []string {
	distance := func(peer string) time.Duration {
		if !s.o.Link.Reaches(peer) {
			return time.Hour
		}
		return s.o.Link.RTT(peer)
	}
	return slices.SortedStableFunc(slices.Values(regions), func(a, b string) int { return cmp.Compare(distance(a), distance(b)) })
}

// runHere runs a request whose transaction checks that this region may serve it. Also may check more, or is nil.
func (s *Service) runHere(ctx context.Context, r *crdt.Request, also func(*state, *crdt.Part) error) (*crdt.Answer, error) {
	guarded := *r
	writes := r.Writes()
	guarded.Guards = append(slices.Clip(r.Guards), func(p *crdt.Part) error {
		st, err := s.read(p.Reader(), r.Space)
		if err = cmp.Or(err, agrees(st, r)); err == nil && also != nil {
			err = also(st, p)
		}
		if err == nil && (writes || r.AtHome) {
			err = s.decides(st, p, writes)
		}
		return err
	})
	return s.inner.Run(ctx, &guarded)
}

// decides returns nil if this region may write a part, or read it as its home.
func (s *Service) decides(st *state, p *crdt.Part, writes bool) error {
	name, prefix := p.ID.Space, p.ID.Prefix
	if st.Region != s.name || !st.holds(prefix) {
		return brief("%s does not hold %s", s.name, subject(name, prefix))
	}
	home, own := st.home(prefix), st.Parts[prefix]
	stopped, informed := false, false
	ahead := ""
	s.look(name, func(sp *space) {
		stopped = slices.Contains(sp.stopped, prefix)
		informed = home == "" || len(sp.asked) >= len(st.peers()) || time.Since(sp.since) > reportEvery
		if home == s.name {
			ahead = s.ahead(sp, st, p)
		}
	})
	switch {
	case writes && stopped:
		return crdt.Refuse(crdt.ErrUnavailable, "%s is leaving %s", s.name, subject(name, prefix))
	case home == "":
	case home != s.name:
		return brief("the home of %s is %s", subject(name, prefix), home)
	case writes && !informed:
		return brief("%s asks its peers whether it is still the home of %s", s.name, subject(name, prefix))
	case p.State.Filling && !own.Forced:
		return brief("the home of %s is filling, and may lack locks that %s has: wait, or run varve region promote --force",
			subject(name, prefix), strings.Join(p.Awaited(st.rule(prefix).Regions), " or "))
	case !p.State.Clock().Includes(own.Promotion.Clock):
		return brief("%s waits for the last writes of the former home of %s", s.name, subject(name, prefix))
	case ahead != "":
		return brief("the home of %s may lack locks that %s has: wait, or run varve region promote --force", subject(name, prefix), ahead)
	}
	return errRival(st, name, prefix)
}

// passed is a request on its way to another region, which does not pass it again.
type passed struct {
	Request *crdt.Request
	Digest  uint64
	// Keeps has the prefixes of the parts that the caller holds.
	Keeps []string `json:",omitempty"`
	// Stamps has the stamp of each of those.
	Stamps map[string]string `json:",omitempty"`
}

type passedReply struct {
	Answer  *crdt.Answer  `json:",omitempty"`
	Failure *crdt.Failure `json:",omitempty"`
}

// pass has the first of some regions that can run a request do so. It joins the rows of a write, so that the
// client reads it here.
func (s *Service) pass(ctx context.Context, r *crdt.Request, st *state, prefixes, regions []string) (answer *crdt.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, passWait)
	defer cancel()
	request := *r
	p := passed{Request: &request, Digest: digest(st.Sites), Stamps: map[string]string{}}
	p.Keeps = slices.DeleteFunc(slices.Clone(prefixes), func(prefix string) bool { return !st.holds(prefix) })
	for _, prefix := range p.Keeps {
		p.Stamps[prefix] = st.Parts[prefix].stamp
	}
	joins := r.Writes() && len(p.Keeps) > 0
	request.Rows = r.Rows || joins
	for _, peer := range regions {
		if err = cmp.Or(s.mayPass(st, r.Space, peer, prefixes), st.checkReach(r, peer, prefixes)); err == nil {
			answer, err = s.send(ctx, peer, &p)
		}
		if !errors.Is(err, crdt.ErrUnavailable) {
			break
		}
	}
	if err != nil || !joins {
		return answer, err
	}
	if err := s.join(ctx, r.Space, &p, answer.Rows); err != nil {
		return nil, crdt.Refuse(crdt.ErrUnconfirmed, "the home has stored the write, and this region has not yet: %v", err)
	}
	return answer, nil
}

// mayPass returns nil if a request's keys may go to a peer, and its rows may come from there.
func (s *Service) mayPass(st *state, name, peer string, prefixes []string) error {
	for _, prefix := range prefixes {
		if !slices.Contains(st.rule(prefix).Regions, peer) {
			return crdt.Refuse(crdt.ErrUnavailable, "the policy here does not name the home of %s, %s", subject(name, prefix), peer)
		}
		if err := s.allows(st, crdt.PartID{Space: name, Prefix: prefix}, peer, true); err != nil && st.holds(prefix) {
			return err
		}
	}
	return nil
}

// checkReach refuses a write from outside of a part if the peer shares it with a region that the policy here does not name.
func (st *state) checkReach(r *crdt.Request, peer string, prefixes []string) error {
	for _, prefix := range prefixes {
		if st.holds(prefix) || !r.Writes() {
			continue
		}
		said, heard := st.Reports[peer]
		if !heard {
			return brief("%s has yet to tell %s which regions have %s", peer, st.Region, subject(r.Space, prefix))
		}
		if further := without(without(said.Parts[prefix].Admitted, st.Region), st.rule(prefix).Regions...); len(further) > 0 {
			return crdt.Refuse(crdt.ErrUnavailable, "%s shares %s with %s, which the policy here does not name: declare the same regions",
				peer, subject(r.Space, prefix), strings.Join(further, ", "))
		}
	}
	return nil
}

func (s *Service) send(ctx context.Context, peer string, p *passed) (*crdt.Answer, error) {
	reply, err := region.Ask[passedReply](ctx, s.o.Link, peer, region.Request{Route: routeKeys, Args: about(p.Request.Space)}, p)
	undone := errors.Is(err, region.ErrUnreachable) || errors.Is(err, region.ErrUnavailable) || errors.Is(err, region.ErrForbidden)
	switch {
	case errors.Is(err, errStale):
		return nil, brief("region %s has to serve this request: %v", peer, err)
	case err != nil && (undone || !p.Request.Writes()):
		return nil, crdt.Refuse(crdt.ErrUnavailable, "region %s has to serve this request: %v", peer, err)
	case err != nil:
		return nil, crdt.Refuse(crdt.ErrUnconfirmed, "region %s has not answered: %v", peer, err)
	case errors.Is(reply.Failure.Err(), kv.ErrFull):
		return nil, crdt.Refuse(crdt.ErrUnavailable, "the disk of region %s is full", peer)
	case reply.Failure != nil:
		return nil, reply.Failure.Err()
	case reply.Answer == nil || len(reply.Answer.Results) != len(p.Request.Operations):
		return nil, crdt.Refuse(crdt.ErrUnconfirmed, "the answer of region %s does not fit the request", peer)
	}
	return reply.Answer, nil
}

func (s *Service) join(ctx context.Context, name string, p *passed, rows []crdt.KeyRow) error {
	if err := s.joining.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.joining.Release(1)
	st, err := s.declared(name)
	if st == nil || digest(st.Sites) != p.Digest {
		return cmp.Or(err, fmt.Errorf("the rules of %s have just changed", name))
	}
	for _, prefix := range p.Keeps {
		own := slices.DeleteFunc(slices.Clone(rows), func(r crdt.KeyRow) bool { return st.Sites.RuleFor(r.Key).Prefix != prefix })
		if _, err := s.site.Join(ctx, crdt.PartID{Space: name, Prefix: prefix}, antientropy.Exchange{Rows: own}); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) servePassed(ctx context.Context, c *region.Call) error {
	held := s.o.Memory.Open(ctx.Done())
	defer held.Close()
	if err := held.Take(passedCopies * int64(len(c.Body))); err != nil {
		return fmt.Errorf("%w: %w", region.ErrUnavailable, err)
	}
	var p passed
	if err := json.Unmarshal(c.Body, &p); err != nil || p.Request == nil || p.Request.Space != c.Args[argSpace] {
		return fmt.Errorf("%w: a passed request cannot be read", region.ErrForbidden)
	}
	if !p.Request.Writes() {
		if err := s.o.Group.Barrier(ctx); err != nil {
			return fmt.Errorf("%w: %w", region.ErrUnavailable, err)
		}
	}
	answer, err := patiently(ctx, func() (*crdt.Answer, error) { return s.runPassed(ctx, c.Peer, &p) })
	if (rerouted(err) || errors.Is(err, errStale)) && !errors.Is(err, crdt.ErrUnconfirmed) {
		return err
	}
	return c.ReplyJSON(passedReply{answer, crdt.FailureOf(err)})
}

func (s *Service) runPassed(ctx context.Context, peer string, p *passed) (_ *crdt.Answer, err error) {
	r := p.Request
	if err := s.o.Units.Get(unitOf(r.Space)).Slots(nil); err != nil {
		return nil, err
	}
	if r.Policy, _, err = s.o.Policies.Get(r.Space); err != nil {
		return nil, err
	}
	switch {
	case r.Policy.Engine != policy.CRDT || len(r.Policy.Regions) == 0:
		return nil, crdt.Refuse(crdt.ErrUnavailable, "%s is not declared in %s", r.Space, s.name)
	case digest(r.Policy.Sites) != p.Digest:
		return nil, crdt.Refuse(crdt.ErrUnavailable, "the rules of %s have other prefixes in %s", r.Space, s.name)
	}
	return s.runHere(ctx, r, func(st *state, part *crdt.Part) error {
		keeps := slices.Contains(p.Keeps, part.ID.Prefix)
		if err := s.allows(st, part.ID, peer, keeps); err != nil || !keeps {
			return err
		}
		return st.checkStamp(part.ID.Prefix, p.Stamps[part.ID.Prefix])
	})
}
