package pressure

import (
	"context"
	"fmt"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/blame"
)

const (
	// waitedMax is how much of the last minute writes may wait for room without a finding.
	waitedMax = 10 * time.Second
	// Memory counts as short for this long after an early flush.
	shortFor = 10 * time.Minute
	// A member with more than this share of the leader's memory is not small.
	equalPercent = 95

	page = "#/cardinality"
)

// Store is implemented by tsdb.DB.
type Store interface {
	Culprits() []blame.Culprit
	Pressure() tsdb.Pressure
}

// Reporter reports on the store of one node.
type Reporter struct {
	Store Store
	// Leads reports whether the node leads its shard. A follower keeps quiet, because only a leader knows what is refused.
	Leads      func() bool
	TenantName func(series.TenantID) string
	Now        func() time.Time
	// Limit returns the memory limit of this node.
	Limit func() int64
}

// Findings returns nothing while all is well.
func (r Reporter) Findings(context.Context) (found []health.Finding) {
	if !r.Leads() {
		return nil
	}
	for _, c := range r.Store.Culprits() {
		found = append(found, r.explosion(c))
	}
	p := r.pressure()
	// A culprit explains the shortage, unless a small member adds to it.
	if symptom := r.symptom(p); symptom != "" && (len(found) == 0 || p.Member != "") {
		found = append(found, shortage(p, symptom))
	}
	return found
}

// pressure names no member that is nearly as large as this node. Machines of one type differ by some pages.
func (r Reporter) pressure() tsdb.Pressure {
	p := r.Store.Pressure()
	if p.Limit > r.Limit()/100*equalPercent {
		p.Member = ""
	}
	return p
}

// explosion has no figures in its text, so that the findings of all shards become one.
// A first load looks like an explosion until it ends, so only a harm brings the advice to drop series.
func (r Reporter) explosion(c blame.Culprit) health.Finding {
	f := health.Finding{
		Part: health.SeriesPart, Kind: "series-explode", Severity: health.Warning, Tenant: r.TenantName(c.Tenant),
		Text: fmt.Sprintf("The %s has brought many new series.", c), Figure: "Series grow fast", Since: c.Since.UTC(), Link: page,
		Advice: "If you expect them, do nothing: this warning ends ten minutes after their growth. " +
			"See docs/metrics/CARDINALITY.md#an-explosion-of-series",
	}
	if c.Refusals == 0 {
		return f
	}
	f.Text, f.Figure = fmt.Sprintf("The %s explodes.", c), "Series explode"
	f.Rule, f.Advice = c.Rule(), "Add the rule to the job's metric_relabel_configs, or to Varve's write_relabel_configs."
	if f.Rule == "" {
		f.Advice = "Drop these metrics at their sender."
	}
	f.Advice += " This warning ends about ten minutes later. See docs/metrics/CARDINALITY.md#end-an-explosion"
	text := fmt.Sprintf("Some new series of the %s were refused. That refusal has lapsed.", c)
	if c.Refused() {
		text = fmt.Sprintf("New series of the %s are refused because %s. To store them, %s.", c, c.Harm.Reason(), c.Harm.Remedy())
	}
	f.Details = []health.Detail{{Text: text}}
	return f
}

// symptom is empty for a node that only fills its memory, as it should.
func (r Reporter) symptom(p tsdb.Pressure) string {
	switch {
	case p.Waited >= waitedMax:
		return "writes wait for flushes"
	case p.ShortEpochs:
		return "samples are flushed within four scrapes, which costs CPU time and disk space"
	case p.Member != "" && r.Now().Sub(p.EndedEarly) < shortFor:
		return "samples are flushed early"
	}
	return ""
}

func shortage(p tsdb.Pressure, symptom string) health.Finding {
	f := health.Finding{
		Part: health.SeriesPart, Kind: "memory-short", Severity: health.Warning, Figure: "Memory is short", Link: page,
		Text:   fmt.Sprintf("The memory limit of %s is too low for the series, so %s.", readable.Bytes.Format(float64(p.Limit)), symptom),
		Advice: "Add memory, or send fewer series. See docs/operating/TROUBLESHOOTING.md#the-server-runs-out-of-memory-oom",
	}
	if p.Member != "" {
		f.Text = fmt.Sprintf("%s, the smallest member, sets the limit for its shard. %s", p.Member, f.Text)
	}
	return f
}
