package homes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/keys/antientropy"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/region"
)

const (
	// conflictsMax is how many conflicts the status shows, and conflictKeyBytesMax how much of each key.
	conflictsMax, conflictKeyBytesMax = 100, 256

	stateOutdated = "declare it again"
)

// Conflict is a key in which a join has hidden a concurrent value.
type Conflict struct {
	Time     time.Time `json:"time"`
	Keyspace string    `json:"keyspace"`
	Key      string    `json:"key"`
	// Truncated says that Key is only the key's beginning.
	Truncated bool `json:"truncated,omitempty"`
}

// Conflicts counts the conflicts since this node has started, and keeps the last ones.
type Conflicts struct {
	now func() time.Time

	mu     sync.Mutex
	counts map[crdt.PartID]int64
	recent []Conflict
}

// NewConflicts returns an empty list.
func NewConflicts(now func() time.Time) *Conflicts {
	return &Conflicts{now: now, counts: map[crdt.PartID]int64{}}
}

// Note is for crdt.Options.Conflict.
func (c *Conflicts) Note(id crdt.PartID, key []byte) {
	shown := key[:min(len(key), conflictKeyBytesMax)]
	one := Conflict{c.now(), id.Space, strings.ToValidUTF8(string(shown), "\ufffd"), len(shown) < len(key)}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[id]++
	c.recent = append(c.recent[max(len(c.recent)-conflictsMax+1, 0):], one)
}

