package samples

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/region/residency"
	"github.com/varve-db/varve/replica/gaps"
)

const (
	// refreshEvery is how often a node renews its sharing, which holds for sharingFor.
	refreshEvery = 500 * time.Millisecond
	sharingFor   = 5 * time.Second
	// offerFor is how long a hello counts as news. A new leader may have older ones than the stored row.
	offerFor = 5 * time.Second
)

// RowKey is that of the stored Sharing.
var RowKey = []byte{keyspace.Forwarding, 's'}

// CheckRow returns an error if the row at RowKey is damaged.
func CheckRow(value []byte) error {
	_, err := decodeRow(value)
	return err
}

func decodeRow(value []byte) (*Sharing, error) {
	s := new(Sharing)
	if err := json.Unmarshal(value, s); err != nil {
		return new(Sharing), fmt.Errorf("%w: the sharing of tenants among regions: %w", kv.ErrCorrupt, err)
	}
	return s, nil
}

// Options connect a Service to its node.
type Options struct {
	Link *region.Link
	// Tenants returns region.tenants, and Label is region.label.
	Tenants func() map[string][]string
	Label   string
	// Group is the log of this shard's samples. Its leader may write to Rows.
	Group   lead.Group
	Rows    kv.Store
	Own     kv.Store // this node's, past the logs
	Cluster *Cluster // nil on a single node
	Storage Storage
	Gaps    *gaps.Keeper
	// Restored is when the store was last restored.
	Restored time.Time
	// Progress and Queues are those of this node's forwarder.
	Progress func(peer string) (forward.Progress, bool)
	Queues   func() []forward.Status
	// Paging returns the claims of the alerting rules at this node, by tenant. Failing says
	// that its Alertmanagers refuse alerts.
	Paging func() (rules map[string][]uint64, failing bool)

	// Deletions is that of forward.Regions. Admit comes before a peer's batch is stored, and done after
	// it. Both may be nil.
	Deletions func(ctx context.Context, peer, tenant string, epoch uint64) (digest string, later []forward.Deletion, err error)
	Admit     func(peer, tenant, digest string) (done func(), err error)

	Now        func() time.Time
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Cluster is how a member reaches the first shard's leader.
type Cluster struct {
	Shard placement.Number
	// Serving returns the shards that may have queues.
	Serving func() []placement.Number
	// Exchange has that leader call Service.Exchange.
	Exchange func(context.Context, Report) (*Sharing, error)
}

// Service is one node's part in the exchange.
type Service struct {
	o       Options
	started time.Time
	view    atomic.Pointer[view]
	paging  atomic.Pointer[paging]
	metrics metrics
	// turn has an element while the view is made anew.
	turn chan struct{}
	ages elapsed.Ages // of refusals

	mu       sync.Mutex
	reports  map[placement.Number]reported // of the other shards
	heard    map[string]*heard             // by peer
	refusals map[way]Refusals
}

// view is the sharing as this node has last decided or fetched it.
type view struct {
	*Sharing
	at   time.Time
	term uint64 // in which this node has decided it; 0: it was fetched
	// informed has the peers whose hellos have counted in that term.
	informed map[string]bool
}

// New returns a service, and adds its route and its section to the link. Run must follow.
func New(o Options) *Service {
	s := &Service{
		o: o, started: o.Now(), metrics: newMetrics(o.Registerer), turn: make(chan struct{}, 1),
		reports: map[placement.Number]reported{}, heard: map[string]*heard{}, refusals: map[way]Refusals{},
	}
	s.paging.Store(new(paging))
	o.Link.Handle(routeWrite, region.Route{Serve: func(ctx context.Context, c *region.Call) error {
		if err := s.checkInformed(c.Peer); err != nil {
			return fmt.Errorf("%w: %w", region.ErrUnavailable, err)
		}
		return s.serveWrite(ctx, c)
	}})
	o.Link.Say(section, region.Section{Say: s.say})
	o.Link.MeasureLag(region.KindSamples, func(peer string) (time.Duration, bool) { return s.lag(peer), s.decides() })
	return s
}

// Run keeps the sharing fresh until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var rules sync.WaitGroup
	defer rules.Wait()
	rules.Go(func() { // The ruler may be busy, and must not hold up samples.
		for sleep.For(ctx, time.Second) {
			working, failing := s.o.Paging()
			s.paging.Store(&paging{working, failing, s.o.Now()})
		}
	})
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	for {
		changed := s.o.Link.Changed()
		s.listen()
		if err := s.refresh(ctx, nil); err != nil && ctx.Err() == nil {
			s.o.Log.Debug("the sharing of tenants is not known", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-tick.C:
		}
	}
}

// decides reports whether this node leads the first shard.
func (s *Service) decides() bool {
	return (s.o.Cluster == nil || s.o.Cluster.Shard == placement.First) && s.o.Group.View().Here
}

// refresh renews the view. Edit changes the next sharing at the first shard's leader, or is nil.
func (s *Service) refresh(ctx context.Context, edit func(*Sharing, Policy) error) (err error) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	ctx, cancel := context.WithTimeout(ctx, sharingFor)
	defer cancel()
	defer s.o.Group.View().OnChange(cancel)() // A new leader does not wait for the old one.
	v := &view{at: s.o.Now()}
	switch {
	case s.decides():
		err = s.decide(ctx, v, edit)
	case edit != nil:
		err = kv.ErrNotLeader
	default:
		v.Sharing, err = s.o.Cluster.Exchange(ctx, s.report())
	}
	if err != nil {
		return err
	}
	if err = s.keepSpare(v.Ledgers); err != nil {
		v = nil
	}
	s.view.Store(v)
	return err
}

