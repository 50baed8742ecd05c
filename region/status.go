package region

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// The states of a peer.
const (
	StateUp          = "up"
	StateUnreachable = "unreachable"
	StateRefused     = "refused" // It answers, and its settings or its version do not fit.
)

// StateDiffers is the state of a keyspace that a peer declares otherwise.
const StateDiffers = "rules differ"

// The lists of Status.Details that mean a problem.
const (
	// DetailUndeclared has the keyspaces that peers share with this region, and that it has not declared.
	DetailUndeclared = "undeclared"
	// DetailAwaited has a sentence for each keyspace, tenant or new data folder that waits for regions to agree.
	DetailAwaited = "awaited"
	// DetailConflicts has the keys with the latest conflicts. It is only for callers who may read keys.
	DetailConflicts = "conflicts"
)

// Status is the response of /api/v1/status/regions, or one shard's share of it.
type Status struct {
	Name      string           `json:"name"`
	ID        string           `json:"id"`
	Peers     []PeerStatus     `json:"peers"`
	Keyspaces []KeyspaceStatus `json:"keyspaces"`
	// Details has further lists by name, such as conflicts. Those of all shards are joined.
	Details  map[string][]any `json:"details"`
	Warnings []string         `json:"warnings"`
}

// PeerStatus is a row of the table of peers. Of all shards it has the greatest lag, and the sum of the queues.
type PeerStatus struct {
	Name               string    `json:"name"`
	State              string    `json:"state"`
	Address            string    `json:"address,omitempty"`
	ID                 string    `json:"id,omitempty"`
	Level              int       `json:"level,omitempty"`
	RTTSeconds         float64   `json:"rttSeconds"`
	ClockOffsetSeconds float64   `json:"clockOffsetSeconds"`
	SampleLagSeconds   *float64  `json:"sampleLagSeconds"`
	KeyLagSeconds      *float64  `json:"keyLagSeconds"`
	QueuedBytes        int64     `json:"queuedBytes"`
	LastError          string    `json:"lastError,omitempty"`
	LastErrorTime      time.Time `json:"lastErrorTime,omitzero"`
	// Stuck says that LastError keeps samples for the peer in the queue.
	Stuck bool `json:"stuck,omitempty"`
}

// KeyspaceStatus is a row of the table of keyspaces: the keys of one rule, or of none.
type KeyspaceStatus struct {
	Keyspace  string   `json:"keyspace"`
	Rule      string   `json:"rule"` // its prefix
	Sites     []string `json:"sites"`
	Home      string   `json:"home"`
	Unsent    int64    `json:"unsent"`
	Conflicts int64    `json:"conflicts"`
	State     string   `json:"state"`
	LastError string   `json:"lastError,omitempty"`
	// Awaited are the regions that have yet to agree to the Sites.
	Awaited []string `json:"awaited,omitempty"`
	// Keys and Checksum are set if the region holds the keys. Regions that have the same versions have the same checksum.
	Keys     *uint64 `json:"keys,omitempty"`
	Checksum string  `json:"checksum,omitempty"`
}

// Peer returns the row of a peer, which it adds if there is none. It is valid until the next call.
func (s *Status) Peer(name string) *PeerStatus {
	i := slices.IndexFunc(s.Peers, func(p PeerStatus) bool { return p.Name == name })
	if i < 0 {
		i = len(s.Peers)
		s.Peers = append(s.Peers, PeerStatus{Name: name})
	}
	return &s.Peers[i]
}

// Add adds a shard's share. It leaves out peers that s lacks.
func (s *Status) Add(share Status) {
	for _, theirs := range share.Peers {
		if !slices.ContainsFunc(s.Peers, func(p PeerStatus) bool { return p.Name == theirs.Name }) {
			continue
		}
		p := s.Peer(theirs.Name)
		p.SampleLagSeconds = greater(p.SampleLagSeconds, theirs.SampleLagSeconds)
		p.KeyLagSeconds = greater(p.KeyLagSeconds, theirs.KeyLagSeconds)
		p.QueuedBytes += theirs.QueuedBytes
		if theirs.LastErrorTime.After(p.LastErrorTime) {
			p.LastError = theirs.LastError
			p.LastErrorTime = theirs.LastErrorTime
			p.Stuck = theirs.Stuck
		}
	}
	s.Keyspaces = append(s.Keyspaces, share.Keyspaces...)
	slices.SortStableFunc(s.Keyspaces, func(a, b KeyspaceStatus) int {
		return cmp.Or(cmp.Compare(a.Keyspace, b.Keyspace), cmp.Compare(a.Rule, b.Rule))
	})
	for name, list := range share.Details {
		s.Details[name] = append(s.Details[name], list...)
	}
	for _, warning := range share.Warnings {
		if !slices.Contains(s.Warnings, warning) {
			s.Warnings = append(s.Warnings, warning)
		}
	}
}

