package move

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// The methods. The replies to methodSend and methodSettle are a tsdb.Tally.
var (
	// A holder's replica tells its newest time, its partitions, and whether it has erased all.
	methodNewest = call.JSONMethod[struct{}, int64]{Name: "move.newest", Versioned: true}
	methodSurvey = call.JSONMethod[struct{}, []Partition]{Name: "move.survey", Versioned: true}
	methodErased = call.JSONMethod[struct{}, bool]{Name: "move.erased", Versioned: true}
	// The owner's leader opens an attempt. A holder's replica exports the unit to all members of the owner.
	// The leader logs the adoption, and each member makes it readable.
	methodBegin  = call.JSONMethod[Partition, attempt]{Name: "move.begin", At: call.Leader, Versioned: true}
	methodSend   = call.JSONMethod[sending, call.Raw]{Name: "move.send", Versioned: true}
	methodAdopt  = call.JSONMethod[attempt, attempt]{Name: "move.adopt", At: call.Leader, Versioned: true}
	methodSettle = call.JSONMethod[attempt, call.Raw]{Name: "move.settle", Versioned: true}
	// A holder's replica sends a tenant's metadata, and the owner's leader takes it in pieces.
	methodDescribe = call.JSONMethod[Unit, call.None]{Name: "move.describe", Versioned: true}
	methodMetadata = call.JSONMethod[described, call.None]{Name: "move.metadata", At: call.Leader, Versioned: true}

	methodProgress = call.JSONMethod[call.None, []Progress]{Name: "move.progress", At: call.Leader} // of the first shard
)

// methodStage has a member of the owner take an export; see transfer.go.
const methodStage = "move.stage"

// Handle has s serve this node's part.
func (v *Mover) Handle(s *call.Server) {
	current := afterBarrier{v, s}
	methodNewest.Serve(current, func(ctx context.Context, _ struct{}) (int64, error) { return v.o.DB.Newest(ctx) })
	methodSurvey.Serve(current, v.serveSurvey)
	methodErased.Serve(current, func(context.Context, struct{}) (bool, error) { return len(v.noted().Cuts) == 0, nil })
	methodBegin.Serve(current, v.serveBegin)
	methodSend.Serve(current, v.serveSend)
	current.Handle(methodStage, call.Method{Versioned: true, Serve: v.serveStage})
	methodAdopt.Serve(current, v.propose)
	methodSettle.Serve(current, v.serveSettle)
	methodDescribe.Serve(current, v.serveDescribe)
	methodMetadata.Serve(current, v.serveMetadata)
	methodProgress.Serve(s, func(context.Context, call.None) ([]Progress, error) {
		if j := v.job.Load(); j != nil {
			return j.Progress(), nil
		}
		return nil, call.ErrUnavailable
	})
}

// afterBarrier has methods pass a barrier before they are served. After a start the stored map is ahead of
// the samples that the log brings back, and a replica may lack the last entry of an attempt.
type afterBarrier struct {
	*Mover
	server *call.Server
}

// Handle implements call.Registry.
func (v afterBarrier) Handle(name string, m call.Method) {
	serve := m.Serve
	m.Serve = func(ctx context.Context, c *call.Call) error {
		if err := errors.Join(v.o.Unfit(), v.o.Group.Barrier(ctx)); err != nil {
			return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
		}
		// The old nodes may yet keep the shard. They have samples that this store lacks, and would lack what it adopts.
		if v.o.Directory.Unlisted() && name != methodErased.Name {
			return fmt.Errorf("%w: this store was reset or restored, and the map does not list it yet", call.ErrUnavailable)
		}
		if v.o.Directory.Logged().Version != c.Version {
			return call.ErrOtherMap
		}
		return serve(ctx, c)
	}
	v.server.Handle(name, m)
}

func (v *Mover) serveSurvey(ctx context.Context, _ struct{}) ([]Partition, error) {
	held, err := v.o.DB.Holdings(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]Partition, 0, len(held))
	for p, bytes := range held {
		t := v.o.Tenants.ByID(p.Tenant)
		if t == nil {
			return nil, fmt.Errorf("tenant %d has samples and no name", p.Tenant)
		}
		list = append(list, Partition{Tenant: t.Name, Start: p.Start, End: p.Start + v.o.DB.Width().Milliseconds(), Bytes: int64(bytes)})
	}
	return list, nil
}

// described is some of a tenant's metadata.
type described struct {
	Tenant  string            `json:"tenant"`
	Metrics []series.Metadata `json:"metrics"`
}

// describedMax is how many metrics one call describes.
const describedMax = 1000

func (v *Mover) serveDescribe(ctx context.Context, u Unit) (none call.None, _ error) {
	t, ok := v.o.Tenants.Find(u.Tenant)
	if !ok {
		return none, nil
	}
	leader := call.Under(call.Version(ctx), v.o.Caller.Leader)
	for some := range slices.Chunk(v.o.DB.Metadata(t.ID, "", 0), describedMax) {
		if _, err := methodMetadata.Ask(ctx, leader, u.To, described{u.Tenant, some}); err != nil {
			return none, err
		}
	}
	return none, nil
}

// serveMetadata takes what this shard does not know: its own metadata is the newer one.
func (v *Mover) serveMetadata(ctx context.Context, d described) (none call.None, _ error) {
	t, err := v.o.Tenants.Adopt(d.Tenant)
	if err != nil {
		return none, err
	}
	var batch series.Batch
	batch.Metadata = slices.DeleteFunc(d.Metrics, func(m series.Metadata) bool { return len(v.o.DB.Metadata(t.ID, m.Metric, 1)) > 0 })
	if len(batch.Metadata) == 0 {
		return none, nil
	}
	if _, err = v.o.DB.AppendAt(ctx, call.Version(ctx), t.ID, &batch); errors.Is(err, tsdb.ErrFollowing) {
		return none, call.ErrNotLeader
	}
	return none, err
}
