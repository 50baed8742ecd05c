package alertmanager

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
)

func TestLeaderlessObeysSilencesAndLeavesTheLeadersAlertsAlone(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		p := s.start(Options{})
		p.send(0, "OfTheLeader", time.Hour)
		contains(t, p.silence(0, "Muted"), "silenceID")
		s.expect(time.Minute, "pager firing OfTheLeader")
		p.stop()

		// All alerts share one group, which is flushed seldom.
		shared := strings.NewReplacer("group_by: [alertname]", "group_by: [cluster]", "group_interval: 1m", "group_interval: 1h")
		l := NewLeaderless(s.store, p.config, Options{HTTP: p.options.HTTP})
		must(t, l.Apply(parsed(t, shared.Replace(siteConfig))))
		go l.Run(t.Context())
		put := func(name model.LabelValue, lease time.Duration) {
			l.Put([]model.Alert{{Labels: model.LabelSet{"alertname": name}, StartsAt: time.Now(), EndsAt: time.Now().Add(lease)}})
		}
		s.expect(time.Second)
		for range 2 {
			l.Begin()
			put("Muted", time.Hour)
			put("Paged", time.Hour)
			s.expect(10*time.Minute, "pager firing Paged")
			put("Paged", 0)
			s.expect(leaderlessIntervalMax, "pager resolved Paged")
		}
		contains(t, s.groupKeys[len(s.groupKeys)-1], `alertname="Paged"`)
	})
}
