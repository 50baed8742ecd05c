package shardtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/region/catchup"
)

const (
	copyPath    = "/api/v1/admin/regions/copy"
	allTenants  = "region: {tenants: {'*': '*'}}"
	tinyQueue   = "--forward.max-queue-bytes=1MiB"
	aDay        = 24 * time.Hour
	orgIDHeader = "X-Scope-OrgID"
)

// withEUAndUS runs a test with two regions that have met, and a reference.
func withEUAndUS(t *testing.T, ofEU, ofUS layout, test func(w *globe, eu, us *fleet)) {
	withRegions(t, atlas{reference: true, sites: []site{{name: "eu", layout: ofEU}, {name: "us", layout: ofUS}}}, func(w *globe) {
		for _, f := range w.fleets {
			if len(f.layout.shards) > 1 {
				f.share(false)
			}
		}
		time.Sleep(15 * time.Second)
		test(w, w.region("eu"), w.region("us"))
	})
}

// put writes one sample of eight series to a region and the reference.
func (f *fleet) put(metric string, ago time.Duration, headers ...string) {
	f.t.Helper()
	at := time.Now().Add(-ago).UnixMilli()
	var lines strings.Builder
	for i := range 8 {
		fmt.Fprintf(&lines, "%s{from=%q,i=\"%d\"} %v %d\n", metric, f.outpost.name, i, float64(at%1000+int64(i))/7, at)
	}
	f.await("a write", func() bool {
		return f.ask(1, http.MethodPost, "/api/v1/import/prometheus", lines.String(), headers...).code/100 == 2
	})
	f.demand(reference, http.MethodPost, "/api/v1/import/prometheus", lines.String(), headers...)
	time.Sleep(10 * time.Millisecond)
}

// flushAll flushes the nodes of a region, leaders first.
func (f *fleet) flushAll() {
	for range 2 {
		for i := 1; i < len(f.nodes); i++ {
			if f.nodes[i].end != nil {
				f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
			}
		}
	}
}

// overflow makes the queues of a region that is cut off lose what they have.
func (f *fleet) overflow() {
	f.flushAll()
	noise := make([]byte, 15_000)
	random := rand.NewChaCha8([32]byte{})
	for round := range min(len(f.layout.shards), 1) + 1 {
		time.Sleep(time.Duration(round) * time.Minute) // A cluster's log is cut between minutes.
		var lines strings.Builder
		for range 90 * max(len(f.layout.shards), 1) {
			_, _ = random.Read(noise)
			fmt.Fprintf(&lines, "Pad{i=\"%x\"} 1\n", noise)
		}
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", lines.String(), orgIDHeader, "private")
		f.flushAll()
	}
	f.await("a gap in the queue", func() bool {
		return strings.Count(f.get(1, "/api/v1/status/forward").body, `"cause"`) >= max(len(f.layout.shards), 1)
	})
}

var lostGapInfos = regexp.MustCompile(`,"infos":\["samples may be missing: [^\]]*\]`)

// converge waits until the regions answer as the reference does, but for lost gaps, and expects that to last.
func (w *globe) converge(headers ...string) {
	w.t.Helper()
	path := func() string { return instant(`{__name__=~"[a-z]+"}[30d]`, time.Now()) }
	answer := func(f *fleet, i int, path string) string {
		return lostGapInfos.ReplaceAllString(f.get(i, path, headers...).body, "")
	}
	for _, f := range w.fleets[:len(w.atlas.sites)] {
		for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(time.Second) {
			if p := path(); answer(f, 1, p) == f.get(reference, p, headers...).body {
				break
			}
		}
	}
	time.Sleep(3 * time.Second)
	for _, f := range w.fleets[:len(w.atlas.sites)] {
		p := path()
		if got, want := answer(f, len(f.nodes)-1, p), answer(f, reference, p); got != want {
			w.t.Errorf("%s:\n got %s\nwant %.1500s", f.outpost.name, got, want)
		}
	}
}

func (f *fleet) copyJobs() []catchup.Copy {
	var reply struct {
		Data struct{ Copies []catchup.Copy }
	}
	_ = json.Unmarshal([]byte(f.get(1, copyPath).body), &reply) // A node that starts lists none.
	return reply.Data.Copies
}

