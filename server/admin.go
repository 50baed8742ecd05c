package server

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/tsdb"
)

// admin serves what may change or copy the whole database.
type admin struct {
	enabled bool
	taker   *snapshot.Taker
	flush   func(ctx context.Context) error
	seal    func(ctx context.Context) ([]tsdb.SealReport, error)
	thin    func(ctx context.Context) ([]tsdb.DownsampleReport, error)
	blocks  func() ([]tsdb.Block, error)
	digest  func() (string, error)
	damage  func() (damageStatus, error)
	tenant  func(series.TenantID) string
	log     *slog.Logger
}

func (a *admin) routes() []api.Route {
	blocks := front.NodeStatus.On("GET", "/api/v1/status/tsdb/blocks", a.listBlocks)
	blocks.Foreign = true
	return []api.Route{
		foreignAdmin.On("POST PUT", "/api/v1/admin/tsdb/snapshot", adminAPI(a.enabled, front.AnswerAPI(a.taker.ServeTake))),
		front.NodeAdmin.On("POST PUT", "/api/v1/admin/tsdb/flush", adminAPI(a.enabled, a.flushNow)),
		front.NodeAdmin.On("POST PUT", "/api/v1/admin/tsdb/seal", adminAPI(a.enabled, a.sealNow)),
		front.NodeAdmin.On("POST PUT", "/api/v1/admin/tsdb/downsample", adminAPI(a.enabled, a.downsampleNow)),
		blocks,
	}
}

// adminAPI returns handle if web.enable-admin-api is set, and else a refusal.
func adminAPI(enabled bool, handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	if enabled {
		return handle
	}
	return func(ctx *fasthttp.RequestCtx) { front.FailAPI(ctx, front.KindUnavailable, "admin APIs disabled") }
}

// failUpkeep responds 503 if the node lacks a leader, starts or stops.
func failUpkeep(ctx *fasthttp.RequestCtx, work string, err error) {
	passing := []error{
		lead.ErrNoLeader, lead.ErrIncomplete, lead.ErrUnreached, log.ErrNotLeader, member.ErrBehind,
		ingest.ErrUnconfirmed, ingest.ErrOverloaded,
	}
	if slices.ContainsFunc(passing, func(cause error) bool { return errors.Is(writeError(err), cause) }) {
		front.ComeAgain(ctx, work+": "+err.Error())
	} else {
		front.FailAPI(ctx, front.KindInternal, work+": "+err.Error())
	}
}

func (a *admin) flushNow(ctx *fasthttp.RequestCtx) {
	if err := a.flush(ctx); err != nil {
		a.log.Error("flush on request failed", "err", err)
		failUpkeep(ctx, "flush", err)
		return
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// sealed is a tsdb.SealReport as the API shows it.
type sealed struct {
	Tenant    series.TenantID `json:"tenant"`
	MinTime   int64           `json:"minTime"`
	MaxTime   int64           `json:"maxTime"`
	Inputs    int             `json:"inputs"`
	Series    uint64          `json:"numSeries"`
	Samples   uint64          `json:"numSamples"`
	BytesIn   uint64          `json:"bytesRead"`
	BytesOut  uint64          `json:"bytesWritten"`
	Conflicts int             `json:"conflicts"`
	Seconds   float64         `json:"seconds"`
}

// sealNow seals everything up to now and tells what became of it.
func (a *admin) sealNow(ctx *fasthttp.RequestCtx) {
	reports, err := a.seal(ctx)
	if err != nil {
		a.log.Error("seal on request failed", "err", err)
		failUpkeep(ctx, "seal", err)
		return
	}
	out := make([]sealed, 0, len(reports))
	for _, r := range reports {
		out = append(out, sealed{
			r.Tenant, r.Start, r.End, r.Inputs, r.Series, r.Samples, r.BytesIn, r.BytesOut, r.Conflicts, r.Took.Seconds(),
		})
	}
	front.SucceedAPI(ctx, struct {
		Partitions []sealed `json:"partitions"`
	}{out})
}

// downsampled is a tsdb.DownsampleReport as the API shows it.
type downsampled struct {
	Tenant   series.TenantID `json:"tenant"`
	MinTime  int64           `json:"minTime"`
	MaxTime  int64           `json:"maxTime"`
	Widths   []string        `json:"widths"`
	Series   uint64          `json:"numSeries"`
	Samples  uint64          `json:"numSamples"`
	Windows  uint64          `json:"numWindows"`
	BytesOut uint64          `json:"bytesWritten"`
	Seconds  float64         `json:"seconds"`
}

// downsampleNow makes the windows that are missing and tells what became of it.
func (a *admin) downsampleNow(ctx *fasthttp.RequestCtx) {
	reports, err := a.thin(ctx)
	if err != nil {
		a.log.Error("downsampling on request failed", "err", err)
		failUpkeep(ctx, "downsample", err)
		return
	}
	out := make([]downsampled, 0, len(reports))
	for _, r := range reports {
		var widths []string
		for _, width := range r.Widths {
			widths = append(widths, model.Duration(width).String())
		}
		out = append(out, downsampled{
			r.Tenant, r.Start, r.End, widths, r.Series, r.Samples, r.Windows, r.BytesOut, r.Took.Seconds(),
		})
	}
	front.SucceedAPI(ctx, struct {
		Partitions []downsampled `json:"partitions"`
	}{out})
}

// listBlocks lists the generations on disk.
func (a *admin) listBlocks(ctx *fasthttp.RequestCtx) {
	blocks, err := a.blocks()
	digest, digestErr := a.digest()
	damage, damageErr := a.damage()
	if err = errors.Join(err, digestErr, damageErr); err != nil {
		front.FailAPI(ctx, front.KindInternal, "list blocks: "+err.Error())
		return
	}
	if blocks == nil {
		blocks = []tsdb.Block{}
	}
	tenants := map[series.TenantID]string{}
	for i := range blocks {
		tenants[blocks[i].Tenant] = a.tenant(blocks[i].Tenant)
	}
	front.SucceedAPI(ctx, struct {
		SealedDigest string                     `json:"sealedDigest"`
		Blocks       []tsdb.Block               `json:"blocks"`
		Damage       damageStatus               `json:"damage"`
		Tenants      map[series.TenantID]string `json:"tenants"` // the names of the blocks' tenants
	}{digest, blocks, damage, tenants})
}
