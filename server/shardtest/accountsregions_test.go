package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/server/config"
)

// This file has the stories of TestAccounts in which an operator works on regions with shards. The region eu has two
// shards, us has one node or two shards, and ap comes and goes.

// proceduresFrom is the first seed of these stories.
const proceduresFrom = 100_001

var procedureSteps = []storyMove{
	{"import old days in a cut", 1, func(s *story) { s.inCut(func(*fleet) { s.everywhere(s.importOldDays) }) }},
	{"delete and import in a cut", 4, func(s *story) { s.inCut(func(*fleet) { s.deleteAndImport() }) }},
	{"delete, import and overflow in a cut", 1, func(s *story) { s.inCut(s.loseTheOrder) }},
	{"delete and import", 1, (*story).deleteAndImport},
	{"replace a region", 3, func(s *story) { s.replaceWhole(oneOf(s.random, s.running()...)) }},
	{"replace a region while a third is down", 1, (*story).replaceBesideOutage},
	{"restore a region or a shard", 2, (*story).restoreInRegion},
	{"give up a shard of a region", 2, (*story).giveUpInRegion},
	{"add or remove a region", 3, (*story).addOrRemove},
	{"lose a region in a cut", 3, (*story).loseInCut},
	{"replace a region beside an incomplete peer", 2, (*story).replaceBesideNewcomer},
}

func playProcedures(t *testing.T, s *story) {
	var sites []site
	for _, name := range []string{"eu", "us", "ap"} {
		l, _ := backedUp(t, 0)
		l.flags = append(l.flags, tinyQueue)
		l.options = cacheAll
		sites = append(sites, site{name: name, peers: []string{}, layout: s.ruled(t, l, beatRule)})
	}
	sites[0].shards = []int{1, 1}
	sites[1].shards = oneOf(s.random, nil, nil, []int{1, 1})
	withRegions(t, atlas{sites: sites}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		w.region("ap").stop(1)
		defer s.open(eu)()
		s.everywhere(func(int) {
			if len(s.layout.shards) > 0 {
				s.share(false)
			}
		})
		s.send(1, s.oldDays("own", 3*aDay, time.Hour))
		eu.flushAll()
		w.join(eu, us)
		us.copyFrom(eu, "")
		for range 4 {
			s.everywhere(s.importOldDays)
			s.live(2 * storyRound)
			time.Sleep(2 * time.Second)
			s.arrived()
			s.take("step", s.draw(procedureSteps))
			s.watch()
			s.live(2 * storyRound)
			s.settle(func() { s.live(storyRound) })
			time.Sleep(2 * time.Second)
			s.arrived()
			s.review()
			s.everywhere(s.checkLosses)
			s.everywhere(s.checkCounts)
		}
	})
}

// arrived has all regions account for all samples and deletions so far.
func (s *story) arrived() {
	s.books.callIn()
	for _, b := range s.books.entries {
		b.answered = b.sent.Add(-namedWithin)
	}
}

// checkLosses allows the gaps of lost queues, of a deletion whose order is lost, and of a tenant that is not shared.
func (s *story) checkLosses(i int) {
	var list struct{ Data struct{ Gaps []gap.Gap } }
	s.must(json.Unmarshal([]byte(s.demand(i, http.MethodGet, gapsPath, "").body), &list))
	for _, g := range list.Data.Gaps {
		ofQueue := g.Cause == gap.Cut || g.Cause != gap.Refill && g.Min > s.began.Add(-20*time.Minute).UnixMilli()
		ofDeletion := strings.HasPrefix(g.Source, "a deletion") && s.books.causes[gap.Refill].lost
		if !ofQueue && !ofDeletion && !isSeam(g) && g.Tenant != "private" {
			s.t.Fatalf("WRONG: a gap of %s outlives its cause: %+v", s.outpost.name, g)
		}
	}
}

// checkCounts wants each round of a rule once, and both of the equal samples of two histories.
func (s *story) checkCounts(i int) {
	s.beats(i, time.Now())
	wrong := "(sum(sum_over_time(same[30d])) or vector(0)) != sum(sum_over_time(histories[30d]))"
	if r := s.demand(i, http.MethodGet, instant(wrong, time.Now()), ""); !strings.Contains(r.body, `"result":[]`) {
		s.t.Fatalf("WRONG: %s has not one equal sample of each history: %s", s.outpost.name, r)
	}
}

// running returns the regions that are part of the installation.
func (s *story) running() []*fleet {
	return slices.DeleteFunc(slices.Clone(s.fleets()), func(f *fleet) bool { return f.nodes[1].end == nil })
}

