package samples

import (
	"context"
	"maps"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
)

const (
	section = "samples"
	// helloPause is how old the last hello may be without adding to the lag.
	helloPause = 2 * time.Second
	// pagingFor is how long a hello keeps this region from sending the peer's alerts. A peer that is as far
	// behind promises nothing.
	pagingFor = time.Minute
	// marginMillis covers writes that have their log time, and not yet their place in the log.
	marginMillis = 1000
)

// hello is this package's section. Its times are Unix milliseconds by the speaker's clock.
type hello struct {
	Offer offer `json:"offer"`
	Time  int64 `json:"time"`
	// Started names the speaker's process, and Uptime is its age. No step of the clock changes these.
	Started int64         `json:"started,omitempty"`
	Uptime  time.Duration `json:"uptime,omitempty"`
	// Progress is that of all shards' queues for the hearer. It is nil while one is not known.
	Progress *forward.Progress `json:"progress,omitempty"`
	// Again has standing.Again by class, where there was a break.
	Again map[string]int64 `json:"again,omitempty"`
	// Claims are those of the shared tenants; see claims.go.
	Claims []uint64 `json:"claims,omitempty"`
	// Unable ends the promises of earlier hellos. Else they last for pagingFor, since a region that starts or
	// elects a leader has no working rules until their first round.
	Unable bool `json:"unable,omitempty"`
}

// heard is a peer's last hello. It is never changed.
type heard struct {
	hello
	// The peer has spoken between at and got, by the clock of this node.
	at, got time.Time
	// behind is how far the peer's queues were behind at the last hello that told.
	behind   time.Duration
	behindAt time.Time
	// promised has the last hello that listed each claim.
	promised map[uint64]time.Time
}

// paging is what Options.Paging has returned at some time.
type paging struct {
	rules   map[string][]uint64
	failing bool
	at      time.Time
}

// Report is what a node tells the first shard's leader. That of a follower is empty.
type Report struct {
	Shard  placement.Number            `json:"shard,omitempty"`
	Queues map[string]forward.Progress `json:"queues,omitempty"`
	Claims map[string][]uint64         `json:"claims,omitempty"`
}

type reported struct {
	Report
	at time.Time
}

func (s *Service) report() (r Report) {
	if !s.o.Group.View().Here {
		return r
	}
	r = Report{Shard: placement.First, Queues: map[string]forward.Progress{}}
	if s.o.Cluster != nil {
		r.Shard = s.o.Cluster.Shard
	}
	if p := s.paging.Load(); s.o.Now().Sub(p.at) < sharingFor {
		r.Claims = boundClaims(p.rules)
	}
	for _, peer := range s.o.Link.Peers() {
		if p, ok := s.o.Progress(peer); ok {
			r.Queues[peer] = p
		}
	}
	return r
}

// Exchange takes a report at the first shard's leader, and returns the sharing.
func (s *Service) Exchange(_ context.Context, r Report) (*Sharing, error) {
	if r.Shard != 0 {
		s.mu.Lock()
		s.reports[r.Shard] = reported{r, s.o.Now()}
		s.mu.Unlock()
	}
	v, err := s.decided()
	if err != nil {
		return nil, err
	}
	return v.Sharing, nil
}

// decided returns the view of the first shard's leader.
func (s *Service) decided() (*view, error) {
	v, err := s.sharing()
	if err == nil && (v.term == 0 || v.term != s.o.Group.View().OwnTerm()) {
		err = errUnknown
	}
	return v, err
}

// allReports returns the last report of each shard, which is empty if there is none.
func (s *Service) allReports() []reported {
	all := []reported{{s.report(), s.o.Now()}}
	if s.o.Cluster == nil {
		return all
	}
	serving := s.o.Cluster.Serving()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, shard := range serving {
		if shard != placement.First {
			all = append(all, s.reports[shard])
		}
	}
	return all
}

func (s *Service) say(_ context.Context, peer string) (any, error) {
	v, err := s.decided()
	if err != nil {
		return nil, err
	}
	reports := s.allReports()
	now := s.o.Now()
	h := v.helloTo(peer, reports, now.UnixMilli())
	h.Started = s.started.UnixNano()
	h.Uptime = now.Sub(s.started)
	h.Unable = s.paging.Load().failing || s.lag(peer) >= pagingFor // With a lag its rules may lack what the peer sees.
	if !h.Unable {
		h.Claims = s.claimsFor(peer, reports)
	}
	return h, nil
}

