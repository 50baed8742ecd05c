package tsdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

// ErrAttemptOver means that the log has ended the attempt to which a stage belongs.
var ErrAttemptOver = errors.New("the attempt to move the partition is over")

// stage is generations from another shard, which the directory does not list.
type stage struct {
	Attempt   uint64       `json:"attempt"`
	Partition PartitionKey `json:"partition"`
	// Base is added to the export's numbers. The summaries of windows name their sources without it.
	Base        uint32 `json:"base"`
	Resolutions []int  `json:"resolutions"` // of its generations, ascending
	Incomplete  bool   `json:"incomplete,omitempty"`
	Adopted     bool   `json:"adopted,omitempty"` // by the log: it awaits FinishAdoption
}

func (s *stage) id(resolution int) block.ID {
	number := s.Base + exportedSamples
	if resolution != int(block.Raw) {
		number = s.Base + exportedUnknown + uint32(resolution)
	}
	return block.ID{Tenant: s.Partition.Tenant, Resolution: uint8(resolution), Start: s.Partition.Start, Generation: number}
}

// ids returns the generations. A nil stage has none.
func (s *stage) ids() (ids []block.ID) {
	if s != nil {
		for _, resolution := range s.Resolutions {
			ids = append(ids, s.id(resolution))
		}
	}
	return ids
}

// Offered is another shard's Export on its way to this one.
type Offered struct {
	Attempt   uint64
	Partition PartitionKey // with this shard's number of the tenant
	// Fetch passes the rows to row. It returns nil only if all have come.
	Fetch func(row func(key, value []byte) error) (incomplete bool, err error)
	// Open reports whether the log may still adopt the attempt. It must not call the database.
	Open func() bool
}

// Stage stores and verifies an export, in place of the stage before it. The stage outlasts a start.
// It takes none for a partition that awaits repair, only an empty one behind the horizon, and stops above the disk's reserve.
func (u *upkeep) Stage(ctx context.Context, o Offered) (err error) {
	if err := cmp.Or(u.Sound(o.Partition), roomForStage(u.store.Disk())); err != nil {
		return err
	}
	s := &stage{Attempt: o.Attempt, Partition: o.Partition, Base: u.takeNumbers(exportedNumbers()) - 1}
	w := stageWriter{stage: s, store: u.store, disk: u.store.Disk(), families: map[string]*block.Writer{}}
	defer w.abandon()
	if s.Incomplete, err = o.Fetch(w.row); err != nil {
		return err
	}
	if err := u.Takes(o.Partition); err != nil && len(s.Resolutions) > 0 {
		return err
	}
	tables, err := w.tables()
	if err != nil {
		return err
	}
	u.sealMu.Lock() // RewriteRows must not meet rows that nothing lists
	defer u.sealMu.Unlock()
	if err := u.finishAdoptionLocked(ctx); err != nil {
		return err
	}
	if len(tables) > 0 {
		err = u.store.Ingest(ctx, tables)
	}
	if err == nil {
		err = u.verifyStage(ctx, s)
	}
	if err != nil {
		u.rows.discard(s.ids()...)
		return fmt.Errorf("stage the partition: %w", err)
	}
	err = u.replaceStage(s, func(old *stage) bool { return o.Open() && (old == nil || !old.Adopted) })
	if errors.Is(err, ErrAttemptOver) { // after another error the record may be stored
		u.rows.discard(s.ids()...)
	}
	return err
}

// roomForStage returns kv.ErrFull a quarter above the reserve, at which the shard would take no samples.
func roomForStage(disk kv.Disk) error {
	if disk.Room() >= kv.Reserved {
		return kv.ErrFull
	}
	if lending, ok := disk.(lendingDisk); ok {
		if spare, known := disk.Spare(); known && spare < lending.Reserve()/4 {
			return kv.ErrFull
		}
	}
	return nil
}

// stageWriter gives each family of rows tables of its own, as they come interleaved.
type stageWriter struct {
	*stage
	store    kv.Ingester
	disk     kv.Disk
	families map[string]*block.Writer
	key      []byte
}

// stageFamiliesMax lies above the families of rows that one generation has.
const stageFamiliesMax = 16

func (w *stageWriter) row(key, value []byte) error {
	id, ok := block.IDOf(key)
	resolution := int(id.Resolution)
	if !ok || id.Start != w.Partition.Start || resolution > len(block.Widths()) || w.id(resolution).Generation != w.Base+id.Generation {
		return fmt.Errorf("the export has the row %x, which is not of the partition", key)
	}
	if err := roomForStage(w.disk); err != nil {
		return err
	}
	if at, known := slices.BinarySearch(w.Resolutions, resolution); !known {
		w.Resolutions = slices.Insert(w.Resolutions, at, resolution)
	}
	w.key = w.id(resolution).AppendKey(w.key[:0], key)
	family := w.families[string(block.FamilyOf(w.key))]
	if family == nil {
		if len(w.families) >= stageFamiliesMax*len(w.Resolutions) {
			return fmt.Errorf("the export has more than %d families of rows", len(w.families))
		}
		family = block.NewWriter(w.store)
		w.families[string(block.FamilyOf(w.key))] = family
	}
	return family.Set(w.key, value)
}

