package rules

import (
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/internal/memory"
)

// Shares of the memory that requests share. Rule files are the operator's, and have none.
const (
	// storedShare is for the alerts of all stored groups, and tenantShare for those of one tenant.
	storedShare = 2
	tenantShare = 4
	// definitionsShare is for the text of one tenant's stored groups.
	definitionsShare = 8
	// alertBytes is what an alert counts for in these shares, beside its labels and annotations.
	alertBytes = 256
)

// Between rounds a rule keeps its series and alerts in the pinned part of the node's memory. Only growth can fail.
// A rule may grow to freeTimes of what then stays free, so the largest one stops first.
const (
	freeTimes = 8
	// ownPercent of the limit are free for rules, whatever the other pinned holders have taken.
	ownPercent = 5
	// mostPercent of the limit bound all rules. The collector needs more room for alerts than for series.
	mostPercent = 35
	// A rule is small up to one part in smallShare of the limit. Small rules may exceed the pinned part by reservePercent.
	smallShare, reservePercent = 1000, 7
)

// What a result takes beside its labels and annotations, in bytes.
const (
	keptAlertBytes     = 600 // in the machine, the status and groupAlerts.saved
	sentAlertBytes     = 400 // at the end of each round, which cannot be refused: to store, send and publish it
	runningAlertBytes  = 400
	runningSampleBytes = 80
)

// heldBytes is what a group has charged.
type heldBytes struct {
	pinned int64
	alerts int64 // as the shares count them
	stored bool  // they count against the shares of stored groups
}

// share adds to what the group's alerts count for in the shares.
func (g *Group) share(bytes int64) {
	if g.held.alerts += bytes; g.held.stored {
		g.tenant.storedBytes.Add(bytes)
		g.tenant.env.account.storedBytes.Add(bytes)
	}
}

// pin adds to what the group keeps between rounds. recount settles the charge.
func (g *Group) pin(bytes int64) {
	g.held.pinned += bytes
	g.tenant.env.account.pinned.Add(bytes)
}

// small reports whether a rule of that size goes on beside rules that have taken all memory.
func (e *environment) small(bytes int64) bool { return bytes <= e.Memory.Pool().Limit()/smallShare }

// grow charges a rule that is to keep more than before, or fails if that does not fit.
func (g *Group) grow(before, after int64) error {
	if after <= before {
		return nil
	}
	env, pool := g.tenant.env, g.tenant.env.Memory.Pool()
	g.pin(after - before) // first, so that two groups do not take the same room
	free := max(pool.PinnedFree(), pool.Part(ownPercent)-env.account.pinned.Bytes())
	free = min(free, pool.Part(mostPercent)-env.account.pinned.Bytes())
	free = min(free, pool.Part(memory.PoolPercent-memory.CachesPercent)-pool.SeriesBytes()) // A flush takes time to make room.
	if after/freeTimes <= free || env.small(after) && pool.PinnedFree() >= -pool.Part(reservePercent) {
		return nil
	}
	g.pin(before - after)
	return env.noRoom(after, "between its rounds")
}

func (e *environment) noRoom(bytes int64, when string) error {
	return fmt.Errorf("the rule's results need %.1f MiB of memory %s, and the node has too little left (all rules keep %d MiB): "+
		"have the rule return fewer series, or raise %s", float64(bytes)/(1<<20), when, e.account.pinned.Bytes()>>20, memory.LimitSetting)
}

// keptBytes returns what an alert is charged between rounds. The allocator rounds its texts up.
func keptBytes(own, annotations labels.Labels) int64 {
	texts := int64(own.ByteSize() + annotations.ByteSize())
	return keptAlertBytes + sentAlertBytes + texts + texts/16
}

// bytesWith returns what the alerts take before and after a round with an expanded result.
// It has unchanged annotations keep their memory, which the status shares.
func (a *alerting) bytesWith(at time.Time, result promql.Vector, annotations map[uint64]labels.Labels) (before, after int64) {
	a.each(func(alert *promrules.Alert, _ sending) {
		bytes, hash := keptBytes(alert.Labels, alert.Annotations), alert.Labels.Hash()
		before += bytes
		switch next, returned := annotations[hash]; {
		case returned && labels.Equal(next, alert.Annotations):
			annotations[hash] = alert.Annotations
		case returned, alert.State == promrules.StatePending:
		case alert.ResolvedAt.IsZero() || at.Sub(alert.ResolvedAt) <= resolvedKept: // It stays as a resolved one.
			after += bytes
		}
	})
	for _, s := range result {
		after += keptBytes(s.Metric, annotations[s.Metric.Hash()])
	}
	return before, after
}

