package rules

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"
)

// besidePeer runs an alert of us in eu. The rule works in us, and say sets the state of its alert there.
func besidePeer(t *testing.T, test func(n *node, say func(promrules.AlertState))) {
	inRegion(t, []string{"{alert: A, expr: switch, labels: {region: us}}"}, func(_ *testing.T, n *node) {
		var state, rule atomic.Uint64
		n.peers.Claimed = func(_ string, claim uint64, alert labels.Labels) time.Time {
			if claim == rule.Load() || claim == claimOf(rule.Load(), alert, promrules.AlertState(state.Load())) {
				return time.Now()
			}
			return time.Now().Add(-70 * time.Second) // An earlier hello had it.
		}
		n.start()
		n.wait(3)
		rule.Store(n.Healthy()["0"][0])
		time.Sleep(time.Until(n.groups()[0].LastEvaluation.Add(90 * time.Second))) // Steps lie midway between rounds.
		n.on.Store(true)
		test(n, func(s promrules.AlertState) { state.Store(uint64(s)) })
	})
}

func TestAnAlertThatThePeerLacksIsSentWithinItsRound(t *testing.T) {
	besidePeer(t, func(n *node, say func(promrules.AlertState)) {
		if a := n.expect(1, "firing", "firing")[0]; a.at.Sub(a.StartsAt) != claimDelayMax {
			n.t.Errorf("it was sent after %v", a.at.Sub(a.StartsAt))
		}
		say(promrules.StateFiring)
		n.expect(2, "firing", "")
		n.restart(0)
		n.expect(1, "firing", "")
		n.on.Store(false)
		n.expect(1, "", "resolved")
	})
}

func TestAnAlertThatThePeerSendsIsNeitherSentNorResolved(t *testing.T) {
	besidePeer(t, func(n *node, say func(promrules.AlertState)) {
		say(promrules.StatePending)
		n.expect(1, "firing", "")
		say(promrules.StateFiring)
		n.expect(5, "firing", "")
		say(promrules.StateInactive) // The peer's round comes first.
		n.on.Store(false)
		n.expect(20, "", "")
	})
}

func TestAnAlertThatEndsOnlyAtThePeerIsSent(t *testing.T) {
	besidePeer(t, func(n *node, say func(promrules.AlertState)) {
		say(promrules.StateFiring)
		n.expect(2, "firing", "")
		say(promrules.StateInactive)
		n.expect(1, "firing", "firing")
	})
}

func TestAnAlertThatStaysPendingAtThePeerIsSent(t *testing.T) {
	besidePeer(t, func(n *node, say func(promrules.AlertState)) {
		say(promrules.StatePending)
		n.expect(1, "firing", "")
		n.expect(1, "firing", "firing")
	})
}

func TestARegionClaimsNoAlertThatItHoldsOrThatNamesAnother(t *testing.T) {
	const rules = "{alert: A, expr: absent(x), for: 3m, labels: {region: eu}}, {alert: B, expr: vector(1), labels: {region: us}}"
	inRegion(t, []string{rules}, func(t *testing.T, n *node) {
		n.peers.Delivers = func(string, labels.Labels) bool { return true }
		n.start()
		n.cut(false)
		for minute, state := range []promrules.AlertState{0, 0, promrules.StatePending, promrules.StateFiring} {
			n.wait(1)
			want := n.Healthy()["0"]
			if state != 0 {
				want = slices.Insert(want, 0, claimOf(want[0], labels.FromStrings("alertname", "A", "region", "eu"), state))
			}
			if got := n.Claims()["0"]; len(got) < 2 || !slices.Equal(got, want) {
				t.Errorf("minute %d: the claims are %v, want %v", minute, got, want)
			}
		}
	})
}

func TestAGroupWritesOnlyOnAnAnnouncedScheduleAndAlwaysPages(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		var calls atomic.Int64
		n.peers.Announce = func(context.Context, string, int64, int64, []string) error {
			if calls.Add(1) == 1 {
				return ErrInactive
			}
			return nil
		}
		n.reload()
		n.define("{record: r, expr: vector(1)}, {alert: A, expr: switch}")
		n.expect(1, "firing", "firing")
		n.wantSeries("r", 0)
		n.wait(3)
		n.wantSeries("r", 1)
		if calls.Load() != 2 {
			t.Errorf("got %d calls", calls.Load())
		}
	})
}