// Report is a section of the status, for the keyspaces of this shard.
func (s *Service) Report(ctx context.Context, status *region.Status) {
	all, err := s.owned()
	if err != nil {
		status.Warnings = append(status.Warnings, err.Error())
	}
	followed := map[crdt.PartID]antientropy.PartStatus{}
	if s.site != nil {
		for _, p := range s.site.Status(ctx) {
			followed[p.Part] = p
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		st := all[name]
		for _, prefix := range slices.Sorted(maps.Keys(st.Parts)) {
			row := region.KeyspaceStatus{Keyspace: name, Rule: prefix, Sites: st.rule(prefix).Regions, Home: st.home(prefix)}
			p := followed[crdt.PartID{Space: name, Prefix: prefix}]
			row.Conflicts = s.o.Conflicts.count(crdt.PartID{Space: name, Prefix: prefix})
			row.State, row.LastError = s.describe(name, prefix, st, &p)
			if awaited := st.awaited(prefix); len(awaited) > 0 && s.site != nil && row.State != stateOutdated {
				row.Awaited = awaited
				row.LastError = strings.TrimPrefix(row.LastError+"; "+st.advice(prefix, awaited), "; ")
			}
			if len(row.Awaited) > 0 || row.State == region.StateDiffers || row.State == stateOutdated {
				text := "Keys of " + subject(name, prefix) + ": " + row.LastError
				status.Details[region.DetailAwaited] = append(status.Details[region.DetailAwaited], text)
			}
			for _, peer := range p.Peers {
				if peer.State != antientropy.Lacks {
					row.Unsent = max(row.Unsent, int64(peer.Unsent))
				}
			}
			if st.holds(prefix) && p.Part.Space != "" && p.Err == nil {
				row.Keys = &p.Keys
				row.Checksum = fmt.Sprintf("%016x", p.Checksum)
			}
			status.Keyspaces = append(status.Keyspaces, row)
		}
	}
	s.reportLacked(status)
	c := s.o.Conflicts
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range slices.Backward(c.recent) {
		if st := all[one.Keyspace]; st != nil && st.holds(st.Sites.RuleFor([]byte(one.Key)).Prefix) {
			status.Details[region.DetailConflicts] = append(status.Details[region.DetailConflicts], one)
		}
	}
}

// describe returns the state of a part that needs attention most, and its cause.
func (s *Service) describe(name, prefix string, st *state, p *antientropy.PartStatus) (state, cause string) {
	if s.site == nil {
		return "read-only", "this node has no region.name"
	}
	if declared, _, _ := s.o.Policies.Get(name); !reflect.DeepEqual(declared.Sites, st.Sites) {
		return stateOutdated, "the keys follow other rules than the policy, after a restore or a declaration that has not finished"
	}
	if st.outdated(prefix) {
		return stateOutdated, "this region was restored, and its peers know a later declaration of it that allows less: declare it again"
	}
	if why := st.difference(prefix); why != "" {
		return region.StateDiffers, why
	}
	for _, peer := range st.holders(prefix) {
		var failed error
		if s.look(name, func(sp *space) { failed = sp.asked[peer] }); failed != nil {
			return "unreachable", failed.Error()
		}
	}
	for _, peer := range st.holders(prefix) {
		if st.Reports[peer].Verdict == undeclared {
			return "not declared in " + peer, ""
		}
	}
	switch awaited := st.awaited(prefix); {
	case len(awaited) > 0:
		return "waiting for " + strings.Join(awaited, ", "), ""
	case !st.holds(prefix):
		return "not held here", ""
	case p.Err != nil:
		return "starting", p.Err.Error()
	case p.Part.Space == "":
		return "starting", ""
	}
	done := 1.0
	for _, peer := range p.Peers {
		if peer.Err != nil {
			state = string(peer.State)
			cause = peer.Err.Error()
		}
		if peer.Phase == antientropy.Joining {
			done = min(done, peer.Progress)
		} else if peer.State != antientropy.OK {
			done = 0
		}
	}
	syncs := slices.ContainsFunc(p.Peers, func(p antientropy.PeerStatus) bool { return p.State == antientropy.Syncing })
	if p.Filling || syncs {
		return cmp.Or(state, fmt.Sprintf("filling, %d %%", min(int(100*done), 99))), cause
	}
	return cmp.Or(state, "ok"), cause
}

// measure notes the greatest lag of all parts behind each peer.
func (s *Service) measure(ctx context.Context) {
	lags := map[string]time.Duration{}
	for _, p := range s.site.Status(ctx) {
		for _, peer := range p.Peers {
			if peer.State != antientropy.Lacks {
				lags[peer.Peer] = max(lags[peer.Peer], peer.Lag)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lags = lags
}

func (s *Service) lag(peer string) (time.Duration, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lag, known := s.lags[peer]
	return lag, known
}

var (
	conflictsDesc = prometheus.NewDesc("varve_crdt_conflicts_total",
		"Joins that have hidden a concurrent value of a key with regions, or have expired it in doubt.", []string{"keyspace"}, nil)
	differsDesc = prometheus.NewDesc("varve_crdt_rules_differ",
		"1 while another region declares a keyspace with other regions, homes or prefixes. Leaders report it.", []string{"keyspace"}, nil)
)

// Describe implements prometheus.Collector.
func (*Service) Describe(to chan<- *prometheus.Desc) {
	to <- conflictsDesc
	to <- differsDesc
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(to chan<- prometheus.Metric) {
	all, _ := s.owned() // The status shows the error.
	for name, st := range all {
		if !s.look(name, func(*space) {}) {
			continue
		}
		var conflicts, differs float64
		for prefix := range st.Parts {
			conflicts += float64(s.o.Conflicts.count(crdt.PartID{Space: name, Prefix: prefix}))
			if st.difference(prefix) != "" {
				differs = 1
			}
		}
		to <- prometheus.MustNewConstMetric(conflictsDesc, prometheus.CounterValue, conflicts, name)
		to <- prometheus.MustNewConstMetric(differsDesc, prometheus.GaugeValue, differs, name)
	}
}

func (c *Conflicts) count(id crdt.PartID) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts[id]
}

// forget drops what is known of a deleted keyspace.
func (c *Conflicts) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.counts, func(id crdt.PartID, _ int64) bool { return id.Space == name })
	c.recent = slices.DeleteFunc(c.recent, func(one Conflict) bool { return one.Keyspace == name })
}
