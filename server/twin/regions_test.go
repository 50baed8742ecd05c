package twin

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"
)

// farHost is that of a second region: a single node that scrapes nothing and has no rules. It takes every other
// sample of the history, and runs whenever the first region does.
const farHost = "127.0.0.100"

func (v *varve) addRegion() {
	v.w.writeFile("far.yml", "global: {evaluation_interval: "+beat.String()+"}\n"+v.w.settings.sections)
	v.far = []*node{{name: "far", host: farHost}}
}

// regionFlags leave the labels as Prometheus has them.
func (v *varve) regionFlags(n *node) []string {
	if len(v.far) == 0 {
		return nil
	}
	name, peers := "near", []string{"far=" + farHost}
	if n.host == farHost {
		name = "far"
	}
	for _, other := range v.nodes[:v.w.settings.nodes] {
		peers = append(peers, "near="+other.host)
	}
	return []string{
		"--region.name=" + name, "--region.listen=" + n.host + ":7482", "--region.peers=" + strings.Join(peers, ","), "--region.label=",
	}
}

// everywhere returns the running nodes of both regions.
func (v *varve) everywhere() []*node {
	return slices.DeleteFunc(slices.Concat(v.nodes, v.far), func(n *node) bool { return n.served == nil })
}

// regions returns a node of each region.
func (v *varve) regions() []*node { return append([]*node{v.any()}, v.far...) }

// load deals the samples of each series to the regions in turn. The gap of that import has to end everywhere.
// Another tenant begins an import that never ends, and no rule may wait for it.
func (v *varve) load(history []*exported) {
	takers := v.regions()
	for first, n := range takers {
		var lines []byte
		for _, s := range history {
			share := exported{Metric: s.Metric}
			for i := first; i < len(s.Values); i += len(takers) {
				share.Values = append(share.Values, s.Values[i])
				share.Timestamps = append(share.Timestamps, s.Timestamps[i])
			}
			if len(share.Values) > 0 {
				line, err := json.Marshal(share)
				v.w.must(err)
				lines = append(append(lines, line...), '\n')
			}
		}
		v.announceImport(n, "running")
		v.call(n, "POST", "/api/v1/import", lines)
		v.announceImport(n, "done")
		v.announceImport(n, "running", "X-Scope-OrgID", otherTenant)
	}
	if len(v.far) > 0 {
		sleep(4 * time.Second) // the regions greet each other, and send their queues
	}
}

// withoutResults removes what rules have written, which stays in its region.
func (w *twins) withoutResults(all pointsBySeries) pointsBySeries {
	maps.DeleteFunc(all, func(series string, _ []point) bool {
		kind, _ := w.kindOfSeries(series)
		return kind != scrapedSamples
	})
	return all
}
