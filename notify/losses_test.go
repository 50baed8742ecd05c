package notify

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/notify/delivery"
)

// hanging is an Alertmanager that responds only while it is up.
type hanging struct{ up atomic.Bool }

func (h *hanging) RoundTrip(r *http.Request) (*http.Response, error) {
	if h.up.Load() {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestAFullQueueAndAnOutageStayReported(t *testing.T) {
	c, _ := mockAlertmanager(t)
	bubble.Test(t, func(t *testing.T) {
		var losses delivery.Losses
		var to hanging
		n := New(c.AlertingConfig, Options{Losses: &losses, Client: &http.Client{Transport: &to}})
		defer run(t, n)()
		for range 2 {
			n.Send(slices.Repeat(alertWith("alertname", "A"), QueueMax))
			time.Sleep(time.Minute)
		}
		to.up.Store(true)
		time.Sleep(time.Minute)
		if got := fmt.Sprint(losses.Findings()); !strings.Contains(got, "was too slow") || !strings.Contains(got, "not notified: 1.") {
			t.Errorf("the findings are %s", got)
		}
	})
}
