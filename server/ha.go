package server

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/ha"
	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tenant"
)

const (
	// standbyShare is the part of the memory that the requests of standbys may take.
	standbyShare = 16
	// unpairedLook is the interval at which a node looks for stored replica labels.
	unpairedLook = time.Minute
	// lastFillMax is how long a node that stops fills the holes of HA pairs.
	lastFillMax = 10 * time.Second
)

// pairing connects the HA pairs of senders to a node.
type pairing struct {
	*ha.Tracker
	base     *base
	stored   *sampleReads
	appender tenantAppender
	toShards forwardFunc
	unpaired prometheus.Gauge
}

func newPairing(b *base, to appender, relabeler *relabel.Relabeler, stored *sampleReads, keeper *gaps.Keeper) pairing {
	n, c := b.node, b.config.Ingest.HA
	next := unlessOfRules{relabeler, to}
	days, _ := b.db.Partitions() // Without them only the year is checked, and retention reports the error.
	clock := newPastClock(n.options.Now, b.config.Storage.FutureBound, days)
	p := pairing{base: b, stored: stored, appender: tenantAppender{next, b.known, clock}}
	p.toShards = forwarding(b, to.router, relabeler)
	p.unpaired = metric.In(n.registry, "varve_ha_").Gauge("unpaired_tenants",
		"Tenants whose recent series have a replica label, so that both replicas are stored.")
	o := ha.Options{
		ReplicaLabel: c.ReplicaLabel, PairLabels: c.PairLabels.List(), Failover: c.Failover,
		BufferBytesMax: int64(n.resources.Memory / standbyShare),
		Storage: ha.Storage{
			Appender: p.appender, Recognize: b.recognize, Forward: p.toShards, Stored: relabeler.Stored,
			Read: stored.run, LabelRules: labelRules(b.config), Label: b.regionLabel(),
		},
		Tenants: b.known, Group: b.group, Rows: b.rows, Gaps: keeper,
		Now: n.options.Now, Log: n.log, Registerer: n.registry,
	}
	if p.on() {
		o.Memory = b.memory.Use("HA pairs").Lasting()
		o.Holder = n.resources.Pool.Pinned("HA pairs")
	}
	if b.common != nil {
		o.Shards = ha.Shards{Directory: b.common.Shards().Directory, Leader: b.common.Shards().Client.Leader}
	}
	p.Tracker = ha.New(o)
	if b.common != nil {
		p.Serve(b.common.Shards().Server)
	}
	return p
}

func (p pairing) on() bool { return p.base.config.Ingest.HA.ReplicaLabel != "" }

// take is ingest.Options.Forward. Series of pairs go to their homes, and other requests may go to the shards.
// An import is stored as it is.
func (p pairing) take(ctx *fasthttp.RequestCtx, body ingest.Body) (r ingest.Receipt, took bool, err error) {
	switch {
	case !p.on():
	case len(ctx.Request.Header.Peek(remotewrite.HeaderImport)) > 0:
		if p.HasPairs(body) {
			ctx.Response.Header.Set(remotewrite.HeaderReplicaLabel, p.base.config.Ingest.HA.ReplicaLabel)
		}
	default:
		t, err := p.appender.tenant(ctx, p.base.node.access.Writer(ctx))
		if err != nil {
			return r, true, err
		}
		if r, took, err := p.Write(ctx, t, body); took {
			return r, true, err
		}
	}
	if p.toShards != nil {
		r.Outcome, took, err = p.toShards(ctx, front.TenantOf(ctx), body.Version, body.Plain)
	}
	return r, took, err
}

func (p pairing) part() part.Part {
	status := front.TenantStatus.On("GET", "/api/v1/status/ha", p.tell)
	out := part.Part{Name: "HA pairs", Jobs: []part.Job{{Name: "replica labels", Run: p.watchLabels}}}
	if p.on() {
		status.AtLeaderIf = func(*fasthttp.RequestCtx) bool { return !p.base.common.directory().Sharded() }
		out.EarlyJobs = []part.Job{{Name: "HA pairs", Run: p.Run}}
		out.Leave = func() {
			ctx, cancel := context.WithTimeout(context.Background(), lastFillMax)
			defer cancel()
			p.Leave(ctx)
		}
	}
	out.Routes = []api.Route{status}
	return out
}

// haStatus is a tenant's view of its HA pairs.
type haStatus struct {
	ReplicaLabel    string        `json:"replicaLabel"`
	PairLabels      []string      `json:"pairLabels"`
	FailoverSeconds float64       `json:"failoverSeconds"`
	Pairs           []ha.Pair     `json:"pairs"`
	Unpaired        []ha.Unpaired `json:"unpaired"`
	Problems        []string      `json:"problems"` // those of all pairs
	Warnings        []string      `json:"warnings,omitempty"`
}

func (p pairing) tell(ctx *fasthttp.RequestCtx) {
	c := p.base.config.Ingest.HA
	s := haStatus{c.ReplicaLabel, c.PairLabels.List(), c.Failover.Seconds(), []ha.Pair{}, []ha.Unpaired{}, []string{}, nil}
	if p.on() {
		s.Pairs, s.Warnings = p.Pairs(ctx, front.ForwardedCaller(ctx).Tenant)
	}
	for _, pair := range s.Pairs {
		s.Problems = append(s.Problems, pair.Problems...)
	}
	if id := front.TenantOf(ctx); id != tenant.None {
		err := p.stored.run(ctx, id, func(samples storage.Queryable) error {
			found, err := p.Unpaired(ctx, samples)
			if err == nil {
				s.Unpaired = found
			}
			return err
		})
		if err != nil {
			s.Warnings = append(s.Warnings, "the stored replica labels are not known: "+err.Error())
		}
	}
	front.SucceedAPI(ctx, s)
}

// watchLabels says in the log, in a metric and to the cluster when this node stores a replica label.
func (p pairing) watchLabels(ctx context.Context) error {
	b := p.base
	for said := ""; sleep.For(ctx, unpairedLook); {
		tenants, advice := 0, ""
		for _, t := range b.known.List() {
			if found, _ := p.Unpaired(ctx, b.db.Queryable(t.ID)); len(found) > 0 { // The status shows an error.
				tenants++
				advice = found[0].Advice
			}
		}
		p.unpaired.Set(float64(tenants))
		if advice != "" && said == "" {
			b.node.log.Warn("replica label stored", "tenants", tenants, "advice", advice)
		}
		if b.common != nil && advice != said {
			b.common.SetProblem(member.ProblemReplicaLabel, advice)
		}
		said = advice
	}
	return nil
}
