package outage

import (
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/cluster/placement"
)

// The alert needs no query, since the series of its rule may lie on the lost shard. It has the
// labels of that rule in docs/alerts.yml, so an Alertmanager takes the two for one alert.
const (
	alertAfter  = time.Minute
	resendEvery = 15 * time.Second
	validFor    = 4 * time.Minute
	// ruleLag is how long that rule may still see a shard without a leader, by its last sample. An earlier end of
	// the alert would let the rule begin it again, and page for a shard that is back.
	ruleLag = 30 * time.Second
)

// Alert is VarveShardWithoutMajority or VarveRuleGroupsStopped for one shard. It belongs to the default tenant.
type Alert = *notifier.Alert

// AddRunbook gives an alert the runbook_url of its rule, unless it has one. base is the node's external URL.
func AddRunbook(a Alert, base string) {
	if a.Annotations.Has("runbook_url") {
		return
	}
	a.Annotations = labels.NewBuilder(a.Annotations).Set("runbook_url", base+runbook).Labels()
}

const runbook = "/#/manual?page=operating/SHARD-FAILURES&section=bring-a-shard-back"

// alarms are the alerts that this node sends. Only Run uses them.
type alarms struct {
	send   func(Alert)
	firing map[subject]*alarm
}

// subject is what an alert is about: a shard's majority, or its rule groups.
type subject struct {
	shard placement.Number
	rules bool
}

type alarm struct {
	fired, sent time.Time
	seen        time.Time // the last look at which it was true
}

// sound sends the alerts, and then appoints the deputy. So a deputy resolves its alert before it stops.
func (w *Watch) sound(a *alarms) {
	deputy := w.o.Directory.FirstAway() && w.o.Group.View().Here && w.DeputyShard() == w.o.Directory.Shard()
	absent, sends := w.absences(deputy)
	now := w.o.Now()
	for n, d := range absent {
		if sends && d >= alertAfter && a.firing[n] == nil {
			a.firing[n] = &alarm{fired: now}
		}
	}
	for n, one := range a.firing {
		d, serving := absent[n]
		if d > 0 {
			one.seen = now
		}
		switch {
		case d == 0 && sends && !deputy && now.Sub(one.seen) < ruleLag: // Only the first shard's leader feeds the rule.
		case !serving || d == 0:
			a.send(newAlert(n, one.fired, now))
			delete(a.firing, n)
		case !sends: // Its next sender renews it.
			delete(a.firing, n)
		case now.Sub(one.sent) >= resendEvery:
			one.sent = now
			a.send(newAlert(n, one.fired, now.Add(validFor)))
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deputy = deputy
	// The verdict can lapse during an election, so only a leader of the first shard ends the absence.
	w.succeeds = !w.since.IsZero() && !deputy || w.succeeds && (deputy || !w.ledLocked(placement.First))
}

// absences returns how long each serving shard has lacked a leader, and whether this node sends the alerts.
// Rule groups that have stopped count from the start of the first shard's absence.
func (w *Watch) absences(deputy bool) (absent map[subject]time.Duration, sends bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.o.Now()
	absent = make(map[subject]time.Duration, len(w.shards))
	for n, s := range w.shards {
		switch {
		case n == placement.First && !w.missed.IsZero(): // A restored one has a leader before it serves.
			absent[subject{shard: n}] = now.Sub(w.missed)
		case w.ledLocked(n), now.Sub(s.called) < heardFor, n == placement.First && w.o.Group.View().Here:
			absent[subject{shard: n}] = 0
		default:
			absent[subject{shard: n}] = now.Sub(s.led)
		}
		if !w.since.IsZero() && w.owns(n) && (n == placement.First || s.stopped || !w.ledLocked(n)) {
			absent[subject{n, true}] = now.Sub(w.since)
		}
	}
	return absent, deputy || !w.serving.IsZero()
}

func newAlert(about subject, fired, ends time.Time) Alert {
	name, summary := "VarveShardWithoutMajority", "A shard has no majority, and queries that need its samples fail"
	action := "Start its nodes, or repair the network; `varve cluster status` names them."
	if about.rules {
		name, summary = "VarveRuleGroupsStopped", "The rule groups of a shard neither alert nor record until shard 1 returns"
		action = "Start the nodes of shard 1, or repair the network; `varve cluster status` names them."
	}
	return &notifier.Alert{
		Labels:      labels.FromStrings(labels.AlertName, name, "severity", "critical", "shard", strconv.Itoa(int(about.shard))),
		Annotations: labels.FromStrings("summary", summary, "action", action),
		StartsAt:    fired, EndsAt: ends,
	}
}
