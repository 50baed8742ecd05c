package residency

import (
	"maps"
	"slices"
)

// Hello is a peer's ledger, with what its hearer knows besides. It may be of any age.
type Hello struct {
	From, To string
	Ledger   Ledger
	// Others has what the further regions declare that the hearer names. One that has never answered names nobody.
	// They only delay a first agreement, so that the order of the hellos does not decide who is left out.
	Others Ledger
	// Only, if it is set, has the regions whose agreement counts. It is for data that nobody relays.
	Only []string
}

// Hear returns the ledger after a hello, and the regions that have yet to agree. Without any, both regions are in force.
//
//  1. Later declarations of the ledger's regions count at once. That narrows the set, or brings a former region back.
//  2. Further regions enter the ledger only if all declarations of both ledgers name all that is in force in either.
//     So a newcomer cannot part two regions.
func (l Ledger) Hear(h Hello) (next Ledger, awaited []string) {
	if !h.Ledger.Has(h.From) {
		return l, []string{h.From}
	}
	if l.Equal(h.Ledger) {
		return l, h.counted(l).Objectors(h.From, h.To)
	}
	theirs := l.update(h)
	next = maps.Clone(l)
	keep := h.counted(l).InForce()
	if slices.Contains(keep, h.From) && theirs[h.From].Names(h.From) {
		keep = nil // Data comes from that peer, so it may narrow the set.
	}
	for region, d := range theirs {
		// What is written under a declaration that does not name this region never comes here.
		if region == h.To || l.Has(region) && d.Names(h.To) && d.Names(keep...) {
			next[region] = d
		}
	}
	all := maps.Clone(next)
	maps.Copy(all, theirs)
	set := slices.Concat(h.counted(next).InForce(), h.counted(theirs).InForce(), []string{h.From, h.To})
	awaited = h.counted(all).Objectors(set...)
	if !l.Has(h.From) {
		awaited = sortedSet(append(awaited, h.bystanders(all)...))
	}
	for region, d := range theirs {
		if len(awaited) == 0 && d.Names(h.To) {
			next[region] = d
		}
	}
	return next, awaited
}

// update returns the peer's ledger with the later declarations of l. A hearer that was restored may find a later one of
// its own there. It then names only the regions that both name, since data was written under each.
func (l Ledger) update(h Hello) Ledger {
	theirs := maps.Clone(h.Ledger)
	for region, d := range theirs {
		if known, has := l[region]; region != h.From && region != h.To && known.doubts(d) {
			theirs[region] = known // Only that region can tell.
		} else if has {
			theirs[region] = known.join(d)
		}
	}
	if later, has := theirs[h.To]; has && !l[h.To].Names(later.Regions...) {
		theirs[h.To] = later.within(l[h.To], later.Version+1)
	}
	return theirs
}

func (h Hello) counted(l Ledger) Ledger {
	if h.Only == nil {
		return l
	}
	l = maps.Clone(l)
	maps.DeleteFunc(l, func(region string, _ Declaration) bool { return !slices.Contains(h.Only, region) })
	return l
}

// bystanders returns the Others that stand against the peer. Two regions that declare the same wait for no silent one.
func (h Hello) bystanders(all Ledger) (awaited []string) {
	same := slices.Equal(all[h.From].Regions, all[h.To].Regions)
	for region, d := range h.Others {
		if !all.Has(region) && (len(d.Regions) == 0 && !same || d.Names(h.To) && !d.Names(h.From)) {
			awaited = append(awaited, region)
		}
	}
	return awaited
}

// Assume returns the ledger of a peer whose line release 0.3.0 has stored. Regions is what that peer declares,
// and others has the regions whose writes it may have. What l knows of those comes first.
func (l Ledger) Assume(peer string, regions []string, others map[string][]string) Ledger {
	theirs := Ledger{}
	for region, allowed := range others {
		theirs[region] = NewDeclaration(allowed, 0)
		if l.Has(region) {
			theirs[region] = l[region]
		}
	}
	theirs[peer] = l.Declare(peer, regions, 0)[peer]
	return theirs
}
