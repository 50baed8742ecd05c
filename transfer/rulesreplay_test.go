package transfer

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// asAlerts returns the samples of ALERTS that a replay stands for.
func asAlerts(t *testing.T, r Replayed) collected {
	all := collected{}
	var batch series.Batch
	for _, rule := range r.Rules {
		for _, a := range rule.Alerts {
			batch.AddSeries(labels.NewBuilder(a.Labels).Set("__name__", "ALERTS").Set("alertstate", "firing").Labels())
			for _, s := range a.Firing {
				for at := s.Start.UnixMilli(); at < s.End.UnixMilli(); at += status.Milliseconds(rule.Interval) {
					batch.AddSample(at, 0, 1)
				}
			}
		}
	}
	noError(t, all.Batch(&batch))
	return all
}

func replayText(t *testing.T, files []string, server *Target, f Filter) (Replayed, string) {
	t.Helper()
	r, err := ReplayRules(t.Context(), files, nil, server, f)
	noError(t, err)
	var text strings.Builder
	noError(t, r.WriteText(&text))
	return r, text.String()
}

//test:unraced
func TestReplayEqualsTheLiveAlerts(t *testing.T) {
	base, compared := seeds.Of(t), 0
	for i := range uint64(4) {
		text := randomRules(base+i, true)
		n := newRuledNode(t, base+i, text)
		server := n.reader(t, query.Options{SamplesMax: []int{0, 600}[i%2]}) // The limit forces short windows.
		input := n.contents(t)
		before, _ := replayText(t, n.files, server, ruledHour)
		n.contents(t).want(t, "after a replay", input)
		n.run(t, 0, 60, 0)
		live := collected{}
		for line := range n.contents(t) {
			if strings.Contains(line, `"firing"`) && strings.HasSuffix(line, fmt.Sprintf(" %x", math.Float64bits(1))) {
				live[line] = true
			}
		}
		compared += len(live)
		asAlerts(t, before).want(t, text, live)
		if _, said := replayText(t, n.files, server, ruledHour); strings.Count(said, "ALERTS agrees") != 8 || strings.Contains(said, "warning") {
			t.Errorf("%s\n%s", text, said)
		}
	}
	if compared < 200 {
		t.Errorf("only %d samples were compared", compared)
	}
}

// The recording m counts the minutes of the hour. The live alert has fired from minute 15 to minute 30.
func TestReplayCases(t *testing.T) {
	group := func(rules string) string {
		return "groups: [{name: g, interval: 1m, limit: 3, rules: [" + rules + "]}]"
	}
	const m, alert = "{record: m, expr: minute()}, ", "{alert: A, expr: m >= 10 < 30, for: 5m}"
	const twice = `m or label_replace(m == 20, "a", "b", "", "")`
	n := newRuledNode(t, 1, group(m+alert))
	n.run(t, 0, 60, 0)
	server := n.reader(t, query.Options{})
	late := Filter{Start: ruledHour.Start.Add(17 * time.Minute), End: ruledHour.End}
	for _, c := range [][2]string{
		{alert, "fires 1 time, for 13m in all; ALERTS agrees"},
		{"{record: m, expr: minute() - 4}, " + alert, "for 15m in all; 4m only in the replay, 2m only in ALERTS"},
		{"{record: m, expr: minute() < 0}, " + alert, "never fires; 0s only in the replay, 13m only in ALERTS"},
		{"{alert: A, expr: m < 0}, " + alert, "never fires; ALERTS agrees"},
		{"{alert: B, expr: m < 5 or m % 2 == 1, for: 2m, keep_firing_for: 5m}", "fires 1 time, for 43m"},
		{"{alert: B, expr: minute() % 2 == 1, for: 2m, keep_firing_for: 5m}", "flaps through the day before"},
		{"{alert: B, expr: m >= 50}", "for 10m, to the end"},
		{"{record: r, expr: m < 20}, {record: r, expr: m >= 20}, {alert: B, expr: r}", "fires 1 time, for 43m"},
		{"{record: m, expr: m + 1}, " + alert, "m depends on its own results"},
		{alert + ", " + m, "reads it one round later"},
		{"{alert: B, expr: 'm + on () (" + twice + ")', for: 9m}", "fires 1 time, for 43m"},
		{"{alert: B, expr: 'm + on () (" + twice + ")'}", "fails in 1 round, first at 2025-06-04T22:20"},
		{"{alert: B, expr: '" + twice + "', labels: {a: c}}", "two results get the same labels"},
		{"{record: r, expr: '" + twice + "', labels: {a: c}}, {alert: B, expr: r}", "r has failed rounds"},
		{"{alert: B, expr: load}", "4 results exceed the group's limit of 3"},
		{"{alert: B, expr: m @ end()}", "because it uses end()"},
		{`{alert: B, expr: m, labels: {a: '{{ query "m" }}'}}`, "a label runs a query"},
	} {
		if r, said := replayText(t, rulesFile(t, group(c[0])), server, late); !strings.Contains(fmt.Sprint(said, r.Err()), c[1]) {
			t.Errorf("%s: want %q in\n%s%v", c[0], c[1], said, r.Err())
		}
	}
}

func TestReplaySpreadsGroupsOverRequests(t *testing.T) {
	text := "groups:\n"
	for i := range 25 {
		text += fmt.Sprintf("- {name: g%d, rules: [{alert: A, expr: load}]}\n", i)
	}
	n := newRuledNode(t, 1, text)
	noError(t, n.db.Flush(t.Context()))
	if r, _ := replayText(t, n.files, n.reader(t, query.Options{BytesMax: 15_000}), ruledHour); len(r.Rules) != 25 {
		t.Errorf("got %d rules", len(r.Rules))
	}
}

func TestReplayWarnsOfSamplesThatAreGone(t *testing.T) {
	server := (&ruledNode{node: thinnedNode(t)}).reader(t, query.Options{})
	files := rulesFile(t, `groups: [{name: g, rules: [{record: r, expr: vector(1)},
  {alert: A, expr: 'quantile_over_time(0.9, g[10m])'}, {alert: B, expr: g and on () r}]}]`)
	r, said := replayText(t, files, server, Filter{Start: daysAgo(4), End: daysAgo(1)})
	if len(r.Rules[0].Warnings) == 0 || len(r.Rules[1].Warnings) == 0 {
		t.Error(said)
	}
}

// The recordings of the week are larger than the memory, of which other work holds a part for good.
func TestReplayDoesNotWaitForItsOwnMemory(t *testing.T) {
	text := "groups: [{name: g, rules: ["
	for i := range 40 {
		text += fmt.Sprintf("{record: r, expr: vector(1), labels: {i: '%d'}}, ", i)
	}
	n := newRuledNode(t, 1, text+"{alert: A, expr: sum(r) == 40}], interval: 1m}]")
	shared := memory.New(8<<20, memory.Options{WaitMax: time.Millisecond})
	shared.Use("alerts").Lasting().Add(1 << 20)
	_, said := replayText(t, n.files, n.reader(t, query.Options{Memory: shared}), Filter{Start: daysAgo(8), End: daysAgo(1)})
	if !strings.Contains(said, "fires 1 time, for 1w in all") {
		t.Error(said)
	}
}
