package homes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region/residency"
)

// state is what this region has decided and heard about a keyspace. It is stored as JSON.
type state struct {
	// Region is the name under which it was decided.
	Region  string            `json:"region"`
	Sites   sites.Sites       `json:"sites"`
	Parts   map[string]*part  `json:"parts"` // by prefix, one for each rule
	Reports map[string]report `json:"reports"`
}

// part is the state of one rule's keys.
type part struct {
	Promotion promotion `json:"promotion,omitzero"`
	// Forced lets this region write as the home while it is filling. No peer hears of it.
	Forced bool `json:"forced,omitempty"`
	// Ledger has the declarations of all regions whose writes may be here.
	Ledger residency.Ledger `json:"ledger,omitempty"`
	// Admitted are the peers with which rows are exchanged, and Former the rest of the ledger. A row of release 0.3.0 has only these.
	Admitted []string `json:"admitted,omitempty"`
	Former   []string `json:"former,omitempty"`

	stamp string // of the Ledger as it was stored
}

// promotion makes a region the home. Its Term is 0 before the first one.
type promotion struct {
	Term   uint64 `json:"term"`
	Region string `json:"region"`
	// Clock is what the region has to know before it writes.
	Clock crdt.Clock `json:"clock,omitempty"`
}

func (p promotion) beats(o promotion) bool {
	return cmp.Or(cmp.Compare(p.Term, o.Term), cmp.Compare(p.Region, o.Region)) > 0
}

// The verdicts of a report that has no parts.
const (
	undeclared    = "undeclared"
	stranger      = "stranger" // The policy does not name the region that asks.
	otherPrefixes = "prefixes"
)

// report is what a region says of a keyspace.
type report struct {
	Verdict string                `json:"verdict,omitempty"`
	Outside string                `json:"outside,omitempty"`
	Parts   map[string]partReport `json:"parts,omitempty"`
}

type partReport struct {
	Regions   []string  `json:"regions"`
	Home      string    `json:"home,omitempty"` // the declared one
	Promotion promotion `json:"promotion,omitzero"`
	Admitted  []string  `json:"admitted,omitempty"`
	// Ledger is not stored. The hearer stores Awaited in its place: the regions that have yet to agree to both ledgers.
	Ledger  residency.Ledger `json:"ledger,omitempty"`
	Awaited []string         `json:"awaited,omitempty"`
	// Clock is sent on request by a region that keeps the part. It is not stored.
	Clock *crdt.Clock `json:"clock,omitempty"`
}

func decodeState(row []byte) (*state, error) {
	s := &state{}
	err := json.Unmarshal(row, s)
	if err != nil || s.Reports == nil || slices.ContainsFunc(s.Sites.Parts(), func(r sites.Rule) bool { return s.Parts[r.Prefix] == nil }) {
		return nil, fmt.Errorf("%w: the rules of a keyspace with regions cannot be read: declare it again", kv.ErrCorrupt)
	}
	for _, rule := range s.Sites.Parts() {
		p := s.Parts[rule.Prefix]
		if p.Ledger == nil {
			s.upgrade(rule.Prefix)
		}
		p.stamp = stamp(p.Ledger)
	}
	return s, nil
}

func (s *state) encode() []byte {
	row, _ := json.Marshal(s) // No field can fail.
	return row
}

// digest tells whether two regions put each key into the same part.
func digest(s sites.Sites) uint64 {
	var all []byte
	for _, r := range s.Rules {
		all = keyspace.AppendString(all, r.Prefix)
	}
	return xxh3.Hash(all)
}

func (s *state) rule(prefix string) sites.Rule { return s.Sites.RuleFor([]byte(prefix)) }

func (s *state) holds(prefix string) bool {
	return s.Parts[prefix] != nil && slices.Contains(s.rule(prefix).Regions, s.Region)
}

// holders returns the other regions that the own policy gives a part.
func (s *state) holders(prefix string) []string { return without(s.rule(prefix).Regions, s.Region) }

