package crashes

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	retryEvery  = time.Second
	resendEvery = 15 * time.Second
	// validFor is the range of the rule. It outlasts the five minutes that Kubernetes waits between two starts.
	validFor = 10 * time.Minute
)

// Alert sends VarveCrashLoop until the loop or ctx ends, because the node may die before it evaluates a rule.
// The alert has the labels of that rule in docs/alerts.yml, so an Alertmanager takes the two for one alert.
// send reports whether the node may send alerts now.
func (r *Record) Alert(ctx context.Context, instance, externalURL string, send func(*notifier.Alert) bool) {
	for loop := r.Loop(); loop != nil; loop = r.Loop() {
		alert := &notifier.Alert{
			Labels: labels.FromStrings(labels.AlertName, "VarveCrashLoop", "severity", "critical", "instance", instance),
			Annotations: labels.FromStrings(
				"summary", "A node has crashed at least three times in 15 minutes",
				"action", "Read its log before each start, and ask its supervisor why it ended.",
				"runbook_url", externalURL+"/#/manual?page=operating/TROUBLESHOOTING&section=the-server-keeps-crashing"),
			// An Alertmanager skips group_wait for an alert that is older than that wait.
			StartsAt: loop[0], EndsAt: r.now().Add(validFor),
		}
		wait := retryEvery
		if send(alert) {
			wait = resendEvery
		}
		if !sleep.For(ctx, wait) {
			return
		}
	}
}
