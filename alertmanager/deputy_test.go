package alertmanager

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// firstShard connects a deputy to a process, or to nothing.
type firstShard struct{ atomic.Pointer[process] }

func (*firstShard) Handle(string, call.Method) {}

func (f *firstShard) send(_ context.Context, _ placement.Number, r call.Request) ([]byte, error) {
	p := f.Load()
	if p == nil {
		return nil, call.ErrUnavailable
	}
	if r.Method == methodCopy.Name {
		known, err := call.JSON[int64](r.Body, nil)
		must(p.t, err)
		all, err := p.copyUnless(known)
		must(p.t, err)
		return call.Encode(all)
	}
	handed, err := call.JSON[state](r.Body, nil)
	must(p.t, err)
	return nil, p.takeBack(handed, func(string) (series.TenantID, error) { return series.DefaultTenant, nil })
}

func TestTheDeputyEndsNoAlertByItselfAndHandsAllBack(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		o := Options{TenantName: func(series.TenantID) string { return tenant.Default }}
		var first firstShard
		p := s.start(o)
		first.Store(p)
		role := func() (bool, bool) { return true, first.Load() == nil }
		d := NewDeputy(p.config, Shards{Leader: first.send, Role: role}, &first, Options{HTTP: p.options.HTTP})
		go func() { _ = d.Run(t.Context()) }()
		take := func(name model.LabelValue, lease time.Duration) {
			d.Take(tenant.Default, []model.Alert{{Labels: model.LabelSet{"alertname": name}, StartsAt: time.Now(), EndsAt: time.Now().Add(lease)}})
		}
		p.send(0, "Outage", 4*time.Minute)
		p.send(0, "Ends", time.Hour)
		s.expect(time.Minute, "pager firing Ends", "pager firing Outage")

		first.Swap(nil).stop()
		s.expect(time.Second)
		take("Ends", 0)
		take("Begins", 4*time.Minute)
		take("Symptom", 4*time.Minute) // The copy of Outage inhibits it.
		s.expect(20*time.Minute, "pager firing Begins", "pager resolved Ends")
		contains(t, fmt.Sprint(d.Findings()), "It has the silences of")

		first.Store(s.start(o))
		s.expect(3 * time.Minute)
		s.expect(3*time.Minute, "pager resolved Begins", "pager resolved Outage") // Nobody has renewed them.
		if d.Owes() {
			t.Error("the deputy still has rows to hand back")
		}
	})
}

func TestTheDeputyKnowsOfAnAlertThatHasJustEnded(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		var first firstShard
		p := s.start(Options{TenantName: func(series.TenantID) string { return tenant.Default }})
		first.Store(p)
		role := func() (bool, bool) { return true, first.Load() == nil }
		d := NewDeputy(p.config, Shards{Leader: first.send, Role: role}, &first, Options{HTTP: p.options.HTTP})
		p.send(0, "Ends", time.Hour)
		time.Sleep(2 * time.Second)
		go func() { _ = d.Run(t.Context()) }()
		time.Sleep(2 * time.Second)
		p.send(0, "Ends", 0)
		time.Sleep(3 * time.Second)
		first.Swap(nil).stop()
		s.expect(10 * time.Minute)
	})
}

func TestTheDeputyRepeatsOnlyAlertsThatAreRenewed(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		var first firstShard
		p := s.start(Options{TenantName: func(series.TenantID) string { return tenant.Default }})
		first.Store(p)
		role := func() (bool, bool) { return true, first.Load() == nil }
		config := parsed(t, strings.Replace(siteConfig, "group_wait:", "repeat_interval: 10m\n  group_wait:", 1))
		d := NewDeputy(config, Shards{Leader: first.send, Role: role}, &first, Options{HTTP: p.options.HTTP})
		go func() { _ = d.Run(t.Context()) }()
		take := func(name model.LabelValue, lease time.Duration) {
			d.Take(tenant.Default, []model.Alert{{Labels: model.LabelSet{"alertname": name}, StartsAt: time.Now(), EndsAt: time.Now().Add(lease)}})
		}
		p.send(0, "Copied", 4*time.Minute)
		s.expect(time.Minute, "pager firing Copied")
		first.Swap(nil).stop()
		s.expect(time.Second)
		take("Stops", 4*time.Minute)
		take("Lasts", time.Hour)
		s.expect(time.Minute, "pager firing Lasts", "pager firing Stops")
		s.expect(12*time.Minute, "pager firing Lasts")
		take("Stops", 4*time.Minute)
		take("Copied", 0)
		s.expect(2*time.Minute, "pager firing Stops", "pager resolved Copied")
	})
}

func TestAPageForAnAlertThatEndedAfterTheCopySaysSoAndIsResolved(t *testing.T) {
	for _, absence := range []time.Duration{time.Minute, 90 * time.Minute} { // The second outlasts the notification log.
		onSite(t, func(t *testing.T, s *site) {
			o := Options{TenantName: func(series.TenantID) string { return tenant.Default }}
			var first firstShard
			p := s.start(o)
			first.Store(p)
			role := func() (bool, bool) { return true, first.Load() == nil }
			config := parsed(t, strings.Replace(siteConfig, "group_wait:", "repeat_interval: 10m\n  group_wait:", 1))
			d := NewDeputy(config, Shards{Leader: first.send, Role: role}, &first, Options{HTTP: p.options.HTTP})
			go func() { _ = d.Run(t.Context()) }()
			sent := time.Now().UTC().Format(time.RFC3339)
			p.send(0, "Ends", 4*time.Minute)
			s.expect(3 * time.Second)
			first.Store(nil)
			p.send(0, "Ends", 0)
			s.expect(time.Second)
			p.stop()
			s.expect(absence, "pager firing Ends", "shard 1 is away, and this is the alert's last known state, of "+sent+": it may have ended since")
			first.Store(s.start(o))
			s.expect(6*time.Minute, "pager resolved Ends")
		})
	}
}
