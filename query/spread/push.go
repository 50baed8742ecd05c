package spread

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/series"
)

// methodEvaluate runs a part of a query. Its body is a pushed. The frames are those of query.Engine.Evaluate, which are
// never empty. If the reads have warnings, an empty frame and their texts in JSON follow.
const methodEvaluate = "evaluate"

// pushed is a part of a query for one evaluator.
type pushed struct {
	Task  Task            `json:"task"`
	Times times           `json:"times"` // of the coordinator's querier
	Part  json.RawMessage `json:"part"`
}

var _ query.Sharded = (*Querier)(nil)

// Evaluators implements query.Sharded.
func (q *Querier) Evaluators(_ context.Context, mint, maxt int64) ([]query.Evaluator, error) {
	tasks, err := q.views.Assign(max(mint, q.mint), min(maxt, q.maxt), q.needed)
	evaluators := make([]query.Evaluator, len(tasks))
	for i := range tasks {
		task := &tasks[i]
		evaluators[i].Shard = int(task.Shard)
		evaluators[i].Run = func(ctx context.Context, part []byte, receive func([]byte) error) error {
			return q.views.push(ctx, &pushed{*task, times{q.mint, q.maxt}, part}, receive)
		}
	}
	return evaluators, err
}

// Shards implements query.Sharded. An evaluator has whole slots, also while they move, so the layout holds for it.
func (q *Querier) Shards() exec.Shards {
	return exec.Shards{By: q.views.Map.Layout(q.views.Tenant).By}
}

func (v *Views) push(ctx context.Context, p *pushed, receive func([]byte) error) error {
	body, err := json.Marshal(p)
	if err != nil {
		return err
	}
	var warnings []string
	ended := false
	err = v.Call(ctx, p.Task.Shard, methodEvaluate, body, func(frame []byte) error {
		switch {
		case ended:
			return json.Unmarshal(frame, &warnings)
		case len(frame) == 0:
			ended = true
			return nil
		}
		return receive(frame)
	})
	v.Warn(p.Task.Shard, warnings)
	if lost, ok := errors.AsType[*lostError](err); ok { // This node's evaluator has lost a view that it pulls from.
		v.fail(lost)
	}
	return err
}

// evaluate serves methodEvaluate.
func evaluate(ctx context.Context, v *View, body []byte, send func([]byte) error) error {
	p := new(pushed)
	if err := json.Unmarshal(body, p); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	from, err := v.Source(ctx, p.Task).Columns(p.Times.Min, p.Times.Max)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	if q, ok := from.(*Querier); ok {
		from = taskQuerier{q, v}
	}
	engine := v.node.options.Pulls
	if err := engine.Evaluate(engine.ForTenant(ctx, v.tenant), from, p.Part, send); err != nil {
		return err
	}
	warnings := textsOf(from.Warnings())
	if len(warnings) == 0 {
		return nil
	}
	texts, err := json.Marshal(warnings)
	if err != nil {
		return err
	}
	return errors.Join(send(nil), send(texts))
}

// taskQuerier is what an evaluator reads if it hides or pulls series.
type taskQuerier struct {
	*Querier
	view *View
}

// Select implements exec.Querier.
func (q taskQuerier) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	return chargeShown(ctx, func(ctx context.Context) (exec.Selection, error) { return q.Querier.Select(ctx, mint, maxt, ms) })
}

// SelectWindows implements exec.Windowed.
func (q taskQuerier) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	return chargeShown(ctx, func(ctx context.Context) (exec.WindowSelection, error) { return q.Querier.SelectWindows(ctx, read, ms) })
}

// chargeShown charges only the series that a selection shows. Another evaluator charges the hidden ones, and
// the coordinator adds both up.
func chargeShown[S merge.List](ctx context.Context, selectSeries func(context.Context) (S, error)) (S, error) {
	budget := series.BudgetFrom(ctx)
	s, err := selectSeries(series.WithBudget(ctx, listingBudget{budget}))
	if err != nil {
		return s, err
	}
	return s, budget.ChargeSeries(s.Len())
}

// listingBudget charges series as memory alone.
type listingBudget struct{ series.Budget }

// ChargeSeries implements series.Budget.
func (b listingBudget) ChargeSeries(n int) error { return b.Hold(int64(n) * seriesBytes) }

// Hold charges memory.
func (b listingBudget) Hold(n int64) error { return hold(b.Budget, n) }

// Count implements exec.Counter, if this shard's samples of the census's time are exactly those of the slots.
// So a shard that holds the past of other slots still counts its present series without listing them.
func (q taskQuerier) Count(ctx context.Context, c exec.Census) (groups []exec.Counted, points int64, ok bool, err error) {
	placed, shard := q.view.placed, q.view.node.options.Directory.Shard()
	own := placed.Shard(shard)
	interferes := func(h placement.Hold) bool {
		return h.Before > c.From+1 && (h.Shard == shard || !h.Slots.Intersect(own.Slots).Empty())
	}
	if *q.slots != own.Slots || !q.view.excess.Empty() || slices.ContainsFunc(placed.Holds, interferes) {
		return nil, 0, false, nil
	}
	from, err := q.view.storage.Columns(q.mint, q.maxt)
	if err != nil {
		return nil, 0, false, err
	}
	defer func() { _ = from.Close() }()
	counter, ok := from.(exec.Counter)
	if !ok {
		return nil, 0, false, nil
	}
	groups, points, ok, err = counter.Count(ctx, c)
	q.views.Warn(shard, textsOf(from.Warnings()))
	return groups, points, ok, err
}
