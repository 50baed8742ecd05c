package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestSeriesLimitOutlivesTheLeaderOfShard1(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}, file: "limits: {tenants: {t: {active-series: 1000}}}"}, func(f *fleet) {
		f.share(false)
		time.Sleep(3 * time.Second)
		load := func(count int) response {
			var text strings.Builder
			for i := range count {
				fmt.Fprintf(&text, "m{i=\"%d\"} 1\n", i)
			}
			return f.ask(4, http.MethodPost, "/api/v1/import/prometheus", text.String(), "X-Scope-OrgID", "t")
		}
		if r := load(900); r.code/100 != 2 {
			t.Fatalf("the first import of a new tenant: %s", r)
		}
		f.kill(f.leader(1))
		var last response
		f.await("a decision", func() bool {
			last = load(3000)
			return last.code != http.StatusServiceUnavailable
		})
		f.contains("the flood", last, "400 ", "refused 2000 samples (too_many_series)")
	})
}