// oldDays books samples of both groups. Other regions account for them once they have arrived: no cut covers old days.
func (s *story) oldDays(name string, ages ...time.Duration) (samples []*booking) {
	time.Sleep(time.Millisecond)
	for _, age := range ages {
		for n := range 4 {
			at := time.Now().Add(-age).UnixMilli()
			b := booking{group: storyGroups[n%2], name: fmt.Sprint(s.outpost.name, name, n), time: at, region: s.outpost.name}
			samples = append(samples, s.books.add(b))
		}
	}
	return samples
}

func (s *story) importOldDays(i int) {
	samples := s.oldDays("old", oneOf(s.random, aDay, 2*aDay, 4*aDay))
	s.send(i, samples)
	for _, b := range samples {
		b.answered = b.sent.Add(aDay)
	}
}

// inCut cuts one region off from all others.
func (s *story) inCut(meanwhile func(alone *fleet)) {
	alone := oneOf(s.random, s.running()...)
	cut := func(cut bool) {
		s.note("%s is cut off: %t", alone.outpost.name, cut)
		for _, other := range s.running() {
			s.outpost.globe.cut(alone, other, cut)
		}
	}
	s.mayOpen(gap.Cut, gap.Refill)
	cut(true)
	s.live(oneOf(s.random, storyRound, storyRound, 8*storyRound))
	meanwhile(alone)
	if s.random.IntN(3) == 0 {
		s.in(oneOf(s.random, s.running()...), func() { s.crash(s.kill, func() {}, s.witnesses()...) })
	}
	s.glance()
	cut(false)
}

func (s *story) deleteIn(f *fleet, group string) {
	s.in(f, func() {
		s.note("%s deletes", f.outpost.name)
		s.insistOn(http.MethodPost, `/api/v1/admin/tsdb/delete_series?match[]=m{g="`+group+`"}`, "")
	})
	s.books.delete(group, &bookedDeletion{at: time.Now(), pending: true})
}

func (s *story) deleteAndImport() {
	s.mayOpen(gap.Refill)
	for range 1 + s.random.IntN(3) {
		s.deleteIn(oneOf(s.random, s.running()...), storyGroups[s.random.IntN(2)])
		s.everywhere(s.importOldDays)
		if s.random.IntN(2) == 0 {
			oneOf(s.random, s.running()...).flushAll()
		}
	}
}

// loseTheOrder has a region drop the queue that says what was written after a deletion.
func (s *story) loseTheOrder(alone *fleet) {
	others := slices.DeleteFunc(s.running(), func(f *fleet) bool { return f == alone })
	s.deleteIn(oneOf(s.random, others...), "x")
	s.in(alone, func() { s.importOldDays(1) })
	s.books.loseAny("its order is lost", func(b *booking) bool { return b.group == "x" })
	s.mayLose(gap.Refill)
	alone.overflow()
}

// mayRefill explains the gaps of a lost store.
func (s *story) mayRefill(causes ...gap.Cause) {
	s.mayOpen(gap.Cut, gap.Refill, gap.Shard, gap.Detour)
	s.mayLose(append(causes, gap.Cut)...)
}

func (s *story) replaceWhole(f *fleet) {
	s.mayRefill()
	s.in(f, func() {
		s.emptyAll()
		s.glance()
		s.regrow()
	})
}

func (s *story) emptyAll() {
	s.note("%s gets empty folders", s.outpost.name)
	s.empty(s.witnesses()...)
	s.known = placement.Initial()
	s.start(1)
	s.awaitReady(1)
}

func (s *story) regrow() {
	if len(s.layout.shards) > 0 {
		s.growBy(1, "all")
		s.rest()
	}
}

// haveRegions adds or removes ap if need be.
func (s *story) haveRegions(n int) (w *globe, eu, us, ap *fleet) {
	if len(s.running()) != n {
		s.addOrRemove()
		s.live(2 * storyRound)
		time.Sleep(2 * time.Second)
	}
	w = s.outpost.globe
	return w, w.region("eu"), w.region("us"), w.region("ap")
}

