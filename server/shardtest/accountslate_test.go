package shardtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// This file sends late, repeated and conflicting samples into days with windows. Those days then expire to their
// windows, move between shards, and are archived (accountslatearchive_test.go). The oracle is a map of all samples,
// and no gap excuses a difference.

// lateFrom is the first seed of these stories. Of four seeds, the first has one node and the third three nodes.
// The others have shards. The first lateTours seeds take each step, and always compact the late samples before it.
const lateFrom, lateTours = 1_100_001, 2

const (
	lateRawKeeps = 11 * aDay
	lateFile     = "retention: {time: 100d, policies: [{resolution: raw, keep: 11d}]}"
	// A day has to be large enough on each of two shards, or Varve merges late samples into it at once.
	lateDaySeries, lateInterval = 48, 20 * time.Minute
	// The first lateSeries of a day get late samples, and so does one series that the day lacks.
	lateSeries = 6
)

var (
	expireStep      = storyMove{"expire a day to its windows", 1, inLateStory((*lateStory).expireOldest)}
	moveStep        = storyMove{"grow or drain", 1, inLateStory((*lateStory).moveDays)}
	archiveLateStep = storyMove{"archive two days", 1, inLateStory((*lateStory).archiveDays)}
	lateSteps       = append([]storyMove{expireStep, moveStep, archiveLateStep}, archivedDaySteps...)
)

// lateDay is a past day. Its series have the label g with the value group.
type lateDay struct {
	start    time.Time
	group    string
	archived bool
	// split says that the day has got samples since its upload.
	split bool
}

func (d *lateDay) has(ms int64) bool {
	return d.start.UnixMilli() <= ms && ms < d.start.Add(aDay).UnixMilli()
}

// lateStory is the state of such a story. It takes the commands from the lived-in world.
type lateStory struct {
	*livedIn
	// The first day expires, the first two are archived, and the third stays as it is.
	days    [3]*lateDay
	samples map[storyPoint]int
	// directory is empty while the archive is in the bucket.
	directory string
}

func inLateStory(do func(*lateStory)) func(*story) { return func(s *story) { do(s.late) } }

func (l *lateStory) tours() bool { return l.seed < lateFrom+lateTours }

func playLate(t *testing.T, s *story) {
	l := &lateStory{livedIn: &livedIn{story: s, detained: true}, samples: map[storyPoint]int{}}
	s.late = l
	shards := [][]int{nil, {1}, {3}, {1}}[(s.seed-lateFrom)%4]
	setup := layout{shards: shards, startAfter: 12 * time.Hour, file: lateFile, options: cacheAll}
	withFleet(t, bucketed(setup, "--downsample.widths=1h", "--archive.after=never"), func(f *fleet) {
		defer s.open(f)()
		l.writeDays()
		for _, step := range l.drawLateSteps() {
			l.sendLate()
			s.take("late", step)
			l.judgeAll()
		}
		l.checkArchiveAlone()
	})
}

func (l *lateStory) drawLateSteps() []storyMove {
	steps := []storyMove{expireStep, archiveLateStep}
	if l.seed%2 == 0 {
		steps = []storyMove{moveStep, expireStep, archiveLateStep, moveStep}
	}
	if l.tours() { // Shards take only the rename, to keep the tours short.
		return append(steps, archivedDaySteps[:max(1, len(archivedDaySteps)*int(l.seed%2))]...)
	}
	l.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	archived := 1 + slices.IndexFunc(steps, func(m storyMove) bool { return m.name == archiveLateStep.name })
	for range 3 {
		steps = slices.Insert(steps, archived+l.random.IntN(len(steps)-archived+1), l.draw(archivedDaySteps))
	}
	return steps
}

