package deletion

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/replica"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

var method = call.JSONMethod[request, reply]{Name: "deletion", At: call.Leader}

// awaitMax is how long one call waits for a deletion.
const awaitMax = 2 * time.Second

// request asks for a shard's numbers, and for what its other fields name.
type request struct {
	// Shard and ID name the logs that are meant. An address may have passed to another shard.
	Shard placement.Number `json:"shard"`
	ID    string           `json:"id"`
	// Deliver is to be logged. Without selectors the shard passes over all numbers up to its own.
	Deliver *replica.Deletion `json:"deliver,omitempty"`
	// Fetch is the number of a deletion to return.
	Fetch uint64 `json:"fetch,omitempty"`
	// Await is like Fetch. The shard waits a moment for that deletion, and returns only its reports.
	Await uint64 `json:"await,omitempty"`
	// Tenant asks for the reports of a tenant.
	Tenant string `json:"tenant,omitempty"`
	// Estimate asks for the cost of a deletion.
	Estimate *replica.Deletion `json:"estimate,omitempty"`
}

type reply struct {
	replica.Numbers
	Kept    *replica.Deletion     `json:"kept,omitempty"`
	Reports []tsdb.DeletionReport `json:"reports,omitempty"`
	Cost    tsdb.DeletionCost     `json:"cost,omitzero"`
}

// Handle lets the first shard's leader call this node.
func (d *Deleter) Handle(s call.Registry) { method.Serve(s, d.serve) }

func (d *Deleter) serve(ctx context.Context, q request) (none reply, _ error) {
	own := d.options.Directory.Shard()
	if s := d.options.Directory.Logged().Shard(own); own != q.Shard || s == nil || s.ID != q.ID {
		return none, fmt.Errorf("%w: it is not of the shard %d that the caller knows", call.ErrUnavailable, q.Shard)
	}
	if q.Deliver != nil {
		if err := d.take(ctx, *q.Deliver); err != nil {
			return none, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
		}
	}
	if q.Estimate != nil {
		wanted, err := q.Estimate.Parse()
		if err != nil {
			return none, err
		}
		wanted.Tenant = d.options.Tenant(q.Estimate.TenantName)
		cost, err := d.options.Cost(ctx, wanted)
		return reply{Numbers: d.options.Log.Deletions(), Cost: cost}, err
	}
	return d.answer(ctx, &q)
}

// take logs another shard's deletion, if it is the next one here.
func (d *Deleter) take(ctx context.Context, next replica.Deletion) error {
	next.Tenant = tenant.None
	if len(next.Selectors) > 0 {
		next.Tenant = d.options.Tenant(next.TenantName)
	}
	if err := d.log(ctx, next); !errors.Is(err, replica.ErrOutOfOrder) {
		return err
	}
	return nil
}

func (d *Deleter) answer(ctx context.Context, q *request) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, awaitMax)
	defer cancel()
	r.Numbers = d.options.Log.AwaitDeletion(ctx, q.Await)
	if number := max(q.Fetch, q.Await); number > 0 {
		kept, err := d.options.Find(number)
		if err == nil {
			r.Kept = &kept
		} else if q.Fetch > 0 || r.Logged < number {
			return r, err
		}
	}
	if q.Tenant != "" {
		r.Reports, err = d.options.Reports(d.options.Tenant(q.Tenant))
	}
	if q.Await > 0 {
		r.Reports = slices.DeleteFunc(r.Reports, func(report tsdb.DeletionReport) bool { return report.Number != q.Await })
	}
	return r, err
}
