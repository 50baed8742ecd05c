package server

import (
	"cmp"
	"path/filepath"

	"github.com/alecthomas/units"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/ingest/scrape/discoveries"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/monitors"
	"github.com/varve-db/varve/server/part"
)

// monitorsPart reads the Prometheus Operator's objects, if the settings ask for it.
func monitorsPart(b *base, writes *writing, ruler *ruling) part.Part {
	n, c := b.node, b.config.Monitors
	folder := filepath.Join(b.config.Storage.Path, config.MonitorsFolder)
	// The constant lets the linker leave the package out of a build without Kubernetes.
	if !discoveries.HasKubernetes || !c.Enabled {
		// Objects that are deleted meanwhile must not come back when the setting does.
		if err := monitors.Forget(folder); err != nil {
			n.log.Warn("stored objects not removed", "err", err)
		}
		return part.Part{Name: "monitors", Routes: []api.Route{monitorsRoute(noMonitors)}}
	}
	selects, _ := discoveries.ParseSelector(c.Selector) // The settings are valid.
	var evaluator monitors.Ruler
	if !b.config.Scrape.Forward.Agent {
		evaluator = ruler
	}
	settings := func(c config.Config) monitors.Settings {
		global := *c.Scrape.Jobs.Global()
		global.BodySizeLimit = cmp.Or(global.BodySizeLimit, units.Base2Bytes(c.Ingest.DecodedBytesMax)) // also without a file
		return monitors.Settings{Global: &global, Parser: ruler.parser(c), FileJobs: c.Scrape.Jobs.JobNames()}
	}
	cluster := discoveries.Cluster{Kubeconfig: c.Kubeconfig, UserAgent: "Varve/" + n.options.Build.Version}
	set := monitors.Open(cluster, writes.scraper, evaluator, settings(b.config), monitors.Options{
		Folder: folder, Trusted: c.Trusted(), Selector: c.Selector, Selects: selects, Log: n.log,
	})
	writes.scraper.CountFailures(set.Failures)
	return part.Part{
		Name: "monitors", Routes: []api.Route{monitorsRoute(set.Report)}, Findings: set.Findings,
		Jobs: []part.Job{{Name: "monitors", Run: set.Run}},
		Reload: func(c config.Config) error {
			set.Reload(settings(c))
			return nil
		},
	}
}

func noMonitors() monitors.Report {
	return monitors.Report{Watches: []monitors.Watch{}, Objects: []monitors.ObjectReport{}}
}

// monitorsRoute tells of the objects to the default tenant, which gets their samples.
func monitorsRoute(report func() monitors.Report) api.Route {
	return front.TenantStatus.At(api.AtLeader).On("GET", "/api/v1/targets/monitors", func(ctx *fasthttp.RequestCtx) {
		if front.TenantOf(ctx) != series.DefaultTenant {
			front.SucceedAPI(ctx, noMonitors())
			return
		}
		front.SucceedAPI(ctx, report())
	})
}