// deleteMetric deletes without an end in a region, and up to the present at the reference.
func (f *fleet) deleteMetric(metric string) response {
	f.t.Helper()
	path := "/api/v1/admin/tsdb/delete_series?match[]=" + url.QueryEscape(metric)
	f.demand(reference, http.MethodPost, path, "")
	return f.demand(len(f.nodes)-1, http.MethodPost, path, "")
}

// onlyLong skips a test unless the long forms are asked for.
func onlyLong(t *testing.T, long bool) {
	if long && !seeds.Long() {
		t.Skip("it runs with VARVE_LONG=1")
	}
}

var regionShapes = map[string][2][]int{"single": {}, "three": {{3}, nil}, "shards": {{1, 1}, {1, 1}}}

func TestAGapCloses(t *testing.T) {
	for name, shape := range regionShapes {
		t.Run(name, func(t *testing.T) {
			onlyLong(t, name != "single")
			l := layout{flags: []string{tinyQueue}, file: "region: {tenants: {default: '*', late: '*'}}"}
			ofEU, ofUS := l, l
			ofEU.shards = shape[0]
			ofUS.shards = shape[1]
			withEUAndUS(t, ofEU, ofUS, func(w *globe, eu, us *fleet) {
				eu.put("before", 0)
				us.put("before", 0)
				w.converge()
				if got := slices.Concat(eu.copyJobs(), us.copyJobs()); len(got) > 0 {
					t.Errorf("copies without a gap: %+v", got)
				}
				w.cut(eu, us, true)
				eu.put("during", 0)
				eu.put("imported", 9*aDay)
				eu.put("during", 3*aDay, orgIDHeader, "late")
				us.put("during", 0)
				eu.overflow()
				eu.put("after", 0)
				eu.kill(1)
				us.kill(1)
				eu.start(1)
				us.start(1)
				eu.awaitReady(1)
				us.awaitReady(1)
				w.cut(eu, us, false)
				w.converge()
				w.converge(orgIDHeader, "late")
				eu.awaitRegionGaps(0)
				us.awaitRegionGaps(0)
				if got := us.copyJobs(); len(got) != 1 || got[0].State != catchup.StateDone || got[0].Samples < 16 || len(eu.copyJobs()) > 0 {
					t.Errorf("us has the copies %+v, and eu %+v", got, eu.copyJobs())
				}
				us.contains("a tenant that stays", us.get(1, instant("count(Pad)", time.Now()), orgIDHeader, "private"), `"result":[]`)
			})
		})
	}
}

func TestADeletionGoesAheadOfSamples(t *testing.T) {
	for name, shape := range regionShapes {
		t.Run(name, func(t *testing.T) {
			onlyLong(t, name == "three")
			withEUAndUS(t, layout{shards: shape[0]}, layout{shards: shape[1]}, func(w *globe, eu, us *fleet) {
				us.put("first", 0)
				w.converge()
				if r := eu.deleteMetric("first"); r.code != http.StatusNoContent {
					t.Errorf("with all regions there: %s", r)
				}
				us.same(1, instant("first", time.Now()))
				w.cut(eu, us, true)
				eu.put("doomed", 0) // These wait in both queues.
				us.put("doomed", 0)
				eu.put("doomed", aDay)
				r := eu.deleteMetric("doomed")
				eu.contains("the response", r, "202", "delete their samples later: us")
				eu.contains("the status", eu.regions(1).Warnings, "us has yet to confirm a deletion")
				eu.put("doomed", 2*aDay) // imported again
				us.put("doomed", 0)      // after the end
				eu.kill(1)
				eu.start(1)
				eu.awaitReady(1)
				w.cut(eu, us, false)
				w.converge()
				if warnings := slices.Concat(eu.regions(1).Warnings, us.regions(1).Warnings); len(warnings) > 0 {
					t.Errorf("warnings remain: %q", warnings)
				}
			})
		})
	}
}

