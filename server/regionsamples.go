package server

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
)

var methodRegionSharing = call.JSONMethod[samples.Report, *samples.Sharing]{Name: "region-sharing", At: call.Leader}

// regionSamplesParts exchanges samples with other regions. A node without a region has no such part.
func regionSamplesParts(b *base, group lead.Group, writes *ingest.Handler, ruler *ruling, alerts *alerting) parts {
	if b.regions.link == nil {
		return nil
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
		Group: group, Rows: b.rows, Ready: b.useRegions, Gaps: b.gaps,
		Storage:  samples.Storage{Registry: b.known, Writes: writes, Recognize: b.recognize, Appender: b.appender()},
		Progress: func(peer string) (forward.Progress, bool) { return b.forwarder.Progress(peer) },
		Queues:   func() []forward.Status { return b.forwarder.Status() },
		Paging: func() (map[string][]uint64, bool) {
			if found := alerts.alertmanagers(); !found.Embedded && (len(found.Active) == 0 || alerts.outside.Failing()) {
				return nil, len(found.Active) > 0
			}
			return ruler.Healthy(), false
		},
		Deletions: b.queuedDeletions,
		Admit: func(peer, tenant, digest string) (func(), error) {
			return b.regions.catchUp.Admit(peer, tenant, digest)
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
	s := samples.New(o)
	if b.common != nil {
		methodRegionSharing.Serve(b.common.Shards().Server, s.Exchange)
	}
	b.regions.samples = s
	b.regions.board.Report(s.Report)
	return parts{{name: "samples of regions", jobs: []job{{"sharing of tenants", s.Run}}, reload: apply}}
}

// regionLabel returns what scraped series and those of HA pairs get. It has no name if they get nothing.
func (b *base) regionLabel() labels.Label {
	if r := b.config.Cluster.Region; r.Name != "" {
		return labels.Label{Name: r.Label, Value: r.Name}
	}
	return labels.Label{}
}

// sentByPeer returns rules.Settings.SentElsewhere.
func (b *base) sentByPeer() func(string, uint64, labels.Labels) bool {
	if b.regionLabel().Name == "" || b.config.Cluster.Region.Alerts != config.AlertsOwn {
		return nil
	}
	return func(tenant string, rule uint64, alert labels.Labels) bool {
		return b.regions.samples.SentElsewhere(tenant, rule, alert)
	}
}

// localSource returns the source of samples that stay in this region. Older versions take its flag for damage.
func (b *base) localSource() series.Source {
	if b.regions.link != nil && b.useRegions() == nil {
		return series.FromLocal
	}
	return series.FromClient
}
