package homes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region"
)

// Options connect a Service to its node.
type Options struct {
	// Link is nil without region.name. The keyspaces are read-only then.
	Link     *region.Link
	Store    *crdt.Store
	Policies *policy.Catalog
	Units    *unit.Catalog
	// Group is the log of the keyspaces of this node's shard.
	Group  lead.Group
	Shards *Shards // nil on a single node
	// CopyTag changes when the data folder is copied. Such a folder counts as restored.
	CopyTag string
	// Conflicts is what the Store tells of its conflicts.
	Conflicts *Conflicts
	// Memory is charged for the requests that peers pass; nil bounds nothing.
	Memory *memory.Use
	Log    *slog.Logger
}

// Shards is how a member reaches the shard of a keyspace.
type Shards struct {
	*directory.Directory
	Client *call.Client
	Server *call.Server
}

// Service implements crdt.Service for keyspaces with regions.
type Service struct {
	o     Options
	name  string      // of this region
	inner crdt.Runner // runs what is decided here
	site  *antientropy.Site
	// states has the last *decoded of each keyspace.
	states sync.Map

	declaring, changing, holding lock
	// joining is shared by joins of passed writes, and taken whole while parts go.
	joining *semaphore.Weighted
	held    []antientropy.Held // under holding

	mu      sync.Mutex
	leading bool
	spaces  map[string]*space // those that this node serves to peers
	wakes   map[string]chan bool
	lags    map[string]time.Duration // by peer
	lacked  map[lacked]time.Time     // when the peer last asked
}

// space is what a leader keeps of a keyspace in memory. Service.mu guards it.
type space struct {
	since time.Time
	// asked has the outcome of the last question to each peer.
	asked map[string]error
	first map[string]map[string]firstClock // by peer and prefix
	// stopped has the parts that take no writes, and withdrawn those that are about to go or to change.
	stopped, withdrawn []string
	repair             *repairRun // nil: none was requested
}

type decoded struct {
	row   []byte
	state *state
}

// lock is a mutex whose holder may wait for another node.
type lock chan struct{}

func (l lock) take(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return crdt.Refuse(crdt.ErrUnavailable, "another change of a keyspace with regions is under way")
	}
}

func (l lock) free() { <-l }

// New returns a service that runs requests on the store alone.
func New(o Options) *Service {
	s := &Service{
		o: o, inner: o.Store, declaring: make(lock, 1), changing: make(lock, 1), holding: make(lock, 1),
		joining: semaphore.NewWeighted(joinsMax), wakes: map[string]chan bool{}, lacked: map[lacked]time.Time{},
	}
	if o.Shards != nil {
		methodOrder.Serve(o.Shards.Server, s.serveOrder)
	}
	return s
}

// Connect has the service answer its peers. The site was made with its Network. Inner runs the requests that
// are decided here.
func (s *Service) Connect(site *antientropy.Site, inner crdt.Runner) {
	s.name = s.o.Link.Name()
	s.site = site
	s.inner = inner
	serves := map[string]func(context.Context, *region.Call) error{
		routeReports: s.serveReports, routeKeys: s.servePassed, routeHandOver: s.serveHandOver,
	}
	for _, route := range antientropy.Routes() {
		serves[routeSync+route] = s.serveSync
	}
	for route, serve := range serves {
		s.o.Link.Handle(route, region.Route{Runs: region.AtKeys, Shard: s.shardOf, Serve: func(ctx context.Context, c *region.Call) error {
			err := serve(ctx, c)
			if rerouted(err) {
				return region.ErrNotLeader
			}
			return err
		}})
	}
	s.o.Link.MeasureLag(region.KindKeys, s.lag)
}

// rerouted reports whether nothing was done because another node has the keyspace.
func rerouted(err error) bool {
	return errors.Is(err, kv.ErrNotLeader) || errors.Is(err, unit.ErrElsewhere) || errors.Is(err, unit.ErrFrozen)
}

func unitOf(name string) placement.Name { return placement.Name{Kind: placement.Keyspace, Name: name} }

func (s *Service) shardOf(_ context.Context, r region.Request) (placement.Number, error) {
	return s.o.Shards.Newest().PartsOf(unitOf(r.Args[argSpace]))[0].Shard, nil
}

