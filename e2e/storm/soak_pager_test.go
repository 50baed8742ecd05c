//go:build e2e

package storm

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// lateMax is how long after the end of its cause a page may begin: a scrape of the own metrics, two
	// evaluations, and the way to the receiver.
	lateMax = time.Minute
	// heldMax is how long after the end of its cause a page may last. Rules drop a silent node's samples after 45 s,
	// and keep an alert for up to two minutes after an outage.
	heldMax = 3 * time.Minute
)

const canaryRules = `groups:
- name: soak
  rules:
  - {record: 'soak:pods:count', expr: count(soak_pod)}
  - {record: 'soak:trouble:max', expr: max by (id) (soak_trouble)}
  - {alert: Canary, expr: 'soak:trouble:max == 1'}
`

// pager receives all notifications, and knows the causes that the faults have given. It is also the target of a scrape job.
type pager struct {
	s *storm

	mu     sync.Mutex
	pages  []*page
	causes []*cause
	canary int // the id of the present one
}

// page is one alert, from its first notification until that of its end.
type page struct {
	labels          map[string]string
	fired, resolved time.Time
}

func (p *page) name() string { return p.labels["alertname"] }

func (p *page) String() string { return fmt.Sprint(p.labels, " from ", clock(p.fired)) }

// repeats reports whether a page begins again so soon that no new fault can be its cause.
func (p *page) repeats(earlier *page) bool {
	return maps.Equal(p.labels, earlier.labels) && p.fired.Sub(earlier.resolved) < 30*time.Second
}

// cause is a time in which some alerts are true.
type cause struct {
	alerts      []string
	shard       string // of those alerts that name one; "": any
	from, until time.Time
}

func newPager(s *storm) *pager {
	p := &pager{s: s}
	listener, err := net.Listen("tcp", s.host+":0")
	s.must(err)
	routes := http.NewServeMux()
	routes.HandleFunc("POST /", p.receive)
	routes.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "soak_target 1") })
	hook := &httptest.Server{Listener: listener, Config: &http.Server{Handler: routes}}
	hook.Start()
	s.t.Cleanup(hook.Close)
	s.save("rules.yml", canaryRules)
	s.save("prometheus.yml", fmt.Sprintf(`global: {evaluation_interval: 15s, scrape_interval: 15s}
rule_files: [rules.yml]
scrape_configs: [{job_name: soak, static_configs: [{targets: [%q]}]}]
`, listener.Addr()))
	s.save("alertmanager.yml", fmt.Sprintf(`route: {receiver: hook, group_by: ['...'], group_wait: 0s, group_interval: 5s}
receivers: [{name: hook, webhook_configs: [{url: %q}]}]
`, hook.URL))
	return p
}

// flags leave rules.own-alerts at its default, which a receiver switches on.
func (p *pager) flags() []string {
	return []string{
		"--config.file=" + filepath.Join(p.s.folder, "prometheus.yml"), "--alertmanager.config.file=" + filepath.Join(p.s.folder, "alertmanager.yml"),
	}
}

func (p *pager) receive(_ http.ResponseWriter, r *http.Request) {
	var message struct {
		Alerts []struct {
			Status string
			Labels map[string]string
		}
	}
	if json.NewDecoder(r.Body).Decode(&message) != nil {
		return // The node has died.
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, alert := range message.Alerts {
		open := slices.IndexFunc(p.pages, func(one *page) bool {
			return one.resolved.IsZero() && fmt.Sprint(one.labels) == fmt.Sprint(alert.Labels)
		})
		switch firing := alert.Status == "firing"; {
		case firing && open < 0:
			p.pages = append(p.pages, &page{labels: alert.Labels, fired: time.Now()})
		case !firing && open >= 0:
			p.pages[open].resolved = time.Now()
		default: // A new leader may repeat a notification.
			continue
		}
		if alert.Labels["alertname"] != "Canary" {
			p.s.notef("  PAGE %s: %v", alert.Status, alert.Labels)
		}
	}
}

// excuse says that some alerts are true from now on, until end is called.
func (p *pager) excuse(shard int, alerts ...string) (end func()) {
	c := &cause{alerts: alerts, from: time.Now(), until: time.Now().Add(24 * time.Hour)}
	if shard > 0 {
		c.shard = strconv.Itoa(shard)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.causes = append(p.causes, c)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		c.until = time.Now()
	}
}

// find returns an attempt that succeeds while an alert fires, or while it does not.
func (p *pager) find(name string, firing bool) func() error {
	return func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if slices.ContainsFunc(p.pages, func(one *page) bool { return one.name() == name && one.resolved.IsZero() }) != firing {
			return errNotYet
		}
		return nil
	}
}