func greater(a, b *float64) *float64 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

// Board collects the status of the parts. It also works on a node without a region. The zero value is ready.
type Board struct {
	mu       sync.Mutex
	sections []func(context.Context, *Status)
}

// Report adds a section. The leader of each shard's samples calls it, for what that shard knows.
func (b *Board) Report(section func(ctx context.Context, s *Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sections = append(b.sections, section)
}

// Share returns what this node's shard adds to the status.
func (b *Board) Share(ctx context.Context) Status {
	b.mu.Lock()
	sections := b.sections
	b.mu.Unlock()
	s := Status{Details: map[string][]any{}}
	for _, section := range sections {
		section(ctx, &s)
	}
	return s
}

// Status returns how this node sees its peers, for the shards' shares to be added. The link may be nil.
func (l *Link) Status() Status {
	s := Status{Peers: []PeerStatus{}, Keyspaces: []KeyspaceStatus{}, Details: map[string][]any{}, Warnings: []string{}}
	if l == nil {
		return s
	}
	s.Name = l.o.Name
	s.ID = l.ID()
	for _, name := range l.Peers() {
		if p := l.peer(name); p != nil {
			s.Peers = append(s.Peers, p.status())
		}
	}
	return s
}

func (p *peer) status() PeerStatus {
	s := PeerStatus{Name: p.name, State: StateUnreachable}
	p.mu.Lock()
	s.LastError = p.notes.failure
	s.LastErrorTime = p.notes.failed
	p.mu.Unlock()
	switch c := p.contact.Load(); {
	case c == nil:
	case c.err == nil:
		s.State = StateUp
		s.Address = c.address
		s.ID = c.ID
		s.Level = min(level, c.Level)
		s.RTTSeconds = c.rtt.Seconds()
		s.ClockOffsetSeconds = c.clock.offset.Seconds()
	case errors.Is(c.err, ErrForbidden):
		s.State = StateRefused
	}
	return s
}

// Kind is what lags.
type Kind string

// The kinds of lag.
const (
	KindSamples Kind = "samples"
	KindKeys    Kind = "keys"
)

// MeasureLag has the status and varve_region_lag_seconds ask how far this shard is behind a peer. The
// function must not block. It returns false on a node that does not measure, such as a follower.
func (l *Link) MeasureLag(kind Kind, lag func(peer string) (time.Duration, bool)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lags[kind] = lag
}

func (l *Link) lagSeconds(kind Kind, peer string) *float64 {
	l.mu.RLock()
	measure := l.lags[kind]
	l.mu.RUnlock()
	if measure == nil {
		return nil
	}
	lag, known := measure(peer)
	if !known {
		return nil
	}
	return new(max(lag, 0).Seconds())
}

// ReportLags is the link's section of a Board.
func (l *Link) ReportLags(_ context.Context, s *Status) {
	for _, name := range l.Peers() {
		p := s.Peer(name)
		p.SampleLagSeconds = l.lagSeconds(KindSamples, name)
		p.KeyLagSeconds = l.lagSeconds(KindKeys, name)
	}
}

var (
	upDesc = prometheus.NewDesc("varve_region_up",
		"Whether another region has answered this node's last ping.", []string{"peer"}, nil)
	rttDesc = prometheus.NewDesc("varve_region_round_trip_seconds",
		"Duration of the last ping of another region.", []string{"peer"}, nil)
	offsetDesc = prometheus.NewDesc("varve_region_clock_offset_seconds",
		"How far the clock of another region is ahead of this node's.", []string{"peer"}, nil)
	lagDesc = prometheus.NewDesc("varve_region_lag_seconds",
		"How far this shard's samples or keys are behind those of another region. Leaders report it.", []string{"peer", "kind"}, nil)
)

// Describe implements prometheus.Collector.
func (l *Link) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{upDesc, rttDesc, offsetDesc, lagDesc} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (l *Link) Collect(to chan<- prometheus.Metric) {
	for _, p := range l.Status().Peers {
		up := 0.0
		if p.State == StateUp {
			up = 1
			to <- prometheus.MustNewConstMetric(rttDesc, prometheus.GaugeValue, p.RTTSeconds, p.Name)
			to <- prometheus.MustNewConstMetric(offsetDesc, prometheus.GaugeValue, p.ClockOffsetSeconds, p.Name)
		}
		to <- prometheus.MustNewConstMetric(upDesc, prometheus.GaugeValue, up, p.Name)
		for _, kind := range []Kind{KindSamples, KindKeys} {
			if lag := l.lagSeconds(kind, p.Name); lag != nil {
				to <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, *lag, p.Name, string(kind))
			}
		}
	}
}
