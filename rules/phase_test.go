package rules

import (
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/schedule"
	"github.com/varve-db/varve/series"
)

// wantOpen waits, and checks how far back the only group may still write.
func (n *node) wantOpen(minutes int, least, most time.Duration) {
	n.t.Helper()
	n.wait(minutes)
	all, err := n.Schedules(series.DefaultTenant, "")
	must(n.t, err)
	if got := time.Since(time.UnixMilli(all[0].Open)); got < least || got > most {
		n.t.Errorf("the rounds of %s are open, want %s to %s", got, least, most)
	}
}

func TestARunningRoundIsOpen(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: slow}"}, func(_ *testing.T, n *node) {
		n.start()
		n.wantOpen(2, time.Minute, 2*time.Minute)
		n.wantOpen(20, 0, 4*time.Minute)
	})
}

func TestAnOwedRoundIsOpenUntilItIsRepaid(t *testing.T) {
	inRegion(t, []string{longRecording}, func(_ *testing.T, n *node) {
		n.copying(gap.Filling, time.Now().Add(-18*time.Hour))
		n.start()
		n.wantOpen(10, 9*time.Minute, 10*time.Minute)
		n.restart(5)
		n.wantOpen(0, 14*time.Minute, 15*time.Minute)
		n.copied()
		n.wantOpen(2, schedule.HandoverMax, schedule.HandoverMax)
	})
}
