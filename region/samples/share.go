package samples

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/varve-db/varve/region/residency"
)

// everyone stands for all regions, and for all tenants that have no line of their own.
const everyone = residency.Everyone

// Policy is this region's own word.
type Policy struct {
	Peers []string
	// Tenants has the regions of each tenant. Both may be "*".
	Tenants map[string][]string
	// Restored is when the store was last restored, in Unix milliseconds.
	Restored int64
}

// classOf returns how hellos and the stored row name a tenant. So a region that must not have a tenant
// cannot read its name there. It can confirm a guess, as it must to find its own tenant of that name: see ADR 0093.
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
	// A line that release 0.3.0 has stored has Origins in place of a Ledger.
	Ledger  residency.Ledger `json:"ledger,omitempty"`
	Origins origins          `json:"origins,omitempty"`
}

// standing is that of one peer in one class.
type standing struct {
	// Only a row of release 0.3.0 has these two. Allows is the peer's entry in the ledger, and Origins has those of regions behind it.
	Allows  []string `json:"allows,omitempty"`
	Origins origins  `json:"origins,omitempty"`
	// Admitted is this region's decision, and Flows says that the peer has made the same one.
	Admitted bool `json:"admitted,omitempty"`
	Flows    bool `json:"flows,omitempty"`
	// Again is when samples last began to flow after a break, in Unix milliseconds. It is -1 before the first break.
	Again int64 `json:"again,omitempty"`
	// Why says what keeps them from flowing although the own line names the peer.
	Why string `json:"why,omitempty"`
	// Behind says that the peer has yet to store the own line. Samples wait, since it could pass them on by an older one.
	Behind bool `json:"behind,omitempty"`
}

// Sharing says who shares which tenants. It is never changed. Its JSON is stored, and passes between nodes.
type Sharing struct {
	Lines   map[string][]string            `json:"lines"`   // the own ones, by class
	Offers  map[string]offer               `json:"offers"`  // the last of each peer
	Waits   map[string]string              `json:"waits"`   // by peer: why there is no first decision, or ""
	Classes map[string]map[string]standing `json:"classes"` // by class and peer
	// Ledgers has the lines of all regions whose samples may be here, by class.
	Ledgers map[string]residency.Ledger `json:"ledgers,omitempty"`
	// Since has the greatest Progress.Since of the other shards, by peer. So a gap outlasts its shard.
	Since map[string]int64 `json:"since"`
}

// next returns the sharing under a policy, after some peers have made offers.
func (s *Sharing) next(own string, p Policy, heard map[string]offer, now int64) *Sharing {
	n := &Sharing{
		Lines: map[string][]string{}, Offers: map[string]offer{}, Waits: map[string]string{}, Classes: map[string]map[string]standing{},
		Ledgers: map[string]residency.Ledger{},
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
		d := decision{Sharing: n, own: own, peers: p.Peers, restored: p.Restored, class: class, before: lookUp(s.Classes, class)}
		n.Classes[class] = d.standings(d.agree(s.ledger(class), now), now)
	}
	for peer, why := range s.Waits {
		if _, stays := n.Offers[peer]; stays && why == "" {
			n.Waits[peer] = ""
		}
	}
	for class, all := range n.Classes {
		if !named[class] && reflect.DeepEqual(all, n.Classes[everyone]) && n.Ledgers[class].Equal(n.Ledgers[everyone]) {
			delete(n.Classes, class)
			delete(n.Ledgers, class)
		}
	}
	return n
}

// decision is about one class.
type decision struct {
	*Sharing
	own      string
	peers    []string
	restored int64
	class    string
	before   map[string]standing
}

