package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/transfer"
)

// This file has the stories of routine work. The nodes scrape themselves, run the shipped alerts, and forward
// to a receiver that is as strict as Prometheus. Five minutes after the work, nothing may be left of it.

// routineFrom is the first seed of a range that has only these stories. The first seeds take all steps, one seed for each setup.
const routineFrom = 500_001

const (
	routineFile = `
ha: {replica-label: prometheus_replica}
remote_write: [{url: 'http://` + destinationAddress + `:80/write', write_relabel_configs: [{source_labels: [__name__], regex: m, action: keep}]}]
`
	destinationAddress = "127.0.0.241"
	// routineRecording joins the group of the canaries. It reads the times of the import, and none of its metrics.
	routineRecording = "  - {record: 'g:all', expr: 'sum by (g) (count_over_time(m[10d]))'}\n"
)

// routineFlags undo those of the harness. The nodes share the memory of one process, so none gets a limit.
var routineFlags = []string{
	"--self-scrape.interval=15s", "--web.enable-admin-api=false", "--storage.memory=auto", "--storage.memory-limit=auto",
}

// routineSteps suit each setup, routinePairSteps need an HA pair, and routineReplicaSteps need three replicas.
var routineSteps, routinePairSteps, routineReplicaSteps = []storyMove{
	{"restart", 1, (*story).restartAll},
	{"upgrade", 1, (*story).upgrade},
	{"reload", 1, (*story).reloadAll},
	{"finish an import", 1, (*story).finishImport},
	{"retire a sender", 1, (*story).retireSender},
	{"move a folder after a clean stop", 1, (*story).moveStoppedFolder},
}, []storyMove{
	{"restart a Prometheus of the pair", 1, (*story).restartPrometheus},
	{"pause a Prometheus of the pair", 1, func(s *story) { s.switchPair(func() {}) }},
}, []storyMove{
	{"rolling restart", 2, (*story).restartInTurn},
	{"suspend the leader", 2, (*story).suspendLeader},
	{"set a clock wrong", 1, (*story).upsetClock},
}

// routineSetup is a single node unless it says otherwise.
type routineSetup struct {
	shards  []int
	regions bool
}

var routineSetups = []routineSetup{{}, {shards: []int{3}}, {shards: []int{3, 3}}, {regions: true}}

func playRoutine(t *testing.T, s *story, shippedAlerts string) {
	needBirths(t)
	setup := routineSetups[oneOf(s.random, 0, 0, 0, 1, 1, 3)] // Six nodes would take too long.
	tour := s.seed >= routineFrom && s.seed-routineFrom < uint64(len(routineSetups))
	if s.seed >= routineFrom {
		setup = routineSetups[int(s.seed-routineFrom)%len(routineSetups)]
	}
	steps := slices.Clone(routineSteps)
	if !setup.regions {
		s.replicas = []string{"a", "b"}
		steps = append(steps, routinePairSteps...)
	}
	if slices.Contains(setup.shards, 3) {
		steps = append(steps, routineReplicaSteps...)
	}
	s.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	if !tour {
		steps = []storyMove{s.draw(steps), s.draw(steps), s.draw(steps)}
	}
	l := layout{shards: setup.shards, flags: slices.Clone(routineFlags), file: routineFile, options: cacheAll}
	l = s.paging(t, l, canaryRules()+routineRecording, shippedAlerts)
	if setup.regions {
		withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us", layout: l}}}, func(w *globe) { s.work(w.region("eu"), steps) })
	} else {
		withFleet(t, l, func(f *fleet) { s.work(f, steps) })
	}
}

func (s *story) work(f *fleet, steps []storyMove) {
	defer f.serveAt(destinationAddress, &forwardtest.Receiver{}).Close()
	if len(f.layout.shards) > 1 {
		f.share(false)
	}
	defer s.open(f)()
	s.live(time.Minute + storyRound) // The state of alerts is unknown until each rule has run.
	s.everywhere(func(i int) { s.checkStatus(i, "of a new server") })
	for _, step := range steps {
		s.take("routine", step)
		s.live(oneOf(s.random, storyRound, 3*storyRound))
	}
	s.live(5*time.Minute - storyRound)
	s.note("five minutes have passed")
	for key, page := range s.pages.all() {
		// A suspended node of this test runs on, and is in truth cut off. A real suspension counts no time without a leader.
		ofCut := s.reached[longSuspension] > 0 && page.labels["alertname"] == "VarveNoLeader"
		if key.incident == "" && !ofCut {
			s.t.Errorf("WRONG: routine work has paged at %s: %v", page.at.Format(storyClock), page.labels)
		}
	}
	s.everywhere(func(i int) {
		for _, node := range s.witnesses() {
			s.checkStatus(node, "after routine work")
		}
		s.checkNoAlertPending(i)
		s.forgetTrueGaps(i)
	})
	s.live(storyRound) // All nodes copy the list of gaps.
	s.everywhere(s.checkNoNotes)
	if !s.t.Failed() {
		s.review()
	}
}

