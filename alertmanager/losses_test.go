package alertmanager

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/notify/delivery"
)

func TestAnAlertThatEndsWhileItsReceiverFailsIsReported(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		var losses delivery.Losses
		p := s.start(Options{Losses: &losses})
		s.chatDown.Store(true)
		p.send(0, "Short", 90*time.Second, "both", "yes")
		p.send(0, "Long", 7*time.Minute, "both", "yes")
		s.expect(5*time.Minute, "pager firing Long", "pager firing Short", "pager resolved Short")
		s.chatDown.Store(false)
		s.expect(5*time.Minute, "chat firing Long", "chat resolved Long", "pager resolved Long")
		contains(t, fmt.Sprint(losses.Findings()), `"Short" for webhook[0] of the receiver chat`)
		if got := testutil.ToFloat64(p.metrics.missed); got != 1 {
			t.Errorf("%v notifications count as missed", got)
		}
		p.stop()
		time.Sleep(24 * time.Hour)
		contains(t, fmt.Sprint(len(losses.Findings())), "0")
	})
}

func TestDamagedRowsAndRefusedAlertsAreReported(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		var b kv.Batch
		b.Set(rowKey(0, kindSilence, []byte("x")), []byte("damaged"))
		must(t, s.store.Apply(&b, kv.Sync))
		var losses delivery.Losses
		p := s.start(Options{Losses: &losses, AlertsMax: 1})
		p.send(0, "A", time.Hour)
		p.send(0, "B", time.Hour)
		s.expect(time.Second)
		contains(t, fmt.Sprint(losses.Findings()), "has left out: 1")
		contains(t, fmt.Sprint(losses.Findings()), "alertmanager.max-alerts")
	})
}
