package rules

import (
	"context"
	"errors"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

const totalRules = `groups: [{name: g, catch_up: true, interval: 1m, query_offset: 20s, limit: 1, rules: [
  {record: step, expr: 'sum without (pod) (increase(m[1m] anchored))'},
  {record: total, expr: 'step + last_over_time(total[1h] offset 1ms) or step or last_over_time(total[1h] offset 1ms)'}]}]`

// counting is a node with totalRules, and a counter m that rises by 1 in each minute in which it is sent.
type counting struct {
	*node
	count float64
}

func whileCounting(t *testing.T, test func(t *testing.T, c *counting)) {
	inRegion(t, nil, func(t *testing.T, n *node) {
		c := &counting{node: n, count: -1}
		n.options.Gaps.Gather = c.gather
		time.Sleep(30 * time.Second)
		n.start()
		c.edit()
		c.live(3)
		test(t, c)
	})
}

func (c *counting) gather(ctx context.Context, id series.TenantID, text string, at time.Time, lookback time.Duration) (a Answer, err error) {
	from := c.Rules
	from.Lookback = lookback
	a.Vector, _, _, err = from.Query(ctx, id, text, at)
	return a, err
}

// edit loads totalRules with some texts replaced.
func (c *counting) edit(pairs ...string) {
	must(c.t, os.WriteFile("0.yml", []byte(strings.NewReplacer(pairs...).Replace(totalRules)), 0o600))
	c.reload()
	must(c.t, c.broken)
}

func (c *counting) send(minutesAgo int) {
	c.count++
	c.store(time.Now().Add(-time.Duration(minutesAgo)*time.Minute), c.count, "m")
}

func (c *counting) live(minutes int) {
	for range minutes {
		c.send(0)
		c.wait(1)
	}
}

// outage stops the node. The backlog arrives a minute after its start.
func (c *counting) outage(minutes int) {
	c.restart(minutes)
	c.wait(1)
	for ago := minutes + 1; ago > 0; ago-- {
		c.send(ago)
	}
}

func (c *counting) wantShort(by float64, gaps ...string) {
	c.t.Helper()
	if got, _, _, err := c.Query(c.t.Context(), 0, "total and resets(total[2d]) == 0", time.Now()); len(got) != 1 || got[0].F != c.count-by {
		c.t.Fatalf("the total is %v (%v), want %v: %+v", got, err, c.count-by, c.groups())
	}
	c.wantGaps(gaps...)
}

func (c *counting) wantWaiting(text string) {
	c.t.Helper()
	if g := c.groups()[0]; !strings.Contains(g.Waiting, text) || g.Lag < 60 || !g.Late {
		c.t.Fatalf("the group does not wait for %q: %+v", text, g)
	}
}

const lostRounds = "owed lost [step total]"

func TestCatchUpIsExact(t *testing.T) {
	for name, trouble := range map[string]func(c *counting){
		"an outage": func(c *counting) { c.outage(8) },
		"a half-written round": func(c *counting) {
			c.send(0)
			c.store(time.Now().Add(30*time.Second), 1, "step")
			c.restart(1)
		},
		"an input that ends in an outage": func(c *counting) { c.restart(1); c.wait(3) },
		"a long silence":                  func(c *counting) { c.wait(70) },
		"an outage without scrapes":       func(c *counting) { c.restart(8) },
		"two outages without scrapes":     func(c *counting) { c.restart(8); c.wait(4); c.restart(1) },
		"a target that returns later than another": func(c *counting) {
			c.restart(3)
			for range 8 {
				c.store(time.Now(), 0, "m", "pod", "other")
				c.wait(1)
			}
		},
		"a restart while one target is silent": func(c *counting) {
			for range 2 {
				for range 8 {
					c.store(time.Now(), 0, "m", "pod", "other")
					c.wait(1)
				}
				c.restart(1)
			}
		},
		"a silence, and a new pod at its end": func(c *counting) {
			c.wait(8)
			c.store(time.Now(), 0, "m", "pod", "(new")
		},
		"a full disk": func(c *counting) {
			c.send(0)
			c.disk.full.Store(true)
			c.wait(3)
			c.wantWaiting("store results")
			c.disk.full.Store(false)
			c.wait(1)
			c.send(3)
		},
		"a cut": func(c *counting) {
			c.cut(false)
			c.wait(2)
			c.wantWaiting("us does not respond")
			all, err := c.Schedules(0, "")
			if want := time.Now().Add(-90 * time.Second).UnixMilli(); err != nil || all[0].Open != want || !all[0].Owed || all[0].Phase != 0 {
				c.t.Errorf("the schedules are %+v (%v), want open rounds from %d", all, err, want)
			}
			c.send(2)
			c.gaps.Publish(gap.Cut, nil)
		},
		"another name and offset": func(c *counting) { c.edit("name: g", "name: h", "20s", "7s") },
		"another interval":        func(c *counting) { c.live(1); c.edit("1m,", "2m,", "[1m]", "[2m]") },
		"other labels while it lags": func(c *counting) {
			c.cut(true)
			c.live(2)
			c.edit("name: g", "name: h", "record: step,", "record: step, labels: {a: b},", "step +", "sum(step) +", "or step", "or sum(step)")
			c.gaps.Publish(gap.Cut, nil)
		},
		"a second recorder": func(c *counting) {
			c.writeFile("1.yml", "{record: step, expr: nothing}")
			c.reload()
			c.live(2)
			c.wantWaiting("must be in one group")
			must(c.t, os.Remove("1.yml"))
			c.reload()
		},
	} {
		t.Run(name, func(t *testing.T) {
			whileCounting(t, func(_ *testing.T, c *counting) {
				trouble(c)
				c.live(4)
				c.wantShort(0)
			})
		})
	}
}

func TestCatchUpOwesRoundsAfterEmptyOnes(t *testing.T) {
	inRegion(t, nil, func(_ *testing.T, n *node) {
		c := &counting{node: n, count: -1}
		time.Sleep(30 * time.Second)
		n.start()
		c.edit()
		c.wait(2)
		c.wantSeries(`{__name__=~"step|total"}`, 0)
		c.outage(8)
		c.live(2)
		c.wantShort(0)
	})
}

func TestCatchUpNamesTheRoundsThatItGivesUp(t *testing.T) {
	for why, trouble := range map[string]func(c *counting){
		"failed five times": func(c *counting) {
			c.store(time.Now(), 0, "m", "over", "the limit")
			c.live(3)
			c.wantShort(1, lostRounds)
		},
		"times of its rounds have changed": func(c *counting) {
			c.edit("1m,", "2m,", "[1m]", "[2m]")
			c.live(5)
			c.wantShort(1, lostRounds)
		},
		"more than 24 hours": func(c *counting) {
			c.live(27)
			c.edit("1m,", "30m,")
			c.restart(26 * 60)
			c.wait(3)
		},
		"owed for more": func(c *counting) {
			c.live(27)
			c.edit("1m,", "30m,")
			c.stop()
			c.skew.Store(int64(100 * 24 * time.Hour))
			c.start()
			c.wait(3)
		},
		"input has arrived":        func(c *counting) { c.wait(2); c.send(2); c.wait(1) },
		"has arrived after":        func(c *counting) { c.wait(20); c.send(20); c.live(2) },
		"arrived after":            func(c *counting) { c.restart(1); c.wait(4); c.send(4); c.live(2) },
		"arrived after its rounds": func(c *counting) { c.restart(1); c.wait(4); c.send(4); c.wait(62) },
		"returned after its stale marker": func(c *counting) {
			c.store(time.Now(), math.Float64frombits(value.StaleNaN), "m")
			c.wait(8)
			c.live(4)
			c.wantShort(1, lostRounds)
		},
		"cannot look back": func(c *counting) {
			c.edit("anchored))", "anchored)) unless ended")
			c.store(time.Now(), 1, "ended")
			c.restart(8)
			c.live(4)
			c.wantShort(1, lostRounds)
		},
		"input has expired": func(c *counting) {
			c.stop()
			c.options.Gaps.Expiries = func(string, []*labels.Matcher) []int64 { return []int64{time.Now().Add(-10 * time.Minute).UnixMilli()} }
			c.outage(1)
			c.live(1)
			c.wantShort(0)
			c.outage(8)
			c.live(1)
		},
		"were removed":           func(c *counting) { c.cut(true); c.live(2); c.gaps.Publish(gap.Cut, nil); c.edit("true", "false") },
		"clock has stepped back": func(c *counting) { c.skew.Store(-int64(time.Hour)); c.wait(2) },
	} {
		t.Run(why, func(t *testing.T) {
			whileCounting(t, func(t *testing.T, c *counting) {
				trouble(c)
				c.wait(0)
				c.wantGaps(lostRounds)
				if text := c.gaps.Board().List().All()[0].Text; !strings.Contains(text, why) {
					t.Error(text)
				}
			})
		})
	}
}

func TestCatchUpRecordsInAGapAfterTheTolerance(t *testing.T) {
	whileCounting(t, func(_ *testing.T, c *counting) {
		c.cut(false)
		c.live(62)
		c.wantShort(0, "recording away [step total]")
	})
}

// pausing is the backend of an evaluator that stands still before a query.
type pausing struct {
	*node
	pause   chan struct{}
	queries *atomic.Int64
}

func (p pausing) Query(ctx context.Context, id series.TenantID, text string, at time.Time) (promql.Vector, int64, []string, error) {
	p.queries.Add(1)
	<-p.pause
	return p.node.Query(ctx, id, text, at)
}

func TestADeposedEvaluatorWritesNoRound(t *testing.T) {
	whileCounting(t, func(t *testing.T, c *counting) {
		c.cutOff.Store(true)
		var group leadtest.Group
		group.Lead()
		backend := pausing{c.node, make(chan struct{}), new(atomic.Int64)}
		former := New(backend, c.disk, Options{Group: &group, Confirm: func(context.Context) error {
			if !c.cutOff.Load() {
				return errors.New("deposed")
			}
			return nil
		}})
		must(t, former.Apply(Settings{Files: c.files}))
		go func() { _ = former.Run(t.Context()) }()
		time.Sleep(writeMax - time.Second)
		if backend.queries.Load() > 0 {
			t.Error("a new evaluator has not waited for the writes of the last one")
		}
		backend.pause <- struct{}{} // It repeats the two rules of the newest round.
		backend.pause <- struct{}{}
		late := time.Now().Add(time.Second)
		c.live(1)
		c.cutOff.Store(false)
		c.live(3)
		c.store(late, 1000, "m")
		close(backend.pause)
		c.live(1)
		c.wantShort(0, lostRounds)
		c.wantSeries("sum_over_time(step[1h]) == total", 1)
	})
}

func TestAStoredGroupKeepsCatchUp(t *testing.T) {
	inRegion(t, nil, func(t *testing.T, n *node) {
		n.start()
		must(t, n.put(Edit{}, "g, catch_up: true", "{record: r, expr: m}"))
		n.restart(1)
		if !n.groups()[0].CatchUp {
			t.Error("the key is gone")
		}
	})
}
