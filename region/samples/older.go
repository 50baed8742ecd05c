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

// assume returns the ledger for a peer's line that release 0.3.0 has stored. It counts until the peer's next hello.
func (l line) assume(own residency.Ledger, peer string) residency.Ledger {
	regions := withSelf(peer, l.Regions)
	if own.Has(peer) {
		regions = own[peer].Regions
	}
	others := maps.Clone(l.Origins)
	for origin, allowed := range others {
		others[origin] = withSelf(origin, allowed)
	}
	return own.Assume(peer, regions, others)
}
