package rules

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// tellCorrection announces the state of a correction of x in the region a.
func (n *node) tellCorrection(state string) {
	var args fasthttp.Args
	args.Parse(fmt.Sprintf(`id=c-%s&state=%s&min=0&max=%d&match={region="a"}`, gap.CorrectionRun, state, time.Now().UnixMilli()))
	if _, refused := n.gaps.ServeImport("", &args, fmt.Appendf(nil, `{"max":%d,"names":["x"]}`, gap.Open)); refused != nil {
		n.t.Error(refused)
	}
}

// doubling starts a node whose rules read twice the values of x in the region a, while its result is true.
func (n *node) doubling(before func(text string)) *atomic.Bool {
	doubled := new(atomic.Bool)
	n.options.Gaps.Gather = func(ctx context.Context, id series.TenantID, text string, at time.Time, _ time.Duration) (a Answer, err error) {
		if before(text); doubled.Load() && text == correctedSum {
			text = `2 * sum by (region) (last_over_time(x{region="a"}[1d])) or ` + text
		}
		a.Vector, _, _, err = n.Query(ctx, id, text, at)
		return a, err
	}
	n.start()
	n.store(time.Now(), 10, "x", "region", "a")
	n.store(time.Now(), 10, "x", "region", "b")
	return doubled
}

const (
	correctedSum   = "sum by (region) (last_over_time(x[1d]))"
	correctedRules = "{record: r, expr: '" + correctedSum + "'}, {record: s, expr: r}, " +
		"{alert: High, expr: s > 15}, {alert: Low, expr: s < 5}, {alert: Gone, expr: 'absent(s{region=\"a\"})'}"
)

func TestAKilledCorrectionHoldsOnlyTheAlertsOfItsSeries(t *testing.T) {
	inRegion(t, []string{correctedRules}, func(_ *testing.T, n *node) {
		n.options.WarmUp = 30 * time.Minute
		doubled := n.doubling(func(string) {})
		n.wait(2)
		n.tellCorrection("running")
		doubled.Store(true)
		n.wantAlerts(20, "Gonea pending?")
		n.wantGaps("import away [x]", "owed filling [r s]")
		n.store(time.Now(), 20, "x", "region", "b")
		n.wantAlerts(1, "Highb firing, Gonea pending?")
		n.store(time.Now(), 1, "x", "region", "b")
		n.wantAlerts(1, "Lowb firing, Gonea pending?")
		doubled.Store(false)
		n.tellCorrection("done")
		n.wantAlerts(2, "Lowb firing")
		n.wantSeries(`sum_over_time(s{region="a"}[1h]) == 260 and count_over_time(s[1h]) == 26`, 1)
		n.wantGaps()
	})
}

func TestARoundThatACorrectionOvertakesIsOwed(t *testing.T) {
	inRegion(t, []string{correctedRules}, func(_ *testing.T, n *node) {
		var overtaken atomic.Bool
		doubled := n.doubling(func(text string) {
			if text == correctedSum && !overtaken.Swap(true) {
				n.tellCorrection("running")
			}
		})
		doubled.Store(true)
		n.wait(2)
		doubled.Store(false)
		n.tellCorrection("done")
		n.wantAlerts(2, "")
		n.wantSeries(`sum_over_time(s[1h]) == 40 and count_over_time(s[1h]) == 4`, 2)
		n.wantGaps()
	})
}

func TestRulesWaitForAsLongAsACorrectionRuns(t *testing.T) {
	inRegion(t, []string{correctedRules}, func(_ *testing.T, n *node) {
		doubled := n.doubling(func(string) {})
		n.wait(2)
		doubled.Store(true)
		for range 70 {
			n.tellCorrection("running")
			n.wait(1)
		}
		n.wantAlerts(0, "Gonea pending?")
		doubled.Store(false)
		n.tellCorrection("done")
		n.wantAlerts(2, "")
		n.wantSeries(`sum_over_time(s[2h]) == 740 and count_over_time(s[2h]) == 74`, 2)
		n.wantSeries(`last_over_time(ALERTS{alertstate="firing"}[2h])`, 0)
		n.wantGaps()
	})
}

func TestTheWaitForACorrectionEnds(t *testing.T) {
	for _, accepts := range []bool{false, true} {
		inRegion(t, []string{"{alert: A, expr: 'last_over_time(x[1d]) > 1'}"}, func(t *testing.T, n *node) {
			n.start()
			n.tellCorrection("running")
			n.tellCorrection("failed")
			n.store(time.Now(), 10, "x", "region", "a")
			n.wantAlerts(1, "Aa pending?")
			if g := n.gaps.List("")[0]; !strings.Contains(g.Advice, "varve gaps accept "+g.ID) {
				t.Errorf("the advice lacks the ID: %s", g.Advice)
			}
			if !accepts {
				n.wait(60)
			} else if _, refused := n.gaps.Accept("anonymous", n.gaps.List("")[0].ID); refused != nil {
				t.Fatal(refused)
			}
			n.wantAlerts(1, "Aa firing?")
			n.wantGaps("import lost [x]")
		})
	}
}

func TestADeadCorrectionHoldsNoAlertBeyondTheWarmUp(t *testing.T) {
	const read = "'last_over_time(x[1d])'"
	for name, rules := range map[string]string{
		"direct":   "{alert: A, expr: " + read + "}",
		"recorded": "{record: r, expr: " + read + "}, {alert: A, expr: r}",
	} {
		for _, lastWord := range []string{"failed", "running"} {
			t.Run(name+" "+lastWord, func(t *testing.T) {
				inRegion(t, []string{rules + ", {record: unread, expr: " + read + "}"}, func(_ *testing.T, n *node) {
					n.start()
					n.wait(3)
					n.tellCorrection("running")
					n.tellCorrection(lastWord)
					n.store(time.Now(), 10, "x", "region", "a")
					n.wantAlerts(3, "Aa firing?")
					n.wantSeries("unread", 0)
				})
			})
		}
	}
}

func TestADeadCorrectionKeepsNoAlertFromResolving(t *testing.T) {
	inRegion(t, []string{"{alert: A, expr: 'last_over_time(x[1d]) > 1'}"}, func(_ *testing.T, n *node) {
		n.start()
		n.store(time.Now(), 10, "x", "region", "a")
		n.wantAlerts(3, "Aa firing")
		n.tellCorrection("running")
		n.tellCorrection("failed")
		n.store(time.Now(), 0, "x", "region", "a")
		n.wantAlerts(1, "Aa firing?")
		n.wantAlerts(2, "")
	})
}

func TestADeadCorrectionHoldsNoAlertOfAGroupThatCatchesUp(t *testing.T) {
	inRegion(t, nil, func(t *testing.T, n *node) {
		n.start()
		must(t, n.put(Edit{}, "g, catch_up: true, interval: 1m", "{record: r, expr: 'last_over_time(x[1d])'}"))
		must(t, n.put(Edit{}, "h, interval: 1m", "{alert: A, expr: r}"))
		n.wait(3)
		n.tellCorrection("running")
		n.tellCorrection("failed")
		n.store(time.Now(), 10, "x", "region", "a")
		n.wantAlerts(4, "Aa firing?")
	})
}