// mayLast reports whether a page is true beyond any fault. Three kills of one node page for up to 25 minutes.
func (p *pager) mayLast(one *page) bool {
	return one.name() == "Canary" || one.name() == "VarveCrashLoop" && p.s.crashLoop.Load()
}

// awaitQuiet waits until all of Varve's own alerts have ended.
func (p *pager) awaitQuiet() {
	p.s.expect("all pages end", heldMax, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, one := range p.pages {
			if one.resolved.IsZero() && !p.mayLast(one) {
				return fmt.Errorf("%v lasts", one)
			}
		}
		return nil
	})
}

// judge expects a cause for the beginning of each page, and for its length.
func (p *pager) judge() {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts := map[string]int{}
	for i, one := range p.pages {
		counts[one.name()]++
		switch {
		case p.mayLast(one):
		case slices.ContainsFunc(p.pages[:i], one.repeats):
			p.s.failf("%v has ended, and at once begun again", one)
		case !p.explainsLocked(one, one.fired, lateMax):
			p.s.failUnlessStarved(one.fired, "%v has no cause", one)
		case !one.resolved.IsZero() && !p.explainsLocked(one, one.resolved, heldMax):
			p.s.failUnlessStarved(one.resolved, "%v outlasts its cause until %s", one, clock(one.resolved))
		}
	}
	p.s.t.Logf("the pages: %v", counts)
}

// failUnlessStarved only notes a fault if VARVE_STORM_LIGHT is set, and the machine has stalled for most of the minutes
// before it. Nodes that get no core do lose their leaders, and rightly page.
func (s *storm) failUnlessStarved(at time.Time, format string, args ...any) {
	if os.Getenv("VARVE_STORM_LIGHT") != "" && s.stalls.total(at.Add(-heldMax), at) > heldMax*3/4 {
		s.notef("EXCUSED by stalls: "+format, args...)
		s.excused++
		return
	}
	s.failf(format, args...)
}

// explainsLocked reports whether a page had a cause at a time, or shortly before. Stalls of the machine do not count.
func (p *pager) explainsLocked(one *page, at time.Time, lag time.Duration) bool {
	return slices.ContainsFunc(p.causes, func(c *cause) bool {
		shard := one.labels["shard"]
		if !slices.Contains(c.alerts, one.name()) || shard != "" && c.shard != "" && shard != c.shard || at.Before(c.from) {
			return false
		}
		return at.Before(c.until) || at.Sub(c.until)-min(p.s.stalls.total(c.until, at), lag) <= lag
	})
}

// canaryDoor raises one alert after another through a recording rule, and ends each once it is notified.
func (p *pager) canaryDoor() *door {
	var cleared bool // A sample that ends the present canary has been sent.
	write := func(ctx context.Context, n *node) error {
		id, state := p.presentCanary()
		if state != nil && !state.resolved.IsZero() {
			early := !cleared
			cleared = false
			p.mu.Lock()
			p.canary++
			p.mu.Unlock()
			if early {
				return wrongf("the canary %d is resolved while it is true", id)
			}
			return nil
		}
		cleared = state != nil
		value := 1.0
		if cleared {
			value = 0
		}
		return n.remoteWrite(ctx, sample("soak_trouble", "id", strconv.Itoa(id), time.Now().UnixMilli(), value))
	}
	return &door{name: "canaries", every: 3 * time.Second, write: write, judge: func() string {
		last, _ := p.presentCanary()
		p.s.expect("a canary fires and resolves", heldMax, func() error {
			if id, _ := p.presentCanary(); id > last {
				return nil
			}
			time.Sleep(time.Second)
			return fmt.Errorf("the canary %d waits: %w", last, attempt(write, p.s.nodes[0]))
		})
		return fmt.Sprint(last+1, " fired and resolved")
	}}
}

// presentCanary returns its id, and a copy of its page if it has one.
func (p *pager) presentCanary() (id int, _ *page) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, one := range p.pages {
		if one.name() == "Canary" && one.labels["id"] == strconv.Itoa(p.canary) {
			return p.canary, new(*one)
		}
	}
	return p.canary, nil
}
