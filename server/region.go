package server

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
)

var methodRegionStatus = call.JSONMethod[struct{}, region.Status]{Name: "region-status", At: call.Leader}

// regions is what the parts for regions and quorums share.
type regions struct {
	link    *region.Link     // nil without region.name
	sources *samples.Sources // likewise
	board   region.Board
	copyTag string // changes when the data folder is copied
}

// newRegions builds the link, so that the parts can add their routes and sections. It takes no port yet.
func newRegions(b *base) *regions {
	n := b.node
	settings := b.config.Cluster.Region
	r := &regions{copyTag: b.noteCopy()}
	if settings.Name == "" {
		return r
	}
	o := region.Options{
		Name: settings.Name, ID: b.storeID, Process: n.options.Random() | 1, Store: b.store,
		Now: n.options.Now, Log: n.log,
	}
	if c := b.common; c != nil {
		shards := c.Shards()
		o.Cluster = &region.Cluster{
			Shard: shards.Shard(), Samples: c.Group(join.GroupSamples), Keys: c.KeyspacesOf(shards.Shard()),
			Client: shards.Client, Server: shards.Server, Processes: c.Processes,
		}
		c.SetProcess(o.Process)
	}
	link := region.New(o)
	link.SetPeers(settings.Addresses())
	n.registry.MustRegister(link)
	r.board.Report(link.ReportLags)
	r.link = link
	r.sources = samples.NewSources()
	return r
}

// noteCopy looks whether the folder is a plain copy. It follows loadOrigin, which looks too.
func (b *base) noteCopy() (tag string) {
	if b.node.folder.reading != nil {
		return ""
	}
	tag, err := copied.Tag(filepath.Join(b.config.Storage.Path, config.StoreFolder))
	if err != nil {
		b.node.log.Warn("a later copy of the data folder may pass for the present one", "error", err)
	}
	return tag
}

// soleCopyTag is empty in a cluster, whose nodes have one state and different folders.
func (b *base) soleCopyTag() string {
	if b.common != nil {
		return ""
	}
	return b.regions.copyTag
}

// regionPart serves the status of regions, and runs the link if there is one.
func regionPart(ctx context.Context, b *base, peers *samples.Service) (part.Part, error) {
	p := part.Part{Name: "regions", Routes: []api.Route{front.NodeStatus.On("GET", "/api/v1/status/regions", b.tellRegions)}}
	overrule := front.NodeAdmin.On("POST", "/api/v1/admin/regions/overrule", front.AnswerLine(peers.Overrule))
	p.Routes = append(p.Routes, overrule.Accepting("region tenant").At(api.AtLeader).OnShard1())
	if b.common != nil {
		methodRegionStatus.Serve(b.common.Shards().Server, func(ctx context.Context, _ struct{}) (region.Status, error) {
			return b.regions.board.Share(ctx), nil
		})
	}
	link := b.regions.link
	if link == nil {
		return p, nil
	}
	p.EarlyJobs = []part.Job{{Name: "region link", Run: link.Run}}
	p.Jobs = []part.Job{{Name: "requests of other regions", Run: link.Serve}}
	p.Reload = func(c config.Config) error {
		link.SetPeers(c.Cluster.Region.Addresses())
		return nil
	}
	p.Close = link.Close
	s := b.config.Cluster.Region
	credentials := wire.Credentials{SecretFile: s.SecretFile, CertFile: s.CertFile, KeyFile: s.KeyFile, CAFile: s.CAFile}
	return p, link.Listen(ctx, wire.Options{Address: s.Listen, Credentials: credentials, Network: b.node.options.Network})
}

// tellRegions shows the peers as this node sees them, so it also answers without a leader.
func (b *base) tellRegions(request *fasthttp.RequestCtx) {
	ctx, cancel := context.WithTimeout(context.Background(), shardCallMax)
	defer cancel()
	s := b.regions.link.Status()
	if b.common == nil {
		s.Add(b.regions.board.Share(ctx))
	} else {
		for _, r := range methodRegionStatus.AskEach(ctx, b.common.calls().Leader, b.common.Shards().Newest().Serving(), struct{}{}) {
			if r.Err != nil {
				r.Reply.Warnings = []string{fmt.Sprintf("The lags and keyspaces of shard %d are not known: %v", r.From, r.Err)}
			}
			s.Add(r.Reply)
		}
	}
	if !front.MayKeys(request) {
		delete(s.Details, region.DetailConflicts)
	}
	front.SucceedAPI(request, s)
}
