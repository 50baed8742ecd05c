package alertmanager

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
)

const (
	lease = 4 * time.Minute // what rules give a firing alert
	day   = 24 * time.Hour
	// flush is a little more than group_interval.
	flush = time.Minute + time.Second
)

func TestSilencesInhibitionAndLogSurviveAKill(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{Retention: time.Hour})
		contains(t, p.silence(0, "Planned"), "200 ")
		p.kill()
		p = s.start(Options{Retention: time.Hour})
		for _, name := range []string{"Outage", "Symptom", "Planned"} {
			p.send(0, name, lease, "service.name", "shop")
		}
		s.expect(flush, "pager firing Outage")
		p.kill()
		p = s.start(Options{Retention: time.Hour})
		s.expect(flush)
		p.send(0, "Outage", 0, "service.name", "shop")
		s.expect(flush, "pager firing Symptom", "pager resolved Outage")
		s.expect(lease, "pager resolved Symptom")
		if got := s.rowKinds(); got != "nns" {
			t.Errorf("rows after delivery: %q", got)
		}
		if s.expect(2*time.Hour + sweepInterval); s.rowKinds() != "" {
			t.Errorf("rows after the retention: %q", s.rowKinds())
		}
		contains(t, p.ask(0, "GET", "silences", ""), "200 []")
	})
}

func TestALongStopResolvesOnlyWhatIsNotRenewed(t *testing.T) {
	onSite(t, func(_ *testing.T, s *site) {
		p := s.start(Options{})
		p.send(0, "Lasting", lease)
		p.send(0, "Over", lease)
		s.expect(flush, "pager firing Lasting", "pager firing Over")
		p.kill()
		s.expect(time.Hour)
		p = s.start(Options{})
		s.expect(2 * time.Minute)
		p.send(0, "Lasting", day)
		s.expect(lease, "pager resolved Over")
	})
}

func TestAResolutionOutlastsTheNetwork(t *testing.T) {
	for _, outage := range []time.Duration{time.Minute, 10 * time.Minute} {
		onSite(t, func(t *testing.T, s *site) {
			p := s.start(Options{})
			p.send(0, "Before", day)
			s.expect(flush, "pager firing Before")
			s.offline.Store(true)
			p.send(0, "Before", 0)
			p.send(0, "During", day)
			s.expect(outage / 2)
			must(t, p.Apply(parsed(t, siteConfig+"global: {resolve_timeout: 6m}")))
			p.kill()
			s.start(Options{})
			s.expect(outage / 2)
			s.offline.Store(false)
			s.expect(2*flush, "pager firing During", "pager resolved Before")
		})
	}
}

// The alert times out, so the restart must not revive it for the route that has resolved it.
func TestAResolutionWaitsForEveryRoute(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		p.send(0, "A", lease, "both", "yes")
		s.expect(flush, "chat firing A", "pager firing A")
		s.chatDown.Store(true)
		s.expect(lease+flush, "pager resolved A")
		p.kill()
		s.chatDown.Store(false)
		s.start(Options{})
		if s.expect(flush, "chat resolved A"); s.rowKinds() != "nn" {
			t.Errorf("rows: %q", s.rowKinds())
		}
	})
}

func TestAFullDiskStopsNoNotification(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		p.send(0, "Before", day)
		s.expect(flush, "pager firing Before")
		p.disk.full.Store(true)
		contains(t, p.silence(0, "Muted"), ErrUnsaved.Error())
		p.send(0, "Before", 0)
		p.send(0, "During", day)
		p.send(0, "Muted", day)
		s.expect(3*flush, "pager firing During", "pager resolved Before")
		if got := testutil.ToFloat64(p.metrics.unsaved); got != 6 {
			t.Errorf("%v unsaved rows, want three alerts, two log entries and a silence", got)
		}
		p.disk.full.Store(false)
		s.expect(writeInterval)
		p.kill()
		s.start(Options{})
		s.expect(2 * flush)
	})
}

func TestChangesUseTheDiskReserve(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		p.disk.belowReserve.Store(true)
		contains(t, p.silence(0, "Muted"), "200 ")
		p.send(0, "A", lease)
		s.expect(flush, "pager firing A")
		p.kill()
		s.start(Options{})
		s.expect(lease+flush, "pager resolved A")
	})
}

