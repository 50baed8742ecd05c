package samples

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/varve-db/varve/region/residency/residencytest"
)

// storedSharings runs the sharings of some regions through their stored form.
func storedSharings(t *testing.T, regions int) residencytest.Subject {
	known := map[string]*Sharing{"": {}}
	next := func(s residencytest.Store, p Policy, heard map[string]offer, now int64) string {
		p.Peers = slices.DeleteFunc(residencytest.Regions()[:regions], func(name string) bool { return name == s.Region })
		n := known[s.Row].next(s.Region, p, heard, now)
		for peer, is := range n.Classes[everyone] { // These decide nothing, and would multiply the states.
			is.Again = 0
			is.Why = ""
			n.Classes[everyone][peer] = is
		}
		row, err := json.Marshal(n)
		if err == nil && known[string(row)] == nil {
			known[string(row)], err = decodeRow(row)
		}
		if err != nil {
			t.Fatal(err)
		}
		return string(row)
	}
	return residencytest.Subject{
		Settings: true,
		Declare: func(s residencytest.Store, regions []string, now int64, restored bool) string {
			p := Policy{Tenants: map[string][]string{everyone: regions}}
			if restored {
				p.Restored = now
			}
			return next(s, p, nil, now)
		},
		Hear: func(s, peer residencytest.Store) string {
			return next(s, Policy{Tenants: known[s.Row].Lines}, map[string]offer{peer.Region: known[peer.Row].offerTo(s.Region)}, 0)
		},
		Sends: func(s, peer residencytest.Store) (own, all bool) {
			there, back := known[s.Row].Classes[everyone][peer.Region], known[peer.Row].Classes[everyone][s.Region]
			own = there.Flows && !there.Behind && back.Flows
			return own, own && known[s.Row].checkHistory(s.Region, peer.Region, everyone) == nil
		},
	}
}

//test:unraced
func TestEveryOrderOfFourRegions(t *testing.T) {
	for name, story := range residencytest.Stories() {
		t.Run(name, func(t *testing.T) { t.Log(residencytest.EveryOrder(t, storedSharings(t, 4), story, true), "states") })
	}
}

//test:unraced
func TestSeededOrdersOfFiveRegions(t *testing.T) { residencytest.Seeded(t, storedSharings(t, 5), 5) }
