package twin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
)

// step is one thing that happens. It begins with a beat while both sides run, and ends in the
// quiet part of a beat with both running. It returns details for the script.
type step struct {
	name   string
	weight int
	do     func(*twins) string
	// ready is what the step waits for; nil: nothing.
	ready func(*twins) bool
	// cluster says that it needs three nodes.
	cluster bool
	// oneShard says that it moves rules. Between shards their alerts would not be sent at once.
	oneShard bool
}

var steps = []step{
	{name: "a target changes", weight: 12, do: (*twins).toggleQuirk},
	{name: "edit a job", weight: 4, do: reloaded((*twins).toggleJobOption)},
	{name: "edit a target", weight: 2, do: reloaded((*twins).editTarget)},
	{name: "change the external label", weight: 1, do: reloaded((*twins).changeSite)},
	{name: "reload without a change", weight: 2, do: reloaded(func(*twins) string { return "" })},
	{name: "reload while the receiver is slow", weight: 1, do: (*twins).reloadSlowly},
	{name: "edit alertmanager.yml", weight: 1, do: (*twins).editAlertmanager},
	{name: "edit a rule", weight: 2, do: reloaded((*twins).editRule)},
	{name: "add a rule", weight: 2, do: reloaded((*twins).addRule), oneShard: true},
	{name: "remove a rule", weight: 2, do: reloaded((*twins).removeRule), oneShard: true},
	{name: "move a rule", weight: 3, do: (*twins).moveRuleAndReload},
	{name: "rename a file or a group", weight: 2, do: reloaded((*twins).rename), ready: noMarkersDue, oneShard: true},
	{name: "reverse a group", weight: 1, do: reloaded((*twins).reverseGroup)},
	{name: "break a rule file", weight: 1, do: (*twins).breakFile, ready: noRemoval},
	{name: "stop", weight: 3, do: func(w *twins) string { return w.restart(w.varve.stop) }, ready: noRemoval},
	{name: "kill", weight: 3, do: func(w *twins) string { return w.restart(w.varve.kill) }, ready: noRemoval},
	{name: "days pass", weight: 1, do: func(w *twins) string { w.stop(w.varve.stop); return w.letDaysPass() }, ready: noRemoval},
	{name: "lose the leader", weight: 4, do: (*twins).loseLeader, ready: noRemoval, cluster: true},
	{name: "lose a follower", weight: 3, do: (*twins).loseFollower, cluster: true},
	{name: "flush, seal or downsample", weight: 4, do: (*twins).maintain},
	{name: "another tenant writes", weight: 1, do: (*twins).writeAsNeighbour},
	{name: "a sender of the pair fails", weight: 2, do: (*twins).failSender},
	{name: "query", weight: 4, do: (*twins).query},
}

func reloaded(edit func(*twins) string) func(*twins) string {
	return func(w *twins) string {
		details := edit(w)
		w.reload()
		return details
	}
}

// noRemoval is false while the alerts of a removed rule are still to end. A start would end them
// in a race with the Alertmanager's first flush, and a broken file would put that off.
func noRemoval(w *twins) bool { return !w.amended.removing() }

// noMarkersDue is false while the series of a removed recording rule may still be to end. Prometheus
// forgets them if their group is renamed meanwhile.
func noMarkersDue(w *twins) bool { return !w.amended.recordingRemovedSince(time.Now().Add(-4 * beat)) }

func (w *twins) toggleQuirk() string {
	q := pick(w.random, quirks...)
	t := pick(w.random, w.files.targets()...)
	if q.job != "" {
		t = pick(w.random, w.files.job(q.job).targets...)
	}
	t.quirks[q.name] = !t.quirks[q.name]
	return fmt.Sprintf("%s %s = %t", t.address, q.name, t.quirks[q.name])
}

func (w *twins) toggleJobOption() string {
	o := pick(w.random, jobOptions...)
	j := w.files.job(o.job)
	j.options[o.line] = !j.options[o.line]
	return fmt.Sprintf("%s %s = %t", o.job, o.line, j.options[o.line])
}

