package persist

import (
	"context"
	"errors"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/persist/journal"
	"github.com/varve-db/varve/kv"
)

// openLog continues the log behind its last segment.
func (s *Set) openLog(ctx context.Context, last journal.Segment) error {
	o, next := &s.options, last.End
	if next == 0 { // a new log starts at the clock, above the numbers of any log that was lost
		next = uint64(max(o.Now().UnixMicro(), 1))
	}
	store := storeTarget{s.store}
	s.target = logTarget{set: s, next: store}
	switch {
	case o.Replicas != nil:
		s.target.next = replicatedTarget(func(b *kv.Batch) error {
			if ctx.Err() != nil { // Commit would give up at once, and leave the batch's fate open.
				return kv.ErrNotLeader
			}
			return o.Replicas.Commit(ctx, b)
		})
	case o.TailFiles[0] != nil:
		var b kv.Batch
		if last.End == 0 {
			journal.Segment{Mark: journal.Mark{Next: next}}.Trim(&b)
		}
		b.UseReserve()
		if err := errors.Join(store.Write(&b), store.Sync()); err != nil {
			return err
		}
		tail := journal.NewTail(store, o.TailFiles)
		s.target.next, s.target.syncDue = tail, tail.Due()
	}
	s.log = journal.NewWriter(s.target, next)
	if o.Replicas != nil {
		s.log.Gather(o.Now)
	}
	return nil
}

// logTarget asks for checkpoints, and stops the Set when the log fails.
type logTarget struct {
	set     *Set
	next    journal.Target
	syncDue <-chan struct{} // nil without tail files
}

// Write implements journal.Target.
func (t logTarget) Write(b *kv.Batch) error {
	s := t.set
	if s.logBytes() >= s.options.SegmentBytes {
		sleep.Wake(s.backlog.due)
	}
	if err := t.next.Write(b); err != nil {
		return t.failed(err)
	}
	for _, op := range b.Ops() {
		s.options.Counters.LoggedBytes.Add(int64(len(op.Value)))
	}
	return nil
}

// Sync implements journal.Target.
func (t logTarget) Sync() error { return t.failed(t.next.Sync()) }

func (t logTarget) failed(err error) error {
	if err != nil && !errors.Is(err, kv.ErrFull) {
		t.set.stop(err)
	}
	return err
}

// storeTarget is the store of a single node.
type storeTarget struct{ store kv.Store }

// Write implements journal.Target.
func (t storeTarget) Write(b *kv.Batch) error { return t.store.Apply(b, kv.NoSync) }

// Sync implements journal.Target. It syncs even a store whose own setting is an interval.
func (t storeTarget) Sync() error { return t.store.Disk().SyncLog() }

// replicatedTarget commits a batch on a majority.
type replicatedTarget func(*kv.Batch) error

// Write implements journal.Target.
func (commit replicatedTarget) Write(b *kv.Batch) error { return commit(b) }

// Sync implements journal.Target.
func (replicatedTarget) Sync() error { return nil }

// Recover makes durable in store what a killed process has left in its tail files. The caller
// then empties the files durably.
func Recover(store kv.Store, contents ...[]byte) error {
	var b kv.Batch
	if err := journal.Recover(store, &b, contents...); err != nil {
		return err
	}
	return errors.Join(storeTarget{store}.Write(&b), storeTarget{store}.Sync())
}
