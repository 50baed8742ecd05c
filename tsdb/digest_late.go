package tsdb

import (
	"context"
	"errors"
	"slices"

	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// digestLateDays computes the digests that days with late generations would have after a merge. So replicas compare
// such days however each has divided the samples. It returns when the next seals may be due.
func (u *upkeep) digestLateDays(ctx context.Context) error {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	v, err := u.current.Acquire()
	if err != nil {
		return err
	}
	v = u.current.WithoutEpochs(v, v.Generations, v.Derived)
	defer u.current.Release(v)
	started := u.now()
	for raw := range v.Partitions() {
		if len(raw) == 1 || !digestible(raw) || raw[0].End() > started.UnixMilli() || view.MergedDigest(raw) != "" {
			continue
		}
		day := v.Day(raw[0].Partition(), raw[0].End())
		kept := compact.Kept(day)
		if len(kept) == 0 || day.AwaitsMerge() {
			continue
		}
		err := digestLateDay(ctx, &u.jobs, day, kept[0])
		if ctx.Err() != nil || errors.Is(err, ErrClosed) {
			return err
		}
		if err != nil { // A seal reports damage, and pauses between its attempts.
			u.log.Warn("partition with late samples is compacted whole, so that replicas can compare it",
				"generation", kept[0].ID.String(), "error", err)
			day.AwaitMerge()
		}
		if u.now().Sub(started) >= sealLook {
			break
		}
	}
	return nil
}

func digestLateDay(ctx context.Context, env *compact.Env, day *view.Day, main *view.Generation) error {
	late := slices.DeleteFunc(slices.Clone(day.Raw), func(g *view.Generation) bool { return g == main })
	before, after, err := compact.LateDigests(ctx, env, main, late)
	if err != nil {
		return err
	}
	for i := range before { // The negative of a sum is its complement plus one.
		negative := digestSum{^before[i].Sum[0], ^before[i].Sum[1]}
		negative.add(1, 0)
		before[i].Sum = negative
	}
	sum := sealedDigest{}
	sum.add(day.Tenant, slices.Concat(main.Flushes[0].Sealed.Digests, before, after))
	view.KeepMergedDigest(day.Raw, sum.String())
	return nil
}

// digestible reports whether all generations are sealed and complete.
func digestible(raw []*view.Generation) bool {
	return !slices.ContainsFunc(raw, func(g *view.Generation) bool { return isFlushed(g) || g.Incomplete })
}
