package forward

import (
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/series"
)

func TestADestinationJudgesSilenceOnItsOwn(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.receive("to", nil)
		n.configure("to")
		n.start()
		now := time.Now().UnixMilli()
		var b series.Batch
		want := samples{}
		for name, sent := range map[string]bool{
			"up": true, "builtin:check_flapping": true, "builtin:target_removed": true,
			"varve_scraped_target": false, "builtin:host_silent": false, "builtin:target_silent": false, "builtin:collector_overdue": false,
			"builtin:kubernetes_pod": false,
		} {
			ls := labels.FromStrings("__name__", name)
			b.AddSeries(ls)
			b.AddSample(now, 0, 1)
			if sent {
				want[ls.String()] = []forwardtest.Sample{{Time: now, Bits: math.Float64bits(1)}}
			}
		}
		n.append(series.DefaultTenant, &b)
		time.Sleep(settled)
		n.expect(r, want)
	})
}
