package rules

import (
	"fmt"

	promrules "github.com/prometheus/prometheus/rules"
)

// Shares of the memory that requests share. Rule files are the operator's, and have only the
// whole of it as their bound.
const (
	// storedShare is for the alerts of all stored groups, and tenantShare for those of one tenant.
	storedShare = 2
	tenantShare = 4
	// definitionsShare is for the text of one tenant's stored groups.
	definitionsShare = 8
	// alertBytes is what an alert takes beside its labels and annotations.
	alertBytes = 256
)

// heldBytes is what a group has charged.
type heldBytes struct {
	alerts int64
	stored bool // they count against the shares of stored groups
}

// share adds to what the group holds, without the node's account.
func (g *Group) share(bytes int64) {
	if g.held.alerts += bytes; g.held.stored {
		g.tenant.storedBytes.Add(bytes)
		g.tenant.env.account.storedBytes.Add(bytes)
	}
}

// resize makes bytes the charge for the group's alerts.
func (g *Group) resize(bytes int64) {
	if change := bytes - g.held.alerts; change > 0 {
		g.tenant.env.account.Add(change)
	} else {
		g.tenant.env.account.Give(-change)
	}
	g.share(-g.held.alerts)
	if g.definition != nil {
		g.held.stored = g.definition.Stored
	}
	g.share(bytes)
}

// recount charges the alerts that the group has, resolved ones too.
func (g *Group) recount() {
	var bytes int64
	g.eachAlert(func(_ *origin, a *promrules.Alert, _ sending) {
		bytes += alertBytes + int64(a.Labels.ByteSize()+a.Annotations.ByteSize())
	})
	g.resize(bytes)
}

func (g *Group) releaseMemory() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.resize(0)
}

// roundMeter is the one budget for all labels and annotations of a rule's round. It never waits:
// a template's query may wait for memory itself.
type roundMeter struct {
	group *Group
	// replaced are the bytes of the round before. They do not count against the shares, or a rule
	// would need twice its size from its second round on.
	replaced       int64
	kept, template int64
}

// keep charges labels and annotations before they are made. Group.recount settles the charge.
func (m *roundMeter) keep(bytes int64) error {
	g, env := m.group, m.group.tenant.env
	replaced := min(m.replaced, g.held.alerts-m.kept)
	switch limit := env.Memory.Limit(); {
	case !g.held.stored:
	case g.tenant.storedBytes.Load()+bytes-replaced > limit/tenantShare:
		return overShare("the tenant's stored rules", limit/tenantShare)
	case env.account.storedBytes.Load()+bytes-replaced > limit/storedShare:
		return overShare("the stored rules of all tenants", limit/storedShare)
	}
	if err := env.account.Overdraw(bytes); err != nil {
		return fmt.Errorf("keep the labels and annotations of alerts: %w", err)
	}
	g.share(bytes)
	m.kept += bytes
	return nil
}

func overShare(whose string, limit int64) error {
	return fmt.Errorf("the alerts of %s would use more than %d MiB with their labels and annotations (it follows storage.memory); "+
		"resolved alerts, also those of deleted rules, count for %.0f minutes while their resolution is sent again", whose, limit>>20, resolvedKept.Minutes())
}

// cancel gives back what a failed round has charged, so that the group's other rules can run.
func (m *roundMeter) cancel() { m.group.resize(m.group.held.alerts - m.kept) }

// holdForTemplate raises the charge for running templates to bytes.
func (m *roundMeter) holdForTemplate(bytes int64) error {
	if bytes <= m.template {
		return nil
	}
	if err := m.group.tenant.env.account.Overdraw(bytes - m.template); err != nil {
		return fmt.Errorf("expand the templates: %w", err)
	}
	m.template = bytes
	return nil
}

func (m *roundMeter) endTemplate() { m.group.tenant.env.account.Give(m.template) }
