//test:unraced
package residency

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/region/residency/residencytest"
)

// subject has no Hello.Others, which only ever delay an agreement.
func subject(t *testing.T) residencytest.Subject {
	ledgers := map[string]Ledger{}
	row := func(l Ledger) string {
		text, err := json.Marshal(l)
		if err != nil {
			t.Fatal(err)
		}
		ledgers[string(text)] = l
		return string(text)
	}
	return residencytest.Subject{
		Declare: func(s residencytest.Store, regions []string, now int64, restored bool) string {
			l := ledgers[s.Row].Declare(s.Region, regions, now)
			if restored {
				l = l.Renew(s.Region, now)
			}
			return row(l)
		},
		Hear: func(s, peer residencytest.Store) string {
			l, _ := ledgers[s.Row].Hear(Hello{From: peer.Region, To: s.Region, Ledger: ledgers[peer.Row]})
			return row(l)
		},
		Sends: func(s, peer residencytest.Store) (own, all bool) {
			all = s.Row == peer.Row && slices.Contains(ledgers[s.Row].InForce(), peer.Region)
			return all, all
		},
	}
}

func TestEveryOrderOfFourRegions(t *testing.T) {
	const two, three, four = "eu us", "eu us ap", "eu us ap cn"
	stories := residencytest.Stories() // With the stored hellos of the callers, the next two have too many states.
	stories["retract"] = residencytest.Story{{three, four, three}, {three, four}, {three, four}, {four}}
	stories["merge"] = residencytest.Story{{two, four}, {two, four}, {"ap cn", four}, {"ap cn", four}}
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			t.Log(residencytest.EveryOrder(t, subject(t), story, !seeds.Long()), "states")
		})
	}
}

// Each of four regions goes on to declare any set that names it. The short form takes every 61st combination.
func TestEveryOrderOfEveryChange(t *testing.T) {
	stride, states := 61, 0
	if seeds.Long() {
		stride = 1
	}
	for _, first := range [][]string{
		{"eu us", "eu us", "ap cn", "ap cn"}, {"eu us ap", "eu us ap", "eu us ap", "cn"}, slices.Repeat([]string{"eu us ap cn"}, 4),
	} {
		for choice := 0; choice < 1<<12; choice += stride {
			var story residencytest.Story
			for i, own := range residencytest.Regions()[:4] {
				next := own
				for bit, other := range slices.Delete(residencytest.Regions()[:4], i, i+1) {
					if choice>>(3*i+bit)&1 == 1 {
						next += " " + other
					}
				}
				story = append(story, []string{first[i], next})
			}
			states += residencytest.EveryOrder(t, subject(t), story, true)
		}
	}
	t.Log(states, "states")
}

func TestSeededOrdersOfFiveRegions(t *testing.T) { residencytest.Seeded(t, subject(t), 50) }

func TestAFormerRegionCannotPartTheOthers(t *testing.T) {
	var all Ledger
	for _, region := range []string{"ap", "eu", "us"} {
		all = all.Declare(region, strings.Fields("ap eu us"), 10)
	}
	us := all.Declare("us", strings.Fields("eu us"), 20)
	us, awaited := us.Hear(Hello{From: "ap", To: "us", Ledger: all.Declare("ap", strings.Fields("ap us"), 30)})
	if !slices.Equal(us.InForce(), []string{"eu", "us"}) || len(awaited) == 0 {
		t.Errorf("%v are in force, and %v awaited", us.InForce(), awaited)
	}
}