// peers returns the regions whose reports count.
func (s *state) peers() (all []string) {
	for prefix, p := range s.Parts {
		all = slices.Concat(all, s.holders(prefix), p.Former)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// names reports whether the own policy gives a region any part.
func (s *state) names(region string) bool {
	return slices.ContainsFunc(s.Sites.Parts(), func(r sites.Rule) bool { return slices.Contains(r.Regions, region) })
}

// heldBy returns what a peer has last said of a part, and whether it has held it then.
func (s *state) heldBy(peer, prefix string) (partReport, bool) {
	theirs := s.Reports[peer].Parts[prefix]
	return theirs, slices.Contains(theirs.Regions, peer)
}

// home returns the region that writes a part, or nothing if all do.
func (s *state) home(prefix string) string {
	return cmp.Or(s.Parts[prefix].Promotion.Region, s.rule(prefix).Home)
}

// rival returns a holder that declares another home, unless a promotion has decided.
func (s *state) rival(prefix string) string {
	for _, peer := range s.holders(prefix) {
		if theirs, held := s.heldBy(peer, prefix); held && theirs.Home != s.rule(prefix).Home && s.Parts[prefix].Promotion.Term == 0 {
			return peer
		}
	}
	return ""
}

// settle draws the conclusions from the rules and the reports, for a region of that name.
func (s *state) settle(region string) {
	renamed := s.Region != region
	s.Region = region
	for prefix, p := range s.Parts {
		if renamed { // The keys that were written under the old name keep its declaration.
			p.Ledger = p.Ledger.Declare(region, s.allowed(prefix), 0)
		}
		p.Forced = p.Forced && !renamed && s.holds(prefix)
		named := s.holders(prefix)
		p.Admitted = slices.DeleteFunc(slices.Clone(named), func(peer string) bool { return s.allows(peer, prefix, true) != nil })
		p.Former = without(without(slices.Sorted(maps.Keys(p.Ledger)), region), p.Admitted...)
		for _, peer := range named {
			if theirs := s.Reports[peer].Parts[prefix].Promotion; theirs.beats(p.Promotion) {
				p.Promotion = theirs
				p.Forced = false
			}
		}
	}
	peers := s.peers()
	maps.DeleteFunc(s.Reports, func(peer string, _ report) bool { return !slices.Contains(peers, peer) })
}

// reportTo returns what a peer whose prefixes have a digest may know. The state is nil if there is no such keyspace.
func (s *state) reportTo(peer string, prefixes uint64) report {
	switch {
	case s == nil:
		return report{Verdict: undeclared}
	case !s.names(peer) && s.Sites.Outside != sites.Pass:
		return report{Verdict: stranger}
	case prefixes != digest(s.Sites):
		return report{Verdict: otherPrefixes}
	}
	r := report{Outside: s.Sites.Outside, Parts: map[string]partReport{}}
	for prefix, p := range s.Parts {
		rule := s.rule(prefix)
		r.Parts[prefix] = partReport{Regions: rule.Regions, Home: rule.Home, Promotion: p.Promotion, Admitted: p.Admitted, Ledger: p.Ledger}
	}
	return r
}

// difference says how the rules of a holder differ from those here, or returns nothing.
func (s *state) difference(prefix string) string {
	for _, peer := range s.holders(prefix) {
		theirs, known := s.Reports[peer].Parts[prefix]
		switch verdict := s.Reports[peer].Verdict; {
		case verdict == stranger:
			return fmt.Sprintf("the policy of %s does not name %s", peer, s.Region)
		case verdict == otherPrefixes:
			return "the rules of " + peer + " have other prefixes"
		case known && !slices.Equal(theirs.Regions, s.rule(prefix).Regions):
			return fmt.Sprintf("%s declares the regions %s", peer, strings.Join(theirs.Regions, ", "))
		case peer == s.rival(prefix):
			return fmt.Sprintf("%s declares the home %q", peer, theirs.Home)
		}
	}
	return ""
}

// without returns a new list that lacks some names.
func without(all []string, names ...string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(names, name) })
}

// subject names a part in a message.
func subject(space, prefix string) string {
	if prefix == "" {
		return space
	}
	return fmt.Sprintf("the prefix %q of %s", prefix, space)
}
