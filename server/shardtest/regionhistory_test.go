package shardtest

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/region/catchup"
)

// withInstallations runs a test with the single nodes eu and us, and some more, which name no peers.
func withInstallations(t *testing.T, test func(w *globe, eu, us *fleet), more ...string) {
	var a atlas
	for _, name := range append([]string{"eu", "us"}, more...) {
		a.sites = append(a.sites, site{name: name, peers: []string{}, layout: layout{file: "rule_files: []"}})
	}
	withRegions(t, a, func(w *globe) { test(w, w.region("eu"), w.region("us")) })
}

// join has some regions name just each other, and lets them meet.
func (w *globe) join(regions ...*fleet) {
	var names []string
	for _, f := range regions {
		names = append(names, f.outpost.name)
	}
	time.Sleep(time.Second)
	for _, f := range regions {
		rest, _, _ := strings.Cut(f.layout.file, "\nregion:")
		f.layout.file = rest + "\nregion: {peers: '" + w.peers(names...) + "'}"
		for i := 1; i < len(f.nodes); i++ {
			if f.nodes[i].end != nil {
				f.must(f.server(i).Reload())
			}
		}
	}
	time.Sleep(20 * time.Second)
}

// copyFrom copies thirty days, and returns the refusal or else the ended copies. Only a label may be refused.
func (f *fleet) copyFrom(peer *fleet, label string) response {
	f.t.Helper()
	path := fmt.Sprint(copyPath, "?from=", peer.outpost.name, "&start=", time.Now().Add(-30*aDay).Unix())
	if label == "" {
		f.demand(1, http.MethodPost, path, "")
	} else if r := f.ask(1, http.MethodPost, path+"&label="+url.QueryEscape(label), ""); r.code != http.StatusOK {
		return r
	}
	f.await("the copy", func() bool {
		return !slices.ContainsFunc(f.copyJobs(), func(c catchup.Copy) bool { return c.State == catchup.StateCopying })
	})
	return f.get(1, copyPath)
}

// replace gives a single node an empty folder, and lets it refill.
func (f *fleet) replace() {
	time.Sleep(2 * time.Second)
	f.empty(1)
	f.start(1)
	time.Sleep(25 * time.Second)
}

func (f *fleet) sample(series string, value int, at time.Time) {
	f.t.Helper()
	f.demand(1, http.MethodPost, "/api/v1/import/prometheus", fmt.Sprintln(series, value, at.UnixMilli()))
}

// sums expects the sum of all samples of a selector.
func (f *fleet) sums(selector string, want int) {
	f.t.Helper()
	r := f.get(1, instant("sum(sum_over_time("+selector+"[30d])) or vector(0)", time.Now()))
	f.contains(selector+" in "+f.outpost.name, r, fmt.Sprintf(`"%d"]`, want))
}

// idleRule records a metric, and never has a result.
func idleRule(metric string) string {
	return "groups: [{name: g, rules: [{record: " + metric + ", expr: vector(1) > 2}]}]"
}

func TestALateDeletionSparesWhatCameAfterIt(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		ap, at := w.region("ap"), time.Now().Add(-aDay)
		w.join(eu, us, ap)
		remove := func(f *fleet, metric string) {
			f.contains("a deletion", f.ask(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]="+metric, ""), "202")
		}
		for _, metric := range []string{"both", "one", "again"} {
			eu.sample(metric, 9, at)
		}
		time.Sleep(2 * time.Second)
		w.cut(eu, us, true)
		w.cut(eu, ap, true)
		remove(eu, "both")
		remove(us, "both")
		eu.sample("both", 1, at)
		us.sample(`one{early="1"}`, 9, at)
		remove(eu, "one")
		later := at.Add(time.Second) // This region still has 9 at the first time, and would refuse less.
		us.sample("one", 2, later)
		remove(eu, "again")
		us.sample("again", 3, later)
		remove(eu, "again")
		us.restart(1)
		w.cut(eu, us, false)
		w.cut(eu, ap, false)
		time.Sleep(20 * time.Second)
		for _, f := range w.fleets {
			f.sums("both", 1)
			f.sums("one", 2)
			f.sums("again", 0)
			f.awaitRegionGaps(0)
		}
	}, "ap")
}

