package shardtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/seeds"
)

// onCall is a fleet with rule groups, the receiver of its embedded Alertmanager, and an outside Alertmanager.
type onCall struct {
	*fleet
	place backup.Location
	// twice allows a notification to be repeated.
	twice bool

	mu       sync.Mutex
	lacks    string                    // what deputies have said of themselves
	notified map[string]string         // the states that the receiver has heard, by alert
	outside  map[string]map[string]int // the senders since the last look, by alert
}

// onCallGroups gives each of four shards a group.
const onCallGroups = 6

// withOnCall gives all slots to the further shards, and turns detours off. Each group has an alert Always,
// and an alert On for each series of the metric lit that is 1.
func withOnCall(t *testing.T, shards []int, test func(c *onCall)) {
	l, place := backedUp(t, 0, shards...)
	l.reference = false
	path := filepath.Join(t.TempDir(), "alertmanager.yml")
	const receiver = `{route: {receiver: hook, group_by: ['...'], group_wait: 1s, group_interval: 5s, repeat_interval: 1h},
receivers: [{name: hook, webhook_configs: [{url: 'http://` + worldAddress + `/hook'}]}]}`
	if err := os.WriteFile(path, []byte(receiver), 0o600); err != nil {
		t.Fatal(err)
	}
	l.flags = append(l.flags, "--alertmanager.config.file="+path, "--rules.alert.resend-delay=5s", "--query.lookback-delta=1h", "--rules.alert.warm-up=1s")
	l.file = "global: {evaluation_interval: 10s}\nalerting: {alertmanagers: [{static_configs: [{targets: ['" + worldAddress + "']}]}]}"
	withFleet(t, l, func(f *fleet) {
		c := &onCall{fleet: f, place: place, notified: map[string]string{}, outside: map[string]map[string]int{}}
		listener, err := f.network.Host("world", "127.0.0.240").Listen(f.t.Context(), worldAddress)
		f.must(err)
		s := &http.Server{Handler: c}
		go func() { _ = s.Serve(listener) }()
		defer s.Close()
		f.share(true)
		f.dedicate()
		for i := range onCallGroups {
			c.addGroup(i)
		}
		test(c)
	})
}

// dedicate drains the first shard.
func (f *fleet) dedicate() {
	f.await("the drain", func() bool { return f.ask(1, http.MethodPost, commands+"drain?shard=1", "").code == http.StatusOK })
	f.awaitMoves()
	f.bring()
}

func (c *onCall) addGroup(i int, headers ...string) {
	const group = `{name: g%d, labels: {g: '%[1]d'}, rules: [{alert: Always, expr: vector(1)}, {record: r%[1]d, expr: lit},
		{alert: 'On', expr: r%[1]d == 1, for: 10s}]}`
	c.demand(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(group, i), headers...)
}

func (c *onCall) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var hook struct {
		Alerts []struct {
			Status              string
			Labels, Annotations map[string]string
		}
	}
	var into any = &hook
	if r.URL.Path != "/hook" {
		into = &hook.Alerts
	}
	if json.NewDecoder(r.Body).Decode(into) != nil {
		return // Its sender was killed.
	}
	by, _, _ := net.SplitHostPort(r.RemoteAddr)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range hook.Alerts {
		l := a.Labels
		name := l["varve_tenant"] + l["alertname"] + l["shard"] + l["case"] + l["g"]
		if a.Status != "" {
			c.lacks += a.Annotations["varve_deputy"]
			c.notified[name] = strings.TrimSpace(c.notified[name] + " " + a.Status)
			continue
		}
		if c.outside[name] == nil {
			c.outside[name] = map[string]int{}
		}
		c.outside[name][by]++
	}
}

func (c *onCall) light(i int, name string, value int, headers ...string) {
	c.t.Helper()
	c.demand(i, http.MethodPost, "/api/v1/import/prometheus", fmt.Sprintf("lit{case=%q} %d", name, value), headers...)
}

// want expects all that the receiver has heard of an alert. A star in the name stands for each group.
func (c *onCall) want(name, states string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range onCallGroups {
		one := strings.ReplaceAll(name, "*", fmt.Sprint(i))
		heard := strings.Fields(c.notified[one])
		if c.twice {
			heard = slices.Compact(heard)
		}
		if strings.Join(heard, " ") != states {
			c.t.Errorf("the receiver heard %q of %s, want %q", c.notified[one], one, states)
			return
		}
	}
}