// loseInCut replaces or removes ap after a cut from one peer or both. What one peer has got must reach the other.
func (s *story) loseInCut() {
	w, eu, us, ap := s.haveRegions(3)
	s.mayRefill()
	since := time.Now()
	apart := oneOf(s.random, []*fleet{eu}, []*fleet{us}, []*fleet{eu, us})
	for _, f := range apart {
		s.note("ap is cut off from %s", f.outpost.name)
		w.cut(ap, f, true)
	}
	s.everywhere(s.importOldDays)
	s.live(oneOf(s.random, storyRound, 8*storyRound))
	time.Sleep(2 * time.Second)
	s.books.loseAny("its queue is gone", func(b *booking) bool { return len(apart) == 2 && b.region == "ap" && b.sent.After(since) })
	ap.empty(1)
	w.cut(ap, eu, false)
	w.cut(ap, us, false)
	if s.random.IntN(2) == 0 {
		s.note("ap is removed")
		w.join(eu, us)
	} else {
		ap.start(1)
	}
	time.Sleep(3 * storyRound) // Only a lost gap tells of the samples that are salvaged.
}

// replaceBesideNewcomer has us reach only ap, which has yet to copy the history.
func (s *story) replaceBesideNewcomer() {
	w, eu, us, ap := s.haveRegions(2)
	s.mayRefill()
	ap.start(1)
	ap.awaitReady(1)
	w.join(eu, us, ap)
	w.cut(eu, us, true)
	s.in(us, func() {
		s.emptyAll()
		time.Sleep(3 * storyRound)
		s.must(s.check(1))
		w.cut(eu, us, false)
		ap.copyFrom(eu, "")
		s.regrow()
	})
}

func (s *story) replaceBesideOutage() {
	s.haveRegions(3)
	s.in(s.fleets()[2], func() {
		s.crash(s.kill, func() {
			replaced := oneOf(s.random, s.running()...)
			s.replaceWhole(replaced)
			s.live(8 * storyRound)
			listed := replaced.get(1, gapsPath).body
			if strings.Contains(listed, `"text":"a gap is being copied`) || !strings.Contains(listed, `"source":"ap","state":"away"`) {
				s.t.Fatalf("WRONG: beside one complete peer, %s lists %s", replaced.outpost.name, listed)
			}
			s.review()
		}, 1)
	})
}

// furtherShard returns a region's last shard.
func (s *story) furtherShard() placement.Number {
	s.follow()
	return slices.Max(s.known.Serving())
}

func (s *story) restoreInRegion() {
	s.mayRefill(gap.Restore)
	s.in(oneOf(s.random, s.running()...), func() {
		folder := s.copyFolder(1)
		s.insistOn(http.MethodPost, backupPath, "")
		s.deleteAndImport()
		s.live(2 * storyRound)
		time.Sleep(2 * time.Second)
		if len(s.layout.shards) == 0 {
			s.must(os.Remove(filepath.Join(folder, config.StoreFolder, "LOCK")))
			s.crash(s.stop, func() { s.nodes[1].folder = folder }, 1)
			return
		}
		shard := s.furtherShard()
		s.kill(s.nodesOf(shard)...)
		s.addSpares(1, 1)
		s.insistOn(http.MethodPost, fmt.Sprint(restorePath, "?shard=", shard), "")
		s.awaitReady(len(s.nodes) - 1)
	})
}

func (s *story) giveUpInRegion() {
	s.mayRefill(gap.GivenUp)
	shard := s.furtherShard()
	s.kill(s.nodesOf(shard)...)
	s.insistOn(http.MethodPost, fmt.Sprint(commands, "drain?lose_data=true&shard=", shard), "")
	s.watch()
	s.regrow()
}

// addOrRemove has ap join, the first time maybe with a history of its own, or leave for good.
func (s *story) addOrRemove() {
	w := s.outpost.globe
	eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
	s.mayRefill()
	if len(s.running()) == 3 {
		s.note("ap leaves")
		ap.empty(1)
		w.join(eu, us)
		return
	}
	ap.start(1)
	ap.awaitReady(1)
	own := !strings.Contains(ap.layout.file, "peers") && s.random.IntN(2) == 0
	if s.note("ap joins, with a history: %t", own); own {
		s.in(ap, func() { s.send(1, s.oldDays("own", 7*aDay, 6*aDay)) })
	}
	clash := own && s.random.IntN(2) == 0
	if clash {
		s.note("both histories have the same sample")
		at := time.Now().Add(-150 * time.Hour)
		eu.sample("same", 1, at)
		ap.sample("same", 1, at)
		eu.sample("histories", 2, at)
		time.Sleep(2 * time.Second)
	}
	w.join(eu, us, ap)
	for range 2 {
		if own {
			eu.copyFrom(ap, "region=ap")
			us.copyFrom(ap, "region=ap")
		}
		ap.copyFrom(oneOf(s.random, eu, us), "")
	}
	ap.copyFrom(eu, "region=eu") // a mistake
	if clash {                   // Its copies were refused.
		s.replaceWhole(ap)
	}
}
