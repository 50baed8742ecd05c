package rules

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// What callers branch on.
var (
	// ErrInvalid means that a group is malformed or over a limit.
	ErrInvalid = errors.New("invalid rule group")
	// ErrVersion means that a group does not have the version that its editor expects.
	ErrVersion = errors.New("the rule group has another version")
	// ErrNotFound has the words that Grafana looks for.
	ErrNotFound = errors.New("group does not exist")
	// ErrInactive means that the node does not lead, or has stopped.
	ErrInactive = errors.New("this node does not evaluate rules at present")
)

// Backend reads and writes the samples of all tenants.
type Backend interface {
	// Query evaluates an instant query. The caller owns the vector. Warnings say what it may lack.
	Query(ctx context.Context, tenant series.TenantID, text string, at time.Time) (result promql.Vector, samplesRead int64, warnings []string, err error)
	// Append returns once the samples are durable and visible.
	Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error)
	// Queryable reads raw samples.
	Queryable(tenant series.TenantID) storage.Queryable
}

// Archiving is a Backend that may have old days in a bucket.
type Archiving interface {
	// LocalDays is Queryable without those days.
	LocalDays(tenant series.TenantID) storage.Queryable
}

// Settings are what a reload may change.
type Settings struct {
	// Files are the patterns of the default tenant's rule files.
	Files  []string
	Parser definition.Parser
	// ExpectEmptyFolders spares the warning about a pattern whose folder exists and is empty.
	ExpectEmptyFolders bool
	// Interval (default 1 minute) and QueryOffset are for groups that name none.
	Interval, QueryOffset time.Duration
	ExternalLabels        map[string]string
	ExternalURL           url.URL
	// RulesMax bounds the stored rules of a tenant; 0 sets no bound.
	RulesMax int
	Peers    Peers
}

// Options tune a Ruler. The zero value works.
type Options struct {
	// Send takes firing and resolved alerts. It may wait some seconds for a storm, and never for few alerts.
	Send func(tenant series.TenantID, alerts ...*notifier.Alert)
	// Group says while this node evaluates; the default is always. Confirm fails unless this
	// node still leads. It is nil on a single node.
	Group   lead.Group
	Confirm func(context.Context) error
	// Shards shares the groups with other shards. The default is one shard.
	Shards Shards
	Gaps   Gaps

	// ResendDelay is the least time between two sends of an unchanged alert.
	ResendDelay time.Duration
	// OutageTolerance is the longest outage after which alerts keep their state; default 1 hour.
	OutageTolerance time.Duration
	// WarmUp bounds how long restored alerts wait for their input to come back. With 0
	// they do not wait, and an outage counts like missed rounds. Both also bound what a gap holds back.
	WarmUp time.Duration
	// ConcurrencyMax bounds the running queries of one tenant; default 4. All tenants together
	// may run twice as many.
	ConcurrencyMax int

	// Memory is charged for running rules, and its pool for what they keep between rounds. Its limit sizes the
	// tenants' shares. Nil bounds nothing.
	Memory *memory.Use

	LabelRules series.LabelRules
	TenantName func(series.TenantID) string
	Now        func() time.Time
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	if o.Send == nil {
		o.Send = func(series.TenantID, ...*notifier.Alert) {}
	}
	if o.Group == nil {
		o.Group = lead.Alone
	}
	if o.Confirm == nil {
		o.Confirm = func(context.Context) error { return nil }
	}
	o.Shards = o.Shards.withDefaults()
	o.Gaps.missed = new(atomic.Bool)
	o.Gaps.lagChanged = make(chan struct{}, 1)
	o.Gaps.storing = make(sleep.Mutex, 1)
	o.Gaps.lateTurn = make(sleep.Mutex, 1)
	if o.TenantName == nil {
		o.TenantName = func(id series.TenantID) string { return strconv.Itoa(int(id)) }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.OutageTolerance = cmp.Or(o.OutageTolerance, time.Hour)
	o.ConcurrencyMax = cmp.Or(o.ConcurrencyMax, 4)
	o.LabelRules = o.LabelRules.WithDefaults()
	return o
}
