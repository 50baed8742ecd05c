package tsdb

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

// ErrNoPartition means that a replica has nothing of a partition.
var ErrNoPartition = errors.New("the node does not have the partition")

// Sieve selects series.
type Sieve func(series.Labels) bool

// From implements compact.Taker: it keeps the selected series.
func (s Sieve) From(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar) []head.Exemplar {
	if s(ls) {
		return exemplars
	}
	c.Remove(math.MinInt64, math.MaxInt64)
	return exemplars[:0]
}

// sifting writes some series of a partition as new generations, numbered as those of an export.
type sifting struct {
	env     *compact.Env
	day     *view.Day
	keeps   Sieve
	to      kv.Ingester
	base    uint32 // is added to the numbers
	made    []block.Generation
	tables  []kv.Table
	samples bool // made has samples
}

func (s *sifting) run(ctx context.Context) error {
	if err := s.siftSamples(ctx); err != nil {
		return err
	}
	for _, g := range s.day.Windows {
		if g.Derivation().Outdated || g.ID.WindowWidth() == 0 {
			continue
		}
		if err := s.siftWindows(ctx, g); err != nil {
			return fmt.Errorf("read %s: %w", g.ID, err)
		}
	}
	return nil
}

func (s *sifting) siftSamples(ctx context.Context) error {
	if len(s.day.Raw) == 0 {
		return nil
	}
	now := s.env.Now()
	id := block.ID{Tenant: s.day.Tenant, Start: s.day.Start, Generation: s.base + exportedSamples}
	m := compact.Merge{ID: id, Pace: compact.NewPace(s.env, now, true), Taker: s.keeps, Strict: true}
	for _, g := range s.day.Raw {
		m.Inputs = append(m.Inputs, compact.Input{Reader: block.NewReader(s.env.Store, g.Generation), Held: g})
	}
	level := column.Fast
	if now.UnixMilli() >= s.day.End {
		level = column.Balanced
	}
	m.Writer = block.NewSealWriter(s.to, id, s.day.End-s.day.Start, m.Plan(), level)
	m.Writer.Covers(m.Counters())
	defer s.env.Sealing.End()
	g, err := m.Run(ctx)
	s.samples = err == nil && g.Flushes[0].NewSeries > 0
	if !s.samples {
		m.Writer.Abandon()
		return err
	}
	s.made = append(s.made, g)
	s.tables = append(s.tables, m.Tables...)
	return nil
}

// siftWindows keeps the windows as current, or as outdated, as they were.
func (s *sifting) siftWindows(ctx context.Context, old *view.Generation) error {
	if !old.Derivation().Partial && !s.samples {
		return nil
	}
	id := old.ID
	id.Generation = s.base + exportedUnknown + uint32(id.Resolution)
	c := rollup.Combiner{
		Env: s.env, Pace: compact.NewPace(s.env, s.env.Now(), true), To: s.to, ID: id, Sides: [][]*view.Generation{{old}}, Keeps: s.keeps,
	}
	g, tables, err := c.Run(ctx)
	if err != nil || g.Flushes[0].NewSeries == 0 {
		abandon(tables)
		return err
	}
	switch d := g.Flushes[0].Derived; {
	case d.Apart():
	case len(s.day.Raw) > 0 && !s.samples:
		d.Sources = nil
	case len(s.day.Raw) > 0 && old.MadeOf(s.day.Raw):
		d.Sources = []uint32{s.base + exportedSamples}
	default:
		d.Sources = []uint32{s.base + exportedUnknown}
	}
	s.made = append(s.made, g)
	s.tables = append(s.tables, tables...)
	return nil
}

func abandon(tables []kv.Table) {
	for _, t := range tables {
		t.Abandon()
	}
}

// rowSink passes rows on in place of storing them.
type rowSink func(key, value []byte) error

