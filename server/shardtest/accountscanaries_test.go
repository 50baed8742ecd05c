package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server"
)

// This file has the canary alerts, which run beside each story of TestAccounts.
//
//  1. Every few rounds an incident begins in each region. Its new series make all canaries true.
//  2. A page is due while a ready node has the canaries' group, and a query at that node returns the incident.
//     No hold of an alert changes either fact.
//  3. A page may be due for the group's interval plus the warm-up.
//  4. The last incident begins after the story's repairs. It has to page in any case.

const (
	canaryRatio = `sum by (incident) (rate(canary_errors_total[%[1]s])) / sum by (incident) (rate(canary_requests_total[%[1]s])) > 0.05`
	// canaryThreshold is the only canary that missing samples cannot make true.
	canaryThreshold = "CanaryThreshold"

	defaultWarmUp = 2 * time.Minute
	// canaryDelivery is the time from the start of a round to the arrival of its alerts.
	canaryDelivery = time.Second
	// canaryTimeout ends a request that waits for an absent shard. A round has three requests in a row.
	canaryTimeout = 3 * time.Second

	roundsPerIncident = 3
	pagerAddress      = "127.0.0.240"
)

var canaryQueries = map[string]string{
	canaryThreshold:  `canary_level > 5`,
	"CanaryRatio":    fmt.Sprintf(canaryRatio, "5m"),
	"CanaryBurnRate": fmt.Sprintf(canaryRatio, "1h") + " and " + fmt.Sprintf(canaryRatio, "5m"),
	"CanaryAbsent":   `absent(canary_alive) * on () group_right () canary_level`,
}

// canaryRules returns a rule file whose group may get further rules.
func canaryRules() string {
	text := fmt.Sprintf("groups:\n- name: canaries\n  interval: %s\n  rules:\n", storyRound)
	for _, name := range slices.Sorted(maps.Keys(canaryQueries)) {
		text += fmt.Sprintf("  - {alert: %s, expr: '%s'}\n", name, canaryQueries[name])
	}
	return text
}

// shortenWarmUp is for stories whose faults end before the default would. With one round hardly any alert may wait.
func (s *story) shortenWarmUp() {
	s.warmUp = storyRound
	if s.seed%3 == 0 {
		s.warmUp = 2 * storyRound
	}
}

// paging gives a layout rule files and an Alertmanager. The name of a file decides the rounds and
// the shards of its groups. So the names are relative, and depend only on the seed.
func (s *story) paging(t *testing.T, l layout, files ...string) layout {
	var names []string
	for _, text := range files {
		s.ruleFiles++
		name := fmt.Sprintf("rules-%d-%d.yml", s.seed, s.ruleFiles)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	l.file += fmt.Sprintf("\nrule_files: [%s]\n", strings.Join(names, ", "))
	l.file += fmt.Sprintf("alerting: {alertmanagers: [{static_configs: [{targets: ['%s:80']}]}]}\n", pagerAddress)
	l.flags = append(l.flags, fmt.Sprint("--rules.alert.warm-up=", s.warmUp))
	return l
}

// ruled is paging with the canaries, and with rules whose results a reference checks.
func (s *story) ruled(t *testing.T, l layout, rules string) layout {
	l.reference = true
	return s.paging(t, l, canaryRules(), rules)
}

// pageKey names an alert of a region. Only a canary has an incident.
type pageKey struct {
	subnet          int
	alert, incident string
}

// firstPage is the first notification of a firing alert.
type firstPage struct {
	at                  time.Time
	labels, annotations map[string]string
}

// pageBook is the Alertmanager of all regions.
type pageBook struct {
	now func() time.Time

	mu    sync.Mutex
	pages map[pageKey]firstPage
	// repeats has each notification of a firing alert that is no canary.
	repeats []repeatedPage
}

type repeatedPage struct {
	firstPage
	ofReference bool
}

func (b *pageBook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var alerts []struct {
		Labels, Annotations map[string]string
		EndsAt              time.Time
	}
	if err := json.NewDecoder(r.Body).Decode(&alerts); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	subnet := int(netip.MustParseAddrPort(r.RemoteAddr).Addr().As4()[2])
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range alerts {
		key := pageKey{subnet, a.Labels["alertname"], a.Labels["incident"]}
		page := firstPage{time.Now(), a.Labels, a.Annotations}
		if !a.EndsAt.After(b.now()) {
			continue
		}
		if _, known := b.pages[key]; !known {
			b.pages[key] = page
		}
		if key.incident == "" {
			b.repeats = append(b.repeats, repeatedPage{page, strings.HasPrefix(r.RemoteAddr, referenceAddress)})
		}
	}
}

func (b *pageBook) all() map[pageKey]firstPage {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.pages)
}

// serveAt answers requests to port 80 of an address, until the server is closed.
func (f *fleet) serveAt(address string, handler http.Handler) *http.Server {
	l, err := f.network.Host(address, address).Listen(f.t.Context(), address+":80")
	f.must(err)
	s := &http.Server{Handler: handler}
	go func() { _ = s.Serve(l) }()
	return s
}

