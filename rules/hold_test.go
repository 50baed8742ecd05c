package rules

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// mortalShard puts the series of the region us on a shard, which is dead while the result is true.
func (n *node) mortalShard() *atomic.Bool {
	dead := new(atomic.Bool)
	n.options.Gaps.Gather = func(ctx context.Context, id series.TenantID, text string, at time.Time, _ time.Duration) (a Answer, err error) {
		a.Vector, _, _, err = n.Query(ctx, id, text, at)
		if dead.Load() {
			a.Found = []gap.Gap{gap.OfShard(2)}
			a.Vector = slices.DeleteFunc(a.Vector, func(s promql.Sample) bool { return s.Metric.Get("region") == "us" })
		}
		return a, err
	}
	return dead
}

func TestADeadShardDelaysARatioOnlyByTheWarmUp(t *testing.T) {
	inRegion(t, []string{"{alert: A, expr: 'sum(sum_over_time(x[1h])) / sum(count_over_time(x[1h])) > 0.05'}"}, func(_ *testing.T, n *node) {
		n.mortalShard().Store(true)
		n.start()
		n.store(time.Now(), 1, "x")
		n.wantAlerts(2, "A pending?")
		n.wantAlerts(1, "A firing?")
	})
}

func TestGapsInARowDelayAnAlertOnce(t *testing.T) {
	inRegion(t, []string{"{alert: A, expr: absent(x)}"}, func(_ *testing.T, n *node) {
		n.start()
		n.cut(false)
		n.wantAlerts(2, "A pending?")
		n.gaps.Publish(gap.Refill, []gap.Gap{{Cause: gap.Refill, State: gap.Filling, Max: gap.Open}})
		n.wantAlerts(1, "A firing?")
	})
}

func TestARestartInAGapDelaysNoAlertAgain(t *testing.T) {
	inRegion(t, []string{"{alert: A, expr: 'absent_over_time(x[1m])'}"}, func(_ *testing.T, n *node) {
		dead := n.mortalShard()
		n.start()
		n.feed(3, 1)
		dead.Store(true)
		n.wantAlerts(2, "A pending?")
		n.restart(0)
		n.wantAlerts(1, "A firing?")
	})
}

func TestADeadShardKeepsOnlyTheAlertsThatMayLackSeries(t *testing.T) {
	const rules = `{alert: A, expr: x == 1, labels: {a: b}}, {alert: Range, expr: 'min_over_time(x[1h]) == 1'},
		{alert: Sum, expr: sum(x) == 2}, {alert: Share, expr: 'x{region="eu"} * on() group_left sum(x) == 2'}`
	inRegion(t, []string{rules}, func(_ *testing.T, n *node) {
		dead := n.mortalShard()
		n.start()
		n.store(time.Now(), 1, "x", "region", "eu")
		n.store(time.Now(), 1, "x", "region", "us")
		n.wait(1)
		dead.Store(true)
		n.store(time.Now(), 0, "x", "region", "eu")
		for _, minutes := range []int{1, 70} {
			n.wantAlerts(minutes, "Aus firing?, Rangeus firing?, Sum firing?, Shareeu firing?")
		}
	})
}

func TestACutKeepsOnlyTheAlertsThatLackSeries(t *testing.T) {
	const rules = "{alert: Local, expr: sum(x) == 1}, {alert: Unlabelled, expr: y == 1}, {alert: Far, expr: sum(z) == 1}"
	inRegion(t, []string{rules}, func(_ *testing.T, n *node) {
		n.start()
		n.store(time.Now(), 1, "x", "region", "eu")
		n.store(time.Now(), 1, "y")
		n.store(time.Now(), 1, "z")
		n.wait(1)
		n.cut(false)
		n.wait(2)
		n.store(time.Now(), 0, "x", "region", "eu")
		n.store(time.Now(), 0, "y")
		n.wantAlerts(1, "Far firing?")
		n.wantAlerts(30, "Far firing?")
	})
}

func TestAGroupWithCatchUpDelaysAnAlertOnlyByTheWarmUp(t *testing.T) {
	for cause, minutes := range map[gap.Cause]int{gap.Cut: 3, gap.Import: 2} {
		inRegion(t, []string{"{alert: A, expr: r == 1}"}, func(t *testing.T, n *node) {
			n.start()
			must(t, n.put(Edit{}, "g, catch_up: true, interval: 1m", "{record: r, expr: x}"))
			n.feed(5, 0)
			n.gaps.Publish(cause, []gap.Gap{{Cause: cause, State: gap.Filling, Max: gap.Open}})
			n.feed(minutes, 1)
			n.wantAlerts(0, "A firing?")
		})
	}
}