func (s rowSink) NewTable() (kv.Table, error)            { return s, nil }
func (rowSink) Ingest(context.Context, []kv.Table) error { return nil }
func (s rowSink) Set(key, value []byte) error            { return s(key, value) }
func (rowSink) Size() uint64                             { return 0 }
func (rowSink) Finish() error                            { return nil }
func (rowSink) Abandon()                                 {}

// Exported is what an Export has passed on.
type Exported struct {
	Tally
	// Incomplete says that the partition was sealed without rows, which no replica has.
	Incomplete bool
}

// Export passes to row what another shard's Stage needs to have some series of a partition. It has
// their samples and exemplars of the epochs before the open one, and their windows where the
// samples cannot stand in. It takes the memory of a seal and no disk space, and seals go on
// meanwhile.
func (u *upkeep) Export(ctx context.Context, p PartitionKey, moves Sieve, row func(key, value []byte) error) (sent Exported, err error) {
	if err := u.catchUpForMove(ctx); err != nil {
		return sent, err
	}
	marked := u.damages.IsMarked(p.partition()) // before the view too: a repair ends the mark after its switch
	day, release, err := u.holdDay(p)
	if err != nil {
		return sent, err
	}
	defer release()
	switch {
	case marked || u.damages.IsMarked(p.partition()):
		return sent, errAwaitsRepair
	case len(day.Raw)+len(day.Windows) == 0:
		return sent, ErrNoPartition
	}
	expiry := u.lifetimes.ExpiryAt(p.Tenant, block.Raw, u.lifetimes.Now().Add(clocksApart))
	day.Windows = slices.DeleteFunc(slices.Clone(day.Windows), func(g *view.Generation) bool {
		return !g.Derivation().Partial && p.Start >= expiry.Last && u.windows.Makes(g.ID.WindowWidth()) // the owner makes them
	})
	j := &u.jobs // whose progress is that of the seal
	env := compact.Env{Store: j.Store, Log: j.Log, Now: j.Now, Pause: j.Pause, Ended: j.Ended, Repair: j.Repair}
	env.Budget = j.Budget.Part(2) // it runs beside the other jobs
	s := sifting{env: &env, day: day, keeps: moves, to: rowSink(row)}
	if err := s.run(ctx); err != nil {
		return sent, u.noteDamage(p, err)
	}
	var summaries kv.Batch
	for _, g := range s.made {
		sent.add(g)
		sent.Incomplete = sent.Incomplete || g.Incomplete
		g.Flushes[0].Counters = nil // they are places in another log
		g.AddSummary(&summaries)
	}
	for _, op := range summaries.Ops() {
		if op.Key[0] == keyspace.Partitions && err == nil {
			err = row(op.Key, op.Value)
		}
	}
	return sent, err
}

// holdDay returns what there is of a partition. Its rows stay until release.
func (u *upkeep) holdDay(p PartitionKey) (day *view.Day, release func(), err error) {
	v, err := u.current.Acquire()
	if err != nil {
		return nil, nil, err
	}
	day = v.Day(p.partition(), p.Start+u.width.Milliseconds())
	v = u.current.WithoutEpochs(v, day.Raw, day.Windows)
	return day, func() { u.current.Release(v) }, nil
}

// noteDamage has a partition repaired if err is damage, and returns err.
func (u *upkeep) noteDamage(p PartitionKey, err error) error {
	if block.IsDamage(err) {
		u.found(p, Unreadable, err)
	}
	return err
}

// Erasable returns the partitions that EraseSeries has to visit, so that no sample of the epochs
// before the open one is left out.
func (db *DB) Erasable(ctx context.Context) (map[PartitionKey]uint64, error) {
	if err := db.catchUpForMove(ctx); err != nil {
		return nil, err
	}
	db.sealMu.Lock() // a repair under way may bring a partition from before the erasure
	defer db.sealMu.Unlock()
	return db.holdings()
}

