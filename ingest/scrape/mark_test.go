package scrape

import (
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

func TestAMarkHasTheLabelsOfUp(t *testing.T) {
	p := serve(t, "a 1\n")
	r := start(t, job("  relabel_configs: [{target_label: team, replacement: blue}]\n", p.address()), nil)
	target := `{instance="` + p.address() + `", job="j", team="blue", __address__=""}`
	eventually(t, r.is("up"+target, 1))
	eventually(t, func() error {
		if _, err := r.db.Append(t.Context(), series.DefaultTenant, r.scraper.live.Load().marks(time.Now())); err != nil {
			return err
		}
		return r.is(markMetric+target, 1)()
	})
}
