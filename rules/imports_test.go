package rules

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

func TestRecordingsWaitForAnImport(t *testing.T) {
	groups := []string{longRecording + ", {record: short, expr: absent(x)}, {alert: A, expr: 'absent_over_time(old[1d])'}"}
	inRegion(t, groups, func(_ *testing.T, n *node) {
		began := time.Now()
		n.start()
		n.gaps.Publish(gap.Import, []gap.Gap{{Cause: gap.Import, State: gap.Filling, Min: gap.Earliest, Max: began.UnixMilli()}})
		n.wantAlerts(4, "A firing?")
		n.wantGaps("owed filling [long short]")
		n.wantAlerts(6, "A firing?")
		n.wantSeries("count_over_time(short[1h]) == 10", 1) // Its present rounds do not need the import.
		n.store(began.Add(-18*time.Hour), 1, "old")
		n.gaps.Publish(gap.Import, nil)
		n.wantAlerts(2, "")
		n.wantSeries("sum_over_time(long[1h]) == 12", 1)
		n.wantGaps("recording lost [short]")
	})
}

// tellImport announces the state of a run that has all earlier times.
func (n *node) tellImport(run int, state string) {
	var args fasthttp.Args
	args.Parse(fmt.Sprintf("id=p%d-1&state=%s&min=0&max=%d", run, state, gap.Open))
	if _, refused := n.gaps.ServeImport("", &args, nil); refused != nil {
		n.t.Error(refused)
	}
}

func TestEachImportHasItsOwnWait(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: absent(x)}"}, func(_ *testing.T, n *node) {
		n.start()
		for run := range 3 {
			n.tellImport(run, "running")
			for range 40 {
				n.wait(1)
				n.tellImport(run, "running")
			}
			n.tellImport(run, "done")
			n.wait(2)
			n.wantGaps()
		}
	})
}

func TestAnImportHoldsNoAlert(t *testing.T) {
	const rules = `{record: unread, expr: absent(x)}, {record: r, expr: absent(x)}, {record: other, expr: absent(y)},
		{alert: Gone, expr: absent(x)}, {alert: Chained, expr: r}, {alert: Nameless, expr: 'absent({job="a"})'},
		{alert: Burn, expr: 'sum(sum_over_time(z[1h])) / sum(count_over_time(z[1h])) > 1'}, {alert: Ends, expr: z == 1}`
	inRegion(t, []string{"{alert: Ends, expr: z == 1}"}, func(_ *testing.T, n *node) {
		n.start()
		n.store(time.Now(), 1, "z")
		n.wantAlerts(1, "Ends firing")
		n.gaps.Publish(gap.Import, []gap.Gap{{Cause: gap.Import, State: gap.Filling, Max: gap.Open, Names: []string{"x", "z"}}})
		n.writeFile("0.yml", rules)
		n.reload()
		n.store(time.Now(), 9, "z")
		n.wantAlerts(1, "Gone firing?, Chained firing?, Nameless firing?, Burn firing?")
		n.wantSeries("other", 1)
		n.wantGaps("import filling [x z]", "owed filling [unread]", "recording away [r]")
	})
}

func TestAQueryThatAnImportOvertakesRunsAgain(t *testing.T) {
	inRegion(t, []string{"{record: r, expr: count(x)}"}, func(_ *testing.T, n *node) {
		var overtaken atomic.Bool
		n.options.Gaps.Gather = func(ctx context.Context, id series.TenantID, text string, at time.Time, _ time.Duration) (a Answer, err error) {
			if text == "count(x)" && !overtaken.Swap(true) {
				n.tellImport(1, "running")
				n.store(at, 1, "x", "i", "1")
				defer n.tellImport(1, "done")
				defer n.store(at, 1, "x", "i", "2")
			}
			a.Vector, _, _, err = n.Query(ctx, id, text, at)
			return a, err
		}
		n.start()
		n.wait(2)
		n.wantSeries("min_over_time(r[1h]) == 2", 1)
		n.wantGaps()
	})
}

func TestAnImportHoldsNoAlertThroughARecordingOfAnotherShard(t *testing.T) {
	d, err := definition.Parser{}.Group("x", []byte("{name: g, rules: [{record: r, expr: x}, {alert: A, expr: absent(r)}]}"))
	must(t, err)
	p := newPlan(&d, &Settings{})
	for input, want := range map[gap.Cause]bool{gap.Import: false, gap.Cut: true, unknownCause: true} {
		recorded := gap.Gap{Cause: gap.Recording, Source: "input", State: gap.Away, Max: gap.Open, Names: []string{"r"}}
		recorded.Marks.Input = input
		met := new(causes).addInherited([]gap.Gap{recorded}, &link{plan: p, index: 1}, []*link{{plan: p}}, time.Now(), nil)
		if got := delaying(&met[len(met)-1]); got != want {
			t.Errorf("a recording in the gap %q delays alerts: %t", input, got)
		}
	}
}

func TestAnImportHoldsNoAlertThroughAGroupWithCatchUp(t *testing.T) {
	for _, sibling := range []string{"sum(old)", `count({job="a"})`} {
		t.Run(sibling, func(t *testing.T) {
			inRegion(t, []string{"{alert: A, expr: r == 1}", "{record: old, expr: absent(y)}"}, func(t *testing.T, n *node) {
				n.start()
				must(t, n.put(Edit{}, "g, catch_up: true, interval: 1m", "{record: r, expr: x}, {record: s, expr: '"+sibling+"'}"))
				n.feed(5, 0)
				n.gaps.Publish(gap.Import, []gap.Gap{{Cause: gap.Import, State: gap.Filling, Max: gap.Open, Names: []string{"y"}}})
				n.feed(10, 0)
				n.feed(2, 1)
				n.wantSeries(`ALERTS{alertstate="firing"}`, 1)
			})
		})
	}
}