// decide completes a view, and stores its sharing if that has changed.
func (s *Service) decide(ctx context.Context, v *view, edit func(*Sharing, Policy) error) (err error) {
	v.term = s.o.Group.View().OwnTerm()
	v.informed = map[string]bool{}
	var before *Sharing
	if last := s.view.Load(); last != nil && last.term == v.term && v.term != 0 {
		before = last.Sharing
		maps.Copy(v.informed, last.informed)
	} else if before, err = s.load(ctx); err != nil {
		return err
	}
	p := Policy{Peers: s.o.Link.Peers(), Tenants: s.o.Tenants(), Restored: s.o.Restored.UnixMilli()}
	offers := map[string]offer{}
	for _, peer := range p.Peers {
		if h := s.heardOf(peer); h != nil && v.at.Sub(h.at) < offerFor {
			offers[peer] = h.Offer
			v.informed[peer] = true
		}
	}
	v.Sharing = before.next(s.o.Link.Name(), p, offers, v.at.UnixMilli())
	if edit != nil {
		if err := edit(v.Sharing, p); err != nil {
			return err
		}
	}
	v.Since = s.latestSince(before.Since, p.Peers)
	if reflect.DeepEqual(v.Sharing, before) {
		return nil
	}
	if err = put(s.o.Rows, RowKey, v.Sharing); err != nil {
		s.view.Store(nil) // The store may have either one.
	}
	return err
}

func (s *Service) load(ctx context.Context) (*Sharing, error) {
	if err := s.o.Group.Barrier(ctx); err != nil {
		return nil, err
	}
	value, err := s.o.Rows.Get(RowKey)
	if errors.Is(err, kv.ErrNotFound) {
		return s.fromSpare(false)
	}
	if err != nil {
		return nil, err
	}
	stored, err := decodeRow(value)
	if err != nil {
		s.o.Log.Error("the lines of other regions are taken from the spare copy of this node", "error", err)
		return s.fromSpare(true)
	}
	return stored, nil
}

var errUnknown = errors.New("this node has yet to learn from the leader of shard 1 who shares which tenants")

func (s *Service) sharing() (*view, error) {
	v := s.view.Load()
	if v == nil || s.o.Now().Sub(v.at) > sharingFor {
		return nil, errUnknown
	}
	return v, nil
}

// Shares returns nil if this region and a peer exchange the samples of a tenant. It is the one check of
// residency, at both ends. An error that is not forward.ErrNotShared means that it is not known yet.
func (s *Service) Shares(peer, tenant string) error {
	v, err := s.sharing()
	if err != nil {
		return err
	}
	class := classOf(tenant)
	is := lookUp(v.Classes, class)[peer]
	regions := lookUp(s.o.Tenants(), tenant) // A reload counts at once.
	own := allows(regions, peer)
	switch why := v.undecided(peer); {
	case is.Flows && is.Behind:
		return errors.New(peer + " has yet to hear of a change of region.tenants")
	case is.Flows && own && residency.Declaration{Regions: regions}.Names(lookUp(v.Lines, class)...):
		return nil
	case is.Flows, own != allows(lookUp(v.Lines, class), peer):
		return errors.New("region.tenants of this node differs from that in force at the leader of shard 1")
	case own && why != "":
		return errors.New(why)
	}
	return fmt.Errorf("%w: %s", forward.ErrNotShared, cmp.Or(is.Why, "region.tenants of "+s.o.Link.Name()+" does not name "+peer))
}

// Allows reports whether this region's own line for a tenant names a peer.
func (s *Service) Allows(peer, tenant string) bool {
	return allows(lookUp(s.o.Tenants(), tenant), peer)
}

// Declines reports whether a tenant is not shared, and the peer cannot begin to send it before this region has agreed.
func (s *Service) Declines(peer, tenant string) bool {
	v, err := s.sharing()
	return err == nil && !lookUp(v.Classes, classOf(tenant))[peer].Admitted && errors.Is(s.Shares(peer, tenant), forward.ErrNotShared)
}

// Reads is Shares for stored samples, which may have come from third regions. All of those must allow the peer,
// or the error wraps region.ErrWithheld.
func (s *Service) Reads(peer, tenant string) error {
	v, err := s.sharing()
	if err = cmp.Or(err, s.Shares(peer, tenant)); err != nil {
		return err
	}
	return v.checkHistory(s.o.Link.Name(), peer, tenant)
}

// Receives is Shares for the first shard's leader when it is about to fetch a peer's samples.
func (s *Service) Receives(peer, tenant string) error {
	return cmp.Or(s.Shares(peer, tenant), s.checkInformed(peer))
}

// checkInformed returns nil once this leader has heard a peer. After a restore the peer may believe that this region
// knows lines which its store has lost.
func (s *Service) checkInformed(peer string) error {
	v, err := s.decided()
	if err == nil && !v.informed[peer] {
		err = errors.New(s.o.Link.Name() + " has yet to hear region.tenants of " + peer)
	}
	return err
}

// Tenants returns the tenants of this region that a peer shares.
func (s *Service) Tenants(peer string) []string {
	return slices.DeleteFunc(s.o.Storage.Names(), func(tenant string) bool { return s.Shares(peer, tenant) != nil })
}

// Named returns the tenants of this region, and those with a line in region.tenants. A name may come twice.
func (s *Service) Named() []string {
	all := slices.AppendSeq(s.o.Storage.Names(), maps.Keys(s.o.Tenants()))
	return slices.DeleteFunc(all, func(tenant string) bool { return tenant == everyone })
}
