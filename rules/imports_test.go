package rules

import (
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

func TestRulesWaitForAnImport(t *testing.T) {
	groups := []string{longRecording + ", {record: short, expr: absent(x)}, {alert: A, expr: 'absent_over_time(old[1d])'}"}
	inRegion(t, groups, func(_ *testing.T, n *node) {
		began := time.Now()
		n.start()
		n.gaps.Publish(gap.Import, []gap.Gap{{Cause: gap.Import, State: gap.Filling, Min: gap.Earliest, Max: began.UnixMilli()}})
		n.wantAlerts(4, "A pending?")
		n.wantGaps("owed filling [long short]")
		n.wantAlerts(6, "A pending?")
		n.wantSeries("count_over_time(short[1h]) == 10", 1) // Its present rounds do not need the import.
		n.store(began.Add(-18*time.Hour), 1, "old")
		n.gaps.Publish(gap.Import, nil)
		n.expect(2, "", "")
		n.wantSeries("sum_over_time(long[1h]) == 12", 1)
		n.wantGaps("recording lost [short]")
	})
}