// startCanaries watches each region. The returned function waits for the pages of the last incidents.
func (s *story) startCanaries() (finish func()) {
	s.pages = &pageBook{now: s.now, pages: map[pageKey]firstPage{}}
	alertmanager := s.serveAt(pagerAddress, s.pages)
	repaired := make(chan struct{})
	var watching sync.WaitGroup
	var all []*canaries
	regions := s.fleets()
	if proceduresFrom <= s.seed && s.seed < scaleFrom {
		regions = regions[:1] // The others join later. An incident would give them a history that no step copies.
	}
	for _, f := range regions {
		c := &canaries{fleet: f, book: s.pages, dueMax: storyRound + s.warmUp + canaryDelivery, reached: map[string]int{}}
		all = append(all, c)
		watching.Go(func() { c.run(repaired) })
	}
	return func() {
		defer alertmanager.Close()
		close(repaired)
		watching.Wait()
		for _, c := range all {
			for name, times := range c.reached {
				s.reached[name] += times
			}
			for _, text := range c.late {
				s.t.Errorf("WRONG: %s", text)
			}
		}
	}
}

// canaries causes the incidents of one region, and judges their pages. It runs beside the story, and shares no state with it.
type canaries struct {
	fleet  *fleet
	book   *pageBook
	dueMax time.Duration

	begun int
	open  []*incident
	// evaluator had the group in the last round, or is zero.
	evaluator process
	// started is when the group began to run there. No page is due earlier.
	started time.Time

	reached map[string]int
	late    []string
}

// incident has series of its own, so its alerts are new.
type incident struct {
	name  string
	began time.Time
	// due has the canaries that have yet to page, and since when the page is due. That time is zero while it is not due.
	due map[string]time.Time
}

// process is one run of a node.
type process struct {
	address string
	server  *server.Node
}

// hasOlderDirectory reports whether the node is of a first shard that has lost maps.
func (p process) hasOlderDirectory() bool {
	select {
	case <-p.server.Ready():
		m := p.server.Member()
		return m != nil && errors.Is(m.Shards().Behind(), directory.ErrOldFolders)
	default:
		return false
	}
}

// processes may be called beside a test that adds, starts and stops nodes.
func (f *fleet) processes() (all []process) {
	f.adding.Lock()
	defer f.adding.Unlock()
	for i := 1; i < len(f.nodes); i++ {
		if running := f.server(i); running != nil {
			all = append(all, process{f.nodes[i].address, running})
		}
	}
	return all
}

func (c *canaries) run(repaired <-chan struct{}) {
	rounds := time.NewTicker(storyRound)
	defer rounds.Stop()
	for n := 0; ; n++ {
		if n%roundsPerIncident == 0 {
			c.begin()
		}
		c.round()
		select {
		case <-rounds.C:
		case <-repaired:
			c.finish()
			return
		}
	}
}

// finish notices a group that no node evaluates. Its pages would never be due.
func (c *canaries) finish() {
	const groupMoves = 30 * time.Second
	c.begin()
	for until := time.Now().Add(groupMoves + c.dueMax); !c.fleet.t.Failed(); time.Sleep(storyRound) {
		if c.round(); len(c.open) == 0 {
			return
		}
		if time.Now().After(until) {
			c.late = append(c.late, fmt.Sprintf("after the repair, incident %s lacks the pages %v", c.open[0].name, c.open[0].due))
			return
		}
	}
}

func (c *canaries) begin() {
	c.begun++
	in := &incident{name: fmt.Sprint(c.fleet.outpost.name, c.begun), began: time.Now(), due: map[string]time.Time{}}
	for alert := range canaryQueries {
		in.due[alert] = time.Time{}
	}
	c.open = append(c.open, in)
}

func (c *canaries) round() {
	running := c.fleet.processes()
	if len(running) == 0 { // The region is down, and may never return.
		c.open = nil
	}
	if c.closePaged(); len(c.open) == 0 {
		return
	}
	c.findEvaluator(running)
	var answers map[string]response
	if c.evaluator.server != nil {
		c.send()
		answers = c.query()
	}
	c.closePaged() // The requests may have taken seconds.
	for _, in := range c.open {
		for alert := range in.due {
			c.judge(in, alert, answers[alert])
		}
	}
}

// closePaged forgets the pages that have come in time.
func (c *canaries) closePaged() {
	pages := c.book.all()
	for _, in := range c.open {
		for alert, since := range in.due {
			page, paged := pages[pageKey{c.fleet.outpost.subnet, alert, in.name}]
			late := !since.IsZero() && page.at.Sub(since) > c.dueMax
			if !paged || late {
				continue
			}
			delete(in.due, alert)
			switch {
			case since.IsZero():
				c.reached["canary: a page that was not due"]++
			case page.at.Sub(since) <= storyRound+canaryDelivery:
				c.reached["canary: a page within the interval"]++
			default:
				c.reached["canary: a page within the warm-up"]++
			}
			if page.annotations["varve_gap"] != "" {
				c.reached["canary: a page with varve_gap"]++
			}
		}
	}
	c.open = slices.DeleteFunc(c.open, func(in *incident) bool { return len(in.due) == 0 })
}

