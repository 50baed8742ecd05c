package homes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/region"
)

const (
	// lackedFor is how long a peer's question shows that it shares a keyspace. It spans a few slow rounds.
	lackedFor = 3 * callWait
	// lackedMax bounds what is kept of such questions: all keyspaces of four peers.
	lackedMax = 4 * partsMax
)

// lacked is a keyspace that a peer shares with this region, and that has no regions here.
type lacked struct {
	Keyspace string `json:"keyspace"`
	Peer     string `json:"peer"`
}

// noteLacked logs the first of a peer's questions about such a keyspace.
func (s *Service) noteLacked(l lacked) {
	s.mu.Lock()
	_, known := s.lacked[l]
	if !known {
		maps.DeleteFunc(s.lacked, func(_ lacked, asked time.Time) bool { return time.Since(asked) > lackedFor })
	}
	fits := known || len(s.lacked) < lackedMax
	if fits {
		s.lacked[l] = time.Now()
	}
	s.mu.Unlock()
	if fits && !known {
		s.o.Log.Warn("a peer shares a keyspace with this region, which is not declared here", "peer", l.Peer, "keyspace", l.Keyspace)
	}
}

// DeclaredAt returns the time of a peer's last declaration of a keyspace, by that peer's clock. It returns 0 if this
// shard has heard of none.
func (s *Service) DeclaredAt(name, peer string) (unixMillis int64) {
	if st, _ := s.declared(name); st != nil { // The status shows the error.
		for _, p := range st.Parts {
			unixMillis = max(unixMillis, p.Ledger[peer].Version)
		}
	}
	return unixMillis
}

func (s *Service) reportLacked(status *region.Status) {
	s.mu.Lock()
	all := maps.Clone(s.lacked)
	s.mu.Unlock()
	for _, l := range slices.SortedFunc(maps.Keys(all), func(a, b lacked) int {
		return cmp.Or(cmp.Compare(a.Keyspace, b.Keyspace), cmp.Compare(a.Peer, b.Peer))
	}) {
		if p, _, _ := s.o.Policies.Get(l.Keyspace); len(p.Regions) > 0 || time.Since(all[l]) > lackedFor {
			continue
		}
		status.Details[region.DetailUndeclared] = append(status.Details[region.DetailUndeclared], l)
		status.Warnings = append(status.Warnings, fmt.Sprintf(
			"%s shares the keyspace %s with this region, which has not declared it: declare it here, or change its regions in %[1]s",
			l.Peer, l.Keyspace))
	}
}

// Remarks says where a policy misleads: it names a region that is no peer, or a home that a promotion has
// replaced. It knows the promotions of the keyspaces on this shard.
func (s *Service) Remarks(name string, p policy.Policy) (remarks []string) {
	if len(p.Regions) == 0 {
		return nil
	}
	st, _ := s.declared(name) // The status shows the error.
	var named []string
	for _, rule := range p.Parts() {
		named = append(named, rule.Regions...)
		if st != nil && st.Parts[rule.Prefix] != nil && st.Parts[rule.Prefix].Promotion.Term > 0 && st.home(rule.Prefix) != rule.Home {
			home := st.home(rule.Prefix)
			remarks = append(remarks, fmt.Sprintf("a promotion has made %s the home of %s", home, subject(name, rule.Prefix)))
		}
	}
	if s.o.Link == nil {
		return remarks
	}
	slices.Sort(named)
	if unknown := without(without(slices.Compact(named), s.name), s.o.Link.Peers()...); len(unknown) > 0 {
		remarks = append(remarks, "region.peers does not name "+strings.Join(unknown, ", "))
	}
	return remarks
}
