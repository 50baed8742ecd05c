package shardtest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

func TestAReturningRegionNamesTheDeletionsThatItMissed(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		at := time.Now().Add(-time.Hour)
		w.join(eu, us)
		us.sample("doomed", 1, at)
		w.join(eu)
		eu.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=doomed", "")
		w.join(eu, us)
		us.causesNamed(us.get(1, instant("other", at)))
		missed := us.causesNamed(us.get(1, instant("doomed", at)), gap.Refill)[0]
		us.contains("the advice", us.get(1, gapsPath), "repeat the deletion of", "doomed")
		us.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=doomed", "")
		us.demand(1, http.MethodDelete, "/api/v1/admin/gaps/"+missed.ID, "")
		us.restart(1)
		time.Sleep(12 * time.Second)
		us.awaitRegionGaps(0)
	})
}

func TestACopyWithALabelMixesNoSeriesThatHaveIt(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		at := time.Now().Add(-time.Hour)
		eu.sample(`sold{region="west"}`, 1, at)
		us.sample(`sold{region="west"}`, 2, at)
		w.join(eu, us)
		eu.contains("the copy", eu.copyFrom(us, "region=us"), "would mix them", "no series has")
		eu.sums("sold", 1)
		eu.copyFrom(us, "site=us")
		eu.sums("sold", 3)
	})
}

func TestARuleThatRanBrieflyIsNotDoubled(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		w.join(eu, us)
		for _, f := range w.fleets {
			path := filepath.Join(f.t.TempDir(), "rules.yml")
			f.must(os.WriteFile(path, []byte("groups: [{name: g, interval: 10s, rules: [{record: brief, expr: vector(1)}]}]"), 0o600))
			before := f.layout.file
			f.layout.file = strings.Replace(before, "[]", fmt.Sprintf("[%q]", path), 1)
			f.must(f.server(1).Reload())
			f.layout.file = before
		}
		time.Sleep(9 * time.Second)
		w.join(eu, us) // It reloads after one more second.
		eu.sums("brief", 1)
		eu.copyFrom(us, "")
		eu.sums("brief", 1)
	})
}

func TestAReplacedRegionWarnsAtOnceForAllTenants(t *testing.T) {
	withEUAndUS(t, layout{file: allTenants}, layout{file: allTenants}, func(w *globe, eu, us *fleet) {
		us.put("old", 0, orgIDHeader, "team")
		time.Sleep(12 * time.Second)
		w.cut(eu, us, true)
		us.empty(1)
		us.start(1)
		us.awaitReady(1)
		us.contains("the default tenant", us.get(1, instant("old", time.Now())), "has a new data folder")
		for n := range 600 {
			if n == 400 {
				w.cut(eu, us, false)
			}
			r := us.get(1, instant("count(old)", time.Now()), orgIDHeader, "team")
			if !strings.Contains(r.body, `"8"]`) && !strings.Contains(r.body, `"warnings"`) {
				us.t.Fatalf("answer %d lacks samples, and does not warn: %s", n, r)
			}
			time.Sleep(50 * time.Millisecond)
		}
		us.awaitRegionGaps(20*time.Second, "cut lost this region", "cut lost this region") // one for each tenant
	})
}

func TestAFirstStartLeavesNoGap(t *testing.T) {
	const rule = "groups: [{name: g, interval: 1s, rules: [{record: r, expr: absent(m)}]}]"
	a := atlas{sites: []site{
		{name: "eu", layout: ruled(t, layout{}, rule)}, {name: "us", peers: []string{}, layout: layout{file: "rule_files: []"}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		time.Sleep(3 * time.Second)
		eu.causesNamed(eu.get(1, instant("r", time.Now())), gap.Cut)
		us.layout.file += "\nregion: {peers: '" + w.peers("eu") + "'}"
		us.must(us.server(1).Reload())
		time.Sleep(20 * time.Second)
		eu.contains("the gaps", eu.get(1, gapsPath), `"gaps":[]`)
	})
}

func TestAPeerThatIsRemovedWithoutALagMayHaveHadImports(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		old := time.Now().Add(-aDay)
		w.join(eu, us)
		w.cut(eu, us, true)
		us.sample("unsent", 1, old)
		eu.layout.file = "rule_files: []"
		eu.must(eu.server(1).Reload())
		time.Sleep(5 * time.Second)
		eu.causesNamed(eu.get(1, instant("unsent", old)), gap.Cut)
	})
}

func TestARecentCopyOfAFolderIsRefilled(t *testing.T) {
	needBirths(t)
	withInstallations(t, func(w *globe, eu, us *fleet) {
		w.join(eu, us)
		time.Sleep(4 * time.Second) // The marks have risen.
		older := eu.copyFolder(1)
		us.sample("late", 1, time.Now())
		time.Sleep(time.Second)
		eu.sums("late", 1)
		eu.stop(1)
		eu.nodes[1].folder = older
		eu.start(1)
		time.Sleep(15 * time.Second)
		eu.sums("late", 1)
	})
}

func TestTheResultsOfATenantOnAFurtherShardAreNotDoubled(t *testing.T) {
	onlyLong(t, true)
	l := layout{file: allTenants, flags: []string{"--rules.enable-api"}}
	sharded := l
	sharded.shards = []int{1, 1}
	withEUAndUS(t, sharded, l, func(w *globe, eu, us *fleet) {
		const group = "{name: g%d, interval: 10s, rules: [{record: r%[1]d, expr: vector(1)}]}"
		for n := range 6 { // So the shards give the next tenant different numbers.
			eu.demand(1, http.MethodPost, "/api/v1/import/prometheus", fmt.Sprintf("m%d 1", n), orgIDHeader, fmt.Sprint("t", n))
		}
		us.demand(1, http.MethodPost, "/api/v1/import/prometheus", "m 1", orgIDHeader, "team")
		for n := range 12 {
			f := w.fleets[n/6]
			f.demand(1, http.MethodPost, "/config/v1/rules/"+f.outpost.name, fmt.Sprintf(group, n%6), orgIDHeader, "team")
		}
		time.Sleep(2 * time.Minute)
		eu.demand(1, http.MethodPost, fmt.Sprint(copyPath, "?from=us&start=", time.Now().Add(-aDay).Unix()), "", orgIDHeader, "team")
		time.Sleep(5 * time.Second)
		for n := range 6 {
			r := eu.get(1, instant(fmt.Sprintf("count_over_time(r%d[30s] offset 10s)", n), time.Now()), orgIDHeader, "team")
			eu.contains("the rounds", r, `"3"]`)
		}
	})
}
