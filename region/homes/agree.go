package homes

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/region/residency"
)

// passers stands in a declaration for all regions that only pass requests. No region has such a name.
const passers = "outside=pass"

// allowed returns a declaration as a ledger has it.
func allowed(regions []string, outside string) []string {
	if outside == sites.Pass {
		return append(slices.Clip(regions), passers)
	}
	return regions
}

func (s *state) allowed(prefix string) []string {
	return allowed(s.rule(prefix).Regions, s.Sites.Outside)
}

// declare enters the rules into the ledgers. The times are those of residency.Ledger. Force overrules the former regions.
func (s *state) declare(now, restored int64, force bool) {
	for prefix, p := range s.Parts {
		p.Ledger = p.Ledger.Declare(s.Region, s.allowed(prefix), now).Renew(s.Region, restored)
		if !s.holds(prefix) { // The keys go in the same transaction.
			p.Ledger = residency.Ledger{s.Region: p.Ledger[s.Region]}
		} else if force {
			p.Ledger = p.Ledger.Overrule(s.allowed(prefix))
		}
	}
}

// upgrade gives a part of release 0.3.0 its ledger.
func (s *state) upgrade(prefix string) {
	p := s.Parts[prefix]
	p.Ledger = p.Ledger.Declare(s.Region, s.allowed(prefix), residency.Upgraded)
	for _, peer := range slices.Concat(p.Admitted, p.Former) {
		regions := s.Reports[peer].Parts[prefix].Regions
		if slices.Contains(p.Former, peer) || !slices.Contains(regions, s.Region) { // It has left, and its keys are in all of these.
			regions = slices.Concat(regions, p.Admitted, []string{s.Region})
		}
		p.Ledger = p.Ledger.Declare(peer, allowed(regions, s.Reports[peer].Outside), 0)
	}
}

// hear takes in a peer's present report. It keeps the parts of the last one through verdicts other than undeclared.
func (s *state) hear(peer string, r report) {
	told := r.Parts
	r.Parts = maps.Clone(told)
	for prefix, theirs := range told {
		if s.holds(prefix) {
			p := s.Parts[prefix]
			p.Ledger, theirs.Awaited = p.Ledger.Hear(s.helloOf(peer, prefix, &r))
			theirs.Admitted = nil
		}
		theirs.Ledger = nil
		theirs.Clock = nil
		r.Parts[prefix] = theirs
	}
	if r.Verdict == stranger || r.Verdict == otherPrefixes {
		last := s.Reports[peer]
		last.Verdict = r.Verdict
		r = last
	}
	s.Reports[peer] = r
}

func (s *state) helloOf(peer, prefix string, r *report) residency.Hello {
	theirs := r.Parts[prefix]
	h := residency.Hello{From: peer, To: s.Region, Ledger: theirs.Ledger, Others: residency.Ledger{}}
	for _, other := range s.holders(prefix) {
		_, heard := s.Reports[other]
		if said, held := s.heldBy(other, prefix); held || !heard {
			h.Others[other] = residency.NewDeclaration(said.Regions, 0)
		}
	}
	return h
}

// stamp is equal in two regions if their ledgers of a part are. Each request that moves keys carries it.
func stamp(l residency.Ledger) string {
	text, _ := json.Marshal(l) // No field can fail.
	return strconv.FormatUint(xxh3.Hash(text), 16)
}

// checkStamp returns errStale if a peer has another ledger of a part.
func (s *state) checkStamp(prefix, theirs string) error {
	if theirs != s.Parts[prefix].stamp {
		return errStale
	}
	return nil
}

// allows returns nil if keys of a part may go to a peer, which keeps them or only passes requests.
func (s *state) allows(peer, prefix string, keeps bool) error {
	if !s.holds(prefix) {
		return crdt.Refuse(crdt.ErrUnavailable, "%s does not hold these keys", s.Region)
	}
	if !slices.Contains(s.rule(prefix).Regions, peer) && (keeps || s.Sites.Outside != sites.Pass) {
		return crdt.Refuse(crdt.ErrElsewhere, "the policy of %s keeps these keys from %s", s.Region, peer)
	}
	if keeps {
		if awaited := s.awaitedFor(peer, prefix); len(awaited) > 0 {
			return crdt.Refuse(crdt.ErrUnavailable, "%s does not share these keys with %s yet: %s",
				s.Region, peer, s.advice(prefix, awaited))
		}
		return nil
	}
	ledger := s.Parts[prefix].Ledger
	for _, other := range ledger.Objectors(peer) {
		if !ledger[other].Names(passers) {
			return crdt.Refuse(crdt.ErrUnavailable, "%s keeps these keys from %s: the policy of %s does not name %[2]s",
				s.Region, peer, other)
		}
	}
	return nil
}

// awaitedFor returns the regions that have yet to agree before this one exchanges a part with a peer.
func (s *state) awaitedFor(peer, prefix string) []string {
	ledger := s.Parts[prefix].Ledger
	said := s.Reports[peer]
	awaited := append(ledger.Objectors(s.Region, peer), said.Parts[prefix].Awaited...)
	if len(awaited) == 0 && !ledger.Has(peer) {
		return []string{peer}
	}
	if slices.Contains(awaited, s.Region) { // The peer wants more than this region names.
		awaited = append(without(awaited, s.Region), peer)
	}
	slices.Sort(awaited)
	return slices.Compact(awaited)
}

// awaited returns all regions that have yet to agree to the rule of a part, sorted.
func (s *state) awaited(prefix string) (awaited []string) {
	for _, peer := range s.holders(prefix) {
		if said := s.Reports[peer]; said.Verdict != "" || !slices.Equal(said.Parts[prefix].Regions, s.rule(prefix).Regions) {
			awaited = append(awaited, peer)
		}
		if s.holds(prefix) {
			awaited = append(awaited, s.awaitedFor(peer, prefix)...)
		}
	}
	slices.Sort(awaited)
	return slices.Compact(awaited)
}

// advice names the regions that have yet to agree, and the way out. One that has not answered may have agreed long ago.
func (s *state) advice(prefix string, awaited []string) string {
	regions := s.rule(prefix).Regions
	silent := slices.DeleteFunc(slices.Clone(awaited), func(peer string) bool {
		_, heard := s.Reports[peer]
		return heard || !slices.Contains(regions, peer)
	})
	var texts []string
	if len(silent) > 0 {
		texts = append(texts, strings.Join(silent, ", ")+" must answer first: wait for the link, or declare the keyspace without a lost region")
	}
	if differing := without(awaited, silent...); len(differing) > 0 {
		texts = append(texts, fmt.Sprintf("%s must agree: declare regions=%s there, or change the regions here",
			strings.Join(differing, ", "), strings.Join(regions, ",")))
	}
	text := strings.Join(texts, "; ")
	if former := without(awaited, regions...); len(former) > 0 {
		text += fmt.Sprintf(". If %s is lost, declare the keyspace with force=true in a region that has its keys", strings.Join(former, ", "))
	}
	return text
}

// outdated reports whether peers know a later declaration of this region, which names fewer regions for a part.
func (s *state) outdated(prefix string) bool {
	return !s.Parts[prefix].Ledger[s.Region].Names(s.allowed(prefix)...)
}