func linesOf(samples map[storyPoint]int) string {
	var lines []string
	for p, value := range samples {
		lines = append(lines, fmt.Sprintf("m{g=%q,i=%q} %d %d\n", p.group, p.name, value, p.time))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// deliver books samples by the rule that the greater value wins. The response has to refuse the losers, and no others.
func (l *lateStory) deliver(samples map[storyPoint]int) {
	r := l.ask(l.node(), http.MethodPost, "/api/v1/import/prometheus", linesOf(samples))
	losers := 0
	for p, value := range samples {
		if value < l.samples[p] {
			losers++
		}
		l.samples[p] = max(l.samples[p], value)
	}
	refused := 0
	if m := onlyDuplicates.FindStringSubmatch(r.body); m != nil && r.code == http.StatusBadRequest {
		refused, _ = strconv.Atoi(m[1]) // digits
	} else if r.code != http.StatusNoContent {
		l.t.Fatalf("late samples: %.600s", r)
	}
	// The check reads neither the archive nor a former owner.
	archived := slices.ContainsFunc(l.days[:], func(d *lateDay) bool { return d.archived })
	if exact := !archived && l.seed%2 == 1; refused > losers || exact && refused < losers {
		l.t.Fatalf("WRONG: %d samples lose, and the response is %.600s", losers, r)
	}
}

var onlyDuplicates = regexp.MustCompile(`^refused (\d+) samples? \(duplicate\)[^;]*$`)

// regular returns the n-th sample that a series has sent on time.
func (d *lateDay) regular(series, n int) storyPoint {
	return storyPoint{"m", d.group, fmt.Sprint(series), d.start.Add(time.Minute + time.Duration(n)*lateInterval).UnixMilli()}
}

const lateDaySamples = int(aDay / lateInterval)

func (l *lateStory) writeDays() {
	samples := map[storyPoint]int{}
	for i, age := range []int{10, 8, 2} {
		l.days[i] = &lateDay{start: pastDay(age), group: "first"}
		for n := range lateDaySeries * lateDaySamples {
			samples[l.days[i].regular(n%lateDaySeries, n/lateDaySeries)] = 100 + l.random.IntN(900)
		}
	}
	l.deliver(samples)
	l.beat()
	l.finishDays(l.witnesses()...)
}

// beat sends current samples to each shard. Retention doubts a clock that is over a day ahead of the flushed samples.
func (l *lateStory) beat() { l.write(l.node(), fortySeries("beat", l.now())) }

func (l *lateStory) flushAll() {
	for _, i := range l.witnesses() {
		l.demand(i, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
	}
}

// rawFrom returns the hour from which no sample has expired.
func (l *lateStory) rawFrom() time.Time {
	return l.now().Add(2*time.Hour - lateRawKeeps).Truncate(time.Hour)
}

func (l *lateStory) rawDays() []*lateDay {
	return slices.DeleteFunc(slices.Clone(l.days[:]), func(d *lateDay) bool { return d.start.Before(l.rawFrom()) })
}

// sendLate gives each day a repeated sample, a greater and a lower value, a late sample, and one of a new series.
// It leaves them in memory, flushed or compacted.
func (l *lateStory) sendLate() {
	samples := map[storyPoint]int{}
	for _, d := range l.rawDays() {
		d.split = d.archived
		draw := func() storyPoint { return d.regular(l.random.IntN(lateSeries), l.random.IntN(lateDaySamples)) }
		for _, difference := range []int{0, 7, -7} {
			p := draw()
			samples[p] = l.samples[p] + difference
		}
		late, report := draw(), draw()
		late.time += 1 + l.random.Int64N(60_000)
		report.name = "-1"
		samples[late], samples[report] = 100+l.random.IntN(900), 100+l.random.IntN(900)
	}
	l.deliver(samples)
	state := oneOf(l.random, "in memory", "flushed", "compacted", "compacted")
	if l.tours() {
		state = "compacted"
	}
	l.note("late samples are %s", state)
	l.reached["late samples: "+state]++
	if state != "in memory" {
		l.flushAll()
	}
	if state == "compacted" { // The route seal would merge whole days.
		l.startAgain(oneOf(l.random, l.stop, l.kill), time.Second)
		l.wantLateGenerations()
	}
	l.judgeWindows(l.node())
}

// startAgain ends all nodes, and starts them after a pause with further flags.
func (l *lateStory) startAgain(end func(...int), pause time.Duration, flags ...string) {
	nodes := l.witnesses()
	end(nodes...)
	time.Sleep(pause)
	l.layout.flags = append(l.layout.flags, flags...)
	l.start(nodes...)
	l.awaitReady(nodes...)
	l.await("all shards", func() bool {
		return !slices.ContainsFunc(nodes, func(i int) bool { return l.get(i, instant("beat", l.now())).code != http.StatusOK })
	})
	l.beat()
}

// listedGeneration is a part of tsdb.Block.
type listedGeneration struct {
	State, Resolution string
	MinTime           int64
	Stats             struct{ NumSamples int }
}

// generations returns those that a node has of a day in a resolution.
func (l *lateStory) generations(i int, d *lateDay, resolution string) []listedGeneration {
	var list struct {
		Data struct{ Blocks []listedGeneration }
	}
	l.must(json.Unmarshal([]byte(l.demand(i, http.MethodGet, "/api/v1/status/tsdb/blocks", "").body), &list))
	return slices.DeleteFunc(list.Data.Blocks, func(b listedGeneration) bool {
		return !d.has(b.MinTime) || !strings.HasPrefix(b.Resolution, resolution)
	})
}

// wantLateGenerations wants some node to keep a small compacted generation beside each local day and its windows.
func (l *lateStory) wantLateGenerations() {
	for _, d := range l.rawDays() {
		keepsApart := func(i int) bool {
			raw := l.generations(i, d, "raw")
			small := func(b listedGeneration) bool { return b.State == "sealed" && b.Stats.NumSamples < 100 }
			return len(raw) == 2 && slices.ContainsFunc(raw, small) && len(l.generations(i, d, "1h")) > 0
		}
		if d.archived {
			continue
		}
		if !l.within(3*time.Minute, func() bool { return slices.ContainsFunc(l.witnesses(), keepsApart) }) {
			l.t.Fatalf("WRONG: no late generation stays beside %s; n1 has %+v", d.start, l.generations(1, d, ""))
		}
		l.reached["late samples: a small generation stays beside a day"]++
	}
}

// awaitGone waits until no disk has a resolution of a day. Nothing asks for a compaction, so the nodes have to merge by themselves.
func (l *lateStory) awaitGone(d *lateDay, resolution string) {
	for until := time.Now().Add(10 * time.Minute); ; time.Sleep(5 * time.Second) {
		nodes := slices.DeleteFunc(l.witnesses(), func(i int) bool { return len(l.generations(i, d, resolution)) == 0 })
		if len(nodes) == 0 {
			return
		}
		if time.Now().After(until) {
			l.note("%s", l.get(nodes[0], "/api/v1/status/archive").body)
			l.t.Fatalf("WRONG: n%d keeps %+v\n%s", nodes[0], l.generations(nodes[0], d, ""), l.findings(nodes[0]))
		}
	}
}

// expireOldest first lets the edge of the retention enter the day, and then pass it.
func (l *lateStory) expireOldest() {
	for i, n := range l.nodes {
		if n.end != nil && !slices.Contains(l.witnesses(), i) { // A drained node would run through both days.
			l.stop(i)
		}
	}
	l.startAgain(l.stop, aDay)
	l.judgeWindows(l.node())
	l.flushAll()
	l.startAgain(l.stop, aDay)
	l.flushAll()
	l.awaitGone(l.days[0], "raw")
}

func (l *lateStory) moveDays() {
	if sharers := l.known.Sharers(); len(sharers) > 1 {
		l.insistOn(http.MethodPost, fmt.Sprint(commands, "drain?shard=", sharers[1]), "")
	} else {
		l.growBy(1, "all")
	}
	l.pass(time.Second)
	l.rest()
	for _, shard := range l.known.Sharers() {
		if len(l.generations(l.nodesOf(shard)[0], l.days[2], "raw")) == 0 {
			l.t.Fatalf("WRONG: no history has moved to shard %d", shard)
		}
	}
	l.judgeAll()
	l.finishDays(l.witnesses()...) // The next late samples need whole days again.
}

func (l *lateStory) pointsAt(f *fleet, i int, path string) map[storyPoint]int {
	return l.points(&account{what: path, node: i, response: f.demand(i, http.MethodGet, path, "")})
}

func (l *lateStory) rawPath() string {
	return instant(fmt.Sprintf("m[%dms]", l.now().Sub(l.rawFrom()).Milliseconds()), l.now())
}

func (l *lateStory) wantPoints(what string, got, want map[storyPoint]int) {
	if maps.Equal(got, want) {
		return
	}
	var wrong []string
	for _, side := range []map[storyPoint]int{got, want} {
		for p := range side {
			if got[p] != want[p] {
				wrong = append(wrong, fmt.Sprintf("%s %s/%s is %d, want %d", stamp(time.UnixMilli(p.time)), p.group, p.name, got[p], want[p]))
			}
		}
	}
	wrong = slices.Compact(slices.Sorted(slices.Values(wrong)))
	l.t.Fatalf("WRONG: %s differ in %d points: %q", what, len(wrong), wrong[:min(len(wrong), 8)])
}

// judgeAll reads the samples at one node, and the windows at each.
func (l *lateStory) judgeAll() {
	want, from := maps.Clone(l.samples), l.rawFrom().UnixMilli()
	maps.DeleteFunc(want, func(p storyPoint, _ int) bool { return p.time < from })
	l.wantPoints("the samples", l.pointsAt(l.fleet, l.node(), l.rawPath()), want)
	for _, i := range l.witnesses() {
		l.judgeWindows(i)
	}
}

func (l *lateStory) judgeWindows(i int) {
	const step = 6 * time.Hour
	want := map[storyPoint]int{}
	for p, value := range l.samples {
		want[storyPoint{"", p.group, p.name, time.UnixMilli(p.time - 1).Truncate(step).Add(step).UnixMilli()}] += value
	}
	path := ranged("sum_over_time(m[6h])", l.days[0].start, pastDay(0), step) + "&max_source_resolution=1h"
	a := &account{what: path, node: i, response: l.demand(i, http.MethodGet, path, "")}
	got := l.points(a)
	// Nothing merges late samples into an archived day. Without its samples, two windows of one hour cannot be joined exactly.
	if d := l.days[0]; d.split && d.start.Before(l.rawFrom()) && strings.Contains(a.body, "approximate answer") {
		l.reached["late samples: an archived day without samples warns of them"]++
		for p := range want {
			if series, _ := strconv.Atoi(p.name); series < lateSeries && d.has(p.time-1) && got[p] > 0 {
				want[p] = min(want[p], got[p])
			}
		}
	}
	l.wantPoints(fmt.Sprint("the windows at n", i), got, want)
}
