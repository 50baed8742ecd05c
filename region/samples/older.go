package samples

import (
	"maps"
	"slices"

	"github.com/varve-db/varve/region/residency"
)

// origins is what release 0.3.0 has in place of a ledger: the regions that each of some regions allows.
type origins map[string][]string

// withSelf returns a line as a ledger has it. A line need not name its own region.
func withSelf(region string, regions []string) []string { return append(slices.Clip(regions), region) }

// ledger returns that of a class. For a sharing of release 0.3.0 it makes one, which lacks the own region.
func (s *Sharing) ledger(class string) (l residency.Ledger) {
	if s.Ledgers != nil {
		return lookUp(s.Ledgers, class)
	}
	all := origins{}
	standings := lookUp(s.Classes, class)
	for _, is := range standings {
		for origin, regions := range is.Origins {
			all[origin] = append(all[origin], regions...)
		}
	}
	for peer, is := range standings {
		if is.Allows != nil {
			all[peer] = is.Allows
		}
	}
	for origin, regions := range all {
		l = l.Declare(origin, withSelf(origin, regions), 0)
	}
	return l
}

// assume returns the ledger of a peer of release 0.3.0. Its lines have no versions, so only a fresh one is news.
func (l line) assume(own residency.Ledger, peer string, fresh bool) residency.Ledger {
	regions := withSelf(peer, l.Regions)
	if !fresh && own.Has(peer) {
		regions = own[peer].Regions
	}
	others := maps.Clone(l.Origins)
	for origin, allowed := range others {
		others[origin] = withSelf(origin, allowed)
	}
	return own.Assume(peer, regions, others)
}

// moveOrigins puts the line of a region that was never a peer where a leader of release 0.3.0 keeps it up to date.
func (d decision) moveOrigins(all map[string]standing) {
	for _, peer := range d.peers {
		is := all[peer]
		theirs := lookUp(d.Offers[peer].Lines, d.class)
		for origin, declared := range d.Ledgers[d.class] {
			far := origin != d.own && !slices.Contains(d.peers, origin) && all[origin].Again == 0
			if far && is.Admitted && (theirs.Ledger.Has(origin) || theirs.Origins[origin] != nil) {
				if is.Origins == nil {
					is.Origins = origins{}
				}
				is.Origins[origin] = declared.Regions
				all[origin] = standing{}
			}
		}
		all[peer] = is
	}
}

// originsFor returns what a peer of release 0.3.0 is told of third regions.
func (s *Sharing) originsFor(peer, class string) origins {
	all := origins{}
	for origin, declared := range s.Ledgers[class] {
		if _, other := s.Classes[class][origin]; other && origin != peer && declared.Names(peer) {
			all[origin] = declared.Regions
		}
	}
	return all
}
