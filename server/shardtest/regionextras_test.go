package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

// traced writes a described counter whose exemplar is a second older than its sample.
func (f *fleet) traced(family string, at time.Time) {
	f.t.Helper()
	const text = "# TYPE %[1]s counter\n# HELP %[1]s %[1]s of %[2]s\n%[1]s_total 1 %[3]d # {trace_id=%[2]q} 1 %[4]d\n# EOF\n"
	f.demand(1, http.MethodPost, "/api/v1/import/prometheus", fmt.Sprintf(text, family, f.outpost.name, at.Unix(), at.Unix()-1),
		"Content-Type", "application/openmetrics-text")
}

func (f *fleet) hasExemplars(selector string, want int) {
	f.t.Helper()
	if r := f.demand(1, http.MethodGet, "/api/v1/query_exemplars?query="+selector, ""); strings.Count(r.body, "trace_id") != want {
		f.t.Errorf("%s should have %d exemplars of %s: %s", f.outpost.name, want, selector, r)
	}
}

func TestCopiesBringExemplarsAndMetadataOnce(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		at := time.Now().Add(-time.Hour)
		eu.traced("both", at)
		us.traced("both", at)
		us.traced("sold", at)
		w.join(eu, us)
		check := func() {
			eu.t.Helper()
			eu.hasExemplars("both_total", 2)
			eu.hasExemplars("sold_total", 1)
			eu.hasExemplars("sold_total{site='us'}", 1)
			eu.contains("the metadata", eu.get(1, "/api/v1/metadata"), "sold of us")
		}
		for range 2 {
			eu.copyFrom(us, "site=us")
			check()
		}
		eu.contains("the own metadata", eu.get(1, "/api/v1/metadata"), "both of eu")
		us.copyFrom(eu, "site=eu")
		us.hasExemplars("sold_total", 1)
		us.hasExemplars("both_total", 2)
		eu.replace()
		check()
	})
}

func TestACopyBringsNoDeletedOrHiddenExemplars(t *testing.T) {
	withInstallations(t, func(w *globe, eu, us *fleet) {
		w.join(eu, us)
		us.traced("doomed", time.Now().Add(-time.Hour))
		us.demand(1, http.MethodPost, "/api/v1/import/prometheus", `varve_tenant_x_total{tenant="private"} 1 # {trace_id="a"} 1`+"\n# EOF\n",
			"Content-Type", "application/openmetrics-text")
		w.join(eu)
		eu.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=doomed_total", "")
		w.join(eu, us)
		eu.copyFrom(us, "")
		us.hasExemplars("doomed_total", 1)
		eu.hasExemplars("doomed_total", 0)
		us.hasExemplars("varve_tenant_x_total", 1)
		eu.hasExemplars("varve_tenant_x_total", 0)
	})
}

func TestShardsGiveExemplarsAndPartWithoutAGap(t *testing.T) {
	onlyLong(t, true)
	withEUAndUS(t, layout{file: allTenants}, layout{shards: []int{1, 1}}, func(_ *globe, eu, us *fleet) {
		for n := range 8 {
			us.traced(fmt.Sprint("m", n), time.Now())
		}
		eu.replace()
		us.copyFrom(eu, "")
		for n := range 8 {
			eu.hasExemplars(fmt.Sprintf("m%d_total", n), 1)
			us.hasExemplars(fmt.Sprintf("m%d_total", n), 1)
			eu.contains("the metadata", eu.get(1, "/api/v1/metadata"), fmt.Sprintf("m%d of us", n))
		}
		eu.leaveLine()
		eu.awaitRegionGaps(0, "cut lost this region")
	})
}

// leaveLine keeps the default tenant to this region.
func (f *fleet) leaveLine() {
	f.layout.file = "region: {tenants: {default: " + f.outpost.name + "}}"
	f.must(f.server(1).Reload())
	time.Sleep(10 * time.Second)
}

func TestANarrowedLineListsAGapOnlyForUnsentSamples(t *testing.T) {
	for _, narrows := range []string{"eu", "us"} {
		t.Run(narrows, func(t *testing.T) {
			withEUAndUS(t, layout{file: allTenants}, layout{file: allTenants}, func(w *globe, eu, us *fleet) {
				old := time.Now().Add(-aDay)
				eu.sample("sent", 1, old)
				time.Sleep(time.Second)
				us.sample("unsent", 1, old)
				w.region(narrows).leaveLine()
				us.sums("sent", 1)
				us.awaitRegionGaps(0)
				eu.sums("unsent", 0)
				eu.causesNamed(eu.get(1, instant("unsent", old)), gap.Cut)
			})
		})
	}
}