// Lead follows the peers whenever this node leads its shard's keyspaces, until ctx ends.
func (s *Service) Lead(ctx context.Context) error {
	lead.While(ctx, s.o.Group, func(ctx context.Context) {
		var all sync.WaitGroup
		// A restored store has another origin. So it is filling, and does not write as a home that may have been replaced.
		s.site.SetID(fmt.Sprint(s.o.Link.ID(), "/", s.o.Store.Transactions().Origin()) + s.o.CopyTag)
		s.setLeading(true)
		defer s.setLeading(false)
		defer all.Wait()
		ticker := time.NewTicker(reportEvery)
		defer ticker.Stop()
		var asking []string
		for first, failing := true, false; ctx.Err() == nil; first = false {
			_, attempt := health.BeginJob(ctx, "keyspaces with regions", health.Brief)
			var moved <-chan struct{}
			if s.o.Units != nil {
				_, moved, _ = s.o.Units.Rows() // The keyspaces fail with the same error.
			}
			err := errors.Join(s.review(ctx), s.refresh(ctx))
			if err != nil && !failing && ctx.Err() == nil && !rerouted(err) {
				s.o.Log.Warn("keyspaces with regions cannot be followed now", "error", err)
			}
			if failing = err != nil; first {
				all.Go(func() { s.site.Run(ctx) })
			}
			if rerouted(err) {
				err = nil
			}
			attempt.Note(err)
			for _, peer := range without(s.o.Link.Peers(), asking...) {
				asking = append(asking, peer)
				all.Go(func() { s.keepAsking(ctx, peer) })
			}
			s.startRepairs(ctx, &all)
			s.measure(ctx)
			attempt.End()
			select {
			case <-ctx.Done():
			case <-ticker.C:
			case <-moved:
			}
		}
	})
	return nil
}

func (s *Service) setLeading(leading bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leading = leading
	s.spaces = nil
	s.lags = nil
}

// owned returns the states of the keyspaces that this shard serves, and an error for those that cannot be read.
func (s *Service) owned() (map[string]*state, error) {
	names, err := s.o.Policies.Names()
	all := map[string]*state{}
	for _, name := range names {
		if s.o.Units.Get(unitOf(name)).Whole() {
			st, damage := s.declared(name)
			if err = errors.Join(err, damage); st != nil {
				all[name] = st
			}
		}
	}
	return all, err
}

// review mends the states that another name of the region has left, and ends a force once its part is filled.
func (s *Service) review(ctx context.Context) (err error) {
	all, _ := s.owned() // refresh reports the error
	for name, st := range all {
		due := st.Region != s.name
		for prefix, p := range st.Parts {
			due = due || p.Forced && s.filled(ctx, name, prefix)
		}
		if !due {
			continue
		}
		err = errors.Join(err, s.amend(ctx, name, func(tx *crdt.Tx, st *state) error {
			for prefix, p := range st.Parts {
				if rows, err := tx.Part(prefix); err == nil && !rows.State.Filling {
					p.Forced = false
				}
			}
			return nil
		}))
	}
	return err
}

// filled reports whether a part is here and is not filling.
func (s *Service) filled(ctx context.Context, name, prefix string) (filled bool) {
	_ = s.o.Store.View(ctx, name, func(tx *crdt.Tx) error { // After an error it is not known to be.
		p, err := tx.Part(prefix)
		filled = err == nil && !p.State.Filling && !p.State.Fresh
		return err
	})
	return filled
}

// refresh tells keys/antientropy which parts this node has, and with whom it exchanges them.
func (s *Service) refresh(ctx context.Context) error {
	if s.site == nil {
		return nil
	}
	if err := s.holding.take(ctx); err != nil {
		return err
	}
	defer s.holding.free()
	all, err := s.owned()
	maps.DeleteFunc(all, func(_ string, st *state) bool { return st.Region != s.name })
	spaces := map[string]*space{}
	withdrawn := map[string][]string{}
	added := false
	s.mu.Lock()
	leading := s.leading
	for name := range all {
		if spaces[name] = s.spaces[name]; spaces[name] == nil {
			spaces[name] = &space{since: time.Now(), asked: map[string]error{}, first: map[string]map[string]firstClock{}}
			added = true
		}
		withdrawn[name] = spaces[name].withdrawn
	}
	s.mu.Unlock()
	if !leading {
		return kv.ErrNotLeader
	}
	held := []antientropy.Held{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		held = append(held, s.heldOf(name, all[name], withdrawn[name])...)
	}
	if s.held == nil || !reflect.DeepEqual(held, s.held) {
		s.site.Hold(held)
		s.held = held
	}
	s.mu.Lock()
	s.spaces = spaces
	s.mu.Unlock()
	if added {
		s.wakeAll()
	}
	return err
}

