package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
)

// A volume that is rolled back to a snapshot keeps its store's ID, so only the repository can reveal that:
//
//  1. A single node records the time of each backup in its data directory, before it uploads anything.
//  2. Its first look after a start notes the later backups that the directory has never seen (suspectRollback).
//  3. If a server of this very store has made one of them, the directory is an older state. The node lists a gap (judgeRollbacks).
//
// From step 2 on, the job neither prunes those backups nor takes them for its own. No step compares a backup's date with
// the present clock, so a clock that steps reveals no rollback.

// rollback has the backups that a start has found to be newer than its data directory.
type rollback struct {
	Backups []string `json:"backups"` // the oldest first
	// From is the directory's last known activity, and Until is the start. Both are Unix milliseconds.
	From  int64 `json:"from"`
	Until int64 `json:"until"`
	// Listed says that the gap is stored. So a gap that the operator has forgotten does not come back.
	Listed bool `json:"listed,omitempty"`
}

// lagMax is how much older than its write a sample may be, and still not count as a late write.
const lagMax = time.Minute

// takenAfter reports whether a backup's name is dated after a time.
func takenAfter(name string, t time.Time) bool { return name > nameOf(t.UTC(), 0xffff) }

// noteBeginning takes step 1. Without it, a kill just after the upload would leave a backup that the directory has never seen.
func (j *Job) noteBeginning(taken time.Time) {
	j.looking.Lock()
	defer j.looking.Unlock()
	j.mu.Lock()
	j.loss.Began = taken.UTC()
	known := j.loss
	j.mu.Unlock()
	j.remember(known)
}

// suspectRollback takes step 2, before the names count as seen. Ran is JobOptions.Ran.
func (l *loss) suspectRollback(names []string, ran, started time.Time) {
	known := l.Began
	if known.IsZero() { // The directory has begun no backup, or is of release 0.6.0.
		known = ran
	}
	unseen := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !takenAfter(name, known) || slices.Contains(l.Seen, name) || slices.Contains(l.Lost, name)
	})
	if len(unseen) == 0 {
		return
	}
	// Ran lies after the backups if an earlier start of the older state could not read the repository.
	if takenAfter(unseen[0], ran) {
		known = ran
	}
	l.Rollbacks = append(slices.Clip(l.Rollbacks), rollback{Backups: unseen, From: known.UnixMilli(), Until: started.UnixMilli()})
}

// rolledBack returns the backups that may have writes which the store lacks.
func (j *Job) rolledBack() (names []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.loss.Rollbacks {
		names = append(names, r.Backups...)
	}
	return names
}

// judgeRollbacks takes step 3, and returns the rollbacks that remain. The next look repeats whatever has failed.
func (j *Job) judgeRollbacks(ctx context.Context, in Repository, all []rollback) (left []rollback) {
	for _, r := range all {
		if r.Listed {
			left = append(left, r)
			continue
		}
		own, allRead := j.ownAmong(ctx, in, r.Backups)
		if own == nil && allRead { // Another store or a command has made them.
			continue
		}
		if own != nil {
			j.options.Log.Warn("the data directory was rolled back: a backup has later writes, and backup.keep spares it", "backup", own.Name)
			j.options.Lose(r.gapTo(ctx, in, own))
			r.Listed = j.options.SyncGaps(ctx) == nil
		}
		left = append(left, r)
	}
	return left
}

// ownAmong returns the newest of some backups that a server of this store has made, or nil.
func (j *Job) ownAmong(ctx context.Context, in Repository, names []string) (own *Manifest, allRead bool) {
	allRead = true
	manifests := manifestReader{in: in}
	for _, name := range slices.Backward(names) {
		switch m, unreadable, err := manifests.load(ctx, name); {
		case err != nil:
			return nil, false
		case unreadable != nil:
			allRead = false
		case m != nil && j.lineage().made(m):
			return m, allRead
		}
	}
	return nil, allRead
}

// gapTo returns the gap of a rollback. Its newest backup tells how far back the lost imports have reached.
func (r rollback) gapTo(ctx context.Context, in Repository, newest *Manifest) gap.Gap {
	oldest := max(r.From-lagMax.Milliseconds(), gap.Earliest)
	lists, _ := readAll[gap.LateWrites](ctx, in, newest, lateFile) // The text says that older samples may be missing.
	for _, writes := range lists {
		oldest = min(oldest, writes.OldestSince(r.From))
	}
	return gap.Gap{
		Cause: gap.Restore, Source: "rollback", Opened: time.UnixMilli(r.Until).UTC(), Ordered: true,
		Min: oldest, Max: max(r.Until, newest.Taken.UnixMilli()),
		Text: "the data directory was rolled back to an older state, and may lack the later writes, including imports of older samples",
		Advice: fmt.Sprintf("The backup %s has the writes up to its time, and backup.keep does not prune it. "+
			"Restore it, or import its samples and keys. Then run varve gaps forget. "+
			"See docs/operating/SNAPSHOTS.md#a-volume-was-rolled-back", newest.Name),
	}
}