// agree stores the ledger of the class, and returns by peer the regions that have yet to agree. The queues relay nothing,
// so they wait for no region that has left region.peers.
func (d decision) agree(l residency.Ledger, now int64) map[string][]string {
	own := withSelf(d.own, lookUp(d.Lines, d.class))
	l = l.Declare(d.own, own, now)
	if !allows(own, everyone) { // No forgotten line can have been wider than that.
		l = l.Renew(d.own, d.restored)
	}
	others := residency.Ledger{}
	for _, peer := range d.peers {
		o, heard := d.Offers[peer]
		if regions := lookUp(o.Lines, d.class).Regions; regions != nil && allows(own, peer) || !heard && slices.Contains(own, peer) {
			others[peer] = residency.NewDeclaration(regions, 0)
		}
	}
	awaited := map[string][]string{}
	for _, peer := range d.peers {
		theirs := lookUp(d.Offers[peer].Lines, d.class)
		if !allows(theirs.Regions, d.own) {
			continue
		}
		if theirs.Ledger == nil {
			theirs.Ledger = theirs.assume(l, peer)
		}
		h := residency.Hello{From: peer, To: d.own, Ledger: theirs.Ledger, Others: others, Only: withSelf(d.own, d.peers)}
		l, awaited[peer] = l.Hear(h)
		l = l.Declare(d.own, own, now) // The settings are the latest declaration, also after a restore.
		for _, other := range awaited[peer] {
			if _, heard := d.Offers[other]; !heard && other != d.own && !l.Has(other) {
				d.Waits[peer] = "the lines of a tenant differ, and " + other + " has never answered"
			}
		}
	}
	d.Ledgers[d.class] = l
	return awaited
}

func (d decision) standings(awaited map[string][]string, now int64) map[string]standing {
	all := map[string]standing{}
	ledger := d.Ledgers[d.class]
	for region := range ledger {
		if region != d.own {
			all[region] = standing{Again: d.before[region].Again}
		}
	}
	for _, peer := range d.peers {
		was := d.before[peer]
		is := all[peer]
		theirs := lookUp(d.Offers[peer].Lines, d.class)
		switch {
		case !allows(lookUp(d.Lines, d.class), peer):
		case !allows(theirs.Regions, d.own):
			is.Why = fmt.Sprintf("region.tenants of %s does not name %s", peer, d.own)
		case len(awaited[peer]) > 0:
			is.Why = strings.Join(awaited[peer], ", ") + " must agree: give the tenant the same line in region.tenants of all regions"
		default:
			is.Admitted = true
			is.Behind = theirs.Ledger != nil && !theirs.Ledger.Knows(d.own, ledger[d.own])
		}
		is.Flows = is.Admitted && theirs.Admitted
		switch {
		case is.Admitted && !is.Flows:
			is.Why = peer + " waits for another region to agree: see its status"
		case is.Flows && is.Again == 0:
			is.Again = -1
		case is.Flows && !was.Flows:
			is.Again = now
		}
		all[peer] = is
	}
	return all
}

// offerTo returns what a peer is told.
func (s *Sharing) offerTo(peer string) offer {
	lineOf := func(class string) line {
		regions := lookUp(s.Lines, class)
		if !allows(regions, peer) {
			return line{}
		}
		return line{Regions: regions, Admitted: s.Classes[class][peer].Admitted, Ledger: s.Ledgers[class]}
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

// hints reports whether offers tell a peer the hash of a tenant that it must not have, and for which it shows no line.
func (s *Sharing) hints(peer, tenant string) bool {
	class := classOf(tenant)
	theirs, heard := s.Offers[peer]
	return heard && allows(s.Lines[everyone], peer) && !allows(lookUp(s.Lines, class), peer) &&
		slices.Equal(lookUp(theirs.Lines, class).Regions, theirs.Lines[everyone].Regions)
}

// undecided returns why samples for a peer have to stay queued, or "".
func (s *Sharing) undecided(peer string) string {
	why, known := s.Waits[peer]
	if !known || why == "" && !s.Offers[peer].Settled {
		return peer + " has yet to hear of all regions that its region.tenants names"
	}
	return why
}

// checkHistory returns nil if a reader may have the stored samples of a tenant. The whole ledger has to name the reader.
// And the reader has to know the ledger, since its own history will have those samples.
func (s *Sharing) checkHistory(own, reader, tenant string) error {
	class := classOf(tenant)
	ledger := s.ledger(class)
	if err := errWithheld(ledger, own, reader, tenant); err != nil {
		return err
	}
	theirs := lookUp(s.Offers[reader].Lines, class)
	for origin, declared := range ledger {
		if !theirs.Ledger.Knows(origin, declared) && origin != reader {
			return fmt.Errorf("%s has yet to hear the lines of all regions that have written this tenant", reader)
		}
	}
	return nil
}
