package shardtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/lockstep"
)

// This file has the corrections and backfills of the lived-in world.

// count returns the number of samples that a selector with a range has now.
func (w *livedIn) count(selector string) int {
	return len(w.unstaged(w.demand(w.node(), http.MethodGet, instant(selector, w.now()), "")))
}

func (w *livedIn) wantCount(selector string, want int) {
	if got := w.count(selector); got != want {
		w.t.Fatalf("WRONG: after %s, %s has %d samples, want %d", w.used[len(w.used)-1], selector, got, want)
	}
}

// mayCorrect explains the pending gaps of a correction. It may leave no recording in a lost gap.
func (w *livedIn) mayCorrect() {
	w.mayOpen(gap.Import, gap.Owed)
	w.books.causes[gap.Recording] = explained{pending: true}
}

var advisedStart = regexp.MustCompile(`--start=[\dT:.-]+Z?`)

// correct runs varve correct. If that refuses before it has written and names a start, it runs again with that start.
// The selector has the samples that the correction will write.
func (w *livedIn) correct(c *invocation, written string) lockstep.Result {
	w.mayCorrect()
	r := w.run(*c)
	if advice := advisedStart.FindAllString(r.Output, -1); r.Code != 0 && advice != nil && w.count(written) == 0 {
		c.args = append(c.args, advice[len(advice)-1])
		r = w.run(*c)
	}
	return r
}

func correction(args ...string) *invocation {
	return &invocation{args: slices.Concat([]string{"correct"}, args, []string{"--yes"}), pace: time.Second}
}

// restage changes the shop's sender. It returns a command that renames the history, and selectors of the old and the copied samples.
func (w *livedIn) restage() (c *invocation, old, copies string) {
	match := fmt.Sprintf("{stage=%q}", w.stage)
	w.stage = fmt.Sprint("stage", len(w.script))
	rules := w.file("relabel.yml", fmt.Sprintf("- {target_label: stage, replacement: %s}\n", w.stage))
	c = correction("--match="+match, oneOf(w.random, "--set=stage="+w.stage, "--relabel="+rules))
	w.books.renames++
	return c, match, fmt.Sprintf("{stage=%q}[3d] offset 30m", w.stage)
}

// wantRenamed wants no old sample from the command's start on.
func (w *livedIn) wantRenamed(c *invocation, old string) {
	back := 2 * worldKeeps
	if text, limited := strings.CutPrefix(c.args[len(c.args)-1], "--start="); limited {
		start, err := time.Parse(time.RFC3339, text)
		w.must(err)
		back = w.now().Sub(start)
	}
	w.wantCount(fmt.Sprintf("%s[%dms]", old, back.Milliseconds()), 0)
}

func (w *livedIn) renameLabel(flags ...string) {
	c, old, copies := w.restage()
	c.args = append(c.args, flags...)
	w.wantExit(0, w.correct(c, copies))
	w.wantRenamed(c, old)
}

// renameTwice kills the command once the rules can read a copy.
func (w *livedIn) renameTwice() {
	c, old, copies := w.restage()
	c.killIf = func() bool { return w.count(fmt.Sprintf("meter{stage=%q}[2h] offset 30m", w.stage)) > 0 }
	w.wantExit(killed, w.correct(c, copies))
	w.spend(2 * storyRound)
	c.killIf = nil
	w.wantExit(0, w.run(*c))
	w.wantRenamed(c, old)
}

func (w *livedIn) renameMetric() {
	w.arrive("rename", func(samples []*booking) {
		w.writeBatch(w.node(), w.batchOf("legacy", samples))
		w.varve(0, "correct", "--match=legacy", "--set=__name__=m", "--dry-run", "--start="+stamp(time.UnixMilli(samples[0].time)))
		w.wantCount("legacy[2d]", len(samples))
		w.wantExit(0, w.correct(correction("--match=legacy", "--set=__name__=m"), samples[0].labels().String()+"[2d]"))
		w.wantCount("legacy[2d]", 0)
	})
}

// renameIntoPolicy has a sample that is too old for its new name. That sample has to stay.
func (w *livedIn) renameIntoPolicy() {
	samples := w.newSeries("new", "test")
	w.store(samples)
	w.changed(samples)
	copies := fmt.Sprintf(`m{i=%q,stage="dev"}[2d]`, samples[0].name)
	w.books.renames++
	w.wantExit(0, w.correct(correction("--match="+samples[0].labels().String(), "--set=stage=dev"), copies))
	w.wantCount(copies, len(samples)-1)
	for _, b := range samples[1:] {
		b.expires = time.UnixMilli(b.time).Add(devKeeps)
	}
}

// lower gives a booking a smaller value. A plain write could not store that, because the greater value wins.
func (w *livedIn) lower(b *booking) {
	value, err := strconv.Atoi(b.value)
	w.must(err)
	b.value = strconv.Itoa(value - 1)
}