// listen waits, and returns the addresses that have sent each alert to the outside Alertmanager meanwhile.
func (c *onCall) listen(d time.Duration) map[string]map[string]int {
	c.mu.Lock()
	clear(c.outside)
	c.mu.Unlock()
	time.Sleep(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.outside)
	return maps.Clone(c.outside)
}

// wantAlertsWithout expects the alert of a lost shard within 90 s, and that the others send the alerts of all groups.
// A whole tenant on another shard gets a new alert.
func (c *onCall) wantAlertsWithout(shard int, lose func()) {
	c.t.Helper()
	name, lit := c.tenantOn(5), fmt.Sprint(time.Now().Unix())
	if shard == 5 {
		name = c.tenantOn(4)
	}
	lose()
	time.Sleep(20 * time.Second)
	c.light(3+shard%2, lit, 1, asTenant(name)...)
	time.Sleep(25 * time.Second)
	sent := c.listen(40 * time.Second)
	c.want(name+"On"+lit+"0", "firing")
	maps.DeleteFunc(sent, func(alert string, _ map[string]int) bool {
		return !strings.HasPrefix(alert, "Always") && !strings.HasPrefix(alert, "Varve")
	})
	builtIn := fmt.Sprint("VarveShardWithoutMajority", shard)
	c.want(builtIn, "firing")
	names := []string{builtIn}
	for i := range onCallGroups {
		names = append(names, fmt.Sprint("Always", i))
	}
	for _, name := range names {
		if len(sent[name]) != 1 || sent[name][c.nodes[shard].address] > 0 || len(sent) != len(names) {
			c.t.Fatalf("without shard %d, each of %v should have one other sender: %v", shard, names, sent)
		}
	}
}

func TestAlertsOutliveEachShard(t *testing.T) {
	killed := []int{1}
	if seeds.Long() {
		killed = []int{1, 2, 3, 4, 5}
	}
	withOnCall(t, []int{1, 1, 1, 1, 1}, func(c *onCall) {
		for _, name := range []string{c.tenantOn(4), c.tenantOn(5)} {
			c.chooseLayout(1, "layout=whole&tenant="+name)
			c.light(1, "Off", 0, asTenant(name)...)
			c.addGroup(0, asTenant(name)...)
		}
		c.contains("the senders", c.listen(45*time.Second), "0.2:", "0.3:", "0.4:", "0.5:") // The deputy has its copy by then.
		for _, shard := range killed {
			c.wantAlertsWithout(shard, func() { c.kill(shard) })
			c.start(shard)
			time.Sleep(45 * time.Second)
			c.want(fmt.Sprint("VarveShardWithoutMajority", shard), "firing resolved")
		}

		c.mu.Lock()
		delete(c.notified, "VarveShardWithoutMajority2")
		c.mu.Unlock()
		c.wantAlertsWithout(2, func() { c.isolate(true, 2) }) // It would be the deputy.
		c.contains("the status", c.findings(3), "Shard 2 does not respond, and other shards evaluate its rule groups")
		c.contains("its own status", c.findings(2), "Shard 2 does not reach shard 1, and sends no alerts")
		c.want("Always*", "firing")
		c.want("VarveShardWithoutMajority1", "firing resolved")
	})
}

func TestShard1DiesWhileItHandsOutAMap(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1, 1}, reference: true}, func(f *fleet) {
		f.share(true)
		f.dedicate()
		f.write(2, fortySeries("m", time.Now()))
		f.cut(1, 3, true)
		next := f.change(func(next *placement.Map) error { return next.Switch(next.Shard(3).Slots, 2, placement.Unbounded) })
		f.must(f.member(1).Shards().Client.Bring(f.t.Context(), 2))
		f.kill(1)
		time.Sleep(20 * time.Second)
		if got := f.member(3).Shards().Logged().Version; got < next.Version {
			f.t.Errorf("shard 3 has logged the version %d, and shard 2 has %d", got, next.Version)
		}
		f.write(3, fortySeries("m", time.Now()))
		for i := 2; i <= 3; i++ {
			began := time.Now()
			got := f.get(i, instant("sum(count_over_time(m[1h]))", began)+"&gaps=deny")
			f.contains("the answer", got, `,"80"]}]`, gap.Unconfirmed)
			f.contains("the labels", f.get(i, "/api/v1/labels"), `"__name__"`, gap.Unconfirmed)
			if time.Since(began) > 100*time.Millisecond {
				f.t.Errorf("the queries have waited for %s", time.Since(began))
			}
		}
	})
}

