package shardtest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

const worldAddress = "127.0.0.240:9100"

// world is all targets, an outside Alertmanager and the embedded one's receiver.
type world struct {
	mu       sync.Mutex
	scrapes  map[string][]scrapeSeen // by target
	outside  map[string][]alertSeen  // by group
	notified []string                // the states that the receiver heard
	extra    string                  // ends the page of each target
}

type scrapeSeen struct {
	at time.Time
	by string
}

type alertSeen struct {
	Labels           map[string]string
	StartsAt, EndsAt time.Time
	at               time.Time
}

func (w *world) ServeHTTP(to http.ResponseWriter, r *http.Request) {
	var body json.RawMessage
	_ = json.NewDecoder(r.Body).Decode(&body) // a scrape has none
	w.mu.Lock()
	defer w.mu.Unlock()
	switch r.URL.Path {
	case "/api/v2/alerts":
		var alerts []alertSeen
		_ = json.Unmarshal(body, &alerts) // the test misses them then
		for _, a := range alerts {
			a.at = time.Now()
			w.outside[a.Labels["g"]] = append(w.outside[a.Labels["g"]], a)
		}
	case "/hook":
		var hook struct{ Alerts []struct{ Status string } }
		_ = json.Unmarshal(body, &hook)
		for _, a := range hook.Alerts {
			w.notified = append(w.notified, a.Status)
		}
	default:
		by, _, _ := net.SplitHostPort(r.RemoteAddr)
		w.scrapes[r.URL.Path] = append(w.scrapes[r.URL.Path], scrapeSeen{time.Now(), by})
		to.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprint(to, "# HELP m Help.\n# TYPE m gauge\nm{k=\"a\"} 1\nm{k=\"b\"} 1\nm{k=\"c\"} 1\nm{k=\"d\"} 1\nm{k=\"d\"} 2\n", w.extra)
	}
}

func serveWorld(f *fleet) (w *world, stop func()) {
	w = &world{scrapes: map[string][]scrapeSeen{}, outside: map[string][]alertSeen{}}
	l, err := f.network.Host("world", "127.0.0.240").Listen(f.t.Context(), worldAddress)
	f.must(err)
	s := &http.Server{Handler: w}
	go func() { _ = s.Serve(l) }()
	return w, func() { _ = s.Close() }
}

// workload is targets and rule groups. Each group has an alert that fires, and a recording rule.
type workload struct {
	targets, groups int
	interval        time.Duration
	folder          string
}

func (l workload) file() string {
	var targets []string
	for i := range l.targets {
		targets = append(targets, fmt.Sprintf("{targets: ['%s'], labels: {instance: t%d, __metrics_path__: /t%[2]d}}", worldAddress, i))
	}
	return fmt.Sprintf(`
global: {scrape_interval: %s, evaluation_interval: %[1]s}
rule_files: [%q]
alerting: {alertmanagers: [{static_configs: [{targets: ['%s']}]}]}
scrape_configs: [{job_name: j, static_configs: [%s]}]
`, l.interval, filepath.Join(l.folder, "*.rules"), worldAddress, strings.Join(targets, ", "))
}

func (l workload) layout(t *testing.T, shards ...int) layout {
	groups := "groups:\n"
	for i := range l.groups {
		const group = "- {name: g%d, labels: {g: '%[1]d'}, rules: [{record: r, expr: '%s'}, {alert: A, expr: '%[2]s == 4', for: %s}]}\n"
		groups += fmt.Sprintf(group, i, fmt.Sprintf(`sum(m{instance="t%d"})`, i), 3*l.interval)
	}
	receiver := fmt.Sprintf(`{route: {receiver: hook, group_by: [g], group_wait: 1s, group_interval: 5s, repeat_interval: 1h},
receivers: [{name: hook, webhook_configs: [{url: 'http://%s/hook'}]}]}`, worldAddress)
	for name, text := range map[string]string{"a.rules": groups, "alertmanager.yml": receiver} {
		if err := os.WriteFile(filepath.Join(l.folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return layout{shards: shards, file: l.file(), flags: []string{
		"--alertmanager.config.file=" + filepath.Join(l.folder, "alertmanager.yml"), "--web.enable-lifecycle",
		"--rules.alert.resend-delay=" + l.interval.String(),
	}}
}

// wantValue expects an instant query to have one result.
func (f *fleet) wantValue(i int, query string, want int, headers ...string) {
	f.t.Helper()
	f.contains(query, f.get(i, instant(query, time.Now()), headers...), fmt.Sprintf(`,"%d"]}]`, want))
}

// alertsSince returns when each alert of a state became active.
func (f *fleet) alertsSince(i int, state string) (since []string) {
	f.t.Helper()
	var page struct {
		Data struct {
			Alerts []struct{ State, ActiveAt string }
		}
	}
	f.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, "/api/v1/alerts", "").body), &page))
	for _, a := range page.Data.Alerts {
		if state == "" || a.State == state {
			since = append(since, a.ActiveAt)
		}
	}
	return since
}

