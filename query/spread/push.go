package spread

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/exec"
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
func (q *Querier) Evaluators(ctx context.Context, mint, maxt int64) ([]query.Evaluator, error) {
	tasks, err := q.views.Assign(ctx, max(mint, q.mint), min(maxt, q.maxt))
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
	defer from.Close()
	if q, ok := from.(*Querier); ok {
		from = countingQuerier{q, v}
	}
	if err := v.node.options.Pulls.Evaluate(ctx, from, p.Part, send); err != nil {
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

// countingQuerier lets a shard that holds old samples of other slots count its present series without listing them.
type countingQuerier struct {
	*Querier
	view *View
}

// Count implements exec.Counter, if this shard's samples of the census's time are exactly those of the slots.
func (q countingQuerier) Count(ctx context.Context, c exec.Census) (groups []exec.Counted, points int64, ok bool, err error) {
	placed, shard := q.view.placed, q.view.node.options.Directory.Shard()
	own := placed.Shard(shard)
	interferes := func(h placement.Hold) bool {
		return h.Before > c.From+1 && (h.Shard == shard || !h.Slots.Intersect(own.Slots).Empty())
	}
	if *q.slots != own.Slots || !own.Erasing.Empty() || slices.ContainsFunc(placed.Holds, interferes) {
		return nil, 0, false, nil
	}
	from, err := q.view.storage.Columns(q.mint, q.maxt)
	if err != nil {
		return nil, 0, false, err
	}
	defer from.Close()
	counter, ok := from.(exec.Counter)
	if !ok {
		return nil, 0, false, nil
	}
	groups, points, ok, err = counter.Count(ctx, c)
	q.views.Warn(shard, textsOf(from.Warnings()))
	return groups, points, ok, err
}