func (w *stageWriter) tables() (all []kv.Table, err error) {
	for _, name := range slices.Sorted(maps.Keys(w.families)) {
		tables, err := w.families[name].Tables()
		if err != nil {
			return nil, fmt.Errorf("stage the partition: %w", err)
		}
		all = append(all, tables...)
	}
	return all, nil
}

func (w *stageWriter) abandon() {
	for _, family := range w.families {
		family.Abandon()
	}
}

func (u *upkeep) verifyStage(ctx context.Context, s *stage) error {
	for _, id := range s.ids() {
		g, err := u.verifyCopy(ctx, id)
		if err != nil {
			return err
		}
		if width := g.Flushes[0].Width; width != u.width.Milliseconds() {
			return fmt.Errorf("the other shard's partitions are %s wide, and this one's %s", time.Duration(width)*time.Millisecond, u.width)
		}
	}
	return nil
}

// replaceStage stores next, which may be nil, and removes the rows of the stage before it. It returns
// ErrAttemptOver unless may allows that. The caller holds sealMu.
func (u *upkeep) replaceStage(next *stage, may func(old *stage) bool) (err error) {
	m := &u.moves
	m.mu.Lock()
	old := m.record.Stage
	err = ErrAttemptOver
	if may(old) {
		var batch kv.Batch
		batch.UseReserve()
		err = m.storeLocked(u.store, moveRecord{m.record.Adopted, next}, &batch, kv.Sync)
	}
	m.mu.Unlock()
	if err == nil {
		u.rows.discard(old.ids()...)
	}
	return err
}

// Unstage removes a stage that the log has not adopted, unless open says that it still may. Open
// must not call the database.
func (u *upkeep) Unstage(open func(attempt uint64) bool) error {
	void := func(s *stage) bool { return s != nil && !s.Adopted && !open(s.Attempt) }
	if !void(u.moves.stage()) {
		return nil
	}
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	if err := u.replaceStage(nil, void); !errors.Is(err, ErrAttemptOver) {
		return err
	}
	return nil
}

// Adopt applies batch, which belongs to the entry at index of the shared log, and with it adopts
// the stage of an attempt. A replica without that stage has the partition repaired.
func (u *upkeep) Adopt(attempt, index uint64, p PartitionKey, batch *kv.Batch) error {
	m := &u.moves
	m.mu.Lock()
	defer m.mu.Unlock()
	next := moveRecord{index, m.record.Stage}
	if s := next.Stage; s != nil && s.Attempt == attempt {
		adopted := *s
		adopted.Adopted = true
		next.Stage = &adopted
	} else {
		m.missed = index
		if err := u.missAdoptionLocked(p, errors.New("this node lacks the samples that another shard has given")); err != nil {
			return err
		}
	}
	return m.storeLocked(u.store, next, batch, kv.NoSync)
}

// missAdoptionLocked has a partition repaired that lacks an adoption. The caller holds moves.mu.
func (u *upkeep) missAdoptionLocked(p PartitionKey, reason error) error {
	if u.watcher.Found != nil {
		if err := u.watcher.Found(p, Incomplete, reason); err != nil {
			return err
		}
	}
	u.Mark(p)
	return nil
}

// giveUpAdoption has the partition of an adopted stage repaired instead. The caller holds sealMu.
func (u *upkeep) giveUpAdoption(reason error) error {
	var failed error
	err := u.replaceStage(nil, func(s *stage) bool {
		if s == nil || !s.Adopted {
			return false
		}
		u.moves.missed = u.moves.record.Adopted
		failed = u.missAdoptionLocked(s.Partition, reason)
		return failed == nil
	})
	if errors.Is(err, ErrAttemptOver) {
		return failed
	}
	return err
}

// Sound returns nil unless a partition awaits repair.
func (u *upkeep) Sound(p PartitionKey) error {
	if u.damages.IsMarked(p.partition()) {
		return errAwaitsRepair
	}
	return nil
}

// Settled returns what this replica reads of the stage of an attempt that its log has adopted. The mark of
// a missed adoption does not tell that: it ends without a repair if no replica has the partition whole.
func (u *upkeep) Settled(ctx context.Context, attempt uint64, p PartitionKey) (Tally, error) {
	if err := cmp.Or(u.FinishAdoption(ctx), u.Sound(p)); err != nil {
		return Tally{}, err
	}
	u.moves.mu.Lock()
	defer u.moves.mu.Unlock()
	switch {
	case u.moves.missed > attempt:
		return Tally{}, errors.New("the node has missed the adoption")
	case u.moves.finished.attempt != attempt:
		return Tally{}, errors.New("the node has no count of the adoption, since it has started again or missed it")
	case u.Takes(p) != nil:
		return Tally{}, nil
	}
	return u.moves.finished.Tally, nil
}

