package server

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/region/catchup"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tenant"
)

var methodRegionSharing = call.JSONMethod[samples.Report, *samples.Sharing]{Name: "region-sharing", At: call.Leader}

// newRegionSamples exchanges samples with other regions. A node without a region has neither the service nor its part.
func newRegionSamples(b *base, keeper *gaps.Keeper, writes *writing, alerts *alerting, later *circles) (*samples.Service, part.List) {
	if b.regions.link == nil {
		return nil, nil
	}
	n := b.node
	var tenants atomic.Pointer[config.Holders]
	apply := func(c config.Config) error {
		tenants.Store(new(c.Cluster.Region.Tenants.Holders()))
		return nil
	}
	_ = apply(b.config)
	o := samples.Options{
		Link: b.regions.link, Label: b.config.Cluster.Region.Label, Tenants: func() map[string][]string { return *tenants.Load() },
		Group: b.group, Rows: b.rows, Own: b.store, Gaps: keeper, Restored: b.origin.Time(),
		Storage:  samples.Storage{Registry: b.known, Writes: writes.handler, Recognize: b.recognize, Appender: writes.appender},
		Progress: func(peer string) (forward.Progress, bool) { return later.forwarder.Get().Progress(peer) },
		Queues:   func() []forward.Status { return later.forwarder.Get().Status() },
		Paging: func() (map[string][]uint64, bool) {
			if alerts.outside.Failing() || alerts.embedded != nil && delivery.Failing(alerts.embedded.Receivers()) {
				return nil, true
			}
			if found := alerts.alertmanagers(); !found.Embedded && len(found.Active) == 0 {
				return nil, false
			}
			return later.ruler.Get().Claims(), false
		},
		Deletions: func(ctx context.Context, peer, tenant string, epoch uint64) (string, []forward.Deletion, error) {
			return b.queuedDeletions(ctx, later.catchUp.Get(), peer, tenant, epoch)
		},
		Admit: func(peer, tenant, digest string) (func(), error) {
			return later.catchUp.Get().Admit(peer, tenant, digest)
		},
		Now: n.options.Now, Log: n.log, Registerer: n.registry,
	}
	if c := b.common; c != nil {
		o.Cluster = &samples.Cluster{
			Shard: c.Shards().Shard(), Serving: func() []placement.Number { return c.Shards().Newest().Serving() },
			Exchange: func(ctx context.Context, r samples.Report) (*samples.Sharing, error) {
				return methodRegionSharing.Ask(ctx, c.calls().Leader, placement.First, r)
			},
		}
	}
	o.Storage.Received = func(peer, name string, s *series.Batch) error { return later.catchUp.Get().Received(peer, name, s) }
	o.Storage.Stored = func(ctx context.Context, d samples.Delivery) error { return later.catchUp.Get().Stored(ctx, d) }
	s := samples.New(o)
	if b.common != nil {
		methodRegionSharing.Serve(b.common.Shards().Server, s.Exchange)
	}
	b.regions.board.Report(s.Report)
	return s, part.List{{Name: "samples of regions", Jobs: []part.Job{{Name: "sharing of tenants", Run: s.Run}}, Reload: apply}}
}

// regionLabel returns what scraped series and those of HA pairs get. It has no name if they get nothing.
func (b *base) regionLabel() labels.Label {
	if r := b.config.Cluster.Region; r.Name != "" {
		return labels.Label{Name: r.Label, Value: r.Name}
	}
	return labels.Label{}
}

// rulePeers connects the ruler to other regions.
func rulePeers(b *base, alerts *alerting, peers *samples.Service, catchUp *catchup.Service) (p rules.Peers) {
	if catchUp == nil {
		return p
	}
	p.Announce = func(ctx context.Context, name string, every, phase int64, metrics []string) error {
		return catchUp.Records(ctx, name, catchup.Schedule{Every: every, Phase: phase, Metrics: metrics})
	}
	p.AwaitRound = catchUp.AwaitRound
	p.AwaitCopies = catchUp.AwaitCopies
	if b.regionLabel().Name == "" {
		return p
	}
	p.Delivers = func(name string, alert labels.Labels) bool {
		if name == tenant.Default {
			name = ""
		}
		return len(alerts.outside.Relabel(name, []*notifier.Alert{{Labels: alert}})) > 0
	}
	if b.config.Cluster.Region.Alerts == config.AlertsOwn {
		p.Claimed = peers.Claimed
	}
	return p
}

// localSource returns the source of samples that stay in this region.
func (b *base) localSource() series.Source {
	if b.regions.link != nil {
		return series.FromLocal
	}
	return series.FromClient
}
