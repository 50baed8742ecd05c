package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/transfer"
)

// awaitRegionGaps waits until the last node lists exactly some gaps of regions, each as "cause state source".
func (f *fleet) awaitRegionGaps(wait time.Duration, want ...string) []gap.Gap {
	f.t.Helper()
	for until := time.Now().Add(wait); ; time.Sleep(200 * time.Millisecond) {
		var reply struct{ Data struct{ Gaps []gap.Gap } }
		f.must(json.Unmarshal([]byte(f.demand(len(f.nodes)-1, http.MethodGet, "/api/v1/gaps", "").body), &reply))
		all := slices.DeleteFunc(reply.Data.Gaps, func(g gap.Gap) bool {
			return g.Cause != gap.Cut && g.Cause != gap.Refill && g.Cause != gap.Refused || isSeam(g)
		})
		var got []string
		for _, g := range all {
			got = append(got, fmt.Sprint(g.Cause, " ", g.State, " ", g.Source))
		}
		if slices.Sort(got); slices.Equal(got, want) {
			return all
		}
		if !time.Now().Before(until) {
			f.t.Fatalf("%s has the gaps %q, want %q", f.outpost.name, got, want)
		}
	}
}

// warnsUntilWhole expects each answer to warn until it has the eight series of put.
func (f *fleet) warnsUntilWhole(metric string) {
	f.t.Helper()
	for range 3000 {
		r := f.get(1, instant("count("+metric+")", time.Now()))
		if strings.Contains(r.body, `"8"]`) {
			return
		}
		if r.code == http.StatusOK && !strings.Contains(r.body, `"warnings"`) {
			f.t.Fatalf("an answer lacks samples, and does not warn: %s", r)
		}
		time.Sleep(20 * time.Millisecond)
	}
	f.t.Fatalf("%s has not come", metric)
}

func TestACutWarnsUntilItsSamplesAreHere(t *testing.T) {
	for name, shape := range regionShapes {
		t.Run(name, func(t *testing.T) {
			onlyLong(t, name != "single")
			withEUAndUS(t, layout{shards: shape[0]}, layout{flags: []string{tinyQueue}}, func(w *globe, eu, us *fleet) {
				last, began := len(eu.nodes)-1, time.Now()
				w.cut(eu, us, true)
				us.put("during", 0)
				time.Sleep(50 * time.Second)
				eu.awaitRegionGaps(0)
				eu.contains("a young cut", eu.get(last, instant("during", time.Now())), `"infos":["samples may be missing: region us`)
				eu.awaitRegionGaps(15*time.Second, "cut away us")
				var answer struct{ Warnings []string }
				eu.must(json.Unmarshal([]byte(eu.get(last, instant("during", time.Now())).body), &answer))
				if len(answer.Warnings) != 1 || transfer.Incomplete(answer.Warnings[0]) {
					eu.t.Errorf("the warnings are %q", answer.Warnings)
				}
				read, err := (&prompb.ReadRequest{Queries: []*prompb.Query{{
					EndTimestampMs: time.Now().UnixMilli(), Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "during"}},
				}}}).Marshal()
				eu.must(err)
				eu.demand(last, http.MethodPost, "/api/v1/read", string(snappy.Encode(nil, read)))
				eu.same(last, instant(`during{region="eu"}`, time.Now()))
				eu.same(last, instant("during", began.Add(-2*time.Minute)))
				eu.same(last, instant("during", time.Now()), orgIDHeader, "private")

				us.overflow()
				eu.kill(1)
				eu.start(1)
				w.cut(eu, us, false)
				eu.warnsUntilWhole("during")
				eu.awaitRegionGaps(15 * time.Second)
				us.awaitRegionGaps(15 * time.Second)
			})
		})
	}
}

func TestRemovingAPeerEndsTheWarnings(t *testing.T) {
	for _, how := range []string{"peers", "tenants"} {
		t.Run(how, func(t *testing.T) {
			withEUAndUS(t, layout{file: allTenants}, layout{}, func(_ *globe, eu, us *fleet) {
				died := time.Now()
				us.kill(1)
				eu.awaitRegionGaps(65*time.Second, "cut away us")
				if how == "peers" {
					eu.outpost.flags = eu.outpost.flags[:1]
					eu.restart(1)
				} else {
					eu.layout.file = "region: {tenants: {default: eu}}"
					eu.must(eu.server(1).Reload())
				}
				g := eu.awaitRegionGaps(5*time.Second, "cut lost us")[0]
				if after := time.UnixMilli(g.Max).Sub(died); after < 55*time.Second {
					eu.t.Errorf("the gap ends %v after the peer", after)
				}
				eu.contains("a query of that time", eu.get(1, instant("m", died)), `"infos"`, "us was removed")
				time.Sleep(31 * time.Second)
				eu.same(1, instant("m[30s]", time.Now()))
				eu.demand(1, http.MethodDelete, "/api/v1/admin/gaps/"+g.ID, "")
				eu.restart(1)
				time.Sleep(7 * time.Second)
				eu.awaitRegionGaps(0)
			})
		})
	}
}