// FinishAdoptionIf is FinishAdoption, unless the stage's partition has a start that is not needed.
func (u *upkeep) FinishAdoptionIf(ctx context.Context, needed func(start int64) bool) error {
	if s := u.moves.stage(); s != nil && !needed(s.Partition.Start) {
		return nil
	}
	return u.FinishAdoption(ctx)
}

// FinishAdoption makes the stage readable, if the log has adopted it.
func (u *upkeep) FinishAdoption(ctx context.Context) error {
	if !u.moves.adopting() {
		return nil
	}
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	return u.finishAdoptionLocked(ctx)
}

func (u *upkeep) finishAdoptionLocked(ctx context.Context) error {
	for {
		s := u.moves.stage()
		switch {
		case s == nil || !s.Adopted:
			return nil
		case u.Takes(s.Partition) != nil:
			u.moves.finish(s.Attempt, Tally{})
			return u.replaceStage(nil, func(*stage) bool { return true })
		}
		switch err := u.showStage(ctx, s); {
		case block.IsDamage(err):
			return u.giveUpAdoption(err)
		case err == nil:
			return nil
		case !errors.Is(err, errDropped):
			return fmt.Errorf("adopt the partition of tenant %d from %s: %w", s.Partition.Tenant, formatTime(s.Partition.Start), err)
		}
	}
}

// showStage lists the staged samples beside the partition's own, which the next seal merges. A
// partition has one generation of windows for each width, so those are merged here.
func (u *upkeep) showStage(ctx context.Context, s *stage) (err error) {
	own, release, err := u.holdDay(s.Partition)
	if err != nil {
		return err
	}
	defer release()
	staged, err := u.readStage(s, own)
	if err != nil {
		return err
	}
	var gone []*view.Generation
	var merged []block.Generation
	defer func() {
		if err != nil {
			u.discardAll(merged)
		}
	}()
	for _, width := range block.Widths() {
		old := own.Own(width)
		if old == nil && staged.Own(width) == nil || len(rollup.Side(staged, width)) == 0 {
			continue
		}
		g, err := u.mergeWindows(ctx, own, staged, width)
		if err != nil {
			return err
		}
		merged = append(merged, g)
		if old != nil {
			gone = append(gone, old)
		}
	}
	made := slices.Clone(merged)
	for _, g := range staged.Raw {
		made = append(made, g.Generation)
	}
	u.moves.setShowing(true)
	defer u.moves.setShowing(false)
	err = u.switchDay(own, gone, made, func(batch *kv.Batch) error {
		batch.UseReserve() // Deletions and exports, which free space, wait for this batch.
		u.moves.mu.Lock()
		defer u.moves.mu.Unlock()
		return u.moves.storeLocked(u.store, moveRecord{Adopted: u.moves.record.Adopted}, batch, kv.Sync)
	})
	if err != nil {
		return err
	}
	var shown Tally
	for _, g := range slices.Concat(staged.Raw, staged.Windows) {
		shown.add(g.Generation)
	}
	u.moves.finish(s.Attempt, shown)
	u.rows.discard(s.ids()...) // which spares the samples: they are listed
	return nil
}

// readStage returns the staged generations as a day like own.
func (u *upkeep) readStage(s *stage, own *view.Day) (*view.Day, error) {
	staged := &view.Day{Partition: own.Partition, End: own.End}
	for _, id := range s.ids() {
		g, err := block.ReadGeneration(u.store, id)
		if err == nil && len(g.Flushes) == 0 {
			err = fmt.Errorf("%w: the staged %s has no summary", block.ErrCorrupt, id)
		}
		if err != nil {
			return nil, err
		}
		g.Incomplete = s.Incomplete
		d := g.Flushes[0].Derived
		if d == nil {
			staged.Raw = append(staged.Raw, &view.Generation{Generation: g})
			continue
		}
		for i := range d.Sources {
			d.Sources[i] += s.Base
		}
		staged.Windows = append(staged.Windows, &view.Generation{Generation: g})
	}
	return staged, nil
}

// mergeWindows stores the windows of both days at a width.
func (u *upkeep) mergeWindows(ctx context.Context, own, staged *view.Day, width time.Duration) (block.Generation, error) {
	resolution, _ := block.ResolutionOf(width)
	c := rollup.Combiner{
		Env: &u.jobs, Pace: compact.NewPace(&u.jobs, u.now(), false), To: u.store,
		ID:    block.ID{Tenant: own.Tenant, Resolution: resolution, Start: own.Start, Generation: u.takeNumbers(1)},
		Sides: [][]*view.Generation{rollup.Side(own, width), rollup.Side(staged, width)},
	}
	g, tables, err := c.Run(ctx)
	if err != nil {
		return g, err
	}
	defer abandon(tables)
	d := g.Flushes[0].Derived
	if len(own.Raw)+len(staged.Raw) > 0 && c.Shared > 0 {
		d.Sources = nil // so the windows are made again, with all samples that are left
		d.Mixed = d.Partial
	}
	if d.Partial && c.Shared > 0 {
		u.log.Warn("two shards had windows of the same series: where their samples interleave and have expired, the fuller window stays",
			"generation", g.ID.String(), "series", c.Shared)
	}
	return g, u.store.Ingest(ctx, tables)
}
