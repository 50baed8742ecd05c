package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

func TestEqualSamplesOfTwoHistoriesBothCount(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		at := time.Now().Add(-time.Hour)
		for i, value := range []int{1, 9, 3, 9, 5} {
			eu.sample("sold", i+1, at.Add(time.Duration(i)*time.Minute))
			us.sample("sold", value, at.Add(time.Duration(i)*time.Minute))
		}
		w.join(eu, us)
		eu.contains("no label", eu.copyFrom(us, ""), "would mix them", "--label=region=us")
		eu.copyFrom(us, "region=us")
		us.copyFrom(eu, "region=eu")
		us.sums("sold", 42)
		us.replace()
		eu.copyFrom(us, "region=us")
		eu.sums("sold", 42)
		us.sums("sold", 42)
	})
}

func TestAThirdHistoryIsNeverMixedUnasked(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		ap, at := w.region("ap"), time.Now().Add(-time.Hour)
		w.join(eu, us)
		eu.sample("stock", 1, at)
		eu.sample("stock", 2, at.Add(time.Minute))
		ap.sample("stock", 1, at)
		ap.sample("stock", 100, at.Add(2*time.Minute))
		w.join(eu, us, ap)
		eu.copyFrom(ap, "region=ap")
		us.copyFrom(ap, "region=ap")
		us.replace()
		ap.copyFrom(eu, "")
		ap.contains("the copy", ap.copyFrom(us, ""), "would mix them")
		ap.sums("stock", 101)
		ap.replace()
		eu.replace()
		for _, f := range w.fleets {
			f.sums(`stock{region=""}`, 3)
			f.sums(`stock{region="ap"}`, 101)
		}
	}, "ap")
}

func TestThreeEqualHistoriesSurviveEachReplacement(t *testing.T) {
	onlyLong(t, true)
	withInstallations(t, func(w *globe, eu, us *fleet) {
		ap, at := w.region("ap"), time.Now().Add(-time.Hour)
		for _, f := range w.fleets {
			f.sample("same", 1, at)
		}
		w.join(eu, us)
		eu.copyFrom(us, "region=us")
		us.copyFrom(eu, "region=eu")
		w.join(eu, us, ap)
		eu.copyFrom(ap, "region=ap")
		us.copyFrom(ap, "region=ap")
		ap.contains("the copy", ap.copyFrom(eu, ""), "would mix them")
		ap.replace()
		ap.copyFrom(eu, "")
		ap.sums("same", 3)
		for _, replaced := range []*fleet{us, eu, ap} {
			t.Log("replacing", replaced.outpost.name)
			replaced.replace()
			for _, f := range w.fleets {
				f.sums("same", 3)
			}
		}
	}, "ap")
}

// beats returns the times of the results of beatRule up to a time, and expects no round twice.
func (f *fleet) beats(i int, until time.Time) (times []float64) {
	f.t.Helper()
	var reply struct {
		Data struct {
			Result []struct{ Values [][2]json.Number }
		}
	}
	r := f.demand(i, http.MethodGet, instant(`beat{region=""}[1h]`, until), "")
	f.must(json.Unmarshal([]byte(r.body), &reply))
	for _, one := range reply.Data.Result {
		for _, point := range one.Values {
			at, err := point[0].Float64()
			f.must(err)
			times = append(times, at)
		}
	}
	for n := 1; n+1 < len(times); n++ {
		if times[n+1]-times[n-1] <= 10.001 {
			f.t.Fatalf("WRONG: %s has a round twice: %.3f", f.outpost.name, times)
		}
	}
	return times
}

// beatRule also records the metric of the clients, without a result.
const beatRule = `groups: [{name: g, interval: 10s, query_offset: 1s, rules: [
  {record: beat, expr: 'count(m{i="eu0"})'}, {record: m, expr: vector(1) > 2}]}]`

