package gaps

import (
	"testing"
	"time"
)

func TestTwoLeadersRecordOneOutageOnce(t *testing.T) {
	withNodes(t, func(t *testing.T, leader, heir, _, _ node) {
		now := time.Now()
		leader.NoLeader(now.Add(-2*time.Minute), now.Add(-time.Second))
		heir.NoLeader(now.Add(-118*time.Second), now)
		one := leader.shows("no-leader lost")[0]
		if one.Min != now.Add(-2*time.Minute-noLeaderBefore).UnixMilli() || one.Max != now.UnixMilli() {
			t.Errorf("the gap covers %s", one.Times())
		}
		heir.shows("no-leader lost")

		time.Sleep(2 * time.Minute)
		leader.NoLeader(time.Now().Add(-time.Minute), time.Now())
		leader.shows("no-leader lost, no-leader lost")
	})
}
