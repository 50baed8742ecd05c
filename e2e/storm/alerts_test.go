//go:build e2e

package storm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const alertRules = `groups:
- name: storm
  rules:
  - {alert: Trouble, expr: storm_trouble == 1}
  - {alert: Muted, expr: vector(1)}
  - {alert: Slow, expr: vector(1), for: 1d}
`

const shardAlert = "VarveShardWithoutMajority"

// alerts raises one alert after another by a sample, and ends each once it is notified.
// The alert Muted has a silence, and Slow has to stay pending since the same moment.
type alerts struct {
	s *storm

	mu        sync.Mutex
	id        int  // the present alert
	firing    bool // it has been notified
	cleared   bool // a sample that ends it has been sent
	lastMs    int64
	repeated  int
	diskFull  bool // VarveDiskFull has been notified
	slowSince string
	ended     time.Time    // when such a sample was acknowledged; zero: not yet
	open      map[int]bool // earlier alerts whose end is not notified yet
}

func alertsDoor(s *storm) *door {
	a := &alerts{s: s, open: map[int]bool{}}
	listener, err := net.Listen("tcp", s.host+":0")
	s.must(err)
	hook := &httptest.Server{Listener: listener, Config: &http.Server{Handler: a}}
	hook.Start()
	s.t.Cleanup(hook.Close)
	s.save("rules.yml", "groups: []")
	s.save("prometheus.yml", "global: {evaluation_interval: 500ms}\nrule_files: [rules.yml]\n")
	s.save("alertmanager.yml", fmt.Sprintf(`route: {receiver: hook, group_by: ['...'], group_wait: 0s, group_interval: 500ms}
receivers: [{name: hook, webhook_configs: [{url: %q}]}]
`, hook.URL))
	return &door{
		name: "alerts", every: time.Second, prepare: a.prepare, write: a.write, read: a.read, judge: a.judge,
		flags: []string{"--config.file=" + filepath.Join(s.folder, "prometheus.yml"), "--alertmanager.config.file=" + filepath.Join(s.folder, "alertmanager.yml")},
	}
}

func (a *alerts) prepare(ctx context.Context, n *node) error {
	_, err := n.call(ctx, http.MethodPost, "/alertmanager/api/v2/silences", `{"matchers":[{"name":"alertname","value":"Muted","isRegex":false}],
		"startsAt":"2000-01-01T00:00:00Z","endsAt":"2999-01-01T00:00:00Z","createdBy":"test","comment":"work"}`, "Content-Type", "application/json")
	if err == nil {
		a.setRules(alertRules)
	}
	return err
}

func (a *alerts) setRules(text string) {
	a.s.save("rules.yml", text)
	for _, n := range a.s.nodes {
		if n.Process != nil {
			a.s.signal(n, syscall.SIGHUP)
		}
	}
}

// write sends the present value of the alert's series. Its time keeps the order, however late it comes.
func (a *alerts) write(ctx context.Context, n *node) error {
	a.mu.Lock()
	if !a.ended.IsZero() && time.Since(a.ended) > resolvedWait {
		a.s.notef("  the end of alert %d is not notified yet", a.id)
		a.open[a.id] = true
		a.nextLocked()
	}
	id := a.id
	a.lastMs = max(a.lastMs+1, time.Now().UnixMilli())
	a.cleared = a.firing
	value := 1.0
	if a.cleared {
		value = 0
	}
	series := sample("storm_trouble", "id", strconv.Itoa(a.id), a.lastMs, value)
	a.mu.Unlock()
	err := n.remoteWrite(ctx, series)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil && value == 0 && id == a.id && a.ended.IsZero() {
		a.ended = time.Now()
	}
	return err
}

// resolvedWait is how long the end of an alert holds up the next one.
const resolvedWait = 15 * time.Second

func (a *alerts) nextLocked() {
	a.id++
	a.firing = false
	a.cleared = false
	a.ended = time.Time{}
}

