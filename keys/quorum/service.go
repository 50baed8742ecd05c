package quorum

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
)

// lookEvery is how often a node looks at lists and at what it has to hand over, while there are copies.
const lookEvery = time.Second

// Options connect a Service to its node.
type Options struct {
	// Name is the node's, and ID tells its store from the earlier ones of that name.
	Name, ID string
	// CopyTag changes when the data folder is copied. Its rows may be older then, so they count as gone.
	CopyTag string
	// Cluster is nil on a single node, which holds each keyspace alone.
	Cluster  *Cluster
	Policies *policy.Catalog
	// Transactions is the store of the policies.
	Transactions *txn.Store
	// Memory is as in crdt.Options.
	Memory *memory.Use
	// ScrubRate and Believed are as in antientropy.Options.
	ScrubRate int64
	Believed  func() time.Time
	Now       func() time.Time
	Random    func() uint64
	Log       *slog.Logger
}

// Cluster is what a member knows of the others.
type Cluster struct {
	// Shard is this node's, and Group the log of its keyspaces.
	Shard  placement.Number
	Group  lead.Group
	Client *call.Client
	Heard  func() []cluster.Member
	Map    func() *placement.Map
	// Settled is false while the store is a copy that has yet to catch up. Its policies may be older than its rows.
	Settled func() bool
	// Fenced returns why other nodes may have taken the place of this shard, or nil. It may be nil.
	Fenced func() error
	// Restored reports whether a restore or a reset has left a loss of a keyspace that nobody has accepted. It may be nil.
	Restored func(name string) bool
	// Store changes a policy at the first shard's leader. Spread then has the other shards fetch it.
	Store  func(ctx context.Context, name string, p policy.Policy) error
	Spread func(ctx context.Context, name string)
}

// Service is a node as a site of the keyspaces with copies. It implements crdt.Service.
type Service struct {
	options Options
	store   *crdt.Store
	site    *antientropy.Site
	quorum  *antientropy.Quorum
	network *network
	repairs repairs
	weak    weakWrites

	declaring chan struct{} // has an element while a policy changes
	holding   atomic.Pointer[holding]
	unnamed   atomic.Pointer[[]string]         // the stored names of the copies here that no policy names
	late      atomic.Pointer[map[string]int64] // as report.Late
	announced announcements
	// turn has an element while the holding is made anew, or rows are dropped. It guards handovers and begun.
	turn      chan struct{}
	handovers handovers
	begun     bool // A holding could be trusted.
}

// holding is what the policies have said at one time.
type holding struct {
	changed <-chan struct{}
	spaces  map[string]*space // by their stored names
	held    []antientropy.Held
	// unsure says that the policies cannot be trusted. The node then drops nothing, and responds to no peer.
	unsure bool
}

// space is a keyspace with copies, on whichever nodes.
type space struct {
	name, stored string
	policy       policy.Policy
	listed       bool // This node is among its nodes.
	hadRows      bool // see Service.hadRows
}

func (h *holding) sorted() []*space {
	return slices.SortedFunc(maps.Values(h.spaces), func(a, b *space) int { return strings.Compare(a.name, b.name) })
}

// lists reports whether this node is among the nodes of a keyspace. H may be nil.
func (h *holding) lists(stored string) bool {
	return h != nil && h.spaces[stored] != nil && h.spaces[stored].listed
}

// version returns that of a keyspace's list, or 0.
func (h *holding) version(stored string) uint64 {
	if sp := h.spaces[stored]; sp != nil {
		return sp.policy.NodesVersion
	}
	return 0
}

