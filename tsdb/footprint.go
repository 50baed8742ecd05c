package tsdb

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// windowValues is generous for how many values a window stores.
const windowValues = 8

// Footprint estimates what the stored samples take on the disk, and what their pending work will add. It errs high.
type Footprint struct {
	// Stored are the bytes of all partitions, and Old of those that end by a given time.
	Stored, Old int64
	// Pending is the free space for the flushes of history, all missing windows, and a copy of the
	// largest partition that is old or awaits a seal.
	Pending int64
}

// Footprint takes the millisecond by which old partitions end. It waits for no seal.
func (c Compactions) Footprint(oldBy int64) (f Footprint, _ error) {
	db := c.db
	v, err := db.current.Acquire()
	if err != nil {
		return f, err
	}
	defer db.current.Release(v)
	now := db.options.Now()
	var largest int64
	var latest *view.Day // of those that have ended, the one that was written last
	for _, d := range v.StoredDays(db.Width().Milliseconds()) {
		samples := int64(totalWeight(d.Raw))
		if awaitsSeal(d) { // The weight leaves out the keys of the flushes' many rows.
			samples = diskBytes(db.store.Disk(), d.Raw...)
		}
		bytes := samples + int64(totalWeight(d.Windows))
		f.Stored += bytes
		if d.End <= oldBy {
			f.Old += bytes
		}
		if d.End <= oldBy || awaitsSeal(d) {
			largest = max(largest, bytes)
		}
		if d.End > now.UnixMilli() || len(d.Raw) == 0 {
			continue
		}
		missing := db.windows.Awaited(d, db.lifetimes.Now())
		if d.End > oldBy && keptFromOf(d) > 0 { // Its windows are not made again for the late samples.
			missing = slices.DeleteFunc(missing, func(width time.Duration) bool { return d.BeforeLate(width) != nil })
		}
		share := windowShare(d, missing)
		f.Pending += max(int64(share*float64(samples))-int64(totalWeight(d.Windows)), 0)
		if latest == nil || d.Raw[len(d.Raw)-1].ID.Generation > latest.Raw[len(latest.Raw)-1].ID.Generation {
			latest = d
		}
	}
	growth := float64(windowValues * len(db.windows.Promised(0)))
	if latest != nil { // The samples in memory are taken to be as dense.
		growth = windowShare(latest, db.windows.Promised(latest.Tenant))
	}
	f.Pending += largest + int64((1+growth)*float64(unflushedHistory(v, now)))
	return f, nil
}

// HeldBytes estimates the bytes of dropped and replaced generations that stay on the disk until their readers end.
func (db *DB) HeldBytes() (int64, error) {
	if !db.current.Lingering() {
		return 0, nil
	}
	v, err := db.current.Acquire()
	if err != nil {
		return 0, err
	}
	defer db.current.Release(v)
	disk := db.store.Disk()
	listed := diskBytes(disk, v.All()...)
	for _, m := range v.Months {
		listed += diskBytes(disk, m.Generation)
	}
	stored, err := disk.Usage([]byte{keyspace.Partitions}, []byte{keyspace.Partitions + 1})
	return max(int64(stored)-listed, 0), err
}

func awaitsSeal(d *view.Day) bool {
	unmerged := len(d.Raw) > 1 && keptFromOf(d) == 0
	return unmerged || slices.ContainsFunc(d.Raw, isFlushed)
}

// keptFromOf returns the keptFrom of a day's next seal, or 0 if that takes the whole day.
func keptFromOf(d *view.Day) uint64 {
	kept := compact.Kept(d)
	if len(kept) == 0 || d.AwaitsMerge() {
		return 0
	}
	return compact.Size(kept[len(kept)-1])
}

// windowShare returns the size of a day's windows, as a multiple of its samples' size. Those of sparse series exceed 1.
func windowShare(d *view.Day, widths []time.Duration) (share float64) {
	var series, samples float64
	for _, g := range d.Raw {
		for _, f := range g.Flushes {
			series += float64(f.NewSeries)
			samples += float64(f.Samples)
		}
	}
	for _, width := range widths {
		windows := series * float64((d.End-d.Start)/width.Milliseconds())
		share += windowValues * min(windows/max(samples, 1), 1)
	}
	return share
}

// unflushedHistory returns the bytes of the epochs with samples that are too old for a live sender.
func unflushedHistory(v *view.View, now time.Time) (bytes int64) {
	for _, e := range v.Epochs {
		oldest, newest := e.Range()
		if !e.Flushed && oldest <= newest && oldest < now.Add(-compact.SealEvery).UnixMilli() {
			bytes += e.Bytes()
		}
	}
	return bytes
}

// CompactHistory flushes, seals and downsamples imported samples now. Unlike SealSoon it waits for no quiet time, since
// the import pauses. Unlike Seal it spares the live senders' partition, and each one whose copy would stop their writes.
func (c Compactions) CompactHistory(ctx context.Context) error {
	db := c.db
	db.jobs.Wanted.Add(1) // The log and the inputs then leave the disk at once.
	defer db.jobs.Wanted.Add(-1)
	v, err := db.current.Acquire()
	if err != nil {
		return err
	}
	unflushed := unflushedHistory(v, db.options.Now())
	db.current.Release(v)
	if unflushed > 0 {
		if err := db.Flush(ctx); err != nil {
			return err
		}
	}
	plans, err := db.planHistory()
	if err != nil {
		return err
	}
	plans = slices.DeleteFunc(plans, func(p sealPlan) bool { return db.rests(p.Partition, db.options.Now()) })
	_, plans, failed := db.sealSmall(ctx, plans)
	for _, p := range plans {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		_, err := db.sealPartition(ctx, p)
		failed = errors.Join(failed, err)
	}
	_, err = db.DownsampleDue(ctx)
	return errors.Join(failed, err, db.restingError(db.sealRests))
}

func (db *DB) planHistory() (plans []sealPlan, _ error) {
	v, err := db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer db.current.Release(v)
	now := db.options.Now()
	spare, _ := aboveReserve(db.store.Disk())
	for _, d := range v.StoredDays(db.Width().Milliseconds()) {
		var s compact.State
		for _, g := range d.Raw {
			countIn(&s, g, now)
		}
		imported := d.End <= now.UnixMilli() || s.Gathered >= compact.SealEvery
		if awaitsSeal(d) && imported && diskBytes(db.store.Disk(), d.Raw...) <= spare {
			keptFrom := keptFromOf(d)
			plans = append(plans, sealPlan{Partition: d.Partition, all: keptFrom == 0, keptFrom: keptFrom, level: column.Balanced})
		}
	}
	return plans, nil
}
