package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/rules/schedule"
)

// A plan with a query offset begins by writing into the past. A copy may have put another region's results there
// before it could know of the plan. Each such result stands for the round before it, which the group leaves out.

// taken returns the hashes of a rule's series that have a result for the round whose samples have a time.
func (g *Group) taken(ctx context.Context, rule int, at time.Time) (map[uint64]bool, error) {
	found, err := g.copied(ctx, rule, at)
	if err != nil {
		return nil, err
	}
	for hash, has := range g.repeated(ctx, rule, at) {
		if found == nil {
			found = map[uint64]bool{}
		}
		found[hash] = found[hash] || has
	}
	return found, nil
}

// copied returns the series that have another region's result.
func (g *Group) copied(ctx context.Context, rule int, at time.Time) (map[uint64]bool, error) {
	if g.settings.Peers.Announce == nil || g.offset <= 0 {
		return nil, nil
	}
	if g.peers.begun != g.plan {
		if await := g.settings.Peers.AwaitCopies; await != nil {
			await(ctx, g.tenant.env.TenantName(g.id.Tenant))
		}
		g.peers.begun = g.plan
		g.peers.begunAt = g.tenant.env.Now()
	}
	if at.After(g.peers.begunAt) {
		return nil, nil
	}
	r := g.rules[rule]
	found, err := g.readResults(ctx, r, at.UnixMilli()+1, at.Add(g.interval).UnixMilli()-1)
	if err != nil {
		return nil, fmt.Errorf("the results are not stored, as those that were copied from other regions cannot be read: %w", err)
	}
	return found, nil
}

// repeated returns the series that the group's last evaluator has recorded for this round. A second evaluation may read
// these results, and its greater values would replace them.
func (g *Group) repeated(ctx context.Context, index int, at time.Time) map[uint64]bool {
	r := g.rules[index]
	_, owes := g.rounds.Owes(index)
	again := owes || g.counts.rounds == 0 && g.tenant.env.Shards.Sharded()
	mayRecordTwice := again && r.recording != nil && !g.catchesUp()
	if !mayRecordTwice || at.Add(g.offset).Sub(g.tenant.started()) >= schedule.HandoverMax {
		return nil
	}
	// After a problem each read might wait for an absent shard. Only a rule that reads its group's results is worth that.
	if g.problem != nil && !slices.ContainsFunc(g.rules, func(o *rule) bool { return slices.Contains(r.inputs.Metrics, o.name) }) {
		return nil
	}
	found, err := g.readResults(ctx, r, at.UnixMilli(), at.UnixMilli())
	if err != nil {
		g.problem = fmt.Errorf("the round may run twice, as the results of %s cannot be read: %w", r.name, err)
	}
	return found
}

func (g *Group) readResults(ctx context.Context, r *rule, from, to int64) (found map[uint64]bool, err error) {
	q, err := g.tenant.env.backend.Queryable(g.id.Tenant).Querier(from, to)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	found = map[uint64]bool{}
	var it chunkenc.Iterator
	for _, metric := range r.outputs() {
		set := q.Select(ctx, false, nil, r.selector(metric)...)
		for err == nil && set.Next() {
			it = set.At().Iterator(it)
			found[set.At().Labels().Hash()] = hasValue(it, from, to)
			err = it.Err()
		}
		err = errors.Join(err, set.Err(), errors.Join(set.Warnings().AsErrors()...))
	}
	return found, err
}

func hasValue(it chunkenc.Iterator, from, to int64) bool {
	for kind := it.Seek(from); kind != chunkenc.ValNone && it.AtT() <= to; kind = it.Next() {
		if kind != chunkenc.ValFloat {
			return true
		}
		if _, v := it.At(); !value.IsStaleNaN(v) {
			return true
		}
	}
	return false
}
