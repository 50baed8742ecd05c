package samples

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// everyone stands for all regions, and for all tenants that have no line of their own.
const everyone = "*"

// Policy is this region's own word.
type Policy struct {
	Peers []string
	// Tenants has the regions of each tenant. Both may be "*".
	Tenants map[string][]string
}

// classOf returns how hellos and the stored row name a tenant. So a region that must not have a tenant
// does not learn its name from them.
func classOf(tenant string) string {
	if tenant == everyone {
		return everyone
	}
	sum := sha256.Sum256([]byte(tenant))
	return hex.EncodeToString(sum[:12])
}

// lookUp returns the entry of a class, or else that of all other tenants.
func lookUp[T any](byClass map[string]T, class string) T {
	if found, ok := byClass[class]; ok {
		return found
	}
	return byClass[everyone]
}

func allows(regions []string, name string) bool {
	return slices.Contains(regions, name) || slices.Contains(regions, everyone)
}

// offer is what one region tells another about its tenants.
type offer struct {
	// Lines are by class. One that does not name the other region is empty.
	Lines map[string]line `json:"lines"`
	// Settled says that the region has decided about the other one.
	Settled bool `json:"settled"`
}

type line struct {
	Regions  []string `json:"regions,omitempty"`
	Admitted bool     `json:"admitted,omitempty"`
	// Origins has what third regions allow whose samples may be at the sender, and so may pass on in its history.
	Origins origins `json:"origins,omitempty"`
}

// origins has the regions that each of some regions has allowed.
type origins map[string][]string

// with returns o and one more entry. It may change o.
func (o origins) with(origin string, regions []string) origins {
	if o == nil {
		o = origins{}
	}
	o[origin] = regions
	return o
}

// standing is that of one peer in one class.
type standing struct {
	// Allows is the peer's last line that named this region, if it was ever admitted. Its samples may be here.
	Allows []string `json:"allows,omitempty"`
	// Origins are all that the peer has told of. Their samples may have come with its history.
	Origins origins `json:"origins,omitempty"`
	// Admitted is this region's decision, and Flows says that the peer has made the same one.
	Admitted bool `json:"admitted,omitempty"`
	Flows    bool `json:"flows,omitempty"`
	// Again is when samples last began to flow after a break, in Unix milliseconds. It is -1 before the first break.
	Again int64 `json:"again,omitempty"`
	// Why says what keeps them from flowing although the own line names the peer.
	Why string `json:"why,omitempty"`
}

// Sharing says who shares which tenants. It is never changed. Its JSON is stored, and passes between nodes.
type Sharing struct {
	Lines   map[string][]string            `json:"lines"`   // the own ones, by class
	Offers  map[string]offer               `json:"offers"`  // the last of each peer
	Waits   map[string]string              `json:"waits"`   // by peer: why there is no first decision, or ""
	Classes map[string]map[string]standing `json:"classes"` // by class and peer
	// Since has the greatest Progress.Since of the other shards, by peer. So a gap outlasts its shard.
	Since map[string]int64 `json:"since"`
}

// next returns the sharing under a policy, after some peers have made offers.
//
// A peer is admitted to a class once both regions name each other and no other holder objects. It stays
// admitted while they name each other, so a newcomer cannot part two regions.
func (s *Sharing) next(own string, p Policy, heard map[string]offer, now int64) *Sharing {
	n := &Sharing{
		Lines: map[string][]string{}, Offers: map[string]offer{}, Waits: map[string]string{}, Classes: map[string]map[string]standing{},
	}
	classes := append(slices.Collect(maps.Keys(s.Classes)), everyone)
	named := map[string]bool{everyone: true}
	for tenant, regions := range p.Tenants {
		n.Lines[classOf(tenant)] = regions
		named[classOf(tenant)] = true
	}
	for _, peer := range p.Peers {
		o, ok := heard[peer]
		if !ok {
			o, ok = s.Offers[peer]
		}
		if n.Waits[peer] = peer + " has never answered"; ok {
			n.Offers[peer] = o
			n.Waits[peer] = ""
		}
		for class := range o.Lines {
			named[class] = true
		}
	}
	for _, class := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(classes, maps.Keys(named))))) {
		d := decision{Sharing: n, own: own, peers: p.Peers, class: class, before: lookUp(s.Classes, class)}
		n.Classes[class] = d.standings(now)
	}
	for peer, why := range s.Waits {
		if _, stays := n.Offers[peer]; stays && why == "" {
			n.Waits[peer] = ""
		}
	}
	maps.DeleteFunc(n.Classes, func(class string, all map[string]standing) bool {
		return !named[class] && reflect.DeepEqual(all, n.Classes[everyone])
	})
	return n
}

// decision is about one class.
type decision struct {
	*Sharing
	own    string
	peers  []string
	class  string
	before map[string]standing
}