// New returns a Service on a node's own store, which outlives it.
func New(rows kv.Store, o Options) *Service {
	s := &Service{options: o, declaring: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	s.store = crdt.New(txn.New(rows, nil, txn.Options{}), crdt.Options{Family: keyspace.Copies, Now: o.Now, Memory: o.Memory})
	s.network = &network{Service: s}
	s.repairs.last = map[string]*repairRun{}
	s.weak = weakWrites{mu: make(sleep.Mutex, 1), spaces: map[string]weakUse{}}
	s.site = antientropy.New(s.store, s.network, antientropy.Options{
		Name: o.Name, ID: s.storeID(), Now: o.Now, Random: o.Random, Logger: o.Log,
		ScrubRate: o.ScrubRate, Believed: o.Believed, Pause: pagePause,
	})
	s.quorum = antientropy.NewQuorum(s.site, s.store)
	return s
}

// pagePause lets pages carry many keys each. Exchanges have brought most of them before.
const pagePause = time.Second

// Close waits for the calls and transactions that are under way.
func (s *Service) Close() {
	s.repairs.close()
	s.quorum.Close()
	s.store.Transactions().Close()
}

// current returns the holding by the policies that this node has applied.
func (s *Service) current() *holding {
	if h := s.holding.Load(); h != nil {
		select {
		case <-h.changed:
		default:
			return h
		}
	}
	return s.change(func() {})
}

// change runs edit, and has the site hold what follows from the policies and the handovers.
func (s *Service) change(edit func()) *holding {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	edit()
	o := &s.options
	h := &holding{changed: o.Policies.Changed(), spaces: map[string]*space{}}
	names, err := o.Policies.Names()
	h.unsure = err != nil || o.Cluster != nil && !o.Cluster.Settled()
	for _, name := range names {
		p, _, _ := o.Policies.Get(name) // The rows of a damaged one stay, and serve nobody.
		if p.Copies == 0 {
			continue
		}
		sp := &space{name: name, stored: crdt.Stored(name, p), policy: p, hadRows: s.hadRows(p)}
		if o.Cluster == nil {
			sp.policy.Nodes = []string{o.Name}
		}
		h.spaces[sp.stored] = sp
	}
	s.handovers.keepOnly(h.spaces, o.Now())
	before := s.holding.Load()
	for _, sp := range h.sorted() {
		s.handovers.correct(sp)
		sp.listed = !h.unsure && slices.Contains(sp.policy.Nodes, o.Name)
		aloneAtStart := o.Cluster != nil && !s.begun && len(sp.policy.Nodes) == 1 // A declaration needs a running node.
		if sp.listed && (sp.hadRows || aloneAtStart) && !before.lists(sp.stored) {
			s.noteLoss(sp)
		}
		if sp.listed && !s.begun && len(sp.policy.Nodes) > 1 {
			s.noteBlank(sp)
		}
		if peers, holds := s.handovers.peers(sp, o.Name); holds && !h.unsure {
			h.held = append(h.held, antientropy.Held{Part: crdt.PartID{Space: sp.stored}, Peers: peers, Version: sp.policy.NodesVersion})
		}
	}
	if before == nil || !reflect.DeepEqual(before.held, h.held) {
		s.site.Hold(h.held)
	}
	s.begun = s.begun || !h.unsure
	s.holding.Store(h)
	return h
}

// fetchList has this node apply what a peer with a higher version of a list has applied.
func (s *Service) fetchList(ctx context.Context, stored string, version uint64) {
	if s.current().version(stored) < version {
		ctx, cancel := context.WithTimeout(ctx, lookEvery)
		defer cancel()
		_ = s.options.Cluster.Group.Barrier(ctx) // Otherwise the versions still differ, and the peer is refused.
	}
}

// Run implements crdt.Runner. A node that is not listed, or that cannot use its copy now, passes the request on.
func (s *Service) Run(ctx context.Context, r *crdt.Request) (*crdt.Answer, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	answer, err := s.runHere(ctx, r)
	if !lacksCopy(err) || s.options.Cluster == nil {
		return answer, err
	}
	return s.pass(ctx, r, err)
}

// lacksCopy reports whether an error is due to this node alone, and has left nothing behind.
func lacksCopy(err error) bool {
	is := func(kind error) bool { return errors.Is(err, kind) }
	if is(antientropy.ErrNoQuorum) || is(errLost) {
		return false
	}
	diskFails := is(kv.ErrCorrupt) || is(kv.ErrFull)
	return is(crdt.ErrUnavailable) || is(crdt.ErrNoPart) || diskFails
}

func (s *Service) runHere(ctx context.Context, r *crdt.Request) (*crdt.Answer, error) {
	stored := crdt.Stored(r.Space, r.Policy)
	sp := s.current().spaces[stored]
	if sp == nil || !sp.listed {
		return nil, crdt.Refuse(crdt.ErrUnavailable, "%s has no copy of %s", s.options.Name, r.Space)
	}
	if c := s.options.Cluster; c != nil && c.Fenced != nil {
		if err := c.Fenced(); err != nil {
			return nil, crdt.Refuse(crdt.ErrUnavailable, "%v", err)
		}
	}
	r.Policy = sp.policy
	unnoticed := s.giveNotice(ctx, sp, r)
	answer, err := s.runQuorum(ctx, r, stored)
	if err == nil {
		answer.Warning = cmp.Or(answer.Warning, unnoticed)
	}
	if sp = s.current().spaces[stored]; err == nil && r.Writes() && (sp == nil || !sp.listed) {
		return nil, crdt.Refuse(crdt.ErrUnconfirmed, "%s was replaced during the write, which may last or not", s.options.Name)
	}
	if nodes := len(r.Policy.Nodes); err == nil && !r.Writes() && answer.Copies+r.Policy.W <= nodes {
		var unknown string
		answer.Stale, unknown = s.lag(stored, r.Policy)
		if unknown != "" && answer.Warning == "" {
			answer.Warning = s.options.Name + " has not caught up with " + unknown + " since its start, so it may lack acknowledged writes"
		}
	}
	return answer, err
}

// runQuorum runs a request, and has it tell of a loss. A read looks for one afterwards, since it may have waited for
// the copies that found it. A write looks again after it has read the other copies.
func (s *Service) runQuorum(ctx context.Context, r *crdt.Request, stored string) (answer *crdt.Answer, err error) {
	if !r.Writes() {
		if answer, err = s.quorum.Run(ctx, r); err != nil {
			return nil, err
		}
	}
	var warning string
	l := s.lossOf(stored)
	if !l.Lost.IsZero() {
		warning = lossText(r.Space, r.Policy.Copies, r.Policy.W, l.Lost)
	}
	if l.refuses(r.Policy) {
		if err := s.refuseAbsent(ctx, r, warning); err != nil {
			return nil, err
		}
	} else if answer == nil && len(r.Policy.Nodes) > 1 {
		return s.writeUnlessLost(ctx, r, stored)
	}
	if answer == nil {
		return s.quorum.Run(ctx, r)
	}
	answer.Warning = cmp.Or(warning, answer.Warning)
	return answer, nil
}

// writeUnlessLost runs a write, and begins it anew if a loss becomes known before it has changed anything.
func (s *Service) writeUnlessLost(ctx context.Context, r *crdt.Request, stored string) (*crdt.Answer, error) {
	guarded := *r
	guarded.Guards = append(slices.Clip(r.Guards), func(*crdt.Part) error {
		if l := s.lossOf(stored); l.refuses(r.Policy) {
			return errLost
		}
		return nil
	})
	answer, err := s.quorum.Run(ctx, &guarded)
	if errors.Is(err, errLost) {
		return s.runQuorum(ctx, r, stored)
	}
	return answer, err
}

// Serves returns why this node cannot use its copies, whatever the other nodes do, or nil.
func (s *Service) Serves() error {
	if h := s.holding.Load(); h == nil || h.unsure {
		return errors.New("the node has yet to learn which copies it has")
	}
	if c := s.options.Cluster; c != nil && c.Fenced != nil {
		return c.Fenced()
	}
	return nil
}

// usualLag is how far the copies of nodes that reach each other may be apart.
const usualLag = 5 * time.Second

// lag is antientropy.Site.Lag for the listed nodes, or 0 if that is usual.
func (s *Service) lag(stored string, p policy.Policy) (lag time.Duration, unknown string) {
	lag, unknown = s.site.Lag(crdt.PartID{Space: stored}, p.Nodes)
	if lag <= usualLag {
		return 0, unknown
	}
	return lag, unknown
}

// Maintain brings the copies together, and has them follow the policies and the members, until ctx ends.
func (s *Service) Maintain(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	start := sync.OnceFunc(func() { following.Go(func() { s.site.Run(ctx) }) })
	var since time.Time // from when the policies could be trusted
	for ctx.Err() == nil {
		h := s.change(func() {})
		if len(h.spaces) > 0 {
			start()
		}
		var again <-chan time.Time
		busy := len(h.spaces) > 0 || h.unsure
		if c := s.options.Cluster; !h.unsure {
			if since.IsZero() {
				since = time.Now()
			}
			if c != nil && c.Shard == placement.First && c.Group.View().Here {
				s.keepLists(ctx, h)
			}
			if c != nil {
				s.spreadLosses(ctx, h)
			}
			busy = s.leave(ctx, time.Since(since) >= leaveAfter) || busy
		}
		if busy {
			again = time.After(lookEvery)
		}
		select {
		case <-ctx.Done():
		case <-h.changed:
		case <-again:
		}
	}
	return nil
}