//test:raced
func TestARestoredRegionIsBroughtForward(t *testing.T) {
	for _, from := range []string{"backup", "folder", "nothing"} {
		t.Run(from, func(t *testing.T) {
			onlyLong(t, from != "folder")
			l, place := backedUp(t, 0)
			withEUAndUS(t, layout{flags: l.flags}, layout{}, func(w *globe, eu, us *fleet) {
				us.put("doomed", 0)
				w.converge()
				w.cut(eu, us, true)
				eu.put("doomed", time.Hour) // The copies have it in their queues.
				saved := func() string { return t.TempDir() }
				switch from {
				case "backup":
					eu.backUp(1, place)
					saved = func() string { folder, _ := eu.restoredFolder(place); return folder }
				case "folder":
					folders := []string{eu.copyFolder(1), eu.copyFolder(1)}
					saved = func() string { folder := folders[0]; folders = folders[1:]; return folder }
				}
				w.cut(eu, us, false)
				w.converge()
				eu.deleteMetric("doomed")
				eu.put("doomed", 2*aDay)
				us.put("later", 5*aDay)

				twin := w.clone(eu, saved())
				twin.demand(1, http.MethodPost, "/api/v1/import/prometheus", "stray 1")
				twin.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=later", "")
				time.Sleep(15 * time.Second)
				w.converge()
				twin.stop(1)

				w.cut(eu, us, true)
				eu.stop(1)
				eu.nodes[1].folder = saved()
				eu.start(1)
				eu.awaitReady(1)
				eu.put("during", 0)
				us.put("during", 0)
				w.cut(eu, us, false)
				w.converge()
				cause := "this region was restored"
				if from == "nothing" {
					cause = "this region has a new data folder"
				}
				eu.contains("the copies", eu.copyJobs(), cause)
			})
		})
	}
}

func TestOneRestoredShardIsBroughtForward(t *testing.T) {
	onlyLong(t, true)
	withEUAndUS(t, layout{shards: []int{1, 1}}, layout{}, func(w *globe, eu, us *fleet) {
		folder := eu.copyFolder(2)
		us.put("later", 0)
		time.Sleep(15 * time.Second)
		w.converge()
		eu.stop(2)
		eu.nodes[2].folder = folder
		eu.start(2)
		eu.awaitReady(2)
		w.converge()
	})
}

func TestHistoryIsCopiedOnlyOnRequest(t *testing.T) {
	const rules = "region: {tenants: {default: '*', kept: us}}"
	a := atlas{sites: []site{{name: "eu", layout: layout{file: allTenants}}, {name: "us", peers: []string{}, layout: layout{file: rules}}}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		old := time.Now().Add(-3 * aDay)
		lines := fmt.Sprintf("old 1 %d\nold{region=\"x\"} 2 %[1]d\nALERTS 1 %[1]d\nold 3 %d\n", old.UnixMilli(), old.Add(-9*aDay).UnixMilli())
		us.write(1, lines)
		us.write(1, lines, orgIDHeader, "kept")
		us.flushAll()
		eu.sample("own", 1, old)
		eu.sample("own", 1, old.Add(-9*aDay))
		eu.flushAll()
		folder := eu.copyFolder(1)
		time.Sleep(2 * time.Second)
		us.layout.file = strings.Replace(rules, "{", "{peers: '"+w.peers("eu")+"', ", 1)
		us.must(us.server(1).Reload())
		time.Sleep(20 * time.Second)

		eu.stop(1)
		eu.nodes[1].folder = folder // A restore asks for all that us has ever written.
		eu.start(1)
		eu.await("the copy", func() bool { c := eu.copyJobs(); return len(c) == 1 && c[0].State == catchup.StateDone })
		all := instant(`sum by (__name__, region) (last_over_time(old[30d]))`, time.Now())
		eu.contains("without a request", eu.get(1, all), `"result":[]`, "before the first contact")
		eu.contains("the status", eu.regions(1).Warnings, "before the first contact", "varve region copy --from=us")

		order := fmt.Sprint(copyPath, "?label=region%3Dus&start=", old.Add(-aDay).Unix(), "&from=")
		eu.contains("a stranger", eu.ask(1, http.MethodPost, order+"ap", ""), "400", "does not name")
		eu.contains("a tenant that stays", eu.ask(1, http.MethodPost, order+"us", "", orgIDHeader, "kept"), "400", "nothing is copied")
		eu.contains("no start", eu.ask(1, http.MethodPost, copyPath+"?from=us", ""), "400", "start")
		w.cut(eu, us, true)
		eu.demand(1, http.MethodPost, order+"us", "")
		eu.contains("a cancelled copy", eu.demand(1, http.MethodDelete, copyPath+"?from=us", ""), catchup.StateCancelled)
		eu.demand(1, http.MethodPost, order+"us", "")
		eu.kill(1)
		eu.start(1)
		w.cut(eu, us, false)
		eu.await("the copy", func() bool { c := eu.copyJobs(); return len(c) == 2 && c[1].State == catchup.StateDone })
		got := eu.get(1, instant(`{__name__=~".+"}[30d]`, time.Now()))
		eu.contains("the history", got, `{"__name__":"old","region":"us"}`, `{"__name__":"old","region":"x"}`)
		if c := eu.copyJobs()[1]; c.Samples != 3 {
			t.Errorf("the copy is %+v, and has brought %s", c, got)
		}
	})
}