// wantBalance expects each shard's leader to have up to 1.4 times the mean of targets and groups.
func (f *fleet) wantBalance(l workload) {
	f.t.Helper()
	working := f.current().Working()
	for what, all := range map[string]int{"varve_rules_group_rules{": l.groups, "prometheus_target_scrape_pool_targets{": l.targets} {
		var counts []int
		sum := 0
		for _, shard := range working {
			page := f.demand(f.leader(shard), http.MethodGet, "/metrics", "").body
			count := strings.Count(page, "\n"+what)
			if _, rest, found := strings.Cut(page, "\n"+what+`scrape_job="j"} `); found {
				_, _ = fmt.Sscan(rest, &count) // a wrong count fails below
			}
			counts = append(counts, count)
			sum += count
		}
		f.t.Logf("%s %v", what, counts)
		if sum != all || slices.Max(counts)*len(working)*10 > all*14 {
			f.t.Errorf("%s of the shards: %v, of %d", what, counts, all)
		}
	}
}

// wantSteady expects each series of a selector to have had its samples on time since a moment, without stale markers.
func (f *fleet) wantSteady(i int, selector string, series int, since time.Time, gapMax time.Duration) {
	f.t.Helper()
	seconds := int(time.Since(since).Seconds())
	f.wantValue(i, fmt.Sprintf("count(count_over_time(%s[%ds:1s]) == %[2]d)", selector, seconds), series)
	var page struct {
		Data struct{ Result []struct{ Values [][2]any } }
	}
	f.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, instant(fmt.Sprintf("%s[%ds]", selector, seconds), time.Now()), "").body), &page))
	longest := 0.0
	for _, one := range page.Data.Result {
		last := float64(since.UnixMilli()) / 1e3
		for _, point := range append(one.Values, [2]any{float64(time.Now().UnixMilli()) / 1e3}) {
			longest = max(longest, point[0].(float64)-last)
			last = point[0].(float64)
		}
	}
	f.t.Logf("the longest gap of %s is %.3f s", selector, longest)
	if longest > gapMax.Seconds()+0.001 {
		f.t.Errorf("%s has a gap of %.3f s", selector, longest)
	}
}

// wantCalm expects no double scrape, one notification of each alert, and no alert that lapsed or began anew.
func (w *world) wantCalm(t *testing.T, l workload) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for target, seen := range w.scrapes {
		twice := 0
		for i := 1; i < len(seen); i++ {
			if seen[i].at.Sub(seen[i-1].at) < l.interval/2 {
				twice++
			}
		}
		if twice > 1 {
			t.Errorf("%s was scraped twice %d times: %v", target, twice, seen)
		}
	}
	if len(w.notified) != l.groups || slices.Contains(w.notified, "resolved") || len(w.outside) != l.groups {
		t.Errorf("the receiver heard %v, and the outside Alertmanager of %d alerts", w.notified, len(w.outside))
	}
	for group, seen := range w.outside {
		for i, a := range append(seen[1:], alertSeen{StartsAt: seen[0].StartsAt, at: time.Now()}) {
			if !a.StartsAt.Equal(seen[0].StartsAt) || seen[i].EndsAt.Before(a.at) {
				t.Errorf("the alert of group %s: %+v is followed by %+v", group, seen[i], a)
				break
			}
		}
	}
}

