package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// How shards share the groups. The first shard has all rows, and its leader decides.
//
//  1. Its leadership names the working shards, and a hash gives each group to one of them. When
//     these change, a new leadership begins, as after an election.
//  2. The leader of each other shard asks for a lease (lease.go). The grant ends the shard's last
//     lease, waits for its writes, and only then reads the rows (grant.go). So it has all that
//     any earlier evaluator has stored.
//  3. That leader confirms that it still leads, and starts its groups. A successor asks later, so
//     the newest lease that is in use is the newest leader's.
//  4. Each write of alerts and each send names the lease. Leases end with the first shard's
//     leadership, so it refuses an evaluator of an older term or of an older set of shards.
//  5. The holder asks every second for edits. If its lease has ended, it begins again at step 2.
//
// All rulers name tenants by their numbers in the first shard.

var errNotFirst = errors.New("only shard 1 has the stored rules")

// Shards connects a Ruler to those of other shards.
type Shards struct {
	// Own is this node's shard.
	Own placement.Number
	// Sharded reports whether other shards own or hold slots.
	Sharded func() bool
	// Working returns the shards that share the groups, and a channel that is closed when they may have changed.
	Working func() ([]placement.Number, <-chan struct{})
	// Ask has the first shard's leader call Serve.
	Ask func(context.Context, Request) (Reply, error)
	// Receive takes, in the first shard, the alerts that other shards send. It must not block.
	Receive func(tenant series.TenantID, alerts ...*notifier.Alert)
	// FirstAway reports whether the other shards go on without the first one. Deputy takes their alerts meanwhile.
	FirstAway func() bool
	Deputy    func(ctx context.Context, tenant series.TenantID, name string, alerts []*notifier.Alert) error
	// Several reports whether there are further shards. It is nil on a single node.
	Several func() bool
	// Unavailable is in the error of a query that lacks a shard.
	Unavailable error

	names *sync.Map // of the first shard's tenants, by their numbers there
}

func (s Shards) withDefaults() Shards {
	s.Own = cmp.Or(s.Own, placement.First)
	s.names = new(sync.Map)
	if s.FirstAway == nil {
		s.FirstAway = func() bool { return false }
	}
	if s.Working == nil {
		alone := []placement.Number{placement.First}
		s.Sharded = func() bool { return false }
		s.Working = func() ([]placement.Number, <-chan struct{}) { return alone, nil }
	}
	return s
}

// LeaseID names a lease by the first shard's term and a count.
type LeaseID struct {
	Term  uint64 `json:"term"`
	Count uint64 `json:"count"`
}

// Request is what the leader of another shard asks of the first. Without a lease it asks for one,
// and without rows or alerts it asks for edits.
type Request struct {
	Shard placement.Number `json:"shard"`
	Lease LeaseID          `json:"lease,omitzero"`
	// Confirm only asks whether the lease lasts.
	Confirm bool `json:"confirm,omitempty"`
	// Ledgers asks for those of the tenant of Group.
	Ledgers bool `json:"ledgers,omitempty"`
	// Find asks for the rows of that tenant's alerts, by the sorted hashes of their labels.
	Find []uint64 `json:"find,omitempty"`
	// GoesOn says that the caller can go on without a first shard that serves no samples.
	GoesOn bool `json:"goesOn,omitempty"`
	// Leaderless are the shards whose leader the caller has not heard for long.
	Leaderless []placement.Number `json:"leaderless,omitempty"`
	// Revision is that of the stored groups that the caller has.
	Revision uint64 `json:"revision,omitempty"`
	// Rows and Alerts are of Group. Sequence rises with each write, so that a late one is refused.
	Group    rows.GroupID      `json:"group,omitzero"`
	Sequence uint64            `json:"sequence,omitempty"`
	Rows     []rows.Raw        `json:"rows,omitempty"`
	Alerts   []*notifier.Alert `json:"alerts,omitempty"`
	// Backlog replaces the gap of a group's owed rounds. See backlog.go.
	Backlog *gap.Gap `json:"backlog,omitempty"`
	// Lags come with a request for edits. See inorder_lag.go.
	Lags []gap.Gap `json:"lags,omitempty"`
}

// Reply is the first shard's response to a Request.
type Reply struct {
	// Ended says that the request was refused, because its lease has ended.
	Ended bool `json:"ended,omitempty"`
	// Lease, Working and Due are those of a grant.
	Lease   LeaseID            `json:"lease,omitzero"`
	Working []placement.Number `json:"working,omitempty"`
	Due     DueRounds          `json:"due,omitempty"`
	// Rows are all stored groups, unless the caller has Revision already. A grant adds the alerts of
	// the shard's groups. Tenants has the names of their tenants.
	Revision uint64                     `json:"revision,omitempty"`
	Rows     []rows.Raw                 `json:"rows,omitempty"`
	Tenants  map[series.TenantID]string `json:"tenants,omitempty"`
	// Ledgers are the rows of inorder_rows.go.
	Ledgers []rows.Raw `json:"ledgers,omitempty"`
}

func (e *environment) first() bool { return e.Shards.Own == placement.First }

// shardOf returns the shard that evaluates a group. Nodes may keep a file in different folders.
func (l *leadership) shardOf(id rows.GroupID) placement.Number {
	if len(l.working) == 1 {
		return l.working[0]
	}
	return placement.Pick(l.working, xxhash.Sum64(fmt.Appendf(nil, "%d\xff%s\xff%s", id.Tenant, filepath.Base(id.Source), id.Name)))
}

// homeName is Options.TenantName outside the first shard.
func (e *environment) homeName(id series.TenantID) string {
	known, _ := e.Shards.names.Load(id)
	name, _ := known.(string)
	return name
}

// TenantName returns the name of a tenant by its number in the first shard.
func (r *Ruler) TenantName(id series.TenantID) string { return r.env.TenantName(id) }

// ReportNamed is Report outside the first shard, for a tenant's name.
func (r *Ruler) ReportNamed(name string) (status.Report, error) {
	for id, known := range r.env.Shards.names.Range {
		if known == name {
			return r.Report(id.(series.TenantID))
		}
	}
	_, err := r.Report(series.DefaultTenant) // without a lease the names are not known
	return status.Report{}, err
}
