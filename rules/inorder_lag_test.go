package rules

import (
	"context"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

const lagging = "lag filling [step total]"

func TestALaggingGroupHasAGap(t *testing.T) {
	for name, trouble := range map[string]func(c *counting, on bool){
		"a full disk": func(c *counting, on bool) { c.disk.full.Store(on) },
		"a cut": func(c *counting, on bool) {
			if c.cut(false); !on {
				c.gaps.Publish(gap.Cut, nil)
			}
		},
		"a slow query": func(c *counting, on bool) { c.failing.Store(on) },
	} {
		t.Run(name, func(t *testing.T) {
			whileCounting(t, func(t *testing.T, c *counting) {
				c.options.Gaps.Gather = func(ctx context.Context, id series.TenantID, q string, at time.Time, back time.Duration) (Answer, error) {
					for c.failing.Load() && ctx.Err() == nil {
						time.Sleep(time.Second)
					}
					return c.gather(ctx, id, q, at, back)
				}
				c.restart(0)
				c.live(2)
				list := c.gaps.Board().List()
				c.edit()
				if c.live(3); len(list.Since("")) > 0 {
					t.Fatalf("a healthy group had the gaps %v", list.Since(""))
				}
				owed := time.Now().Add(30 * time.Second).UnixMilli()
				trouble(c, true)
				c.wait(2)
				c.wantGaps(lagging)
				for _, g := range list.Since("") {
					if g.Cause == gap.Lag && (g.Min != owed || g.Quiet) {
						t.Errorf("the gap is %+v, want one from %d", g, owed)
					}
				}
				trouble(c, false)
				c.live(4)
				c.wantShort(0)
			})
		})
	}
}

func TestALagIsKnownBeforeTheGroupsStart(t *testing.T) {
	whileCounting(t, func(t *testing.T, c *counting) {
		must(t, c.put(Edit{}, "h, catch_up: true", "{record: stored, expr: m}"))
		c.stop()
		c.gaps.Publish(gap.Lag, nil)
		c.options.Registerer = nil
		must(t, New(c.node, c.disk, c.options).Apply(Settings{Files: c.files}))
		c.wantGaps(lagging, "lag filling [stored]")
	})
}

func TestTheGroupsOfASilentEvaluatorLag(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		for _, name := range []string{"a", "b", "c", "d"} {
			must(t, s.put(Edit{}, name+", catch_up: true", "{record: "+name+", expr: vector(1)}"))
		}
		s.wait(2)
		s.wantGaps()
		s.second.cutOff.Store(true)
		s.wait(2)
		if got, want := len(s.gaps.List("")), 4-len(s.groups()); got != want || want == 0 {
			t.Errorf("%d groups have a gap, want %d", got, want)
		}
		s.second.cutOff.Store(false)
		s.wait(1)
		s.wantGaps()
	})
}

func TestARestartBetweenTwoRoundsIsNoLag(t *testing.T) {
	whileCounting(t, func(t *testing.T, c *counting) {
		c.restart(0)
		time.Sleep(20 * time.Second)
		c.wantGaps()
		time.Sleep(40 * time.Second)
		for _, quiet := range []bool{true, false} { // The next round waits for the sender.
			if all := c.gaps.Board().List().All(); len(all) != 1 || all[0].Quiet != quiet {
				t.Errorf("the gaps are %+v, want one with quiet=%v", all, quiet)
			}
			c.wait(1)
		}
	})
}