func TestAnEmptiedRegionGetsTheMetricsOfRulesToo(t *testing.T) {
	withEUAndUS(t, ruled(t, layout{}, idleRule("mine")), ruled(t, layout{}, idleRule("edge")), func(w *globe, eu, us *fleet) {
		eu.put("edge", 0)
		eu.put("ALERTS", 0)
		us.put("kept", 0, orgIDHeader, "private")
		us.sample(`ALERTS{tenant="private"}`, 1, time.Now()) // as from an alert on that tenant's limits
		w.converge()
		eu.empty(1)
		eu.start(1)
		eu.warnsUntilWhole("edge")
		eu.warnsUntilWhole("ALERTS")
		eu.awaitRegionGaps(15*time.Second, "cut lost this region", "refill lost us, recorded", "refill lost us, withheld")
		us.awaitRegionGaps(20*time.Second, "cut lost eu, queue")
		eu.sums(`ALERTS{tenant="private"}`, 0)
		for metric, named := range map[string]bool{"mine": true, "edge": false} {
			if r := eu.get(1, instant(metric, time.Now())); strings.Contains(r.body, "results of rules") != named {
				eu.t.Errorf("%s: %s", metric, r)
			}
		}
	})
}

func TestARefillStallsAndIsGivenUp(t *testing.T) {
	for _, how := range []string{"cancelled", "removed"} {
		t.Run(how, func(t *testing.T) {
			withEUAndUS(t, layout{}, layout{flags: []string{tinyQueue}}, func(w *globe, eu, us *fleet) {
				w.cut(eu, us, true)
				us.put("during", 0)
				us.overflow()
				w.cut(eu, us, false)
				for i := 0; i < 3000 && len(eu.copyJobs()) == 0; i++ {
					time.Sleep(20 * time.Millisecond)
				}
				us.kill(1)
				eu.awaitRegionGaps(time.Second, "refill filling us")
				if how == "removed" {
					eu.outpost.flags = eu.outpost.flags[:1]
					eu.restart(1)
					eu.awaitRegionGaps(5*time.Second, "cut lost us", "refill lost us, rest")
					return
				}
				time.Sleep(gap.StallAfter)
				eu.awaitRegionGaps(20*time.Second, "cut away us", "refill away us")
				eu.demand(1, http.MethodDelete, copyPath+"?from=us", "")
				eu.awaitRegionGaps(time.Second, "cut away us", "refill lost us, rest")
			})
		})
	}
}

func TestARegionRefillsAShardThatWasGivenUp(t *testing.T) {
	withEUAndUS(t, layout{shards: []int{1, 1}}, layout{}, func(w *globe, eu, us *fleet) {
		eu.put("mine", 0)
		us.put("theirs", 2*aDay)
		eu.put("kept", 2*aDay, orgIDHeader, "private")
		w.converge()
		eu.kill(2)
		eu.await("the end of shard 2", func() bool {
			return eu.ask(1, http.MethodPost, commands+"drain?shard=2&lose_data=true", "").code == http.StatusOK
		})
		eu.awaitText(1, instant(`count(last_over_time({from=~".+"}[3d]))`, time.Now()), `"16"]`)
		eu.contains("the copies", eu.copyJobs(), "has given up a shard")
		us.awaitRegionGaps(20*time.Second, "cut lost eu, shard")
		time.Sleep(15 * time.Second)
		past := instant("theirs", time.Now().Add(-2*aDay))
		eu.causesNamed(eu.get(1, past), gap.Cut) // Its queue is lost.
		eu.causesNamed(eu.get(1, past, orgIDHeader, "private"), gap.GivenUp)
	})
}

// No mark rises while a shard is dead, so the new leader finds an old one.
func TestElectionsAndADeadShardMakeNoCut(t *testing.T) {
	onlyLong(t, true)
	withEUAndUS(t, layout{shards: []int{3, 1, 1}}, layout{shards: []int{3}}, func(_ *globe, eu, us *fleet) {
		calm := func(seconds int, regions ...*fleet) {
			for range 4 * seconds {
				time.Sleep(time.Second / 4)
				for _, f := range regions {
					f.awaitRegionGaps(0)
				}
			}
		}
		us.member(us.leader(1)).Abstain("a test")
		calm(70, eu, us)
		eu.kill(4)
		calm(70, eu)
		eu.kill(eu.leader(1))
		calm(30, eu)
	})
}