// workBytes returns what a rule takes while it turns the result of its query into samples, beside what roundMeter.keep charges.
func (r *rule) workBytes(result promql.Vector) (bytes int64) {
	copies, each := int64(1), int64(runningSampleBytes)
	if r.alerting != nil { // The labels are in the result, in ALERTS and in ALERTS_FOR_STATE.
		copies, each = 3, runningAlertBytes
	}
	for _, s := range result {
		bytes += each + copies*int64(s.Metric.ByteSize())
	}
	return bytes
}

// resize makes these the group's whole charges.
func (g *Group) resize(pinned, alerts int64) {
	g.pin(pinned - g.held.pinned)
	g.share(-g.held.alerts)
	if g.definition != nil {
		g.held.stored = g.definition.Bounded()
	}
	g.share(alerts)
}

// recount charges the series and alerts that the group has, also resolved alerts and those of removed rules.
func (g *Group) recount() {
	var pinned, alerts int64
	g.eachAlert(func(_ *origin, a *promrules.Alert, _ sending) {
		pinned += keptBytes(a.Labels, a.Annotations)
		alerts += alertBytes + int64(a.Labels.ByteSize()+a.Annotations.ByteSize())
	})
	for _, r := range g.rules {
		pinned += r.written.bytes()
	}
	for _, old := range g.retired {
		pinned += old.written.bytes()
	}
	g.resize(pinned, alerts)
}

func (g *Group) releaseMemory() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.resize(0, 0)
}

// roundMeter is the one budget for all labels and annotations of a rule's round. It never waits:
// a template's query may wait for memory itself.
type roundMeter struct {
	group *Group
	// replaced are the bytes of the round before. They do not count against the shares, or a rule
	// would need twice its size from its second round on.
	replaced        int64
	kept, template  int64
	taken, borrowed int64 // from the node's account
}

// borrow charges the copies of labels that the round makes. Those of a small rule do not count.
func (m *roundMeter) borrow(bytes int64) error {
	env := m.group.tenant.env
	if env.small(bytes) {
		return nil
	}
	if !env.account.BorrowNow(bytes) {
		return env.noRoom(bytes, "while it runs")
	}
	m.borrowed += bytes
	return nil
}

// take charges bytes until the rule has run.
func (m *roundMeter) take(bytes int64) error {
	env := m.group.tenant.env
	if m.taken+bytes <= env.Memory.Limit()/smallShare {
		env.account.Add(bytes)
	} else if err := env.account.Overdraw(bytes); err != nil {
		return err
	}
	m.taken += bytes
	return nil
}

// keep charges labels and annotations before they are made. Group.recount settles the charge.
func (m *roundMeter) keep(bytes int64) error {
	g, env := m.group, m.group.tenant.env
	replaced := min(m.replaced, g.held.alerts-m.kept)
	switch limit := env.Memory.Limit(); {
	case !g.held.stored:
	case g.tenant.storedBytes.Load()+bytes-replaced > limit/tenantShare:
		return env.overShare("the tenant's stored rules", limit/tenantShare)
	case env.account.storedBytes.Load()+bytes-replaced > limit/storedShare:
		return env.overShare("the stored rules of all tenants", limit/storedShare)
	}
	if err := m.take(bytes); err != nil {
		return fmt.Errorf("keep the labels and annotations of alerts: %w", err)
	}
	g.share(bytes)
	m.kept += bytes
	return nil
}

func (e *environment) overShare(whose string, limit int64) error {
	return fmt.Errorf("the alerts of %s would use more than %d MiB with their labels and annotations (it follows %s); "+
		"resolved alerts, also those of deleted rules, count for %.0f minutes while their resolution is sent again",
		whose, limit>>20, e.Memory.Setting(), resolvedKept.Minutes())
}

// cancel gives back what a failed round has taken of the shares, so that the group's other rules can run.
func (m *roundMeter) cancel() { m.group.share(-m.kept) }

// holdForTemplate raises the charge for running templates to bytes.
func (m *roundMeter) holdForTemplate(bytes int64) error {
	if bytes <= m.template {
		return nil
	}
	if err := m.take(bytes - m.template); err != nil {
		return fmt.Errorf("expand the templates: %w", err)
	}
	m.template = bytes
	return nil
}

func (m *roundMeter) end() {
	account := m.group.tenant.env.account
	account.Return(m.borrowed)
	account.Give(m.taken)
}