func TestACutOffLeaderStaysSilent(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		var oldTerm, newTerm leadtest.Group
		oldTerm.Lead()
		old := s.start(Options{Group: &oldTerm, Confirm: func(context.Context) error {
			if newTerm.View().Here {
				return errors.New("no majority")
			}
			return nil
		}})
		heir := s.start(Options{Group: &newTerm})
		old.send(0, "A", day)
		s.expect(flush, "pager firing A")
		contains(t, heir.silence(0, "A"), ErrInactive.Error())

		old.disk.full.Store(true) // its writes reach nobody
		newTerm.Lead()
		old.send(0, "A", 0)
		old.send(0, "Stale", day)
		heir.send(0, "B", day)
		s.expect(3*flush, "pager firing B")

		// The old leader is elected again, and must forget what it held in memory.
		oldTerm.Lead()
		newTerm.Resign()
		old.disk.full.Store(false)
		old.send(0, "B", 0)
		s.expect(2*flush, "pager resolved B")
	})
}

func TestAFailedStartIsTriedAgain(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		var term leadtest.Group
		p := s.start(Options{Group: &term})
		p.disk.dead.Store(true)
		term.Lead()
		s.expect(time.Second)
		contains(t, p.ask(0, "GET", "status", ""), "read the state")
		p.disk.dead.Store(false)
		p.send(0, "A", lease)
		s.expect(flush, "pager firing A")
	})
}

// The receiver has a notification that the log lacks, and the alert has changed since.
func TestAChangeDuringAnUnansweredRequestIsNotified(t *testing.T) {
	onSite(t, func(_ *testing.T, s *site) {
		s.latency.Store(int64(5 * time.Second))
		p := s.start(Options{})
		p.send(0, "A", day)
		s.expect(11*time.Second, "pager firing A")
		p.send(0, "A", 0)
		s.expect(writeInterval)
		p.kill()
		p = s.start(Options{})
		s.expect(flush, "pager resolved A")

		p.send(0, "B", day)
		s.expect(flush, "pager firing B")
		p.send(0, "B", 0)
		s.expect(10*time.Second, "pager resolved B")
		p.send(0, "B", day)
		s.expect(writeInterval)
		p.kill()
		s.start(Options{})
		s.expect(flush, "pager firing B")
	})
}

func TestAStopWaitsForTheReceiver(t *testing.T) {
	onSite(t, func(_ *testing.T, s *site) {
		s.latency.Store(int64(2 * time.Second))
		p := s.start(Options{})
		p.send(0, "A", day)
		s.expect(11*time.Second, "pager firing A")
		p.stop()
		s.start(Options{})
		s.expect(flush)
	})
}

func TestTenantsAreApart(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		contains(t, p.silence(9, "Symptom"), "200 ")
		p.send(8, "Outage", day)
		p.send(0, "Symptom", day)
		p.send(7, "Symptom", day, "tenant", "8")
		p.send(9, "Symptom", day)
		s.expect(flush, "eight firing Outage", "pager firing Symptom", "pager firing Symptom")
		if slices.Sort(s.groupKeys); len(slices.Compact(s.groupKeys)) != 3 {
			t.Errorf("tenants share a group key: %q", s.groupKeys)
		}
		contains(t, p.ask(7, "GET", "silences", ""), "200 []")
		contains(t, p.ask(8, "GET", "receivers", ""), "eight")
		contains(t, p.ask(0, "GET", "status", ""), "eight")
		for _, path := range []string{"status", "receivers", "alerts", "alerts/groups"} {
			if got := p.ask(7, "GET", path, ""); !strings.HasPrefix(got, "200 ") || strings.Contains(got, "eight") {
				t.Errorf("%s: %s", path, got)
			}
		}
	})
}

func TestLimitsCostOnlyWhatExceedsThem(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{AlertsMax: 2, SilencesMax: 1})
		huge := `"annotations":{"text":"` + strings.Repeat("x", alertBytesMax) + `"}`
		contains(t, p.ask(0, "POST", "alerts", `[{"labels":{"alertname":"Huge"},`+huge+`},{"labels":{"alertname":"A"}}]`), "the limit is 262144")
		contains(t, p.ask(0, "POST", "alerts", `[{"labels":{"alertname":"B"}},{"labels":{"alertname":"C"}}]`), "alertmanager.max-alerts")
		s.expect(flush, "pager firing A", "pager firing B")
		for _, texts := range []string{huge, `"annotations":{}`} {
			time.Sleep(time.Millisecond)
			contains(t, p.ask(0, "POST", "alerts", `[{"labels":{"alertname":"A"},`+texts+`}]`), "200 ")
			if got := p.ask(0, "GET", "alerts", ""); strings.Contains(got, "varve_outdated") != (texts == huge) {
				t.Errorf("after annotations of %d bytes: %s", len(texts), got)
			}
		}
		contains(t, p.ask(0, "POST", "alerts", `[{"labels":{"alertname":"A"},`+huge+`,"endsAt":"`+time.Now().Format(time.RFC3339)+`"}]`), "200 ")
		s.expect(flush, "pager resolved A")
		p.send(0, "C", lease)
		s.expect(flush, "pager firing C")
		contains(t, p.silence(0, "A"), "200 ")
		contains(t, p.silence(0, "B"), "limit: 1")
	})
}