// EraseSeries rewrites a partition, with its windows, without the series that go, unless it has
// none. Allowed is called just before the switch, and its error keeps the partition as it is.
func (u *upkeep) EraseSeries(ctx context.Context, p PartitionKey, goes Sieve, allowed func() error) error {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	if u.damages.IsMarked(p.partition()) {
		return errAwaitsRepair
	}
	if found, err := u.hasSeries(ctx, p, goes); !found || err != nil {
		return u.noteDamage(p, err)
	}
	v, _, err := u.beginSeal(p.partition())
	if err != nil {
		return err
	}
	day := v.Day(p.partition(), p.Start+u.width.Milliseconds()) // of this view: later flushes begin another generation
	defer u.current.Release(u.current.WithoutEpochs(v, day.Raw, day.Windows))
	keeps := func(ls series.Labels) bool { return !goes(ls) }
	s := sifting{env: &u.jobs, day: day, keeps: keeps, to: u.store, base: u.takeNumbers(exportedNumbers()) - 1}
	defer func() { abandon(s.tables) }()
	if err = u.noteDamage(p, s.run(ctx)); err == nil {
		err = u.store.Ingest(ctx, s.tables)
	}
	if err == nil {
		err = u.switchDay(day, slices.Concat(day.Raw, day.Windows), s.made, func(batch *kv.Batch) error {
			if err := allowed(); err != nil {
				return err
			}
			return u.store.Apply(batch, kv.Sync)
		})
	}
	if err != nil {
		u.discardAll(s.made)
		return err
	}
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	u.table.SweepExcept(uint32(u.current.OldestEpoch()), u.graceOfLimited(), u.generations.forget)
	return nil
}

// ForgetMetadata drops the metadata of metrics that have no series left.
func (db *DB) ForgetMetadata() { db.metadata.Forget() }

// hasSeries reports whether a partition has a selected series. It reads only labels.
func (u *upkeep) hasSeries(ctx context.Context, p PartitionKey, selects Sieve) (found bool, err error) {
	day, release, err := u.holdDay(p)
	if err != nil {
		return false, err
	}
	defer release()
	for _, g := range slices.Concat(day.Raw, day.Windows) {
		r := block.NewReader(u.store, g.Generation)
		ordinals := make([]uint32, 0, 1024)
		for next := uint32(0); next < r.Series(); {
			for ordinals = ordinals[:0]; next < r.Series() && len(ordinals) < cap(ordinals); next++ {
				ordinals = append(ordinals, next)
			}
			err := r.Labels(ordinals, func(_ int, ls series.Labels) error {
				found = found || selects(ls)
				return ctx.Err()
			})
			if found || err != nil {
				return found, err
			}
		}
	}
	return false, nil
}

// switchDay makes stored generations readable in place of gone, unless retention has dropped
// something of the day. Apply stores the batch with a sync. The caller holds sealMu.
func (u *upkeep) switchDay(day *view.Day, gone []*view.Generation, made []block.Generation, apply func(*kv.Batch) error) error {
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	if view.AnyDropped(day.Raw) || view.AnyDropped(day.Windows) || day.End <= u.horizon.Load() {
		return fmt.Errorf("%w: %w", ErrBusy, errDropped)
	}
	var batch kv.Batch
	for _, g := range gone {
		g.DeleteSummaries(&batch)
	}
	for _, g := range made {
		g.AddSummary(&batch)
	}
	if err := apply(&batch); err != nil {
		return err
	}
	for _, g := range gone {
		g.Dropped.Store(true)
	}
	u.current.Swap(func(v *view.View) {
		v.Remove(day.Partition, func(g *view.Generation) bool { return g.Dropped.Load() })
		for _, g := range made {
			v.Set(g)
		}
	})
	u.changes.Changes(day.Tenant).note(day.Start)
	return nil
}

func (u *upkeep) discardAll(made []block.Generation) {
	for _, g := range made {
		u.rows.discard(g.ID)
	}
}