// helloTo returns a hello without claims.
func (s *Sharing) helloTo(peer string, reports []reported, now int64) hello {
	h := hello{Offer: s.offerTo(peer), Time: now, Progress: joinQueues(reports, peer), Again: map[string]int64{}}
	if h.Progress != nil {
		h.Progress.Since = max(h.Progress.Since, s.Since[peer])
	}
	againOf := func(class string) int64 {
		is := s.Classes[class][peer]
		if is.Again != 0 && is.Admitted && !is.Flows { // The peer may think that the break has ended.
			return now
		}
		return is.Again
	}
	rest := againOf(everyone)
	for class := range s.Classes {
		if again := againOf(class); class == everyone || again != 0 && again != rest {
			h.Again[class] = again
		}
	}
	return h
}

// latestSince returns Sharing.Since after the reports of the other shards.
func (s *Service) latestSince(before map[string]int64, peers []string) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]int64{}
	for _, peer := range peers {
		all[peer] = before[peer]
		for _, r := range s.reports {
			all[peer] = max(all[peer], r.Queues[peer].Since)
		}
	}
	return all
}

// joinQueues returns the time in which all shards have delivered. An old report is still true.
func joinQueues(reports []reported, peer string) (all *forward.Progress) {
	for _, r := range reports {
		p, ok := r.Queues[peer]
		if !ok {
			return nil
		}
		if all != nil {
			p = forward.Progress{Since: max(all.Since, p.Since), Through: min(all.Through, p.Through), Began: max(all.Began, p.Began)}
		}
		all = &p
	}
	return all
}

// listen decodes the hellos that are new.
func (s *Service) listen() {
	all := map[string]*heard{}
	for _, peer := range s.o.Link.Peers() {
		last := s.heardOf(peer)
		h := &heard{behindAt: s.started}
		if last != nil {
			h.behind = last.behind
			h.behindAt = last.behindAt
		}
		said, ok := s.o.Link.Hear(peer, section, &h.hello)
		if all[peer] = last; !ok {
			continue
		}
		h.at = said.At
		h.got = s.o.Now()
		if last != nil && last.at.Equal(h.at) {
			h.got = last.got
		}
		if h.Progress != nil {
			h.behind = time.Duration(h.Time-h.Progress.Through) * time.Millisecond
			h.behindAt = h.at
		}
		h.notePromises(last)
		all[peer] = h
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.heard, all)
}

func (s *Service) heardOf(peer string) *heard {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heard[peer]
}

// lag returns the age of the oldest sample that a peer may have and this region lacks. It compares no clocks
// of different regions.
func (s *Service) lag(peer string) time.Duration {
	h := s.heardOf(peer)
	if h == nil {
		return s.o.Now().Sub(s.started)
	}
	if age := s.o.Now().Sub(h.behindAt); age > helloPause {
		return h.behind + age
	}
	return h.behind
}

// Contact returns a peer's time of its last hello, or 0, and how far its clock is ahead.
func (s *Service) Contact(peer string) (last int64, ahead time.Duration) {
	if h := s.heardOf(peer); h != nil {
		return h.Time, time.UnixMilli(h.Time).Sub(h.at)
	}
	return 0, 0
}

// Delivered returns the log time of a peer in which it has sent all samples of a tenant here, by its last
// hello. It returns false if the tenant is not shared, or there is no such time.
func (s *Service) Delivered(peer, tenant string) (p forward.Progress, ok bool) {
	h := s.heardOf(peer)
	if h == nil || h.Progress == nil || s.Shares(peer, tenant) != nil || !lookUp(h.Offer.Lines, classOf(tenant)).Admitted {
		return p, false
	}
	p = *h.Progress
	p.Through -= marginMillis
	if again := lookUp(h.Again, classOf(tenant)); again > 0 { // Other shards may skip the tenant while their sharing holds.
		p.Since = max(p.Since, again+sharingFor.Milliseconds())
	}
	return p, p.Through >= p.Since
}