func (w *twins) editTarget() string {
	t := pick(w.random, w.files.job(pick(w.random, "app", "app", "containers", "native")).targets...)
	switch w.random.IntN(3) {
	case 0:
		t.listed = !t.listed
	case 1:
		t.zone, t.salt = pick(w.random, "z0", "z1"), ""
	default: // a new loop takes over the same series
		t.slot, t.salt = w.drawScrapeSlot(t.slot.interval), ""
	}
	return fmt.Sprintf("%s listed = %t, zone %s, slot %s", t.address, t.listed, t.zone, t.slot.from)
}

func (w *twins) changeSite() string {
	w.files.site = sites[1-slices.Index(sites, w.files.site)]
	return w.files.site
}

// reloadSlowly reloads while the notifications of the last beat are still under way.
func (w *twins) reloadSlowly() string {
	for _, delay := range []time.Duration{9 * time.Second, 0} {
		w.varve.outside.setDelay(delay)
		w.prometheus.outside.setDelay(delay)
		if delay > 0 {
			w.pass(1)
		}
	}
	w.reload()
	return ""
}

func (w *twins) editAlertmanager() string {
	f := &w.files
	f.groupInterval = groupIntervals[1-slices.Index(groupIntervals, f.groupInterval)]
	sleepUntil(quietUntil - time.Second) // after any flush that a start has set in this part of the beat
	w.reload()
	w.alertmanager.stop()
	w.alertmanager.start()
	return "group_interval " + f.groupInterval
}

// drawRule returns a rule of the files.
func (w *twins) drawRule() (g *group, index int) {
	for {
		if g = pick(w.random, w.files.groups...); len(g.rules) > 0 {
			return g, w.random.IntN(len(g.rules))
		}
	}
}

// drawGroup returns a place for a rule. None goes to a greater query_offset, where Prometheus
// would refuse its first results.
func (w *twins) drawGroup(anyOffset bool) *group {
	return pick(w.random, slices.DeleteFunc(slices.Clone(w.files.groups), func(g *group) bool { return g.offset > 0 && !anyOffset })...)
}

func (w *twins) editRule() string {
	g, i := w.drawRule()
	r := g.rules[i]
	if r.Alert != "" && r.Alert != watchdog.Alert && w.random.IntN(2) == 0 {
		r.For = pick(w.random, "0s", "10s", "130s")
	} else {
		r.Expr = "(" + r.Expr + ")"
	}
	return fmt.Sprintf("%s for %q", r, r.For)
}

// addRule adds one of the catalog, or puts back one that was removed just now.
func (w *twins) addRule() string {
	r := w.amended.justRemoved()
	for _, i := range w.random.Perm(len(catalog)) {
		if r == nil && !w.amended.knows(&catalog[i]) {
			r = new(catalog[i])
		}
	}
	if r == nil {
		return "none"
	}
	g := w.drawGroup(false)
	g.rules = slices.Insert(g.rules, w.random.IntN(len(g.rules)+1), r)
	return fmt.Sprint(r, " to ", g.name)
}

func (w *twins) removeRule() string {
	g, i := w.drawRule()
	r := g.rules[i]
	if r.paged() {
		return "none"
	}
	g.rules = slices.Delete(g.rules, i, i+1)
	return r.String()
}

// moveRuleAndReload waits until a move between shards is complete.
func (w *twins) moveRuleAndReload() string {
	details := w.moveRule()
	w.reload()
	for time.Now().Before(w.amended.leftUntil) {
		w.pass(1)
	}
	return details
}

func (w *twins) moveRule() string {
	from, i := w.drawRule()
	r, to := from.rules[i], w.drawGroup(from.offset > 0)
	if len(w.files.groups) < 5 && w.random.IntN(2) == 0 {
		to = w.addGroup(from.offset)
	}
	for r.Alert != "" && w.apart(from, to) { // see oneShard
		to = w.drawGroup(from.offset > 0)
	}
	from.rules = slices.Delete(from.rules, i, i+1)
	to.rules = append(to.rules, r)
	return fmt.Sprintf("%s from %s to %s, between shards = %t", r, from, to, w.apart(from, to))
}

