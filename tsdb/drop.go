package tsdb

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/need"
	"github.com/varve-db/varve/tsdb/view"
)

// Drop drops whole partitions, named by tenant, resolution and start, at once and
// for good: what they hold now. It takes the same time however much that is. Samples
// and windows of which other windows are still to be made stay, and so do windows that stand in
// for those that cannot be made.
func (u *upkeep) Drop(ctx context.Context, parts []Partition) error {
	u.flushMu.Lock() // no flush may add to what goes
	defer u.flushMu.Unlock()
	if u.unsettled {
		return fmt.Errorf("drop %d partitions: %w", len(parts), errUnsettled)
	}
	u.dropMu.Lock() // nor may windows go meanwhile that are to outlast it
	defer u.dropMu.Unlock()
	parts, err := u.thinned(parts)
	if err != nil {
		return fmt.Errorf("drop %d partitions: %w", len(parts), err)
	}
	named := map[Partition]bool{}
	for _, p := range parts {
		named[Partition{Tenant: p.Tenant, Resolution: p.Resolution, Start: p.Start}] = true
	}
	goes := func(id block.ID) bool {
		return named[Partition{Tenant: id.Tenant, Resolution: id.Resolution, Start: id.Start}]
	}
	u.generations.close(func(g *openGeneration) bool { return goes(g.ID) })
	gone, err := u.dropGenerations(func(g *view.Generation) bool { return goes(g.ID) }, func(*kv.Batch) {})
	if err != nil {
		return fmt.Errorf("drop %d partitions: %w", len(parts), err)
	}
	if gone > 0 {
		u.log.Info("partitions dropped", "partitions", len(parts), "generations", gone)
	}
	return nil
}

// thinned returns parts without those that windows are still to be made of, and without the
// samples of windows that may have to be made again: a deletion may take them away, or the log
// may hold late samples of their day. The caller holds dropMu.
func (u *upkeep) thinned(parts []Partition) ([]Partition, error) {
	inDoubt := u.erasing || u.epochs.recovering() // before the view, which then has the log's samples
	v, err := u.current.Acquire()
	if err != nil {
		return parts, err
	}
	defer u.current.Release(v)
	goes := map[block.ID]bool{}
	for _, p := range parts {
		goes[block.ID{Tenant: p.Tenant, Resolution: p.Resolution, Start: p.Start}] = true
	}
	unneeded := slices.DeleteFunc(slices.Clone(parts), func(p Partition) bool {
		day := v.Day(view.Partition{Tenant: p.Tenant, Start: p.Start}, p.Start+u.width.Milliseconds())
		going := func(width time.Duration) bool { // what was made goes too
			resolution, _ := block.ResolutionOf(width)
			return goes[block.ID{Tenant: p.Tenant, Resolution: resolution, Start: p.Start}]
		}
		policy := u.windows.Policy(day, u.lifetimes.Now())
		policy.Kept = slices.DeleteFunc(policy.Kept, going)
		if need.Of(need.OnDisk(day), block.ID{Resolution: p.Resolution}.WindowWidth(), policy) != need.None {
			return true
		}
		outlasts := func(g *view.Generation) bool { return !going(g.ID.WindowWidth()) }
		return p.Resolution == block.Raw && inDoubt && slices.ContainsFunc(day.Windows, outlasts)
	})
	u.checkPromises(v, goes, unneeded)
	return unneeded, nil
}