// heldOf lists the parts of a keyspace. A peer that gets no keys yet may have keys, so it is listed as barred.
func (s *Service) heldOf(name string, st *state, withdrawn []string) (held []antientropy.Held) {
	for _, rule := range st.Sites.Parts() {
		prefix := rule.Prefix
		if !st.holds(prefix) || slices.Contains(withdrawn, prefix) {
			continue
		}
		peers := st.holders(prefix)
		id := crdt.PartID{Space: name, Prefix: prefix}
		barred := slices.DeleteFunc(slices.Clone(peers), func(peer string) bool { return s.allows(st, id, peer, true) == nil })
		held = append(held, antientropy.Held{Part: id, Peers: peers, Barred: barred, Version: digest(st.Sites)})
	}
	return held
}

// allows is the one check of residency, in both directions. It adds the policy to state.allows, since a shard
// that was restored has an older state.
func (s *Service) allows(st *state, id crdt.PartID, peer string, keeps bool) error {
	p, _, damage := s.o.Policies.Get(id.Space)
	if err := cmp.Or(damage, st.allows(peer, id.Prefix, keeps)); err != nil {
		return err
	}
	if !slices.Contains(p.RuleFor([]byte(id.Prefix)).Regions, peer) && (keeps || p.Outside != sites.Pass) {
		return crdt.Refuse(crdt.ErrElsewhere, "the policy of %s keeps these keys from %s", s.name, peer)
	}
	return nil
}

// declared returns the state of a keyspace whose policy has regions or is damaged, and else nil.
func (s *Service) declared(name string) (*state, error) {
	if p, _, damage := s.o.Policies.Get(name); damage == nil && len(p.Regions) == 0 {
		return nil, nil
	}
	return s.read(s.o.Store.Transactions().Rows(), name)
}

// read returns the state of a keyspace, which is shared, or nil if there is none.
func (s *Service) read(r kv.Reader, name string) (*state, error) {
	row, err := r.Get(crdt.SpacePrefix(keyspace.Regional, name))
	if errors.Is(err, kv.ErrNotFound) {
		s.states.Delete(name)
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the rules of %s: %w", name, err)
	}
	if last, ok := s.states.Load(name); ok && bytes.Equal(last.(*decoded).row, row) {
		return last.(*decoded).state, nil
	}
	st, err := decodeState(row)
	if err == nil {
		s.states.Store(name, &decoded{row, st})
	}
	return st, err
}

func errNoState(name string) error {
	return crdt.Refuse(crdt.ErrUnavailable, "a declaration or deletion of %s has not finished: repeat it if this lasts", name)
}

// readOwn returns a state that the caller may change, or nil.
func readOwn(tx *crdt.Tx, name string) (*state, error) {
	row, err := tx.Reader.Get(crdt.SpacePrefix(keyspace.Regional, name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the rules of %s: %w", name, err)
	}
	return decodeState(row)
}

func (s *Service) write(tx *crdt.Tx, name string, st *state) {
	st.settle(s.name)
	tx.Writer.Set(crdt.SpacePrefix(keyspace.Regional, name), st.encode())
}

// amend changes the state of a keyspace in its lane.
func (s *Service) amend(ctx context.Context, name string, edit func(*crdt.Tx, *state) error) error {
	return s.o.Store.Update(ctx, name, func(tx *crdt.Tx) error {
		st, err := readOwn(tx, name)
		if st == nil && err == nil {
			err = errNoState(name)
		}
		if err == nil {
			err = edit(tx, st)
		}
		if err == nil {
			s.write(tx, name, st)
		}
		return err
	})
}

// look calls f under the mutex if this node serves a keyspace to its peers, and reports whether it does.
func (s *Service) look(name string, f func(*space)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sp := s.spaces[name]
	if sp != nil {
		f(sp)
	}
	return sp != nil
}
