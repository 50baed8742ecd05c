package server

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestNativeDeltasAreReadAsDeltas(t *testing.T) {
	const advice = "holds native deltas"
	for _, zeros := range []bool{false, true} {
		native := func(c *config.Config) {
			c.OTLP.NativeDeltas = true
			c.Ingest.StartZeros = zeros
		}
		folder, base := t.TempDir(), time.Now().Add(-50*time.Minute)
		n := startToday(t, folder, native)
		for minute := range 50 {
			// The counter comes first, so the deltas leave the type "unknown" to both.
			orders{"counter", false, 0, 60*minute + 60, 7 * minute}.send(n, base).want(t, "a counter", 200, "{}")
			orders{"one", true, 60 * minute, 60*minute + 60, 600 - minute/40*540}.send(n, base).want(t, "a delta", 200, "{}")
		}
		for sender := range 3 {
			orders{"shared", true, 0, 60, 1 + sender}.send(n, base).want(t, "a shared series", 200, "{}")
		}
		orders{"once", true, 0, 60, 5}.send(n, base).want(t, "a single run", 200, "{}")
		n.stop()

		n = startToday(t, folder, func(*config.Config) {}) // What is stored decides, and no setting.
		for session, want := range map[string]bool{"one": true, "shared": true, "once": true, "counter": false, ".*": false, "none": false} {
			for _, metric := range []string{"orders_total", "price"} {
				text := fmt.Sprintf("count_over_time(%s{session=~%q}[1h])", metric, session)
				if got := n.get("/api/v1/query?check_deltas=true&query=" + url.QueryEscape(text)).body; strings.Contains(got, advice) != want {
					t.Errorf("zeros %v, %s: %s", zeros, text, got)
				}
			}
		}
		got := n.query(`increase(orders_total{session="one"}[5m])`, time.Now()).body
		if !strings.Contains(got, "use sum_over_time") {
			t.Errorf("an increase of zero: %s", got)
		}
		changes := func(text string) answer {
			return n.get(fmt.Sprintf("/api/v1/query_changes?start=%d&end=%d&baseline=35m&match[]=%s&query=%s",
				base.Unix()+42*60, base.Unix()+50*60, url.QueryEscape(`{session="one"}`), url.QueryEscape(text)))
		}
		changes(`rate(orders_total{session="one"}[5m])`).want(t, "a rate of deltas", 200, "orders_total "+advice)
		for _, text := range []string{`sum_over_time(orders_total{session="one"}[1m])`, `histogram_count(sum_over_time(price{session="one"}[1m]))`} {
			changes(text).want(t, "the other metric", 200, "The rate fell from 9.74 to 1.")
		}
		n.stop()
	}
}

func TestTheFirstConvertedDeltaCountsOnce(t *testing.T) {
	for _, change := range []func(*config.Config){
		func(*config.Config) {},
		func(c *config.Config) { c.Ingest.StartZeros = true },
		func(c *config.Config) { c.Query.UseStartTimestamps = true },
	} {
		base := time.Now().Add(-10 * time.Minute)
		n := startToday(t, t.TempDir(), change)
		for i := 1; i <= 3; i++ {
			orders{"a", true, 120*i - 60, 120 * i, 10}.send(n, base).want(t, "a delta", 200, "{}")
			wantOrders(n, "increase(%s[1h] anchored)", fmt.Sprint(10*i))
		}
		n.stop()
	}
}