func TestShard1Returns(t *testing.T) {
	ways := []string{"restored"}
	if seeds.Long() {
		ways = append(ways, "restarted", "cut off")
	}
	for _, way := range ways {
		t.Run(way, func(t *testing.T) { withOnCall(t, []int{1, 1, 1}, func(c *onCall) { c.loseShard1(way) }) })
	}
}

func (c *onCall) loseShard1(way string) {
	shop := []string{"X-Scope-OrgID", "shop"}
	c.light(1, "Other", 0, "X-Scope-OrgID", "other") // The shards number their tenants differently.
	c.addGroup(0, shop...)
	c.light(2, "Muted", 0, shop...)
	c.light(1, "Ends", 1)
	c.light(1, "Stays", 1)
	time.Sleep(25 * time.Second)
	c.backUp(1, c.place)
	c.demand(1, http.MethodPost, "/alertmanager/api/v2/silences", `{"matchers":[{"name":"case","value":"Muted","isRegex":false}],
		"startsAt":"2000-01-01T00:00:00Z","endsAt":"2001-01-01T00:00:00Z","createdBy":"a","comment":"b"}`, "Content-Type", "application/json")
	time.Sleep(31 * time.Second)
	if way == "cut off" {
		c.twice = true
		c.isolate(true, 1)
	} else {
		c.kill(1)
	}
	c.light(2, "Ends", 0)
	c.light(2, "Begins", 1)
	c.light(2, "EndsAtTheReturn", 1)
	c.light(2, "Muted", 1)
	c.light(2, "Muted", 1, shop...)
	time.Sleep(40 * time.Second)
	c.contains("the status", c.findings(3), "problem shard-1-away", "n2 notifies in place of shard 1. It has the silences of 2000")
	c.want("OnEnds*", "firing resolved")
	c.want("OnBegins*", "firing")
	c.want("shopOnMuted0", "firing")

	if way == "restored" {
		c.nodes[1].folder, _ = c.restoredFolder(c.place)
	}
	c.light(2, "EndsAtTheReturn", 0)
	if way == "cut off" {
		c.isolate(false, 1)
	} else {
		c.start(1)
	}
	time.Sleep(25 * time.Second)
	c.want("OnEndsAtTheReturn*", "firing resolved")
	active := c.alertsSince(1, "firing")
	c.restart(2, 3) // They take the rows.
	time.Sleep(2 * time.Second)
	if got := c.alertsSince(1, "firing"); len(got) != 4*onCallGroups || !slices.Equal(got, active) {
		c.t.Errorf("the stored alerts are active since %v, want %v", got, active)
	}
	if seeds.Long() {
		time.Sleep(2 * time.Minute) // An alert that nobody renews times out.
	}
	c.want("OnEnds*", "firing resolved")
	c.want("OnMuted*", "")
	for _, name := range []string{"Always*", "OnStays*", "OnBegins*", "shopOnMuted0"} {
		c.want(name, "firing")
	}
	c.lacksFindings(3, "shard-1", "deputy", "lost its leader")
	c.causesNamed(c.get(2, instant("lit", time.Now()))) // A dedicated shard has lost no samples.
}

func TestAShardRestartsWhileShard1IsAway(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it runs with VARVE_LONG=1")
	}
	restartWithoutShard1(t, 1, 1, 1, 1) // The next deputy has no copy.
	restartWithoutShard1(t, 1, 3, 1, 1)
}

func TestNotificationsSayWhatANewDeputyLacks(t *testing.T) {
	for nodes, want := range map[int]string{1: "no copy of the silences", 3: "away. The deputy does not know what an earlier deputy"} {
		withOnCall(t, []int{1, nodes, 1}, func(c *onCall) {
			lacks := func() string {
				c.mu.Lock()
				defer c.mu.Unlock()
				return c.lacks
			}
			time.Sleep(3 * time.Second)
			c.kill(1)
			time.Sleep(30 * time.Second)
			if lacks() != "" {
				c.t.Errorf("the first deputy says %s", lacks())
			}
			c.restart(c.leader(2))
			time.Sleep(70 * time.Second)
			c.contains("the notifications", lacks(), want)
			c.contains("the status", c.findings(2), "may get no resolution")
			c.want("VarveRuleGroupsStopped2", "firing")
			c.start(1)
			time.Sleep(20 * time.Second)
			c.want("VarveRuleGroupsStopped2", "firing resolved")
			c.want("VarveRuleGroupsStopped3", "")
		})
	}
}

