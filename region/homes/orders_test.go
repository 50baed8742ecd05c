package homes

import (
	"slices"
	"testing"

	"github.com/varve-db/varve/region/residency/residencytest"
)

// storedStates runs the states through their stored form.
func storedStates(t *testing.T) residencytest.Subject {
	decode := func(s residencytest.Store) *state {
		if s.Row == "" {
			return &state{Region: s.Region, Parts: map[string]*part{"": {}}, Reports: map[string]report{}}
		}
		st, err := decodeState([]byte(s.Row))
		if err != nil {
			t.Fatal(err)
		}
		return st
	}
	known := map[residencytest.Store]*state{}
	shared := func(s residencytest.Store) *state {
		if known[s] == nil {
			known[s] = decode(s)
		}
		return known[s]
	}
	return residencytest.Subject{
		Declare: func(s residencytest.Store, regions []string, now int64, restored bool) string {
			st := decode(s)
			st.Sites.Regions = regions
			var origin int64
			if restored {
				origin = now
			}
			st.declare(now, origin, false)
			st.settle(s.Region)
			return string(st.encode())
		},
		Hear: func(s, peer residencytest.Store) string {
			st := decode(s)
			if slices.Contains(st.peers(), peer.Region) {
				st.ask(shared(peer))
			}
			return string(st.encode())
		},
		Sends: func(s, peer residencytest.Store) (own, all bool) {
			from, to := shared(s), shared(peer)
			all = from.checkStamp("", to.Parts[""].stamp) == nil &&
				from.allows(to.Region, "", true) == nil && to.allows(s.Region, "", true) == nil
			return all, all
		},
	}
}

//test:unraced
func TestEveryOrderOfFourRegions(t *testing.T) {
	for name, story := range residencytest.Stories() {
		t.Run(name, func(t *testing.T) { t.Log(residencytest.EveryOrder(t, storedStates(t), story, true), "states") })
	}
}

//test:unraced
func TestSeededOrdersOfFiveRegions(t *testing.T) { residencytest.Seeded(t, storedStates(t), 10) }
