package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/reads"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/replay"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
)

// ruleSlotsMin keeps a few slow rules from holding up all others on a small machine.
const ruleSlotsMin = 4

// Bounds of the expressions that stay parsed from round to round.
const (
	parsedRulesMax     = 16 << 10
	parsedRuleBytesMax = 2 << 10
)

// ruling evaluates the node's rules. They have an engine of their own, so that the queries of
// users cannot take their slots or all of their memory.
type ruling struct {
	*rules.Ruler
	node   *Node
	known  *tenant.Registry
	memory *memory.Budget
	slots  int
	first  bool // the node is alone or of the first shard
	engine *query.Engine
	peers  rules.Peers
	from   readable
	alerts *alerting
	store  ruleBackend
}

func newRuling(b *base, from readable, to appender, alerts *alerting, peers rules.Peers) *ruling {
	n := b.node
	c := b.config
	slots := cmp.Or(c.Rules.ConcurrencyMax, max(n.resources.Cores, ruleSlotsMin))
	r := &ruling{
		node: n, known: b.known, memory: b.memory, slots: slots, first: b.common.directory().InFirstShard(),
		peers: peers, from: from, alerts: alerts,
	}
	send := func(id series.TenantID, list ...*notifier.Alert) { alerts.send(id, r.TenantName(id), list) }
	r.engine = r.newEngine(c)
	store := ruleBackend{backend.Rules{DB: b.db, Engine: r.queries}, from, to, r.localTenant, b.localSource}
	r.store = store
	keeper := gaps.ForRules{Keeper: from.gaps}
	expiries := func(name string, selector []*labels.Matcher) []int64 {
		return retain.Policy(b.common.obeyed(n.Config())).Expiries(name, selector, n.options.Now(), b.db.Horizon())
	}
	r.Ruler = rules.New(store, b.rows, rules.Options{
		Send: send, Group: b.group, Confirm: b.confirm, Shards: b.common.ruleShards(from.outages, alerts),
		ResendDelay: c.Rules.ResendDelay, OutageTolerance: c.Rules.OutageTolerance, WarmUp: c.Rules.WarmUp, ConcurrencyMax: slots,
		Memory: b.memory.Use("alerts").Prefer(), LabelRules: labelRules(c), TenantName: b.tenantName,
		Gaps: rules.Gaps{
			Keeper: keeper, Gather: store.gather, Lookback: r.engine.Lookback(), Region: b.regionLabel(),
			Expiries: expiries, CutShort: from.retention.RuleWarning, Changes: store.changes, Publish: from.gaps.Publish,
		},
		Now: n.options.Now, Log: n.log, Registerer: n.registry,
	})
	if r.apply(c) != nil { // A broken file does not stop the start. The ruler logs and reports it.
		n.config.loaded.Store(&loaded{n.started, false})
	}
	return r
}

func (r *ruling) part() part.Part {
	p := part.Part{Name: "rules", Jobs: []part.Job{{Name: "rules", Run: r.Run}}, Reload: r.apply, Findings: r.findings}
	if r.node.Config().Rules.EnableAPI {
		p.Routes = r.routes()
	}
	p.Routes = append(p.Routes, r.retireRoute())
	return p
}

func (r *ruling) newEngine(c config.Config) *query.Engine {
	options := queryLimits(r.node, c, r.memory)
	options.ConcurrentMax = 2 * r.slots
	options.TurnsMax = -1 // Rules have waited for their own slots, and a round must not wait again.
	options.ParsedMax, options.ParsedBytesMax, options.LedgerMax = parsedRulesMax, parsedRuleBytesMax, -1
	options.MemoryUse = r.memory.Use("rules").Prefer()
	return query.New(options)
}

func (r *ruling) queries() *query.Engine { return r.engine }

func (r *ruling) replayer() replay.Replayer {
	return replay.Replayer{Settings: r.Settings, Lookback: r.engine.Lookback(), Memory: r.memory.Use("queries")}
}

// apply reads the rule files.
func (r *ruling) apply(c config.Config) error {
	jobs := c.Scrape.Jobs
	err := r.Apply(rules.Settings{
		Files: c.RuleFiles(), Parser: r.parser(c),
		Interval: jobs.EvaluationInterval(), QueryOffset: jobs.RuleQueryOffset(),
		ExternalLabels: jobs.ExternalLabels(), ExternalURL: *r.node.externalURL(), RulesMax: c.Rules.PerTenantMax,
		Peers: r.peers, ExpectEmptyFolders: r.node.options.Prometheus != nil,
	})
	if err != nil {
		return fmt.Errorf("these rule files are not loaded, and the other files are in force: %w", err)
	}
	return nil
}