// firingFinding counts the canaries. The pages tell whether any other alert has fired.
var firingFinding = regexp.MustCompile(`(?m)^alerts \w+ firing .*\n`)

func (s *story) checkStatus(i int, when string) {
	if findings := firingFinding.ReplaceAllString(s.findings(i), ""); findings != "" {
		s.t.Errorf("WRONG: the status %s is not ok at %s n%d:\n%s", when, s.outpost.name, i, findings)
	}
}

// checkNoAlertPending finds the shipped alerts whose "for" is longer than the story. A range of five minutes has two rounds to pass.
func (s *story) checkNoAlertPending(i int) {
	// Other programs write to the disk of the test, so its free space may really fall fast.
	const query = `ALERTS{alertname=~"Varve.*",alertname!="VarveDiskFillsSoon"}`
	for until := time.Now().Add(2 * time.Minute); ; s.live(storyRound) {
		r := s.demand(i, http.MethodGet, instant(query, time.Now()), "")
		if strings.Contains(r.body, `"result":[]`) {
			return
		}
		if s.t.Failed() || time.Now().After(until) {
			s.t.Errorf("WRONG: routine work has left alerts in %q: %s", s.outpost.name, r)
			return
		}
	}
}

// forgetTrueGaps allows two kinds of gap, and follows the advice for them. Nobody can tell whether the original of
// a moved folder has run since its stop. And a cluster with shards lists the rounds that a restart costs.
func (s *story) forgetTrueGaps(i int) {
	var list struct{ Data struct{ Gaps []gap.Gap } }
	s.must(json.Unmarshal([]byte(s.demand(i, http.MethodGet, gapsPath, "").body), &list))
	for _, g := range list.Data.Gaps {
		s.reached[fmt.Sprint("gap after routine work: ", g.Cause, " ", g.State)]++
		ofMove := g.Cause == gap.Restore && s.books.moves.bound(g)
		ofRounds := g.Cause == gap.Owed && len(s.layout.shards) > 1 && s.lacksRound(i, g)
		if explained := ofMove || ofRounds; g.Pending() || !explained {
			s.t.Errorf("WRONG: routine work has left a gap in %q from %s to %s: %+v", s.outpost.name, gap.TimeText(g.Min), gap.TimeText(g.Max), g)
		}
		if r := s.command(i, http.MethodDelete, "/api/v1/admin/gaps/"+g.ID, ""); r.code != http.StatusOK {
			s.t.Errorf("WRONG: a default server refuses to forget a gap: %s", r)
		}
	}
}

// lacksRound reports whether a gap meets a hole in the routineRecording.
func (s *story) lacksRound(i int, g gap.Gap) bool {
	stored := s.points(s.read(i, "recordings", instant("g:all[1h]", time.Now()), ""))
	for p := range stored {
		p.time += storyRound.Milliseconds()
		if _, has := stored[p]; !has && g.Min <= p.time && p.time <= g.Max {
			return true
		}
	}
	return false
}

func (s *story) checkNoNotes(i int) {
	for _, metric := range []string{"m", "g:all", "varve_build_info"} {
		a := s.read(i, "query of "+metric, instant("count(count_over_time("+metric+"[10d]))", time.Now()), "")
		noted := strings.Contains(a.body, `"warnings"`) || strings.Contains(a.body, `"infos"`)
		if a.code != http.StatusOK || noted || len(s.points(a)) == 0 {
			s.wrong(a, "is no plain answer: %s", a.response)
		}
	}
}

