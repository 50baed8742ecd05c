package move

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// The methods. Their bodies and replies are JSON.
const (
	methodNewest   = "move.newest"   // a holder's replica: its newest time
	methodSurvey   = "move.survey"   // a holder's replica: its partitions
	methodBegin    = "move.begin"    // the owner's leader opens an attempt
	methodSend     = "move.send"     // a holder's replica exports a unit to all members of the owner
	methodStage    = "move.stage"    // a member of the owner takes the export; see transfer.go
	methodAdopt    = "move.adopt"    // the owner's leader logs the adoption
	methodSettle   = "move.settle"   // a member of the owner makes it readable
	methodDescribe = "move.describe" // a holder's replica sends a tenant's metadata
	methodMetadata = "move.metadata" // the owner's leader takes some of it
	methodErased   = "move.erased"   // a holder's replica: whether it has erased all
	methodProgress = "move.progress" // the first shard's leader
)

// Handle has s serve this node's part.
func (v *Mover) Handle(s *call.Server) {
	for name, serve := range map[string]func(context.Context, *call.Call) error{
		methodNewest: decoding(v, v.serveNewest), methodSurvey: decoding(v, v.serveSurvey), methodErased: decoding(v, v.serveErased),
		methodSend: decoding(v, v.serveSend), methodStage: decoding(v, v.serveStage), methodSettle: decoding(v, v.serveSettle),
		methodDescribe: decoding(v, v.serveDescribe),
	} {
		s.Handle(name, call.Method{Versioned: true, Serve: serve})
	}
	s.Handle(methodBegin, call.Method{At: call.Leader, Versioned: true, Serve: decoding(v, v.serveBegin)})
	s.Handle(methodAdopt, call.Method{At: call.Leader, Versioned: true, Serve: decoding(v, v.propose)})
	s.Handle(methodMetadata, call.Method{At: call.Leader, Versioned: true, Serve: decoding(v, v.serveMetadata)})
	s.Handle(methodProgress, call.Method{At: call.Leader, Serve: func(_ context.Context, c *call.Call) error {
		j := v.job.Load()
		if j == nil {
			return call.ErrUnavailable
		}
		return c.ReplyJSON(j.Progress())
	}})
}

// decoding passes a barrier before it serves. After a start the stored map is ahead of the samples
// that the log brings back, and a replica may lack the last entry of an attempt.
func decoding[T any](v *Mover, serve func(context.Context, *call.Call, T) error) func(context.Context, *call.Call) error {
	return func(ctx context.Context, c *call.Call) error {
		var body T
		if err := json.Unmarshal(c.Body, &body); err != nil {
			return fmt.Errorf("decode the call %s: %w", c.Method, err)
		}
		if err := errors.Join(v.o.Unfit(), v.o.Group.Barrier(ctx)); err != nil {
			return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
		}
		// The old nodes may yet keep the shard. They have samples that this store lacks, and would lack what it adopts.
		if v.o.Directory.Unlisted() && c.Method != methodErased {
			return fmt.Errorf("%w: this store was reset or restored, and the map does not list it yet", call.ErrUnavailable)
		}
		if v.o.Directory.Logged().Version != c.Version {
			return call.ErrOtherMap
		}
		return serve(ctx, c, body)
	}
}

func (v *Mover) serveNewest(ctx context.Context, c *call.Call, _ struct{}) error {
	newest, err := v.o.DB.Newest(ctx)
	if err != nil {
		return err
	}
	return c.ReplyJSON(newest)
}

func (v *Mover) serveSurvey(ctx context.Context, c *call.Call, _ struct{}) error {
	held, err := v.o.DB.Holdings(ctx)
	if err != nil {
		return err
	}
	list := make([]Partition, 0, len(held))
	for p, bytes := range held {
		t := v.o.Tenants.ByID(p.Tenant)
		if t == nil {
			return fmt.Errorf("tenant %d has samples and no name", p.Tenant)
		}
		list = append(list, Partition{Tenant: t.Name, Start: p.Start, End: p.Start + v.o.DB.Width().Milliseconds(), Bytes: int64(bytes)})
	}
	return c.ReplyJSON(list)
}

func (v *Mover) serveErased(_ context.Context, c *call.Call, _ struct{}) error {
	return c.ReplyJSON(len(v.noted().Cuts) == 0)
}

// described is some of a tenant's metadata.
type described struct {
	Tenant  string            `json:"tenant"`
	Metrics []series.Metadata `json:"metrics"`
}

// describedMax is how many metrics one call describes.
const describedMax = 1000

func (v *Mover) serveDescribe(ctx context.Context, c *call.Call, u Unit) error {
	t, ok := v.o.Tenants.Find(u.Tenant)
	if !ok {
		return nil
	}
	for some := range slices.Chunk(v.o.DB.Metadata(t.ID, "", 0), describedMax) {
		r := call.Request{Method: methodMetadata, Version: c.Version, Body: encode(described{u.Tenant, some})}
		if _, err := v.o.Caller.Leader(ctx, u.To, r); err != nil {
			return err
		}
	}
	return nil
}

// serveMetadata takes what this shard does not know: its own metadata is the newer one.
func (v *Mover) serveMetadata(ctx context.Context, c *call.Call, d described) error {
	t, err := v.o.Tenants.Adopt(d.Tenant)
	if err != nil {
		return err
	}
	var batch series.Batch
	batch.Metadata = slices.DeleteFunc(d.Metrics, func(m series.Metadata) bool { return len(v.o.DB.Metadata(t.ID, m.Metric, 1)) > 0 })
	if len(batch.Metadata) == 0 {
		return nil
	}
	if _, err = v.o.DB.AppendAt(ctx, c.Version, t.ID, &batch); errors.Is(err, tsdb.ErrFollowing) {
		return call.ErrNotLeader
	}
	return err
}