func TestADamagedRowCostsThatRow(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		contains(t, p.silence(0, "A"), "200 ")
		p.kill()
		var b kv.Batch
		for _, kind := range []byte{kindAlert, kindNotified, kindSilence, 'b'} {
			b.Set(rowKey(0, kind, nil), []byte("\x02{{"))
		}
		must(t, s.store.Apply(&b, kv.Sync))
		contains(t, s.start(Options{}).ask(0, "GET", "silences", ""), `"value":"A"`)
	})
}

// TestKillsAtRandomMoments has a receiver that takes a second to answer. A notification
// must come twice if the kill falls into that second, and else once.
func TestKillsAtRandomMoments(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.latency.Store(int64(time.Second))
		random := rand.New(rand.NewPCG(1, 2))
		p := s.start(Options{})
		kills, doubles := seeds.Count(t, "ALERT_KILLS", 24, 200), 0
		for i := range kills {
			name := fmt.Sprint("A", i/2)
			want, ends := "pager firing "+name, time.Now().Add(day)
			if i%2 == 1 {
				want, ends = "pager resolved "+name, time.Now()
			}
			contains(t, p.ask(0, "POST", "alerts", fmt.Sprintf(`[{"labels":{"alertname":%q},"endsAt":%q}]`, name, ends.Format(time.RFC3339Nano))), "200 ")
			answered := s.after(time.Duration(random.Int64N(int64(15 * time.Second))))
			unanswered := s.after(time.Second)
			p.kill()
			p = s.start(Options{})
			got := slices.Concat(answered, unanswered, s.after(55*time.Second))
			if !slices.Equal(got, slices.Repeat([]string{want}, 1+len(unanswered))) {
				t.Fatalf("kill %d with %q unanswered: received %q", i, unanswered, got)
			}
			doubles += len(unanswered)
		}
		t.Logf("%d kills, %d of them before an answer", kills, doubles)
	})
}

func TestManyAlertsResolveAfterAKill(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		count := seeds.Count(t, "ALERT_COUNT", 1000, 10_000)
		p := s.start(Options{AlertsMax: count})
		for i := range count {
			p.send(0, fmt.Sprint("A", i/100), lease, "instance", fmt.Sprint(i))
		}
		firing := s.after(flush)
		p.kill()
		s.start(Options{AlertsMax: count})
		resolved := slices.DeleteFunc(s.after(lease+flush), func(line string) bool { return !strings.Contains(line, "resolved") })
		if left := strings.Count(s.rowKinds(), "a"); len(firing) != count || len(resolved) != count || left > 0 {
			t.Errorf("of %d alerts %d fired, %d resolved, %d have rows", count, len(firing), len(resolved), left)
		}
	})
}

func TestALongStopWaitsForARuleWithALongInterval(t *testing.T) {
	onSite(t, func(_ *testing.T, s *site) {
		const interval = 10 * time.Minute
		p := s.start(Options{})
		p.Put(0, []model.Alert{{Labels: model.LabelSet{"alertname": "Slow"}, StartsAt: time.Now(), EndsAt: time.Now().Add(4 * interval), GeneratorURL: "/graph"}})
		s.expect(flush, "pager firing Slow")
		p.kill()
		s.expect(time.Hour)
		s.start(Options{})
		s.expect(interval + flush)
		s.expect(interval, "pager resolved Slow")
	})
}

func TestMatchersShareTheLimitOnPatterns(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		const matcher = `{"name":"a","value":"\\pL{150}","isRegex":true}`
		contains(t, p.ask(0, "POST", "silences", `{"matchers":[`+matcher+","+matcher+"]}"), "262,144 steps")
		filter := "filter=" + url.QueryEscape(`a=~"\\pL{150}"`)
		contains(t, p.ask(0, "GET", "alerts?"+filter, ""), "200 ")
		contains(t, p.ask(0, "GET", "alerts?"+filter+"&"+filter, ""), "262,144 steps")
	})
}