func TestALateDeletionOfUnknownOrderIsAGap(t *testing.T) {
	for name, l := range map[string]layout{"overflow": {flags: []string{tinyQueue}}, "clock": {ahead: map[int]time.Duration{1: -time.Minute}}} {
		t.Run(name, func(t *testing.T) {
			withEUAndUS(t, layout{}, l, func(w *globe, eu, us *fleet) {
				at := time.Now().Add(-aDay)
				w.cut(eu, us, true)
				eu.deleteMetric("redo")
				us.sample("redo", 1, at)
				if name == "overflow" {
					us.overflow()
				}
				w.cut(eu, us, false)
				time.Sleep(30 * time.Second)
				for _, f := range w.fleets {
					f.causesNamed(f.get(1, instant("other", at)))
					lost := f.causesNamed(f.get(1, instant("redo", at)), gap.Refill)[0]
					f.demand(1, http.MethodDelete, "/api/v1/admin/gaps/"+lost.ID, "")
					time.Sleep(12 * time.Second)
					f.awaitRegionGaps(0)
				}
			})
		})
	}
}

func TestAReplacedRegionGetsTimesBeforeTheFirstContact(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		eu.sample("old", 1, time.Now().Add(-3*aDay))
		eu.sample("old", 2, time.Now())
		eu.flushAll()
		us.sample("alone", 1, time.Now().Add(-2*aDay))
		w.join(eu, us)
		eu.sample(`imported{to="eu"}`, 1, time.Now().Add(-aDay))
		us.sample(`imported{to="us"}`, 2, time.Now().Add(-aDay))
		us.replace()
		us.sums("imported", 3)
		us.causesNamed(us.get(1, instant("imported", time.Now().Add(-aDay))), gap.Cut)
		us.contains("a history that nobody has copied", us.get(1, instant("alone", time.Now().Add(-2*aDay))), "only this region had")
	})
}

func TestNoCopyDoublesASharedHistory(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		ap := w.region("ap")
		w.join(eu, us)
		eu.sample("hist", 1, time.Now().Add(-aDay))
		time.Sleep(2 * time.Second)
		eu.flushAll()
		w.join(eu, us, ap)
		for _, peer := range []*fleet{eu, us} {
			ap.contains("a label", ap.copyFrom(peer, "region="+peer.outpost.name), "400", "without --label")
			ap.copyFrom(peer, "")
		}
		ap.sums("hist", 1)
		ap.kill(1)
		us.replace()
		us.sums("hist", 1)
		us.awaitRegionGaps(time.Minute, "cut away ap", "cut lost this region")
	}, "ap")
}

func TestNoCopyDoublesTheHistoriesOfTwoInstallations(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		for _, at := range []time.Time{time.Now().Add(-3 * time.Hour), time.Now().Add(-time.Hour)} {
			eu.sample("hist", 1, at)
			eu.sample("doomed", 1, at)
			us.sample("hist", 10, at)
		}
		eu.flushAll()
		us.flushAll()
		w.join(eu, us)
		us.sample("hist", 100, time.Now().Add(-2*time.Hour)) // It is still in the queue.
		eu.contains("the copy", eu.copyFrom(us, "region=us"), `"samples":2,`, `"present":1`)
		us.copyFrom(eu, "region=eu")
		us.demand(1, http.MethodPost, `/api/v1/admin/tsdb/delete_series?match[]=doomed{region="eu"}`, "")
		check := func() {
			t.Helper()
			eu.sums("hist", 122)
			us.sums("hist", 122)
			eu.sums(`hist{region="us"}`, 20)
			us.sums(`hist{region="eu"}`, 2)
			us.sums("doomed", 0)
		}
		check()
		for _, label := range []string{"region=us", "", "site=west"} {
			eu.copyFrom(us, label)
			check()
		}
		time.Sleep(12 * time.Second)
		us.replace()
		us.sums("hist", 122)
		us.sums(`hist{region="us"}`, 20)
		us.sums("doomed", 0)
		for _, g := range us.awaitRegionGaps(0, "cut lost this region", "refill lost equal samples", "refill lost eu, label") {
			if g.Cause == gap.Refill && g.Min != g.Max {
				t.Errorf("only the import is in doubt: %+v", g)
			}
		}
	})
}

func TestAReplacedRegionNamesWhatItsPeerKeepsShorter(t *testing.T) {
	withEUAndUS(t, layout{file: "retention: {policies: [{match: short, keep: 2d}]}"}, layout{}, func(_ *globe, _, us *fleet) {
		us.sample("short", 1, time.Now().Add(-3*aDay))
		us.replace()
		us.contains("an old day", us.get(1, instant("short", time.Now().Add(-3*aDay))), "beyond its retention")
		us.causesNamed(us.get(1, instant("short", time.Now().Add(-aDay))), gap.Cut)
	})
}