func (w *twins) rename() string {
	g := pick(w.random, w.files.groups...)
	before := g.String()
	g.slot = w.drawGroupSlot(g.slot.interval)
	pick(w.random, w.nameFile, w.nameGroup)(g)
	return before + " to " + g.String()
}

func (w *twins) reverseGroup() string {
	g := pick(w.random, w.files.groups...)
	slices.Reverse(g.rules)
	return g.String()
}

// breakFile also changes a group in another file, which has to take effect.
func (w *twins) breakFile() string {
	broken, other := w.files.groups[0], w.files.groups[1]
	broken.broken = true
	other.rules = append(other.rules, &rule{Record: fmt.Sprint("added:", len(w.script)), Expr: "vector(1)"})
	w.reload()
	w.pass(3)
	broken.broken = false
	w.reload()
	return broken.String()
}

// stop ends both sides. Followers go first, so that none of them leads for a moment.
func (w *twins) stop(end func(...*node)) {
	leaders, followers := w.varve.roles()
	w.varve.noteDueRounds()
	w.stopReference()
	if len(followers) > 0 {
		w.varve.alone = append(w.varve.alone, time.Now().UnixMilli())
	}
	end(followers...)
	end(leaders...)
	end(w.varve.far...)
}

// restart may edit the files and change the paths during the outage.
func (w *twins) restart(end func(...*node)) string {
	outage := pick(w.random, 0, 0, beat, 2*beat, 4*beat, 10*time.Minute, 70*time.Minute)
	w.stop(end)
	if outage > 0 {
		sleepUntil(outage)
	}
	details := []string{"for " + outage.String()}
	for _, t := range w.files.targets() {
		if t.busy = t.busy && w.noise.IntN(2) == 0; w.random.IntN(2) == 0 {
			t.quirks["is down"], t.quirks["flaps"] = false, false
		}
	}
	switch edit := w.random.IntN(6); {
	case edit == 0:
		w.files.absolute = !w.files.absolute
		details = append(details, fmt.Sprint("absolute paths = ", w.files.absolute))
	case w.varve.sharded():
	case edit == 1:
		details = append(details, "move "+w.moveRule())
	case edit == 2:
		details = append(details, "rename "+w.rename())
	}
	// After a shorter outage the resolution would race with the Alertmanager's first flush.
	if g, i := w.drawRule(); outage >= 10*time.Minute && !g.rules[i].paged() && !hasNamesake(g.rules[i]) {
		details = append(details, "remove "+g.rules[i].String())
		w.amended.noteRemoval(g.rules[i])
		g.rules = slices.Delete(g.rules, i, i+1)
	}
	w.writeFiles()
	w.start()
	return strings.Join(details, ", ")
}

// loseLeader is a restart for Prometheus: the new leader knows only what was stored. Each shard loses its own.
func (w *twins) loseLeader() string {
	w.varve.outlastRound()
	leaders, _ := w.varve.roles()
	w.stopReference()
	for _, leader := range leaders {
		w.endNode(leader)
	}
	w.startReference()
	w.pass(1 + w.random.IntN(3))
	w.varve.start(leaders...)
	return ""
}

func (w *twins) loseFollower() string {
	_, followers := w.varve.roles()
	lost := followers[len(w.script)%len(followers)]
	w.endNode(lost)
	w.pass(1 + w.random.IntN(3))
	w.varve.start(lost)
	return ""
}

func (w *twins) endNode(n *node) {
	if w.random.IntN(2) == 0 {
		w.detail("stop " + n.name)
		w.varve.stop(n)
	} else {
		w.detail("kill " + n.name)
		w.varve.kill(n)
	}
}