func (d decision) standings(now int64) map[string]standing {
	all := map[string]standing{}
	for peer, was := range d.before {
		all[peer] = standing{Allows: was.Allows, Origins: maps.Clone(was.Origins), Again: was.Again}
	}
	for _, peer := range d.peers {
		was := d.before[peer]
		is := all[peer]
		theirs := lookUp(d.Offers[peer].Lines, d.class)
		named := allows(theirs.Regions, d.own)
		switch {
		case !allows(lookUp(d.Lines, d.class), peer):
		case !named:
			is.Why = fmt.Sprintf("region.tenants of %s does not name %s", peer, d.own)
		case was.Admitted:
			is.Admitted = true
		default:
			is.Why = d.objection(peer)
			is.Admitted = is.Why == ""
		}
		if named && (is.Admitted || is.Allows != nil) {
			is.Allows = theirs.Regions
			for origin, regions := range theirs.Origins {
				is.Origins = is.Origins.with(origin, regions)
			}
		}
		is.Flows = is.Admitted && theirs.Admitted
		switch {
		case is.Admitted && !is.Flows:
			is.Why = fmt.Sprintf("%s has not admitted %s: see its status", peer, d.own)
		case is.Flows && is.Again == 0:
			is.Again = -1
		case is.Flows && !was.Flows:
			is.Again = now
		}
		all[peer] = is
	}
	return all
}

// objection returns why a new reader is not admitted, or "". A peer that the own line lists by name has to
// be heard first. Else the order of the hellos would decide.
func (d decision) objection(reader string) string {
	own := lookUp(d.Lines, d.class)
	for _, other := range d.peers {
		o, heard := d.Offers[other]
		regions := d.before[other].Allows
		if theirs := lookUp(o.Lines, d.class).Regions; allows(theirs, d.own) && (regions != nil || allows(own, other)) {
			regions = theirs
		}
		switch {
		case other == reader:
		case regions != nil && !allows(regions, reader):
			return fmt.Sprintf("%s holds it too, and does not allow %s", other, reader)
		case !heard && slices.Contains(own, other):
			d.Waits[reader] = other + " holds a tenant too, and has never answered"
			return d.Waits[reader]
		}
	}
	return ""
}

// offerTo returns what a peer is told.
func (s *Sharing) offerTo(peer string) offer {
	lineOf := func(class string) line {
		regions := lookUp(s.Lines, class)
		if !allows(regions, peer) {
			return line{}
		}
		is := s.Classes[class][peer]
		l := line{Regions: regions, Admitted: is.Admitted}
		for origin, allowed := range s.origins(class) {
			if is.Admitted && origin != peer && (allows(allowed, peer) || is.Origins[origin] != nil) {
				l.Origins = l.Origins.with(origin, allowed)
			}
		}
		return l
	}
	why, known := s.Waits[peer]
	rest := lineOf(everyone)
	o := offer{Lines: map[string]line{everyone: rest}, Settled: known && why == ""}
	for class := range s.Classes {
		if l := lineOf(class); !reflect.DeepEqual(l, rest) {
			o.Lines[class] = l
		}
	}
	return o
}

// undecided returns why samples for a peer have to stay queued, or "".
func (s *Sharing) undecided(peer string) string {
	why, known := s.Waits[peer]
	if !known || why == "" && !s.Offers[peer].Settled {
		return peer + " has yet to hear of all regions that its region.tenants names"
	}
	return why
}

// origins returns the regions whose samples of a class may be here. A peer's own word counts. Of another region,
// all counts that it has allowed by any peer's word, so that an old report cannot circle for ever.
func (s *Sharing) origins(class string) (all origins) {
	standings := lookUp(s.Classes, class)
	for _, is := range standings {
		for origin, regions := range is.Origins {
			all = all.with(origin, slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[origin], regions)))))
		}
	}
	for peer, is := range standings {
		if is.Allows != nil {
			all = all.with(peer, is.Allows)
		}
	}
	return all
}

// veto says why a reader may not have the history of a class, or returns "". Each region whose samples may be in it has
// to allow the reader. And the reader has to know whom that region allows, since its own history will have them.
func (s *Sharing) veto(reader, class string) string {
	all := s.origins(class)
	known := lookUp(s.Offers[reader].Lines, class).Origins
	for _, origin := range slices.Sorted(maps.Keys(all)) {
		switch regions := all[origin]; {
		case origin == reader || allows(regions, everyone):
		case !allows(regions, reader):
			return fmt.Sprintf("its history has samples of %s, which does not allow %s", origin, reader)
		case known[origin] == nil:
			return fmt.Sprintf("its history has samples of %s, and %s has yet to hear whom that allows", origin, reader)
		}
	}
	return ""
}
