package tsdb

import (
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// ErrDayChanged means that a seal, a deletion, a repair or retention has replaced a generation of an OutgoingDay.
var ErrDayChanged = errors.New("the day has changed meanwhile")

// Outgoing lets a caller copy whole partitions to another place, and then drop exactly what it has copied.
type Outgoing struct{ db *DB }

// NewOutgoing returns that of a database.
func NewOutgoing(db *DB) Outgoing { return Outgoing{db} }

// OutgoingDay is a partition at one moment.
type OutgoingDay struct {
	PartitionKey
	End int64
	// Generations are the sealed ones, the samples first. Their rows never change.
	Generations []block.Generation
	Bytes       uint64 // of Generations, estimated
	// Unready says why Generations are not the whole and final day, or is nil.
	Unready error
	// Expiring says that retention is at work on the day, so replicas may differ.
	Expiring bool

	day    *view.Day
	sealed []*view.Generation
}

// AwaitMerge has the day's late samples merged into it. Without that, a day with few of them stays Unready.
func (d OutgoingDay) AwaitMerge() { d.day.AwaitMerge() }

// Days returns all stored partitions, by tenant and time.
func (o Outgoing) Days() (days []OutgoingDay, err error) {
	v, err := o.db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer o.db.current.Release(v)
	for _, day := range v.StoredDays(o.db.Width().Milliseconds()) {
		d := OutgoingDay{PartitionKey: PartitionKey{day.Tenant, day.Start}, End: day.End, Unready: o.unready(day), day: day}
		for _, g := range slices.Concat(day.Raw, day.Windows) {
			if g.Flushes[0].Sealed != nil {
				d.sealed = append(d.sealed, g)
				d.Generations = append(d.Generations, g.Generation)
				d.Bytes += generationWeight(g.Generation)
				d.Expiring = d.Expiring || o.expiring(g)
			}
		}
		days = append(days, d)
	}
	return days, nil
}

func (o Outgoing) expiring(g *view.Generation) bool {
	now := o.db.lifetimes.Now()
	before := o.db.lifetimes.RemovableAt(g.ID.Tenant, g.ID.Resolution, now.Add(-clocksApart))
	after := o.db.lifetimes.RemovableAt(g.ID.Tenant, g.ID.Resolution, now.Add(clocksApart))
	return !before.SameWithin(&after, g.ID.Start, g.End())
}

func (o Outgoing) unready(d *view.Day) error {
	unsealed := len(d.Raw) > 1 || len(d.Raw) == 1 && d.Raw[0].Flushes[0].Sealed == nil
	if d.Waiting || unsealed {
		return errors.New("it has samples that are not compacted yet")
	}
	if slices.ContainsFunc(slices.Concat(d.Raw, d.Windows), func(g *view.Generation) bool { return g.Incomplete }) {
		return errors.New("it was compacted without some damaged rows")
	}
	if widths := o.db.windows.Awaited(d, o.db.lifetimes.Now()); len(widths) > 0 {
		return fmt.Errorf("its windows of %s are not made yet", model.Duration(widths[0]))
	}
	if slices.ContainsFunc(d.Windows, func(g *view.Generation) bool { return !g.Derivation().Apart() && !g.MadeOf(d.Raw) }) {
		return errors.New("its windows lack late samples")
	}
	return o.check(d)
}

// check returns nil if a day still has all its generations, and they can be trusted.
func (o Outgoing) check(d *view.Day) error {
	_, changing := o.db.moves.position()
	damaged := func(g *view.Generation) bool { return o.db.damages.Affects(g.ID) }
	switch {
	case view.AnyDropped(d.Raw) || view.AnyDropped(d.Windows):
		return ErrDayChanged
	case o.db.damages.IsMarked(d.Partition) || slices.ContainsFunc(slices.Concat(d.Raw, d.Windows), damaged):
		return errAwaitsRepair
	case slices.ContainsFunc(changing, func(l Leaving) bool { return l.Covers(d.Start) }):
		return errors.New("it is moving between shards")
	}
	return nil
}

// Read keeps the rows of a day while read runs. It holds no lock.
func (o Outgoing) Read(d OutgoingDay, read func(kv.Reader) error) error {
	_, release, err := o.db.holdDay(d.PartitionKey)
	if err != nil {
		return err
	}
	defer release()
	if err := o.check(d.day); err != nil {
		return err
	}
	return o.db.noteDamage(d.PartitionKey, read(o.db.upkeep.store))
}

// Confirm calls publish if no deletion has changed the day. On a single node none does until it returns.
// A replica must hold no lock while it waits for its log. So publish gets the index of the last deletion
// that the day has behind it, and the log has to check that there is no later one.
func (o Outgoing) Confirm(d OutgoingDay, publish func(deleted uint64) error) error {
	if o.db.options.Shared == nil {
		o.db.sealMu.Lock()
		defer o.db.sealMu.Unlock()
	}
	o.db.dropMu.Lock()
	deleted, err := o.db.Deleted()
	err = errors.Join(err, o.check(d.day))
	o.db.dropMu.Unlock()
	if err != nil {
		return err
	}
	return publish(deleted)
}

// Drop removes the Generations of a day. Later samples stay, and the partition takes new ones.
func (o Outgoing) Drop(d OutgoingDay) error {
	o.db.sealMu.Lock()
	defer o.db.sealMu.Unlock()
	present, release, err := o.db.holdDay(d.PartitionKey)
	if err != nil {
		return err
	}
	defer release()
	if len(present.Windows) != len(d.day.Windows) { // New windows would stay behind without their samples.
		return ErrDayChanged
	}
	if err := o.check(d.day); err != nil {
		return err
	}
	defer o.db.metadata.Forget()
	return o.db.switchDay(d.day, d.sealed, nil, func(b *kv.Batch) error { return o.db.upkeep.store.Apply(b, kv.Sync) })
}

// NoteChange tells caches that a tenant's results may differ from a millisecond on.
func (o Outgoing) NoteChange(tenant series.TenantID, from int64) {
	o.db.upkeep.changes.Changes(tenant).note(from)
}
