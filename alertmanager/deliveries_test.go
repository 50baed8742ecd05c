package alertmanager

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/series"
)

func (p *process) board() *delivery.Board {
	return &delivery.Board{
		Embedded: p.Service, Group: lead.Alone,
		External: func() delivery.External { return delivery.External{} }, Alerting: func() map[string][]uint64 { return nil },
	}
}

// wantDeliveries compares "alert receiver delivered error" of each alert and receiver.
func (p *process) wantDeliveries(tenant series.TenantID, want string) {
	p.t.Helper()
	report, _, err := p.board().Report(tenant)
	must(p.t, err)
	var lines []string
	for _, a := range report.Alerts {
		for _, r := range a.Receivers {
			i := r.Integrations[0]
			lines = append(lines, strings.TrimSpace(fmt.Sprintln(a.Name, r.Name, !i.LastDelivery.IsZero(), i.Error)))
		}
	}
	if got := strings.Join(lines, "; "); got != want {
		p.t.Errorf("got %q, want %q", got, want)
	}
}

func (p *process) wantFinding(want string) {
	p.t.Helper()
	all := p.board().Findings(p.t.Context())
	if len(all) != 1 {
		p.t.Fatalf("the findings are %+v, want %s", all, want)
	}
	contains(p.t, fmt.Sprintln(all[0].Severity, all[0].Tenant, all[0].Text), want)
}

func TestEachAlertHasItsLastDeliveryOrError(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		s.chatDown.Store(true)
		p.send(7, "A", time.Hour, "both", "yes")
		s.after(time.Second)
		p.wantDeliveries(7, "A chat false; A pager false")
		p.wantFinding("ok")
		s.after(5 * time.Minute)
		p.send(7, "A", time.Hour, "both", "yes")
		s.after(0)
		p.wantDeliveries(7, "A chat false HTTP status 502 Bad Gateway; A pager true")
		p.wantDeliveries(series.DefaultTenant, "")
		p.wantFinding("warning 7 Receiver chat of the tenant 7 fails")
		if other, _, err := p.board().Report(9); err != nil || strings.Contains(fmt.Sprint(other), "502") || len(other.Receivers) != 2 {
			t.Errorf("another tenant sees %+v: %v", other, err)
		}
		s.after(10 * time.Second)
		p.wantFinding("problem 7 Receiver chat of the tenant 7 has failed for 5 min: HTTP status 502")

		s.chatDown.Store(false)
		s.after(time.Minute)
		p.wantFinding("ok")
		p.kill()
		p = s.start(Options{})
		s.expect(time.Minute)
		p.wantDeliveries(7, "A chat true; A pager true")
	})
}

func TestAReceiverThatHangsFails(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		s.latency.Store(int64(50 * time.Second))
		p.send(7, "A", time.Hour)
		s.after(45 * time.Second)
		p.wantDeliveries(7, "A pager false no response in time")
		result, _ := p.board().Test("pager")
		contains(t, fmt.Sprint(result), delivery.NoResponse)
		s.after(time.Minute)
		p.wantDeliveries(7, "A pager true")
	})
}

func TestATestNotification(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		s.offline.Store(true)
		result, _ := p.board().Test("pager")
		contains(t, result.Integrations[0].Error, "network is unreachable")
		p.wantFinding("ok")
		p.send(7, "A", time.Minute)
		s.after(time.Hour)
		p.wantFinding("warning 7 Receiver pager of the tenant 7 failed at the last attempt")

		s.offline.Store(false)
		must(t, p.Apply(parsed(t, siteConfig+`- {name: unrouted, webhook_configs: [{url: "http://127.0.0.1/x"}]}`)))
		for _, name := range []string{"pager", "unrouted"} {
			if result, refused := p.board().Test(name); refused != nil || result.Integrations[0].LastDelivery.IsZero() {
				t.Errorf("%+v: %v", result, refused)
			}
			s.expect(time.Minute, name+" firing VarveTestNotification")
		}
		p.wantFinding("ok")
		if _, refused := p.board().Test("pagr"); refused == nil || refused.Status != http.StatusNotFound {
			t.Errorf("an unknown receiver: %v", refused)
		}
	})
}

func TestAnAlertOfTheServersRulesIsItsOwn(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{ExternalURL: &url.URL{Scheme: "http", Host: "varve:7480", Path: "/team" + Path}})
		for name, link := range map[model.LabelValue]string{
			"Own": "http://varve:7480/team/graph?g0.expr=up", "Foreign": "http://prometheus:9090/graph?g0.expr=up", "Bare": "",
		} {
			p.Put(7, []model.Alert{{Labels: model.LabelSet{"alertname": name}, StartsAt: time.Now(), EndsAt: time.Now().Add(time.Hour), GeneratorURL: link}})
		}
		s.after(time.Second)
		report, _, err := p.board().Report(7)
		must(t, err)
		own := map[string]bool{}
		for _, a := range report.Alerts {
			own[a.Name] = a.Own
		}
		contains(t, fmt.Sprint(own), "map[Bare:false Foreign:false Own:true]")
	})
}