func (c *canaries) ask(p process, method, path, body string, headers ...string) response {
	client := http.Client{Transport: c.fleet.client.Transport, Timeout: canaryTimeout}
	return c.fleet.askBy(&client, method, "http://"+p.address+":7480"+path, body, headers...)
}

var canaryGroupMetric = regexp.MustCompile(`(?m)^varve_rules_group_(\w+)\{.*;canaries".*\} (.+)$`)

// findEvaluator looks for a ready node that has the group. It does not ask whether the group's rounds are on time.
func (c *canaries) findEvaluator(running []process) {
	before := c.evaluator
	if slices.Contains(running, before) {
		running = slices.Insert(running, 0, before)
	}
	c.evaluator = process{}
	for _, p := range running {
		figures := map[string]float64{}
		for _, line := range canaryGroupMetric.FindAllStringSubmatch(c.ask(p, http.MethodGet, "/metrics", "").body, -1) {
			figures[line[1]], _ = strconv.ParseFloat(line[2], 64) // The registry has printed it.
		}
		if len(figures) == 0 || c.ask(p, http.MethodGet, "/-/ready", "").code != http.StatusOK {
			continue
		}
		c.evaluator = p
		c.started = time.Now()
		// A change of the shards starts the group again on the same node. Its count of rounds tells when.
		// A group that starts may run two rounds at once: that of its predecessor, and its own.
		if rounds := figures["iterations_total"]; rounds > 0 && p == before {
			last := time.UnixMilli(int64(1000 * figures["last_evaluation_timestamp_seconds"])).Add(-time.Until(c.fleet.now()))
			c.started = last.Add(-time.Duration(max(rounds-2, 0)) * storyRound)
		}
		return
	}
}

// send writes two samples of each series, which a rate needs. The queries tell which samples have arrived.
func (c *canaries) send() {
	var sending sync.WaitGroup
	for _, in := range c.open {
		var batch series.Batch
		for _, metric := range []string{"canary_level", "canary_errors_total", "canary_requests_total"} {
			batch.AddSeries(labels.FromStrings("__name__", metric, "incident", in.name))
			for _, at := range []time.Time{c.fleet.now().Add(-time.Millisecond), c.fleet.now()} {
				batch.AddSample(at.UnixMilli(), 0, float64(10+at.UnixMilli()-in.began.UnixMilli()))
			}
		}
		body := string(snappy.Encode(nil, remotewrite.AppendV1(nil, &batch)))
		sending.Go(func() {
			c.ask(c.evaluator, http.MethodPost, "/api/v1/write", body, "Content-Type", "application/x-protobuf")
		})
	}
	sending.Wait()
}

func (c *canaries) query() map[string]response {
	answers := map[string]response{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for alert, query := range canaryQueries {
		asking.Go(func() {
			answer := c.ask(c.evaluator, http.MethodGet, instant(query, c.fleet.now())+"&partial=allow", "")
			mu.Lock()
			defer mu.Unlock()
			answers[alert] = answer
		})
		time.Sleep(time.Millisecond) // Unless it waits, the next one reuses its connections between the nodes.
	}
	asking.Wait()
	return answers
}

// outdatedShardWait is the stories' cluster.detour-after, and the wait of a starting node for shard 1.
const outdatedShardWait = 12 * time.Second

// judge takes the answer to a canary's query.
func (c *canaries) judge(in *incident, alert string, answer response) {
	gaps := gap.Parse(strings.Join(answer.header.Values(gap.Header), ","))
	arrived := strings.Contains(answer.body, `"incident":"`+in.name+`"`)
	// A takeover is the one gap that may delay an alert for longer.
	excused := alert != canaryThreshold &&
		slices.ContainsFunc(gaps, func(g gap.Gap) bool { return g.Cause == gap.Takeover && g.State == gap.Filling })
	// Rules fail while shard 1 responds from an older directory, until it counts as unreachable (EDGE-CASES.md).
	var failing time.Duration
	if slices.ContainsFunc(c.fleet.processes(), process.hasOlderDirectory) {
		failing = outdatedShardWait
		c.reached["canary: shard 1 lacks the map"]++
	}
	switch since := in.due[alert]; {
	case !arrived, excused:
		in.due[alert] = time.Time{}
	case since.IsZero():
		in.due[alert] = time.Now().Add(failing)
	case since.Before(c.started):
		in.due[alert] = c.started.Add(failing)
	case time.Since(since) > c.dueMax:
		delete(in.due, alert)
		page, paged := c.book.all()[pageKey{c.fleet.outpost.subnet, alert, in.name}]
		outcome := "has not paged by " + time.Now().Format(storyClock)
		if paged {
			outcome = "has paged only at " + page.at.Format(storyClock)
		}
		c.late = append(c.late, fmt.Sprintf("%s of incident %s is true at %s since %s, and %s; the limit is %s, and the gaps are [%s]",
			alert, in.name, c.evaluator.address, since.Format(storyClock), outcome, c.dueMax, gap.Format(gaps)))
	}
}