func (s *story) restartAll() {
	nodes := s.witnesses()
	s.stop(nodes...)
	time.Sleep(oneOf(s.random, time.Second, storyRound))
	s.start(nodes...)
	s.awaitReady(nodes...)
}

func (s *story) restartInTurn() {
	for _, i := range s.witnesses() {
		s.restart(i)
		s.live(storyRound)
	}
}

// upgrade changes only the version that the nodes report. One process cannot run two releases.
func (s *story) upgrade() {
	version := fmt.Sprintf("1.%d.0", len(s.script))
	s.everywhere(func(int) {
		s.layout.options = func(o *server.Options) {
			cacheAll(o)
			o.Build.Version = version
		}
		s.restartInTurn()
	})
}

func (s *story) reloadAll() {
	for _, i := range s.witnesses() {
		s.must(s.server(i).Reload())
	}
}

// finishImport takes three minutes, which is longer than the warm-up. It asks its source for all metrics up to now.
func (s *story) finishImport() {
	history := &slowHistory{first: time.Now().Add(-9 * aDay), failAt: -1}
	days := transfer.Filter{Start: history.first, End: time.Now()}
	from, err := transfer.OpenVictoria("http://127.0.0.250", &http.Client{Transport: history}, nil, days, false)
	s.must(err)
	into, ended := s.fleet, make(chan error, 1)
	go func() { ended <- into.importAt(1, from) }()
	for len(ended) == 0 {
		s.live(storyRound)
	}
	s.must(<-ended)
}

// retireSender has a plain sender or another pair write for a while, and then never again.
func (s *story) retireSender() {
	name, replicas := fmt.Sprint("retired", len(s.script)), oneOf(s.random, []string{""}, []string{"a", "b"})
	for range 4 {
		for _, replica := range replicas {
			var batch series.Batch
			batch.AddSeries(labels.FromStrings("__name__", "up", "prometheus", name, "prometheus_replica", replica).WithoutEmpty())
			batch.AddSample(time.Now().UnixMilli(), 0, 1)
			if r := s.writeBatch(1, &batch); r.code/100 != 2 {
				s.t.Fatalf("WRONG: a sound server refuses a sender: %s", r)
			}
		}
		s.live(storyRound)
	}
}

// downtimes are times from a stop until the node is ready again.
type downtimes []struct{ from, to time.Time }

// bound reports whether a gap begins and ends in downtimes. Varve may merge the gaps of several.
func (all downtimes) bound(g gap.Gap) bool {
	var begins, ends bool
	for _, d := range all {
		begins = begins || d.from.UnixMilli() <= g.Min && g.Min <= d.to.UnixMilli()
		ends = ends || d.from.UnixMilli() <= g.Max && g.Max <= d.to.UnixMilli()
	}
	return begins && ends
}

func (s *story) moveStoppedFolder() {
	i, stopped := oneOf(s.random, s.witnesses()...), time.Now()
	s.stop(i)
	s.nodes[i].folder = s.copyFolder(i)
	time.Sleep(storyRound)
	s.start(i)
	s.awaitReady(i)
	s.note("n%d has moved", i)
	s.books.moves = append(s.books.moves, downtimes{{stopped, time.Now()}}...)
}

// restartPrometheus has a replica miss one scrape. If that is the elected one, the standby fills the hole
// soon after the next scrape. The step includes that scrape, since a leader that fails before the fill leaves a true gap.
func (s *story) restartPrometheus() {
	both := s.replicas
	s.replicas = oneOf(s.random, both[1:], both[1:], both[:1])
	s.live(storyRound)
	s.replicas = both
	s.live(storyRound)
}

const longSuspension = "a leader suspended for over a minute"

// suspendLeader silences a node towards its peers, its senders and its receivers. Its goroutines cannot be stopped.
func (s *story) suspendLeader() {
	i := s.leader(placement.First)
	suspend := func(on bool) {
		s.note("n%d is suspended: %t", i, on)
		s.nodes[i].suspended = on
		s.isolate(on, i)
		for _, address := range []string{pagerAddress, destinationAddress} {
			s.network.Cut(s.nodes[i].address, address, on)
		}
	}
	suspend(true)
	lasts := oneOf(s.random, 7*storyRound, 7*storyRound, 2*storyRound)
	if lasts > time.Minute {
		s.reached[longSuspension]++
	}
	s.live(lasts)
	suspend(false)
}