// errNoAlert is a failed read: a new leader may not have evaluated its rules yet.
var errNoAlert = errors.New("the pending alert is not listed")

func (a *alerts) read(ctx context.Context, n *node) error {
	var answer struct {
		Data struct {
			Alerts []struct {
				Labels   struct{ Alertname string }
				ActiveAt string
			}
		}
	}
	if err := n.decode(ctx, http.MethodGet, "/api/v1/alerts", "", &answer); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, alert := range answer.Data.Alerts {
		if alert.Labels.Alertname != "Slow" {
			continue
		}
		was := a.slowSince
		a.slowSince = alert.ActiveAt
		if was != "" && was != alert.ActiveAt {
			return wrongf("an alert is pending since %s, before since %s", alert.ActiveAt, was)
		}
		return nil
	}
	return errNoAlert
}

func (a *alerts) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var message struct {
		Alerts []struct {
			Status string
			Labels struct{ Alertname, ID string }
		}
	}
	if json.NewDecoder(r.Body).Decode(&message) != nil {
		return // the node has died
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, alert := range message.Alerts {
		id, err := strconv.Atoi(alert.Labels.ID)
		switch firing := alert.Status == "firing"; {
		case alert.Labels.Alertname == shardAlert && firing && a.s.refusing.Load():
			a.s.shardAlerts.Add(1)
		case alert.Labels.Alertname == shardAlert && !firing:
		case alert.Labels.Alertname == "VarveDiskFull":
			a.diskFull = true
		case alert.Labels.Alertname == "VarveRuleGroupsStopped" && (!firing || a.s.refusing.Load()):
		case alert.Labels.Alertname == "VarveCrashLoop" && a.s.crashLoop.Load():
		case err != nil || id > a.id || id == a.id && !firing && !a.cleared:
			a.s.failf("%+v is notified without a reason", alert)
		case a.open[id] && !firing:
			delete(a.open, id)
		case id < a.id || firing && a.firing:
			a.repeated++
			a.s.notef("  %+v is notified again", alert)
		case firing:
			a.firing = true
			a.s.fired.Add(1)
		default:
			a.nextLocked()
		}
	}
}

// judge sees the present alert through, and ends the rules, whose samples would keep the nodes
// from sealing the same.
func (a *alerts) judge() string {
	state := func() (resolved, repeated, open int) {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.id - len(a.open), a.repeated, len(a.open)
	}
	a.judgeDiskAlert()
	last, _, _ := state()
	a.s.expect("an alert fires and resolves", patience/3, func() error {
		if resolved, _, _ := state(); resolved > last {
			return nil
		}
		return errors.Join(fmt.Errorf("%d have so far", last), attempt(a.write, a.s.nodes[0]))
	})
	// An end may come late: after an outage a firing alert waits for its input. It may get lost only
	// if a notification did not wait for its record, on a slow disk. An earlier release stores no
	// record for 30 s after a node has stopped.
	a.s.expect("the end of each alert is notified", patience, func() error {
		if _, _, open := state(); open > a.s.suffered["slow the leader's disk"] && a.s.suffered["upgrade"] == 0 {
			return fmt.Errorf("%d are missing", open)
		}
		return nil
	})
	a.setRules("groups: []")
	// A leader repeats a notification if its predecessor fell between the request and its record.
	resolved, repeated, open := state()
	faults := 0
	for _, times := range a.s.suffered {
		faults += times
	}
	if repeated > 3+faults/2 {
		a.s.failf("%d notifications were repeated in %d faults", repeated, faults)
	}
	return fmt.Sprintf("%d fired and resolved, %d only fired, %d notifications repeated", resolved, open, repeated)
}

// judgeDiskAlert allows VarveDiskFull only in a storm that has filled a disk.
func (a *alerts) judgeDiskAlert() {
	for fault, count := range a.s.suffered {
		if count > 0 && strings.HasPrefix(fault, "fill ") {
			return
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.diskFull {
		a.s.failf("VarveDiskFull is notified without a reason")
	}
}