func TestTargetsAndRulesOutlastAGrowAKillAndADrain(t *testing.T) {
	l := workload{targets: 20, groups: 20, interval: 5 * time.Second, folder: t.TempDir()}
	shards := []int{1, 3}
	gapMax := 15 * time.Second
	if seeds.Long() {
		l = workload{targets: 300, groups: 100, interval: 15 * time.Second, folder: l.folder}
		shards = []int{3, 3, 3}
		gapMax = 30 * time.Second
	}
	withFleet(t, l.layout(t, shards...), func(f *fleet) {
		w, stop := serveWorld(f)
		defer stop()
		time.Sleep(2*l.interval + time.Second)
		began := time.Now()
		active := f.alertsSince(1, "")
		if len(active) != l.groups || len(f.alertsSince(1, "pending")) != l.groups {
			f.t.Fatalf("%d alerts are active, and not all pending", len(active))
		}

		f.share(false)
		time.Sleep(4 * l.interval)
		f.wantBalance(l)
		// Shard 1's leader stays: its Alertmanager would wait for a timeout under a lock, which stops virtual time.
		f.kill(f.leader(2))
		time.Sleep(3 * l.interval)
		f.wantBalance(l)
		f.give(f.current().Shard(2).Slots, 1, true)
		time.Sleep(3 * l.interval)

		asked := f.leader(2)
		if got := f.alertsSince(asked, "firing"); !slices.Equal(got, active) {
			f.t.Errorf("the firing alerts are active since %v, want %v", got, active)
		}
		f.wantSteady(asked, "m", 4*l.targets, began, gapMax)
		f.wantSteady(asked, "r", l.groups, began, gapMax)
		w.wantCalm(f.t, l)
	})
}

func TestSeriesEndWhileTheirTargetsChangeShards(t *testing.T) {
	l := workload{targets: 12, interval: 10 * time.Second, folder: t.TempDir()}
	withFleet(t, l.layout(t, 1, 1), func(f *fleet) {
		w, stop := serveWorld(f)
		defer stop()
		expose := func(extra string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.extra = extra
		}
		expose("ends 1\n")
		time.Sleep(2 * l.interval)
		began := time.Now()
		f.wantValue(1, "count(ends)", l.targets)
		expose("")
		f.share(false)
		time.Sleep(3 * l.interval)
		f.contains("the ended series", f.get(1, instant("ends", began.Add(l.interval+time.Second))), `"result":[]`)

		// The drain has so little to move that it could end before the markers are due.
		expose("drained 1\n")
		time.Sleep(l.interval + time.Second)
		f.wantValue(1, "count(drained)", l.targets)
		expose("")
		gone := time.Now().Add(l.interval + time.Second)
		f.demand(1, http.MethodPost, commands+"drain?shard=2", "")
		f.await("the end of the drain", func() bool { return len(f.current().Serving()) == 1 })
		time.Sleep(time.Until(gone))
		f.contains("the series that ended in the drain", f.get(1, instant("drained", gone)), `"result":[]`)
		f.wantSteady(1, "m", 4*l.targets, began, 2*l.interval)
		f.wantSteady(1, "up", l.targets, began, 2*l.interval)
	})
}

// changing matches what differs between two nodes that do the same work.
var changing = regexp.MustCompile(`"(lastScrape|lastScrapeDuration|lastRefusal|refusedSamples|lastEvaluation|evaluationTime|slowestRule|` +
	`activeAt|samplesRead)":("[^"]*"|[^,}]*),?`)