// parser holds expressions to the limits of the rules' engine.
func (r *ruling) parser(c config.Config) definition.Parser {
	parser := c.RuleParser()
	parser.Expression = r.engine.ParsePlain
	return parser
}

func (r *ruling) findings(ctx context.Context) []health.Finding {
	return append(r.otlpNameFindings(ctx), r.emptyVolumeFindings()...)
}

// emptyVolumeFindings names the mounted ConfigMaps without rule files. The Prometheus Operator mounts spare ones on purpose.
func (r *ruling) emptyVolumeFindings() []health.Finding {
	empty := definition.EmptyVolumes(r.node.Config().Scrape.Jobs.RuleFiles())
	if len(empty) == 0 || r.node.options.Prometheus != nil {
		return nil
	}
	finding := health.Finding{
		Part: "alerts", Kind: "rules-missing", Severity: health.Warning,
		Text:   "A mounted directory of rule files is empty, so its ConfigMap may be missing.",
		Advice: "Create the ConfigMap in the namespace of Varve, or do not mount it. See docs/operating/TROUBLESHOOTING.md#rules-fail-or-are-late",
	}
	for _, folder := range empty {
		finding.Details = append(finding.Details, health.Detail{Text: folder})
	}
	return []health.Finding{finding}
}

// ruleBackend counts results as the tenant's samples. The database holds them to the tenant's
// quotas of series. They are neither relabelled nor throttled: a rule cannot send them again.
type ruleBackend struct {
	from   backend.Rules
	reads  readable
	to     appender
	local  func(series.TenantID) (series.TenantID, error) // see localTenant
	source func() series.Source
}

// Query implements rules.Backend.
func (b ruleBackend) Query(ctx context.Context, id series.TenantID, text string, at time.Time) (promql.Vector, int64, []string, error) {
	a, err := b.ask(ctx, id, text, at, false)
	return a.Vector, a.SamplesRead, a.Warnings, err
}

func (b ruleBackend) gather(ctx context.Context, id series.TenantID, text string, at time.Time, back time.Duration) (rules.Answer, error) {
	b.from.Lookback = back
	return b.ask(ctx, id, text, at, true)
}

func (b ruleBackend) ask(ctx context.Context, id series.TenantID, text string, at time.Time, partial bool) (a rules.Answer, err error) {
	if id, err = b.local(id); err != nil {
		return a, err
	}
	name, _ := b.reads.tenantName(id) // Without a name the read counts for all tenants.
	b.from.Observer = reads.Client{To: b.reads.recorder, Tenants: name, Reader: reads.Rule}
	ctx = b.from.Engine().ForTenant(ctx, name)
	a.Found, err = b.reads.gather(ctx, id, partial, func(from storage.Queryable) (err error) {
		a.Vector, a.SamplesRead, a.Warnings, err = b.from.QueryFrom(ctx, from, text, at)
		return err
	})
	return a, err
}

func (b ruleBackend) changes(ctx context.Context, id series.TenantID, from time.Time) (rules.Changes, error) {
	id, err := b.local(id)
	if err != nil || !b.reads.common.directory().SpreadsReads() {
		return b.from.DB.Changes(id), err
	}
	name, err := b.reads.tenantName(id)
	if err != nil {
		return nil, err
	}
	return b.reads.spread.Changes(ctx, name, from.UnixMilli())
}

// Append implements rules.Backend.
func (b ruleBackend) Append(ctx context.Context, id series.TenantID, batch *series.Batch) (series.Outcome, error) {
	id, err := b.local(id)
	if err != nil {
		return series.Outcome{}, err
	}
	batch.Source = b.source()
	return b.to.Append(ctx, id, batch)
}

// Queryable implements rules.Backend.
func (b ruleBackend) Queryable(id series.TenantID) storage.Queryable {
	return b.samples(id, b.reads.queryable)
}

// LocalDays implements rules.Archiving.
func (b ruleBackend) LocalDays(id series.TenantID) storage.Queryable {
	return b.samples(id, b.reads.localDays)
}

func (b ruleBackend) samples(id series.TenantID, of func(series.TenantID) storage.Queryable) storage.Queryable {
	id, err := b.local(id)
	if err != nil {
		return storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return nil, err })
	}
	return of(id)
}
