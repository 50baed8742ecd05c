package server

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/headroom"
	"github.com/varve-db/varve/server/part"
)

// importSpace tells imports what fits retention.size and the disks.
type importSpace struct {
	archived *archiving
	nodes    *headroom.Cluster
}

func newImportSpace(a *archiving) *importSpace {
	b, s := a.b, &importSpace{archived: a}
	o := headroom.Options{Measure: s.measure, Compact: s.compact, Waiting: a.mover.Waiting, Awaited: s.awaited, Log: b.node.log}
	if a.mover != nil {
		o.Move = a.mover.Step
		o.Correcting = func() bool { return correcting(a.gaps) }
	}
	s.nodes = &headroom.Cluster{Own: headroom.NewNode(o), Client: b.common.calls()}
	if d := b.common.directory(); d != nil {
		s.nodes.Shards = func() []placement.Number { return append(d.Others(), d.Shard()) }
		s.nodes.Own.Serve(b.common.Shards().Server)
	}
	return s
}

func (s *importSpace) part() part.Part {
	const name = "space for imports"
	fit := api.Route{Needs: api.Write, Runs: api.AtLeader, BodyBytesMax: api.Bodyless}.ForRestricted().Accepting("due space")
	fit.Accepts = fit.Accepts.WithFilters() // A proxy may add them to each request of an import.
	return part.Part{
		Name: name, Findings: s.nodes.Own.Findings, Jobs: []part.Job{{Name: name, Run: s.nodes.Own.Run}},
		Routes: []api.Route{fit.On("GET", "/api/v1/import/fit", front.AnswerAPI(s.serve))},
	}
}

func (s *importSpace) serve(request *fasthttp.RequestCtx) (any, *api.Refusal) {
	switch wanted := string(request.QueryArgs().Peek("space")); wanted {
	case "":
		return s.archived.kept.retention.ServeFit(request)
	case "show", "free":
		space, err := s.nodes.Ask(context.Background(), wanted == "free" && !s.archived.b.config.Storage.ReadOnly)
		if err != nil {
			return nil, api.Unavailable("measure the partitions: %v", err)
		}
		return space, nil
	}
	return nil, api.BadRequest("space has to be show or free")
}

func (s *importSpace) measure() (d headroom.Disk, err error) {
	const untold = 1 << 60 // A disk that does not tell its free space holds no import up.
	b, job := s.archived.b, s.archived.kept.retention.Job
	d = headroom.Disk{Spare: untold, LeastSpare: untold, Reserve: b.store.Reserve(), SizeLimit: job.Policy().BytesMax}
	// The footprint comes first, so work that ends meanwhile counts twice rather than never.
	d.Footprint, err = b.db.Compactions().Footprint(s.dueBy(job.Believed()))
	b.store.Measure()
	if spare, known := b.store.Spare(); known {
		d.Spare = spare
	}
	if spare, known := b.leastSpareBytes(); known {
		d.LeastSpare = spare
	}
	return d, err
}

// dueBy returns the millisecond by which the days end that are due for the archive.
func (s *importSpace) dueBy(now time.Time) int64 {
	if s.archived.mover == nil {
		return math.MinInt64
	}
	return now.Add(-s.archived.b.config.Archive.After).UnixMilli()
}

func (s *importSpace) compact(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, shardCallMax)
	defer cancel()
	if err := s.archived.b.group.Barrier(limited); err != nil {
		return err
	}
	return s.archived.b.db.Compactions().CompactHistory(ctx)
}

// awaited lets no day wait for an import, which may itself wait for the day's space.
func (s *importSpace) awaited(tenant string, start, end int64) error {
	imports := func(g gap.Gap) bool { return g.Cause == gap.Import && !g.Corrects() }
	return awaitedAmong(slices.DeleteFunc(slices.Clone(s.archived.gaps.Board().List().All()), imports), tenant, start, end)
}