// checkPromises asserts the invariant of tsdb/need before a drop. A width whose own drop was asked for has expired.
func (u *upkeep) checkPromises(v *view.View, asked map[block.ID]bool, going []Partition) {
	resolutions := map[view.Partition][]uint8{}
	for _, p := range going {
		day := view.Partition{Tenant: p.Tenant, Start: p.Start}
		resolutions[day] = append(resolutions[day], p.Resolution)
	}
	for p, gone := range resolutions {
		day := v.Day(p, p.Start+u.width.Milliseconds())
		policy := u.windows.Policy(day, u.lifetimes.Now())
		promised := slices.ContainsFunc(policy.Promised, func(width time.Duration) bool {
			resolution, _ := block.ResolutionOf(width)
			return slices.Contains(policy.Kept, width) && !asked[block.ID{Tenant: p.Tenant, Resolution: resolution, Start: p.Start}]
		})
		// Other windows tell nothing once their samples are deleted.
		outlivedSamples := func(g *view.Generation) bool { return g.Derivation().Partial }
		hasData := len(day.Raw) > 0 || slices.ContainsFunc(day.Windows, outlivedSamples)
		stays := func(g *view.Generation) bool { return !slices.Contains(gone, g.ID.Resolution) }
		invariant.Check(!promised || !hasData || slices.ContainsFunc(slices.Concat(day.Raw, day.Windows), stays),
			"a day keeps some data while a promised width lasts", uint64(p.Tenant), uint64(p.Start))
	}
}

// DropBefore drops all samples before t, milliseconds: partitions that end at or
// before t leave at once and for good, and samples before t are neither
// accepted nor read until a reopening (reopen.go). t should be the end of a partition.
func (u *upkeep) DropBefore(_ context.Context, t int64) error { return u.DropLogged(t, math.MaxUint64) }

// DropLogged is DropBefore for the entry of a shared log at index. A later reopening makes it void.
func (u *upkeep) DropLogged(t int64, index uint64) error {
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	if index < u.horizon.reopened.Load() {
		return nil
	}
	return u.dropBeforeLocked(t)
}

func (u *upkeep) dropBeforeLocked(t int64) error {
	if t <= u.horizon.Load() {
		return nil
	}
	gone, err := u.dropGenerations(func(g *view.Generation) bool { return g.End() <= t }, func(batch *kv.Batch) {
		batch.Set(horizonKey, binary.BigEndian.AppendUint64(nil, uint64(t)))
	})
	if err != nil {
		return fmt.Errorf("drop partitions before %s: %w", formatTime(t), err)
	}
	u.horizon.Store(t)
	if gone > 0 {
		u.log.Info("partitions dropped", "before", formatTime(t), "generations", gone)
	}
	return nil
}

// dropGenerations takes generations out of the store and the view, in one synced
// batch, to which more may add. The caller holds dropMu.
func (u *upkeep) dropGenerations(goes func(*view.Generation) bool, more func(*kv.Batch)) (n int, err error) {
	v, err := u.current.Acquire()
	if err != nil {
		return 0, err
	}
	defer u.current.Release(v)
	var batch kv.Batch
	var gone []*view.Generation
	for _, g := range v.All() {
		if goes(g) {
			g.DeleteSummaries(&batch)
			gone = append(gone, g)
		}
	}
	changed := v.Outlasting(&batch, gone)
	more(&batch)
	if len(batch.Ops()) == 0 {
		return 0, nil
	}
	if err := u.store.Apply(&batch, kv.Sync); err != nil {
		return 0, err
	}
	for _, g := range gone {
		g.Dropped.Store(true)
	}
	u.current.Swap(func(v *view.View) {
		for _, list := range []*[]*view.Generation{&v.Generations, &v.Derived} {
			*list = slices.DeleteFunc(*list, func(g *view.Generation) bool { return g.Dropped.Load() })
		}
		for _, g := range changed {
			v.Set(g)
		}
	})
	u.metrics.dropped.Add(float64(len(gone)))
	u.metadata.Forget()
	return len(gone), nil
}

// noteErasing tells drops that windows may go whose samples are there.
func (d *dropping) noteErasing(erasing bool) {
	d.dropMu.Lock()
	defer d.dropMu.Unlock()
	d.erasing = erasing
}

// Horizon returns the time, in milliseconds, before which all samples were dropped.
func (u *upkeep) Horizon() int64 { return u.horizon.Load() }

// RefuseBefore has appends refuse samples before t, until the next call or start. It drops and hides nothing.
func (u *upkeep) RefuseBefore(t int64) { u.moves.floor.Store(t) }

// Floor returns the time before which samples are refused whatever the lifetimes say: the horizon, or that of RefuseBefore.
func (u *upkeep) Floor() int64 { return max(u.horizon.Load(), u.moves.floor.Load()) }
