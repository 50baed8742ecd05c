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
	// resolveAfter is how long a disk must have room. So a disk that hovers at its reserve pages once, and a short
	// alert outlasts the usual group_wait.
	resolveAfter = time.Minute
)

// Alarm has one alert for each node with a full disk.
type Alarm struct {
	// Full returns the label instance of each node whose disk is full.
	Full func() []string
	// Sends reports whether this node sends the alerts now. All nodes watch, so the next leader can resolve an alert.
	Sends       func() bool
	Send        func(*notifier.Alert)
	ExternalURL func() string
	Now         func() time.Time
}

// episode is a time in which a disk is full.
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
	for _, instance := range a.Full() {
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

// alert has the labels and the texts of the rule in docs/alerts.yml, which is for a server that scrapes this one.
func (a Alarm) alert(instance string, began, ends time.Time) *notifier.Alert {
	return &notifier.Alert{
		Labels: labels.FromStrings(labels.AlertName, "VarveDiskFull", "severity", "critical", "job", "varve", "instance", instance),
		Annotations: labels.FromStrings(
			"summary", "The disk reserve is reached, and writes get 503 unless most replicas have space",
			"action", "Make space as `varve status` advises; senders keep their samples, and writing goes on by itself.",
			"runbook_url", a.ExternalURL()+"/#/manual?page=operating/TROUBLESHOOTING&section=the-disk-is-full"),
		StartsAt: began, EndsAt: ends,
	}
}
