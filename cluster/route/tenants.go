package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/tenant"
)

// registerMax is how long a new tenant may take.
const registerMax = 10 * time.Second

// decision is the response to methodTenant, whose body is the name.
type decision struct {
	// TooMany says why the tenant may not exist. It is empty if the shard has it.
	TooMany string `json:"tooMany,omitempty"`
}

// register implements tenant.Delegate. The first shard decides whether the tenant may exist. Then this
// node's own shard gives it a number.
func (r *Router) register(name string) (*tenant.Tenant, error) {
	if r.direct(r.options.Directory.Newest()) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), registerMax)
	defer cancel()
	own := r.options.Directory.Shard()
	failed := func(shard placement.Number, err error) error {
		return fmt.Errorf("shard %d has not registered the tenant %q (%s): %w", shard, name, err.Error(), ErrRetry)
	}
	for _, shard := range slices.Compact([]placement.Number{placement.First, own}) {
		d, err := methodTenant.Ask(ctx, r.options.Caller.Leader, shard, call.Raw(name))
		if err != nil {
			return nil, failed(shard, err)
		}
		if d.TooMany != "" {
			return nil, fmt.Errorf("%w: %s", tenant.ErrTooMany, d.TooMany)
		}
	}
	err := r.options.Group.Barrier(ctx)
	if t, ok := r.options.Tenants.Find(name); ok {
		return t, nil
	}
	return nil, failed(own, errors.Join(errors.New("this node is behind"), err))
}

func (r *Router) serveTenant(_ context.Context, name call.Raw) (decision, error) {
	register := r.options.Tenants.Adopt
	if r.options.Directory.Shard() == placement.First {
		register = r.options.Tenants.Decide
	}
	_, err := register(string(name))
	if errors.Is(err, tenant.ErrTooMany) {
		return decision{strings.TrimPrefix(err.Error(), tenant.ErrTooMany.Error()+": ")}, nil
	}
	return decision{}, forCaller(err)
}
