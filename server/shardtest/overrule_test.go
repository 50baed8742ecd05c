package shardtest

import (
	"net/http"
	"testing"
	"time"
)

func TestAnOverruleLetsTheSuccessorOfARegionRefill(t *testing.T) {
	sites := []site{
		{name: "eu", peers: []string{}, layout: layout{file: "{}", shards: []int{1, 1}}},
		{name: "ap", peers: []string{"eu"}, layout: layout{file: "region: {tenants: 'default: eu, ap'}"}},
		{name: "cn", peers: []string{"eu"}},
	}
	withRegions(t, atlas{sites: sites}, func(w *globe) {
		const overrule, status = "/api/v1/admin/regions/overrule?region=ap", "/api/v1/status/regions"
		eu, ap, cn := w.region("eu"), w.region("ap"), w.region("cn")
		shareWith := func(f *fleet) {
			name := f.outpost.name
			eu.layout.file = "region: {peers: '" + w.peers(name) + "'}"
			eu.must(eu.server(1).Reload())
			eu.must(eu.server(2).Reload())
			time.Sleep(10 * time.Second)
			f.write(1, manySeries(name, 1, time.Now()))
			eu.awaitText(1, "/api/v1/query?query=count("+name+")", `"1"]`)
		}
		shareWith(ap)
		eu.expect(http.MethodPost, overrule, "", "400", "ap is not removed")
		ap.stop(1)
		shareWith(cn)
		cn.replaceDisk()
		time.Sleep(15 * time.Second)
		for _, f := range []*fleet{eu, cn} {
			f.expect(http.MethodGet, status, "", `"awaited":["`, "varve region overrule ap --tenant=anonymous in eu")
		}
		cn.expect(http.MethodGet, "/api/v1/query?query=ap", "", `"result":[]`)
		cn.expect(http.MethodPost, overrule, "", "400", "has no samples of")
		eu.expect(http.MethodPost, overrule+"&tenant=typo", "", "400", "no tenant")

		eu.contains("the overrule", eu.demand(2, http.MethodPost, overrule+"&tenant=anonymous", ""), `"regions":["cn","eu"]`)
		eu.restart(1)
		cn.awaitText(1, "/api/v1/query?query=count(cn)", `"1"]`)
		for _, f := range []*fleet{eu, cn} {
			f.await("the agreement", func() bool { s := f.regions(1); return s.Name != "" && len(s.Details["awaited"]) == 0 })
		}
	})
}
