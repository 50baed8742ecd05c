package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/outage"
)

// The calls by which shards share scraping and rules.
var (
	methodRules = call.JSONMethod[rules.Request, rules.Reply]{Name: "rules", At: call.Leader}
	methodShare = call.JSONMethod[call.Raw, call.Raw]{Name: "share", At: call.Leader} // api.API.DescribeShare
)

const (
	// workCallMax bounds each of these calls.
	workCallMax = 10 * time.Second
	// followMax is how long a page of rules waits for the first shard's newest edits.
	followMax = time.Second
)

// working returns the shards that share the targets.
func (c *clustered) working() ([]placement.Number, <-chan struct{}) {
	changed := c.Shards().Changed()
	return c.Shards().Newest().Working(), changed
}

// ruleShards connects the node's ruler to those of the other shards.
func (c *clustered) ruleShards(outages *outage.Watch, alerts *alerting) rules.Shards {
	if c == nil {
		return rules.Shards{}
	}
	shards := c.Shards()
	ask := func(ctx context.Context, q rules.Request) (rules.Reply, error) {
		ctx, cancel := context.WithTimeout(ctx, workCallMax)
		defer cancel()
		q.GoesOn = outages.SeveralShards()
		q.Leaderless = outages.Leaderless()
		return methodRules.Ask(ctx, outages.Through(shards.Client.Leader), placement.First, q)
	}
	return rules.Shards{
		Own: shards.Shard(), Sharded: shards.Sharded, Working: outages.Working, Ask: ask, Receive: alerts.receive,
		FirstAway: shards.FirstAway, Deputy: alerts.postToDeputy,
		Several: outages.SeveralShards, Unavailable: api.ErrUnavailable,
	}
}

// leaders implements api.Leaders.
type leaders struct {
	common *clustered
	ruler  *ruling
}

// leaders returns nil on a single node.
func (c *clustered) leaders(ruler *ruling) api.Leaders {
	if c == nil {
		return nil
	}
	return leaders{c, ruler}
}

// serveWork returns a job that opens the ruler and the API to other shards. It runs once the log is replayed.
func (c *clustered) serveWork(ruler *ruling, reads *api.API) part.Job {
	return part.Job{Name: "shares", Run: func(ctx context.Context) error {
		if c != nil {
			methodRules.Serve(c.Shards().Server, func(ctx context.Context, q rules.Request) (rules.Reply, error) {
				if err := ruler.from.outages.Called(q.Shard, q.Leaderless...); err != nil && q.GoesOn {
					return rules.Reply{}, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
				}
				reply, err := ruler.Serve(ctx, q)
				return reply, tryAgainIfInactive(err)
			})
			methodShare.Serve(c.Shards().Server, func(ctx context.Context, q call.Raw) (call.Raw, error) {
				reply, err := reads.DescribeShare(ctx, q)
				return reply, tryAgainIfInactive(err)
			})
		}
		<-ctx.Done()
		return nil
	}}
}

func tryAgainIfInactive(err error) error {
	if errors.Is(err, rules.ErrInactive) {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	return err
}

// Sharded implements api.Leaders.
func (l leaders) Sharded() bool { return l.common.Shards().Sharded() }

// Tenant implements api.Leaders.
func (l leaders) Tenant(ctx *fasthttp.RequestCtx) string { return front.ForwardedCaller(ctx).Tenant }

// Ask implements api.Leaders.
func (l leaders) Ask(ctx context.Context, request []byte) (replies [][]byte, missing []error) {
	ctx, cancel := context.WithTimeout(ctx, workCallMax)
	defer cancel()
	working, _ := l.common.working()
	if evaluating, _ := l.ruler.from.outages.Working(); !slices.Contains(working, evaluating[0]) {
		working = append(evaluating[:1], working...) // Shard 1 has taken all groups.
	}
	for _, r := range methodShare.AskEach(ctx, l.common.calls().Leader, working, request) {
		if r.Err != nil {
			missing = append(missing, fmt.Errorf("the targets and rule groups of shard %d are missing: %w", r.From, r.Err))
		} else {
			replies = append(replies, r.Reply)
		}
	}
	return replies, missing
}

// Rules implements api.Leaders.
func (l leaders) Rules(ctx context.Context, name string) (status.Report, error) {
	r := l.ruler
	if l.common.directory().InFirstShard() {
		t, ok := r.known.Find(name)
		if !ok {
			return status.Report{}, nil
		}
		return r.Report(t.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	if !l.common.directory().FirstAway() {
		_ = r.Follow(ctx) // without the first shard, the groups that run are the answer
	}
	return r.ReportNamed(name)
}

// localTenant returns this shard's number of a tenant that the ruler names by that of the first shard.
func (r *ruling) localTenant(id series.TenantID) (series.TenantID, error) {
	if r.first || id == series.DefaultTenant {
		return id, nil
	}
	register := r.known.Register // It waits until this shard has logged the tenant's layout.
	if r.node.Member().Shards().FirstAway() {
		register = r.known.Adopt
	}
	t, err := register(r.TenantName(id))
	if err != nil {
		return 0, err
	}
	return t.ID, nil
}
