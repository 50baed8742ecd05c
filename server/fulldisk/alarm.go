package fulldisk

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	lookEvery   = 2 * time.Second
	resendEvery = 15 * time.Second
	// validFor lets the next leader renew an alert before it ends.
	validFor = 4 * time.Minute
	// resolveAfter is how long a disk must be sound. So a disk that hovers at its reserve pages once, and a short
	// alert outlasts the usual group_wait.
	resolveAfter = time.Minute
)

// Fault is what is wrong with a disk, in the words of its alert.
type Fault struct{ name, summary, action, runbook string }

var (
	// Full has the texts of the rule in docs/alerts.yml, which is for a server that scrapes this one.
	Full = Fault{
		name:    "VarveDiskFull",
		summary: "The disk reserve is reached, and writes get 503 unless most replicas have space",
		action:  "Make space as `varve status` advises; senders keep their samples, and writing goes on by itself.",
		runbook: "/#/manual?page=operating/TROUBLESHOOTING&section=the-disk-is-full",
	}
	// Stalled is a disk that does not respond.
	Stalled = Fault{
		name:    "VarveDiskStalled",
		summary: "The disk has not responded for 30 seconds, so the node stores nothing and evaluates no rules",
		action:  "Bring the volume back. On a single node, other alerts may resolve meanwhile although their causes last.",
		runbook: "/#/manual?page=operating/NODE-FAILURES&section=the-disk-has-stalled",
	}
)

// Alarm has one alert for each node whose disk has a fault.
type Alarm struct {
	Fault Fault
	// Faulty returns the label instance of each such node.
	Faulty func() []string
	// Sends reports whether this node sends the alerts now. All nodes watch, so the next leader can resolve an alert.
	Sends       func() bool
	Send        func(*notifier.Alert)
	ExternalURL func() string
	Now         func() time.Time
}

// episode is a time in which a disk has the fault.
type episode struct{ began, seen, sent time.Time }

// Run sends and resolves the alerts until ctx ends.
func (a Alarm) Run(ctx context.Context) error {
	episodes := map[string]*episode{}
	for sleep.For(ctx, lookEvery) {
		a.look(episodes)
	}
	return nil
}

func (a Alarm) look(episodes map[string]*episode) {
	now := a.Now()
	for _, instance := range a.Faulty() {
		if episodes[instance] == nil {
			episodes[instance] = &episode{began: now}
		}
		episodes[instance].seen = now
	}
	for instance, e := range episodes {
		over := now.Sub(e.seen) >= resolveAfter
		if over {
			delete(episodes, instance)
		}
		switch {
		case !a.Sends():
		case over:
			a.Send(a.alert(instance, e.began, now))
		case now.Sub(e.sent) >= resendEvery:
			e.sent = now
			a.Send(a.alert(instance, e.began, now.Add(validFor)))
		}
	}
}

func (a Alarm) alert(instance string, began, ends time.Time) *notifier.Alert {
	return &notifier.Alert{
		Labels: labels.FromStrings(labels.AlertName, a.Fault.name, "severity", "critical", "job", "varve", "instance", instance),
		Annotations: labels.FromStrings(
			"summary", a.Fault.summary, "action", a.Fault.action, "runbook_url", a.ExternalURL()+a.Fault.runbook),
		StartsAt: began, EndsAt: ends,
	}
}
