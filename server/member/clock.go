package member

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/cluster/members"
)

// keepTime runs the node's clock, and publishes a correction as a problem. The node abstains meanwhile,
// because scrapes and the Alertmanager read the machine's clock.
func (m *Member) keepTime(ctx context.Context) error {
	var withdraw func()
	m.options.Clock.Run(ctx, m.node, m.clocksDiffer, func(skew time.Duration) {
		switch {
		case skew != 0:
			text := describeSkew(m.name, skew)
			m.SetProblem(members.ProblemClock, text)
			if withdraw == nil {
				withdraw = m.Abstain(text)
			}
		case withdraw != nil:
			m.options.Log.Info("this node uses the clock of its machine again")
			m.SetProblem(members.ProblemClock, "")
			withdraw()
			withdraw = nil
		}
	})
	return nil
}

// clocksDiffer reports whether the last heartbeat of some member had another time. A late heartbeat looks the same.
func (m *Member) clocksDiffer() bool {
	return slices.ContainsFunc(m.heardInShard(), func(h cluster.Member) bool {
		return h.State == cluster.Up && h.Ahead.Abs() > clock.SkewMax
	})
}

func describeSkew(node string, skew time.Duration) string {
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("the clock of %s is %s %s the cluster's time, which the node uses instead: synchronize the clocks with NTP",
		node, skew.Abs().Round(time.Second), direction)
}