func TestPagesOfTargetsAndRulesGatherFromAllShards(t *testing.T) {
	l := workload{targets: 8, groups: 6, interval: 2 * time.Second, folder: t.TempDir()}
	plan := l.layout(t, 1, 1)
	plan.reference = true
	withFleet(t, plan, func(f *fleet) {
		_, stop := serveWorld(f)
		defer stop()
		f.share(false)
		tenant := []string{"X-Scope-OrgID", "b"}
		f.demand(1, http.MethodPost, "/config/v1/rules/x", "{name: g, rules: [{record: s, expr: vector(1)}]}", "X-Scope-OrgID", "a")
		for i := range 6 {
			const group = "{name: g%d, rules: [{record: s%[1]d, expr: vector(%[1]d)}, {alert: B%[1]d, expr: s%[1]d}]}"
			f.both(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(group, i), tenant...)
		}
		f.contains("stored groups at once", f.get(2, "/api/v1/rules", tenant...), `"g0"`, `"g1"`, `"g2"`, `"g3"`, `"g4"`, `"g5"`)
		time.Sleep(8 * l.interval)
		f.contains("deliveries", f.get(2, "/api/v1/deliveries"), `"shard":1,"lastDelivery"`, `"shard":2,"lastDelivery"`, `"name":"A"`)
		f.contains("a tenant's deliveries", f.get(2, "/api/v1/deliveries", tenant...), `"alerts":[{"name":"B0"`, `"alertmanagers":[]`)
		f.contains("a test", f.demand(2, http.MethodPost, "/api/v1/deliveries/test?receiver=hook", ""), `"webhook[0]","lastDelivery"`)
		same := func(path string, headers ...string) string {
			f.t.Helper()
			want := changing.ReplaceAllString(f.demand(reference, http.MethodGet, path, "", headers...).body, "")
			for i := 1; i <= 2; i++ {
				if got := changing.ReplaceAllString(f.get(i, path, headers...).body, ""); got != want {
					f.t.Errorf("%s at n%d:\n got %.1500s\nwant %.1500s", path, i, got, want)
				}
			}
			return want
		}
		for _, path := range []string{
			"scrape_pools", "targets", "targets?state=active&scrapePool=k", "targets/metadata", "targets/metadata?limit=3&metric=m",
			"targets/metadata?match_target=" + url.QueryEscape(`{instance=~"t[1-5]"}`), "rules", "rules?type=alert&rule_group[]=g3", "alerts",
			"alertmanagers",
		} {
			same("/api/v1/" + path)
			same("/api/v1/"+path, tenant...)
		}
		token := regexp.MustCompile(`"groupNextToken":"(\w+)"`).FindStringSubmatch(same("/api/v1/rules?group_limit=4"))
		f.contains("the second page", same("/api/v1/rules?group_limit=4&group_next_token="+token[1]), `"g4"`, `"g5"`)
		f.wantValue(2, `sum({__name__=~"s."})`, 15, tenant...)
		if got := f.get(1, "/alertmanager/api/v2/alerts", tenant...); strings.Count(got.body, `"varve_tenant":"b"`) != 6 {
			f.t.Errorf("the tenant's alerts in the Alertmanager: %s", got)
		}

		// The markers of targets that go away reach the owners of their series.
		l.targets = 2
		f.layout.file = l.file()
		f.demand(2, http.MethodPost, "/-/reload", "")
		time.Sleep(5 * time.Second)
		f.contains("the settings", f.get(1, "/api/v1/admin/cluster/settings"), `"setting":"scrape configuration"`)
		f.contains("the problems", f.get(2, "/api/v1/status/cluster"), "differs from the cluster in: scrape configuration")
		f.demand(1, http.MethodPost, "/-/reload", "")
		time.Sleep(4 * l.interval)
		f.wantValue(1, "count(m)", 8)
		f.wantValue(1, "count(up)", 2)

		f.kill(2)
		for _, path := range []string{"targets", "rules"} {
			f.contains(path, f.get(1, "/api/v1/"+path), "200 ", `"warnings":["the targets and rule groups of shard 2 are missing`)
		}
	})
}

func TestAlertsGoOnThroughADetour(t *testing.T) {
	l := workload{targets: 6, groups: 6, interval: 5 * time.Second, folder: t.TempDir()}
	plan := l.layout(t, 1, 1)
	plan.flags = append(plan.flags, "--query.lookback-delta=12s", "--cluster.detour-after=10s", "--rules.alert.resend-delay=1m")
	withFleet(t, plan, func(f *fleet) {
		w, stop := serveWorld(f)
		defer stop()
		f.share(false)
		time.Sleep(7 * l.interval)
		active := f.alertsSince(1, "firing")
		f.kill(2)
		f.await("the detour", func() bool { return f.current().Shard(2).Detour != nil })
		time.Sleep(5 * l.interval)
		page := f.get(1, "/api/v1/rules")
		if strings.Count(page.body, `"health":"ok"`) != 2*l.groups {
			f.t.Errorf("the rules: %s", page)
		}
		f.contains("the rules", page, `"warnings":["`, "shard 2")
		if got := f.alertsSince(1, "firing"); len(got) != l.groups || !slices.Equal(got, active) {
			f.t.Errorf("the firing alerts are active since %v, want %v", got, active)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.notified) != l.groups || slices.Contains(w.notified, "resolved") {
			f.t.Errorf("the receiver heard %v", w.notified)
		}
	})
}