func restartWithoutShard1(t *testing.T, shards ...int) {
	withOnCall(t, shards, func(c *onCall) {
		third, fourth := c.leader(3), c.leader(4)
		c.light(1, "Stays", 1)
		time.Sleep(25 * time.Second)
		c.kill(1)
		time.Sleep(15 * time.Second)
		c.restart(c.leader(2))
		c.light(third, "Begins", 1)
		time.Sleep(35 * time.Second)
		c.wantValue(2, "count(lit)", 2)
		c.contains("the status", c.findings(third), "groups of shard 2 are not evaluated until shard 1 returns", "notifies in place")
		c.mu.Lock()
		heard := fmt.Sprint(c.notified)
		c.mu.Unlock()
		if !strings.Contains(heard, "OnBegins") || strings.Contains(heard, "resolved") {
			c.t.Errorf("the receiver heard %s", heard)
		}

		c.kill(fourth)
		time.Sleep(15 * time.Second)
		c.start(1)
		time.Sleep(15 * time.Second)
		listed := c.get(1, "/api/v1/gaps").body
		c.contains("the gaps", listed, "shard 2 lost its leader", "shard 4 lost its leader", "rules ran in this gap: shard 4")
		if strings.Contains(listed, "shard 3") {
			c.t.Errorf("the evaluator of shard 3 ran throughout: %s", listed)
		}
	})
}

func TestShard1IsADeadShardForItsOwnSlotsAndForOtherRegions(t *testing.T) {
	a := atlas{sites: []site{{name: "eu", layout: layout{shards: []int{1, 1}}}, {name: "us"}}}
	withRegions(t, a, func(w *globe) {
		eu := w.region("eu")
		eu.share(false)
		eu.demand(1, http.MethodPost, "/api/v1/import/prometheus", fortySeries("m", time.Now()))
		for i := range 3 {
			eu.demand(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf("{name: g%d, interval: 10s, rules: [{alert: A, expr: count(m)}]}", i))
		}
		time.Sleep(5 * time.Second)
		eu.kill(1)
		time.Sleep(30 * time.Second)
		eu.contains("a query", eu.get(2, instant("count(m)", time.Now())), "503 ", "shard 1 is unavailable")
		partial := instant("count(m)", time.Now()) + "&partial=allow"
		eu.contains("a partial query", eu.get(2, partial), "partial answer: shard 1", "other regions cannot deliver")
		eu.contains("the alerts", eu.get(2, "/api/v1/alerts"), `"firing"`, "samples may be missing: shard 1 does not respond")
		eu.contains("the status", eu.findings(2), "The rule groups of shard 1 are not evaluated")
		eu.start(1)
		eu.await("a whole answer", func() bool { return !strings.Contains(eu.get(2, partial).body, "warnings") })
	})
}

func TestAnswersWarnUntilShard1HasTheGapsOfItsAbsence(t *testing.T) {
	withOnCall(t, []int{1, 1, 1, 1}, func(c *onCall) {
		c.light(1, "Stays", 1)
		time.Sleep(3 * time.Second)
		c.kill(1)
		time.Sleep(15 * time.Second)
		during := instant(`{__name__=~"r."}`, time.Now()) + "&partial=allow&timeout=100ms"
		for _, path := range []string{during, "/api/v1/export?match[]=r0"} {
			c.contains("a strict read", c.get(2, path+"&gaps=deny"), "422 ", "shard 1 was away, and")
		}
		c.kill(4) // Its notes are gone.
		time.Sleep(7 * time.Second)
		c.start(1)
		c.await("an answer with the gap alone", func() bool {
			r := c.get(1, during)
			marked, warned := strings.Contains(r.body, "shard 4 lost its leader"), strings.Contains(r.body, "shard 1 was away, and")
			if r.code == http.StatusOK && !marked && !warned && !strings.Contains(r.body, "shard 1 is unavailable") {
				c.t.Fatalf("the answer says nothing of the recorded values: %v", r)
			}
			time.Sleep(200 * time.Millisecond)
			return marked && !warned
		})
	})
}
