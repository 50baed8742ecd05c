//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
)

const troubleRules = `groups:
- name: trouble
  rules:
  - {alert: Trouble, expr: trouble == 1, for: 200ms, annotations: {summary: "{{ $labels.id }} in {{ $externalLabels.site }}"}}
  - {alert: Slow, expr: vector(1), for: 1d}
`

// troubleFlags write the files of a server that alerts on the series trouble; more extends
// its configuration.
func troubleFlags(t testing.TB, folder string, hook *webhook, more string) []string {
	saveFile(t, folder, "rules.yml", troubleRules)
	main := "global: {evaluation_interval: 100ms, external_labels: {site: eu, replica: a}}\nrule_files: [rules.yml]\n" + more
	return []string{"--config.file=" + saveFile(t, folder, "prometheus.yml", main), "--alertmanager.config.file=" + hook.config()}
}

// setTrouble repeats its write as a sender does: after several kills in a row the server
// answers 503 until it has flushed.
func (n *node) setTrouble(id string, value int) {
	n.t.Helper()
	wait(n.t, "a sample is taken", func() bool {
		return n.post("/api/v1/import/prometheus", "text/plain", fmt.Appendf(nil, "trouble{id=%q} %d\n", id, value)).status == http.StatusNoContent
	})
}

// TestBothAlertmanagersNotifyAlike resolves an alert while the network is down. With
// VARVE_LONG=1 the rules have their default resend delay too.
func TestBothAlertmanagersNotifyAlike(t *testing.T) {
	t.Parallel()
	outage := time.Duration(seeds.Count(t, "E2E_OUTAGE_SECONDS", 1, 60)) * time.Second
	embedded, outside := newWebhook(t), newWebhook(t)
	target, err := url.Parse(startAlertmanager(t, outside.config()))
	if err != nil {
		t.Fatal(err)
	}
	network := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if embedded.offline.Load() {
			panic(http.ErrAbortHandler)
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(network.Close)
	n := newNode(t, append(troubleFlags(t, t.TempDir(), embedded, fmt.Sprintf(`alerting:
  alert_relabel_configs: [{action: labeldrop, regex: replica}]
  alertmanagers: [{static_configs: [{targets: [%q]}]}]
`, network.Listener.Addr())), "--rules.alert.resend-delay="+max(outage, 5*time.Second).String())...)
	compare := func(status string) {
		t.Helper()
		got, want := embedded.await(status, "db"), outside.await(status, "db")
		// The API between Varve and Alertmanager has milliseconds.
		got.arrived, got.StartsAt, got.EndsAt = want.arrived, got.StartsAt.UTC().Truncate(time.Millisecond), got.EndsAt.UTC().Truncate(time.Millisecond)
		if !reflect.DeepEqual(got, want) || fmt.Sprint(got.Labels, got.Annotations) != "map[alertname:Trouble id:db site:eu] map[summary:db in eu]" {
			t.Errorf("embedded: %+v\noutside:  %+v", got, want)
		}
	}
	n.setTrouble("db", 1)
	compare("firing")
	if body := n.get("/api/v1/alertmanagers").body; !bytes.Contains(body, []byte(network.URL+"/api/v2/alerts")) {
		t.Errorf("Alertmanagers: %s", body)
	}
	embedded.offline.Store(true)
	n.setTrouble("db", 0)
	wait(t, "a notification fails", func() bool { return embedded.dropped.Load() > 0 })
	time.Sleep(outage)
	embedded.offline.Store(false)
	compare("resolved")
	embedded.wantCount("firing", "db", 1)
	n.stopGracefully()
}

// TestAmtoolMovesSilencesThatABackupKeeps follows FROM-PROMETHEUS.md and BACKUP.md.
func TestAmtoolMovesSilencesThatABackupKeeps(t *testing.T) {
	t.Parallel()
	hook, folder := newWebhook(t), t.TempDir()
	old := startAlertmanager(t, hook.config())
	amtool(t, old, "silence", "add", "alertname=Muted", "--duration=2h", "--comment=maintenance", "--author=test")
	n := newNode(t, "--alertmanager.config.file="+hook.config())
	own := n.url + "/alertmanager"
	id := amtool(t, own, "silence", "import", "--force", saveFile(t, folder, "silences.json", amtool(t, old, "silence", "query", "-o", "json")))
	amtool(t, own, "alert", "add", "Muted")
	amtool(t, own, "alert", "add", "Loud")
	hook.await("firing", "Loud")
	n.stopGracefully()

	repository, restored := filepath.Join(folder, "backups"), filepath.Join(folder, "restored")
	varve(t, "backup", "--offline", "--storage.path="+n.Folder, "--to="+repository).want(t, "backup", 0)
	varve(t, "restore", "--from="+repository, "--storage.path="+restored).want(t, "restore", 0)
	varve(t, "check", "--storage.path="+restored).want(t, "check", 0)
	n.Folder = restored
	n.restart()
	for command, want := range map[string]string{"alert query": "Loud", "alert query --silenced": "Muted", "silence query": id, "config show": "receiver: hook"} {
		if got := amtool(t, own, strings.Fields(command)...); !strings.Contains(got, want) {
			t.Errorf("amtool %s lacks %q: %s", command, want, got)
		}
	}
	amtool(t, old, "silence", "import", "--force", saveFile(t, folder, "back.json", amtool(t, own, "silence", "query", "-o", "json")))
	hook.wantCount("firing", "Muted", 0)
	amtool(t, own, "silence", "expire", id)
	hook.await("firing", "Muted")
	hook.wantCount("firing", "Loud", 1)
}

var slowActiveAt = regexp.MustCompile(`"alertname":"Slow".*?"activeAt":"([^"]+)"`)

// slowSince returns since when the alert Slow is pending.
func (n *node) slowSince() string {
	var match [][]byte
	wait(n.t, "Slow is pending", func() bool {
		match = slowActiveAt.FindSubmatch(n.get("/api/v1/alerts").body)
		return match != nil
	})
	return string(match[1])
}

// TestNotificationsThroughKills fires and resolves alerts in turn. Each change is followed by
// a kill within 600 ms, the time in which it is evaluated, stored and notified.
func TestNotificationsThroughKills(t *testing.T) {
	t.Parallel()
	hook, kills := newWebhook(t), killRounds(t)
	random := rand.New(rand.NewPCG(uint64(processtest.Number(t, "E2E_SEED", 1)), 0))
	n := newNode(t, troubleFlags(t, t.TempDir(), hook, "")...)
	n.setTrouble("first", 1)
	hook.await("firing", "first") // so the group's state is on disk
	n.setTrouble("first", 0)
	since := n.slowSince()
	change := func(i int) (status, id string) { return []string{"firing", "resolved"}[i%2], fmt.Sprint(i / 2) }
	var killed []time.Time
	var processor time.Duration
	for i := range kills {
		status, id := change(i)
		n.setTrouble(id, 1-i%2)
		time.Sleep(time.Duration(random.Int64N(int64(600 * time.Millisecond))))
		killed = append(killed, time.Now())
		n.Kill()
		processor += n.ProcessState.UserTime() + n.ProcessState.SystemTime()
		n.restart()
		hook.await(status, id)
		if now := n.slowSince(); now != since {
			t.Fatalf("after kill %d Slow is pending since %s, before since %s", i, now, since)
		}
	}
	n.stopGracefully()
	var gaps []time.Duration // from a notification that came again to the nearest kill
	for i := range kills {
		got := hook.find(change(i))
		for _, repeated := range got[:len(got)-1] {
			nearest := slices.MinFunc(killed, func(a, b time.Time) int { return int(a.Sub(repeated.arrived).Abs() - b.Sub(repeated.arrived).Abs()) })
			gaps = append(gaps, nearest.Sub(repeated.arrived).Round(100*time.Microsecond))
		}
		if status, id := change(i); status == "resolved" && got[0].arrived.Before(killed[i-1]) || !got[0].StartsAt.Equal(got[len(got)-1].StartsAt) {
			t.Errorf("%s was resolved early, or began anew: %v", id, got)
		}
	}
	t.Logf("%d kills in %v of processor time: none missing, %d repeated, killed after %v", kills, processor.Round(time.Second), len(gaps), gaps)
	if len(gaps) > 3+kills/10 {
		t.Error("more notifications were repeated than kills between a request and its log entry explain")
	}
}

// TestNotificationsOnAFullDisk sets the reserve above the size of any disk.
func TestNotificationsOnAFullDisk(t *testing.T) {
	t.Parallel()
	hook, folder := newWebhook(t), t.TempDir()
	n := newNode(t, append(troubleFlags(t, folder, hook, ""), "--rules.alert.warm-up=0s")...)
	n.setTrouble("before", 1)
	n.setTrouble("during", 2)
	hook.await("firing", "before")
	n.stopGracefully()
	n.Flags = append(n.Flags, "--storage.disk-reserve=1000TiB")
	n.restart()
	n.post("/api/v1/import/prometheus", "text/plain", []byte("a 1\n")).want(t, "a write", http.StatusServiceUnavailable)
	n.slowSince()
	saveFile(t, folder, "rules.yml", strings.Replace(troubleRules, "== 1", "== 2", 1))
	n.signal(syscall.SIGHUP)
	hook.await("resolved", "before")
	hook.await("firing", "during")
	hook.wantCount("firing", "before", 1)
}

// TestAClusterNotifiesOnce cuts the leader off by pausing the other nodes, and kills it later.
func TestAClusterNotifiesOnce(t *testing.T) {
	t.Parallel()
	hook := newWebhook(t)
	c := startCluster(t, troubleFlags(t, t.TempDir(), hook, "")...)
	var leader *node
	silence := func(id string) {
		body := fmt.Appendf(nil, `{"matchers":[{"name":"id","value":%q,"isRegex":false}],"startsAt":"2000-01-01T00:00:00Z","endsAt":"2999-01-01T00:00:00Z","createdBy":"test","comment":"work"}`, id)
		wait(t, "a follower takes a silence", func() bool {
			leader = c.leader("samples")
			return c.other(leader).post("/alertmanager/api/v2/silences", "application/json", body).status == http.StatusOK
		})
	}
	signalFollowers := func(s syscall.Signal) {
		for _, n := range c.nodes {
			if n != leader {
				n.signal(s)
			}
		}
	}
	silence("muted")
	hook.offline.Store(true)
	leader.setTrouble("muted", 1)
	leader.setTrouble("db", 1)
	wait(t, "the leader tries to notify", func() bool { return hook.dropped.Load() > 0 })
	signalFollowers(syscall.SIGSTOP)
	time.Sleep(500 * time.Millisecond) // for an attempt that was confirmed before
	hook.offline.Store(false)
	time.Sleep(2 * time.Second)
	hook.wantCount("firing", "db", 0)
	signalFollowers(syscall.SIGCONT)
	hook.await("firing", "db")

	leader.setTrouble("later", 1)
	hook.await("firing", "later")
	silence("other") // its answer follows the log entry of db
	leader.Kill()
	heir := c.other(leader)
	wait(t, "another node leads", func() bool { return heir.get("/alertmanager/api/v2/status").status == http.StatusOK })
	heir.setTrouble("db", 0)
	hook.await("resolved", "db")
	hook.wantCount("firing", "db", 1)
	hook.wantCount("resolved", "db", 1)
	hook.wantCount("firing", "muted", 0)
}