// replaceExport edits the values of m, which no rule reads. The file cannot hold the start timestamps of its other series.
func (w *livedIn) replaceExport() {
	times := []string{"--start=" + stamp(w.now().Add(-20*time.Hour)), "--end=" + stamp(w.now().Add(-2*time.Minute))}
	w.varve(0, append([]string{"export", fmt.Sprintf(`--match={stage=%q,__name__!="latency"}`, w.stage), "--output=saved.jsonl"}, times...)...)
	saved, err := os.ReadFile("saved.jsonl")
	w.must(err)
	var fixed strings.Builder
	for line := range strings.Lines(string(saved)) {
		var one struct {
			Metric     map[string]string `json:"metric"`
			Values     []json.RawMessage `json:"values"`
			Timestamps []int64           `json:"timestamps"`
		}
		w.must(json.Unmarshal([]byte(line), &one))
		for _, b := range w.books.entries {
			if n := slices.Index(one.Timestamps, b.time); n >= 0 && b.name == one.Metric["i"] {
				w.lower(b)
				one.Values[n] = json.RawMessage(b.value)
			}
		}
		w.must(json.NewEncoder(&fixed).Encode(one))
	}
	c := correction(append([]string{"--kind=jsonl", "--replace=" + w.file("fixed.jsonl", fixed.String())}, times...)...)
	c.pace = 3 * time.Second // The range is empty for just a few requests.
	w.mayCorrect()
	w.wantExit(0, w.run(*c))
}

func (w *livedIn) replaceFromFiles() {
	w.mayCorrect()
	var lines [][]string
	for _, kind := range []string{"text", "openmetrics", "influx", "csv"} {
		args := []string{"correct", "--kind=" + kind, "--replace=fixed." + kind, "--yes"}
		metric := "m"
		switch kind {
		case "csv":
			args = append(args, "--format="+csvColumns)
		case "influx":
			metric = "m_value"
		}
		w.arrive(kind, func(samples []*booking) {
			w.file("fixed."+kind, w.encode(kind, samples))
			var wrong []*booking
			for _, b := range samples {
				wrong = append(wrong, &booking{group: b.group, name: b.name, time: b.time, value: "1e9"})
			}
			w.writeBatch(w.node(), w.batchOf(metric, wrong))
		})
		lines = append(lines, args)
	}
	for _, args := range lines {
		w.varve(0, args...)
	}
}

// backfillBesidePrometheus moves the pair's rule to Varve. The command may skip the rounds or refuse.
func (w *livedIn) backfillBesidePrometheus() {
	rules := w.file("moved.yml", worldGroup+"  - {record: 'job:up:sum', expr: 'sum by (job) (up)'}\n")
	r := w.run(invocation{args: []string{"rules", "backfill", "--start=-8m", rules}, pace: time.Second})
	if doubled := w.count("(sum(job:up:sum) > 1)[10m:10s]"); doubled > 0 {
		w.t.Fatalf("WRONG: a backfill has doubled sum(job:up:sum) in %d rounds, and exits with %d:\n%s", doubled, r.Code, r.Output)
	}
	if r.Code != 0 {
		w.wantExit(1, r)
		w.contains("the refusal", r.Output, "prometheus")
	}
}

// backfillNewRule wants each round once, also after a second run, with the value that the twin computes.
func (w *livedIn) backfillNewRule() {
	const query, hours = `sum(sum_over_time(sales[3h]))`, 30
	name, end := fmt.Sprint("past:sales", len(w.script)), w.now().Add(-time.Minute)
	rules := w.file("new.yml", fmt.Sprintf("groups: [{name: new, interval: 1h, rules: [{record: '%s', expr: '%s'}]}]", name, query))
	for range 2 {
		w.varve(0, "rules", "backfill", "--start="+stamp(end.Add(time.Millisecond-hours*time.Hour)), "--end="+stamp(end), rules)
		w.wantCount(name+"[2d]", hours)
	}
	a := w.read(w.node(), "backfill", instant(name+"[2d]", end), "")
	got, first := map[storyPoint]int{}, end.UnixMilli()
	for p, value := range w.points(a) {
		got[storyPoint{time: p.time}] = value
		first = min(first, p.time)
	}
	path := ranged(query, time.UnixMilli(first), end, time.Hour) + "&max_source_resolution=raw"
	if want := w.points(w.read(reference, a.what, path, "")); !maps.Equal(got, want) {
		w.wrong(a, "has %v, and the twin %v", got, want)
	}
}

// repairRecording deletes results of a running rule. The backfill has to bring back those of the twin.
func (w *livedIn) repairRecording() {
	from := w.now()
	w.spend(4 * storyRound)
	to := w.now().Add(-storyRound)
	w.post(w.node(), deletionOf("world:sales", from, to), "")
	w.varve(0, "rules", "backfill", "--start="+stamp(from), "--end="+stamp(to), w.file("repair.yml", worldGroup+salesRule))
}