func TestAnOpenGapIsToldUntilItCloses(t *testing.T) {
	withEUAndUS(t, layout{}, layout{}, func(w *globe, eu, us *fleet) {
		us.put("later", 0)
		w.converge()
		eu.empty(1)
		eu.start(1)
		for len(eu.copyJobs()) == 0 { // The job's calls take a few round trips.
			time.Sleep(20 * time.Millisecond)
		}
		w.cut(eu, us, true)
		eu.contains("a query", eu.get(1, instant("later", time.Now())), "a gap is being copied from region us")
		eu.contains("the status", eu.regions(1).Warnings, "from us are missing")
		eu.contains("the metrics", eu.get(1, "/metrics"), `varve_region_open_gaps{peer="us"} 1`)
		eu.kill(1)
		eu.start(1)
		w.cut(eu, us, false)
		w.converge()
		eu.contains("the metrics", eu.get(1, "/metrics"), `varve_region_open_gaps{peer="us"} 0`)
	})
}

func TestAThirdRegionRelaysADeletion(t *testing.T) {
	onlyLong(t, true)
	withRegions(t, atlas{reference: true, sites: []site{{name: "eu"}, {name: "us"}, {name: "ap"}}}, func(w *globe) {
		eu, ap := w.region("eu"), w.region("ap")
		ap.put("doomed", 0)
		w.converge()
		w.cut(eu, ap, true)
		ap.put("doomed", time.Hour)
		eu.contains("the response", eu.deleteMetric("doomed"), "202", `later: ap"`)
		w.converge()
		w.cut(eu, ap, false)
		ap.put("later", 0)
		w.converge()
	})
}

func TestADeletionWaitsForAShardThatIsAway(t *testing.T) {
	onlyLong(t, true)
	withEUAndUS(t, layout{}, layout{shards: []int{1, 1}, flags: []string{"--cluster.detour-after=0"}}, func(w *globe, eu, us *fleet) {
		us.put("doomed", 0)
		w.converge()
		us.kill(2)
		eu.contains("the response", eu.deleteMetric("doomed"), "202", "later: us")
		eu.put("doomed", time.Hour) // imported again
		time.Sleep(20 * time.Second)
		us.start(2)
		us.awaitReady(2)
		w.converge()
	})
}

func TestAQueueThatOverflowsBeforeTheFirstContactIsCopied(t *testing.T) {
	a := atlas{sites: []site{
		{name: "eu", layout: layout{flags: []string{tinyQueue}}}, {name: "us", peers: []string{}, layout: layout{file: allTenants}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		eu.write(1, manySeries("lost", 1, time.Now()))
		eu.overflow()
		us.layout.file = "region: {peers: '" + w.peers("eu") + "'}"
		us.must(us.server(1).Reload())
		us.awaitText(1, instant("lost", time.Now()), `"__name__":"lost"`)
	})
}