func TestAReplacementDoublesNoRound(t *testing.T) {
	var a atlas
	for _, name := range []string{"eu", "us", "ap"} {
		a.sites = append(a.sites, site{name: name, layout: ruled(t, layout{}, beatRule)})
	}
	withRegions(t, a, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		time.Sleep(5 * time.Second)
		eu.sample(`m{i="eu0"}`, 1, time.Now())
		time.Sleep(20 * time.Second)
		us.stop(1) // So eu will have results of both peers.
		time.Sleep(30 * time.Second)
		us.start(1)
		time.Sleep(20 * time.Second)
		until := time.Now().Add(-2 * time.Second)
		before := ap.beats(1, until)
		w.cut(eu, ap, true)
		eu.replace()
		w.cut(eu, ap, false)
		time.Sleep(10 * time.Second)
		ap.copyFrom(eu, "")
		us.beats(1, until)
		if after := ap.beats(1, until); !slices.Equal(before, after) {
			t.Errorf("the healthy region had %.3f, and has %.3f", before, after)
		}
		if got := eu.beats(1, until); len(got) < 4 || len(got) > 7 {
			t.Errorf("eu has %.3f", got)
		}
		eu.awaitRegionGaps(0, "cut lost this region")
		eu.contains("the copies", eu.copyJobs(), "has a new data folder")
	})
}

func TestALostQueueIsSalvagedAndIsOneGap(t *testing.T) {
	for _, how := range []string{"removed", "replaced"} {
		t.Run(how, func(t *testing.T) {
			withInstallations(t, func(w *globe, eu, us *fleet) {
				ap, old := w.region("ap"), time.Now().Add(-time.Hour)
				w.join(eu, us, ap)
				w.cut(ap, us, true)
				ap.sample("sent", 1, old)
				time.Sleep(2 * time.Second)
				w.cut(ap, eu, true)
				time.Sleep(6 * time.Second)
				last := time.Now()
				ap.empty(1)
				if how == "removed" {
					w.join(eu, us)
				} else {
					w.cut(ap, us, false)
					ap.start(1)
					time.Sleep(20 * time.Second)
					w.cut(ap, eu, false)
					time.Sleep(15 * time.Second)
				}
				us.sums("sent", 1)
				for _, f := range []*fleet{eu, us} {
					f.causesNamed(f.get(1, instant("unsent[1s]", last)), gap.Cut)
					f.causesNamed(f.get(1, instant("unsent", old)), gap.Cut)
				}
			}, "ap")
		})
	}
}

func TestAReplacedRegionWarnsUntilACompletePeerAnswers(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		ap, at := w.region("ap"), time.Now().Add(-time.Hour)
		warns := func(want bool) {
			t.Helper()
			if r := us.get(1, instant("old", at)); strings.Contains(r.body, `"warnings"`) != want {
				t.Errorf("want a warning: %t, got %s", want, r)
			}
		}
		w.join(eu, us)
		us.sample("old", 7, at)
		w.join(eu, us, ap)
		w.cut(us, eu, true)
		w.cut(us, ap, true)
		us.replace()
		warns(true)
		w.cut(us, ap, false)
		us.restart(1)
		time.Sleep(20 * time.Second)
		warns(true)
		ap.copyFrom(eu, "")
		us.replace()
		warns(false)
		us.sums("old", 7)
	}, "ap")
}

func TestAFormerHolderBringsNoDeletedSeriesBack(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		w.join(eu, us)
		us.sample("doomed", 1, time.Now().Add(-time.Hour))
		w.join(eu)
		eu.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=doomed", "")
		w.join(eu, us)
		eu.contains("the copy", eu.copyFrom(us, ""), "--force copies them")
		eu.sums("doomed", 0)
		eu.demand(1, http.MethodPost, fmt.Sprint(copyPath, "?from=us&force=true&start=", time.Now().Add(-aDay).Unix()), "")
		time.Sleep(5 * time.Second)
		eu.sums("doomed", 1)
	})
}

func TestACopyOfAWithheldHistoryEnds(t *testing.T) {
	a := atlas{sites: []site{
		{name: "eu", peers: []string{}, layout: layout{file: "rule_files: []"}},
		{name: "ap", peers: []string{"eu"}, layout: layout{file: "region: {tenants: 'default: eu, ap'}"}},
		{name: "cn", peers: []string{}, layout: layout{file: "rule_files: []"}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, ap, cn := w.region("eu"), w.region("ap"), w.region("cn")
		eu.layout.file += "\nregion: {peers: '" + w.peers("ap") + "'}"
		eu.must(eu.server(1).Reload())
		time.Sleep(5 * time.Second)
		ap.sample("old", 1, time.Now())
		time.Sleep(5 * time.Second)
		ap.stop(1)
		w.join(eu, cn)
		cn.contains("the copy", cn.copyFrom(eu, ""), `"refusal":`, "varve region overrule ap")
	})
}