// letDaysPass starts both sides after days, and writes the samples of these days to both. Nodes
// that ran meanwhile would spend minutes of processor time on their timers.
func (w *twins) letDaysPass() string {
	from, days, every := time.Now().Truncate(beat), pick(w.random, 1, 2, 3), pick(w.random, time.Minute, 10*time.Minute)
	if w.random.IntN(4) == 0 || w.seed == singleTourSeed && from.Equal(w.began) {
		days, every = 10+w.random.IntN(19), 20*time.Minute // sparse enough for month copies
	}
	// Some scripts begin shortly before the end of a partition.
	clock := pick(w.random, 24*time.Hour-10*time.Minute, 90*time.Minute, time.Duration(w.random.IntN(2880))*beat)
	until := from.Truncate(24*time.Hour).AddDate(0, 0, days+1).Add(clock)
	sleep(time.Until(until))
	w.start()
	w.varve.awaitWrites()
	sleep(time.Second) // the rules start first, and so know whether the folder is new
	w.writeHistory(from.Add(every), until, every)
	w.runUpkeep("flush", "seal", "downsample")
	return fmt.Sprintf("at %s with samples every %s", stamp(until), every)
}

// exported is a line of Varve's JSON format.
type exported struct {
	Metric     map[string]string `json:"metric"`
	Values     []float64         `json:"values"`
	Timestamps []int64           `json:"timestamps"`
}

func (w *twins) writeHistory(from, until time.Time, every time.Duration) {
	history, t := map[string]*exported{}, w.files.job("plant").targets[0]
	toPrometheus := w.prometheus.db.AppenderV2(context.Background())
	for at := from; at.Before(until); at = at.Add(every) {
		ms := at.UnixMilli() - pick(w.noise, int64(0), 0, 7000) // many lie on the borders of windows
		w.plant.advance(w.noise, at, int(20*time.Hour/every), func(name string, v float64) {
			if history[name] == nil {
				history[name] = &exported{Metric: map[string]string{"__name__": name, "job": "plant", "instance": t.address, "zone": t.zone}}
			}
			s := history[name]
			s.Values, s.Timestamps = append(s.Values, v), append(s.Timestamps, ms)
		})
	}
	w.addPods(history, until, every)
	var taken []*exported
	for _, name := range slices.Sorted(maps.Keys(history)) {
		s, own := history[name], labels.FromMap(history[name].Metric)
		for i, ms := range s.Timestamps {
			_, err := toPrometheus.Append(0, own, 0, ms, s.Values[i], nil, nil, storage.AOptions{})
			w.must(err)
		}
		if old := w.expiredCount(name, s.Timestamps); old > 0 { // Varve would refuse them
			s.Values, s.Timestamps = s.Values[old:], s.Timestamps[old:]
		}
		taken = append(taken, s)
	}
	w.must(toPrometheus.Commit())
	w.varve.load(taken)
}

func (w *twins) runUpkeep(actions ...string) {
	for _, action := range actions {
		for _, n := range w.varve.everywhere() {
			w.varve.call(n, "POST", "/api/v1/admin/tsdb/"+action, nil)
		}
	}
}

// maintain acts between the scrapes and evaluations of a beat.
func (w *twins) maintain() string {
	actions := []string{"flush", "seal", "downsample"}[:1+w.random.IntN(3)]
	w.renderPages()
	sleepUntil(quietUntil + time.Duration(w.random.IntN(2*groupSlots))*slotEvery + slotWidth)
	w.runUpkeep(actions...)
	sleepUntil(beat)
	return strings.Join(actions, ", ")
}

// writeAsNeighbour gives another tenant series of the same names, which no rule may see.
func (w *twins) writeAsNeighbour() string {
	var lines strings.Builder
	for _, j := range w.files.jobs {
		for _, name := range []string{"up", "busy", "temp", "fresh"} {
			fmt.Fprintf(&lines, `{"metric":{"__name__":%q,"job":%q,"instance":%q,"zone":"z0"},"values":[1000],"timestamps":[%d]}`+"\n",
				name, j.name, j.targets[0].address, time.Now().UnixMilli())
		}
	}
	w.varve.call(w.varve.any(), "POST", "/api/v1/import", []byte(lines.String()), "X-Scope-OrgID", otherTenant)
	return ""
}
