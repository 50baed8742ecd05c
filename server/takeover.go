package server

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/region/catchup"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// Takeover copies the history that a Prometheus has left into the node. Package transfer implements it.
type Takeover interface {
	// Plan finds out what is left to copy, and Run copies it. Own is the node's folder.
	Plan(ctx context.Context, own string, to destination, keeper *gaps.Keeper, log *slog.Logger)
	Run(ctx context.Context)
	// Deleted follows each deletion, so that a later copy does not bring the samples back.
	Deleted() error
	takeoverProgress
}

// takeoverProgress says how far a Takeover is.
type takeoverProgress interface {
	Status() any
	Counts() (pending, losses int, waiting bool)
	// Incomplete returns an error while history is still arriving.
	Incomplete() error
}

// destination is the node as a Takeover sees it.
type destination = interface {
	Append(ctx context.Context, b *series.Batch) (series.Outcome, error)
	Sync(ctx context.Context) error
	Room() error
	Oldest() int64
	eraser
}

// eraser is the part of a destination by which a Takeover honours deletions.
type eraser = interface {
	Deletions() ([]tsdb.DeletionReport, error)
	Querier(mint, maxt int64) (storage.Querier, error)
	Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) error
}

// takeoverPart runs the node's Takeover. A node without one has the same route and metrics.
func takeoverPart(b *base, keeper *gaps.Keeper, forwarder *forward.Forwarder, catchUp *catchup.Service) part.Part {
	t := b.node.options.Takeover
	b.node.registry.MustRegister(takeoverMetrics(t)...)
	tell := func(ctx *fasthttp.RequestCtx) {
		if t == nil {
			front.SucceedAPI(ctx, map[string]string{"state": "none"})
			return
		}
		front.SucceedAPI(ctx, t.Status())
	}
	p := part.Part{Name: "takeover", Routes: []api.Route{front.NodeStatus.On("GET", "/api/v1/status/takeover", tell)}}
	if t == nil {
		return p
	}
	p.Recovered = func(ctx context.Context) error { // So the first query and the first rule know whether history is missing.
		t.Plan(ctx, b.config.Storage.Path, historyStore{b, forwarder, catchUp}, keeper, b.node.log)
		return nil
	}
	p.Jobs = []part.Job{{Name: "takeover", Run: func(ctx context.Context) error {
		t.Run(ctx)
		return nil
	}}}
	return p
}

func takeoverMetrics(t Takeover) []prometheus.Collector {
	gauge := func(name, help string, pick func(pending, losses int, waiting bool) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "varve_takeover_" + name, Help: help}, func() float64 {
			if t == nil {
				return 0
			}
			return float64(pick(t.Counts()))
		})
	}
	return []prometheus.Collector{
		gauge("pending_parts", "Parts of Prometheus's data folder that are yet to be copied.", func(n, _ int, _ bool) int { return n }),
		gauge("losses", "Damaged files and other reasons for which data of Prometheus was not copied.", func(_, n int, _ bool) int { return n }),
		gauge("waiting", "1 while an error or a lack of disk space holds up the takeover of Prometheus's data.", func(_, _ int, waiting bool) int {
			if waiting {
				return 1
			}
			return 0
		}),
	}
}

// historyStore implements destination. Prometheus has relabelled its samples already.
type historyStore struct {
	*base
	forwarder *forward.Forwarder
	catchUp   *catchup.Service // nil without a region
}

func (h historyStore) Append(ctx context.Context, b *series.Batch) (series.Outcome, error) {
	b.Source = h.localSource() | series.History // It lacks region.label, so another region may have the same series.
	if h.catchUp != nil {
		h.catchUp.KeepsHistory(tenant.Default, b)
	}
	return h.db.Append(ctx, series.DefaultTenant, b)
}

func (h historyStore) Sync(ctx context.Context) error { return h.db.Flush(ctx) }

func (h historyStore) Deletions() ([]tsdb.DeletionReport, error) {
	return h.db.Deletions(series.DefaultTenant)
}

func (h historyStore) Querier(mint, maxt int64) (storage.Querier, error) {
	return h.db.Querier(series.DefaultTenant, mint, maxt)
}

func (h historyStore) Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) error {
	_, err := h.delete(ctx, tsdb.Deletion{Tenant: series.DefaultTenant, Selectors: selectors, Min: mint, Max: maxt})
	return err
}

// A takeover leaves a twentieth of the disk, up to a bound, free above the reserve for new samples.
const (
	takeoverSpareShare    = 20
	takeoverSpareBytesMax = 4 << 30
)

func (h historyStore) Room() error {
	// History is not sent, but it lies in the log, where it would push new samples out of a queue.
	for _, s := range h.forwarder.Status() {
		if s.State != forward.StateRemoved && s.QueuedBytes > s.BytesMax/2 {
			return fmt.Errorf("the queue of forwarding to %s is half full, and the rest is kept for new samples: "+
				"see /api/v1/status/forward, or raise forward.max-queue-bytes", s.Name)
		}
	}
	used, total := h.node.options.Disk(h.config.Storage.Path)
	spare := h.store.Reserve() + min(total/takeoverSpareShare, takeoverSpareBytesMax)
	if total == 0 || total-used >= spare {
		return nil
	}
	return fmt.Errorf("less than %s of the disk is free, which is kept for new samples: enlarge the volume, or remove old blocks and restart",
		config.FormatSize(uint64(spare)>>20<<20))
}

func (h historyStore) Oldest() int64 {
	r := h.node.Config().Retention
	if r.Time == 0 || r.Policies != nil {
		return math.MinInt64
	}
	return h.node.options.Now().Add(-r.Time).UnixMilli()
}

// standIn changes the routes of a node that replaces a Prometheus. The node takes only the writes that
// Prometheus would take, and no deletion while history is still arriving.
func (n *Node) standIn(routes []api.Route) {
	p := n.options.Prometheus
	t := n.options.Takeover
	if p == nil {
		return
	}
	for i, r := range routes {
		switch why := closedUnder(p, &r); {
		case why != "":
			routes[i].Admit = nil
			routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
				ctx.SetConnectionClose() // The body stays unread.
				front.FailText(ctx, fasthttp.StatusNotFound, why)
			}
		case t == nil:
		case r.Path == "/api/v1/admin/tsdb/delete_series", r.Path == "/api/v1/admin/archive/delete":
			routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
				if err := t.Incomplete(); err != nil {
					front.ComeAgain(ctx, "deleted samples would come back, because "+err.Error())
					return
				}
				r.Handle(ctx)
				if err := t.Deleted(); err != nil { // The next start reads the node's own list, which has the latest deletions.
					n.log.Warn("deletion is not yet noted for later takeovers", "err", err)
				}
			}
		}
	}
}

// closedUnder returns why a route is closed under a command line of Prometheus; "" if it is open.
func closedUnder(p *config.Prometheus, r *api.Route) string {
	switch {
	case r.Path == "/api/v1/write", r.Path == "/api/v1/import/fit":
		if !p.RemoteWrite {
			return "remote write receiver needs to be enabled with --web.enable-remote-write-receiver"
		}
	case r.Path == "/api/v1/otlp/v1/metrics":
		if !p.OTLP {
			return "otlp write receiver needs to be enabled with --web.enable-otlp-receiver"
		}
	case strings.HasPrefix(r.Path, "/alertmanager/"), strings.HasPrefix(r.Path, "/config/v1/rules"): // Settings of their own open these.
	case r.Needs == api.Write, strings.HasPrefix(r.Path, "/kv/"):
		return "varve prometheus has this endpoint closed, because Prometheus lacks it: varve serve offers it"
	}
	return ""
}
