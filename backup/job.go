package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/sleep"
)

// Snapshot is a copy of a store that does not change.
type Snapshot struct {
	Files    fs.FS
	Shards   *Shards  // in place of Files, for a cluster with several
	Warnings []string // what it lacks
	Remove   func() error
}

// Take makes a snapshot, or says why this node cannot give a sound one.
type Take func(context.Context) (Snapshot, error)

// JobOptions configure a Job. All but Lineage, Copies, Abstains and Yields must be set.
type JobOptions struct {
	// Open returns the repository, and what closes it.
	Open     func() (Repository, func() error, error)
	Schedule Schedule
	Keep     int // backups; 0 keeps all
	// Source names the data: all nodes of a cluster have the same. Node tells them apart.
	Source, Node string
	Lineage      Lineage
	Copies       func() []time.Time // for Lineage.After
	Leads        func() bool
	Abstains     func() bool // This node begins no scheduled backup at present.
	Yields       func() bool // Its backup would lack something, so all others have their turns first.
	Take         Take
	Version      string
	Now          func() time.Time
	Random       func() uint64
	Log          *slog.Logger
	// Remember stores what the node has seen of the repository, and Remembered is what it last stored. Both are optional.
	Remember   func([]byte) error
	Remembered []byte
	// Lose takes a gap that the backups of a related store prove. It must be set with Lineage.
	Lose func(gap.Gap)
	// Ran is when the store last served before this start. It is zero for a member, whose cluster serves without it.
	Ran time.Time
	// SyncGaps returns nil once the gaps of Lose are stored. It must be set with Ran.
	SyncGaps func(context.Context) error
}

// Job makes a server's backups. It reads from the repository what is due, so every node knows the last
// backup, also after a restart. A scheduled backup goes so:
//
//  1. It is due when a scheduled time has passed since the newest backup of this store.
//  2. The node that made the last one begins, as the repository has most of its files. If it does
//     not, the leader does a little later, and then any node.
//  3. The node takes a snapshot, which fails unless its data is current and whole.
//  4. It locks the repository, and looks again whether the backup is still due. So no two nodes
//     make the same one, and a change of the leader interrupts nothing.
//  5. It saves, and prunes under a lock of its own.
//
// Each node surveys the repository when its backups or marks have changed, and else about once an hour.
type Job struct {
	options JobOptions
	started time.Time
	period  time.Duration // between two scheduled times
	ages    elapsed.Ages  // of the loss

	working     sync.Mutex // held during a backup
	running     atomic.Bool
	done, total atomic.Int64 // bytes of the running backup
	failures    atomic.Uint64
	jobs        atomic.Pointer[health.Jobs] // those of Run, for backups on request

	looking sync.Mutex         // held while the repository is read
	read    map[string]Summary // manifests by name; they never change
	readAs  StoreID            // the store for which read says what is its own
	// remembered is the loss as it was last stored.
	remembered []byte
	// mayBeRolledBack holds for a single node that remembers the repository, until its first look.
	mayBeRolledBack bool

	mu           sync.Mutex
	newest, good Summary
	unreadable   error // why the last look failed
	failed       error // why the last attempt failed

	broken []Entry // by the last survey
	survey lastSurvey

	loss loss
}

// lastSurvey is what the last survey has seen, and when the next one is due.
type lastSurvey struct {
	seen    catalog
	next    time.Time
	err     error // why the last one failed
	orphans []Entry
}

// Summary describes a backup.
type Summary struct {
	Name     string    `json:"name"`
	Taken    time.Time `json:"taken"`
	Bytes    int64     `json:"bytes"`
	Node     string    `json:"node,omitempty"`
	Warnings []string  `json:"warnings,omitempty"`
	own      bool
}

// Result is what a backup with its pruning did.
type Result struct {
	Report
	Warnings []string `json:"warnings,omitempty"`
	Removed  []string `json:"removed,omitempty"`
	Freed    int64    `json:"freedBytes,omitempty"`
	// Broken are the backups in the repository that cannot be restored.
	Broken []Entry `json:"broken,omitempty"`
}

// NoteSurvey adds what a survey after the backup has found, and warns of it and of files that were uploaded again.
func (r *Result) NoteSurvey(entries []Entry, err error) {
	if r.MendedFiles > 0 {
		r.Warnings = append(r.Warnings, "the repository had lost, archived or damaged "+readable.Counted(r.MendedFiles, "file")+
			", which this backup has uploaded again: check its disk, or the bucket's lifecycle rules")
	}
	if err != nil {
		r.Warnings = append(r.Warnings, "the backups were not compared with their files: "+err.Error())
	}
	if r.Broken = Broken(entries); len(r.Broken) > 0 {
		r.Warnings = append(r.Warnings, DescribeBroken(r.Broken))
	}
}

const (
	lookEveryMax = time.Minute
	surveyEvery  = time.Hour
	surveyRest   = 50              // times as long as a survey has taken lie before the next of the same backups
	turnMax      = 2 * time.Minute // that a node leaves to the one before it
	retryMax     = 30 * time.Minute
	lockLifeMin  = 30 * time.Second
	// surveyBrokenEvery replaces surveyEvery while a backup is broken, so that a repair soon ends the alert.
	surveyBrokenEvery = 10 * time.Minute
	// JobParallel is how many files a server copies at a time. Each takes a part's memory.
	JobParallel = 2
)

var errNotDue = errors.New("another node has made the backup")

// NewJob returns a job that does nothing until Run or Backup is called.
func NewJob(o JobOptions) *Job {
	j := &Job{options: o, started: o.Now(), period: 24 * time.Hour}
	j.loss, j.remembered = decodeLoss(o.Remembered), o.Remembered
	j.mayBeRolledBack = !o.Ran.IsZero() && json.Valid(o.Remembered)
	j.survey.seen.names = j.loss.Seen
	j.options.Lineage.Source = o.Source
	if next := o.Schedule.Next(j.started); !next.IsZero() {
		j.period = max(o.Schedule.Next(next).Sub(next), time.Second)
	}
	return j
}

func (j *Job) lineage() Lineage {
	if j.options.Copies == nil {
		return j.options.Lineage
	}
	return j.options.Lineage.After(j.options.Copies())
}

// Run makes the scheduled backups and watches the repository until ctx ends.
func (j *Job) Run(ctx context.Context) {
	j.jobs.Store(health.JobsOf(ctx))
	turn := min(j.period/4, turnMax)
	retry := turn
	var notBefore time.Time
	for {
		wait := min(turn, lookEveryMax)
		err := j.watch(ctx)
		j.noteLook(ctx, err)
		at, scheduled := j.myTurn(turn)
		if at.Before(notBefore) {
			at = notBefore
		}
		switch left := at.Sub(j.options.Now()); {
		case err != nil && scheduled && left <= 0 && ctx.Err() == nil:
			j.failures.Add(1) // the backup that is due cannot begin
		case err != nil || !scheduled:
		case left > 0:
			wait = min(wait, left)
		default:
			_, err := j.backup(ctx, j.options.Take, true)
			if err == nil || errors.Is(err, errNotDue) || errors.Is(err, ErrBusy) {
				retry = turn
			} else {
				notBefore = j.options.Now().Add(retry)
				retry = min(2*retry, retryMax, j.period)
			}
			wait = wait/2 + time.Duration(j.options.Random()%uint64(wait/2)) // two that gave way must not meet again
		}
		if !sleep.For(ctx, wait) {
			return
		}
	}
}

// watch reads the repository, and surveys it if that is due.
func (j *Job) watch(ctx context.Context) error {
	ctx, attempt := health.BeginJob(ctx, "listing of backups", health.Brief)
	defer attempt.End()
	return j.inRepository(func(in Repository) error {
		c, err := j.lookAt(ctx, in)
		if err == nil && j.surveyIsDue(c) {
			defer health.Await(ctx)()
			ctx, survey := health.BeginJob(ctx, "survey of backups", health.Long)
			defer survey.End()
			_, _ = j.Survey(ctx, in) // The status has its error. A backup may succeed all the same.
		}
		return err
	})
}

// myTurn returns when this node begins the next backup.
func (j *Job) myTurn(turn time.Duration) (at time.Time, scheduled bool) {
	j.mu.Lock()
	newest := j.newest
	j.mu.Unlock()
	at = j.dueAfter(newest)
	if !at.IsZero() && j.options.Yields != nil && j.options.Yields() {
		at = at.Add(3 * turn)
	}
	switch {
	case at.IsZero(), j.options.Abstains != nil && j.options.Abstains():
		return at, false
	case newest.Name != "" && newest.Node == j.options.Node, newest.Name == "" && j.options.Leads():
		return at, true
	case j.options.Leads():
		return at.Add(turn), true
	}
	return at.Add(2 * turn), true
}

// dueAfter returns when the backup after last is due, or the zero time. The first is due at once.
func (j *Job) dueAfter(last Summary) time.Time {
	if last.Name == "" && j.options.Schedule != (Schedule{}) {
		return j.started
	}
	return j.options.Schedule.Next(last.Taken)
}

// Backup makes a backup now, of what take gives. It fails with ErrBusy while a server makes one.
func (j *Job) Backup(ctx context.Context, take Take) (Result, error) {
	return j.backup(ctx, take, false)
}

func (j *Job) backup(ctx context.Context, take Take, scheduled bool) (result Result, err error) {
	if !j.working.TryLock() {
		return result, fmt.Errorf("%w: this node is making a backup", ErrBusy)
	}
	defer j.working.Unlock()
	ctx, attempt := health.BeginJob(j.jobs.Load().Context(ctx), "backup", health.Long) // The status has its failures.
	defer attempt.End()
	var pruneErr error
	err = j.inRepository(func(in Repository) (err error) {
		if result, err = j.save(ctx, in, take, scheduled); err != nil {
			return err
		}
		j.options.Log.Info("backup made", "backup", result.Name, "bytes", result.Bytes, "copied_bytes", result.CopiedBytes)
		result.RetireMisdated(ctx, in, j.options.Now())
		j.noteLook(ctx, j.look(ctx, in))
		pruneErr = j.prune(ctx, in, &result)
		result.NoteSurvey(j.Survey(ctx, in))
		return nil
	})
	if ctx.Err() != nil || errors.Is(err, errNotDue) || errors.Is(err, ErrBusy) {
		return result, err
	}
	failed := cmp.Or(err, pruneErr)
	if failed != nil {
		j.failures.Add(1)
		j.options.Log.Error("backup or its pruning failed", "err", failed)
	}
	j.looking.Lock()
	defer j.looking.Unlock()
	j.mu.Lock()
	j.failed = failed
	if lost := j.loss.describe(); lost != "" && err == nil && !scheduled {
		result.Warnings = append(result.Warnings, lost)
		j.loss.Lost = nil
	}
	known := j.loss
	j.mu.Unlock()
	j.remember(known)
	return result, err
}

func (j *Job) save(ctx context.Context, to Repository, take Take, scheduled bool) (result Result, err error) {
	lock := j.lock(ServerBackup)
	if _, err := lock.check(ctx, to); err != nil { // it spares a snapshot
		return result, err
	}
	snapshot, err := take(ctx)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, snapshot.Remove()) }()
	taken := j.options.Now()
	result.Warnings = slices.Clone(snapshot.Warnings)
	err = lock.Hold(ctx, to, func(ctx context.Context) (err error) {
		if err := j.look(ctx, to); err != nil {
			return err
		}
		if scheduled && j.Status().Next.After(taken) {
			return errNotDue
		}
		j.noteBeginning(taken)
		j.done.Store(0)
		j.total.Store(0)
		j.running.Store(true)
		defer j.running.Store(false)
		o := Options{
			Version: j.options.Version, Parallel: JobParallel, Now: func() time.Time { return taken }, Random: j.options.Random,
			Source: j.options.Source, Node: j.options.Node, Warnings: snapshot.Warnings,
			Progress: func(done, total int64) {
				j.done.Store(done)
				j.total.Store(total)
			},
		}
		if snapshot.Shards != nil {
			result.Report, err = SaveParts(ctx, snapshot.Shards, to, o)
		} else {
			result.Report, err = Save(ctx, snapshot.Files, to, o)
		}
		return err
	})
	return result, err
}

// prune notes in result why it has not run, or has failed.
func (j *Job) prune(ctx context.Context, in Repository, result *Result) error {
	if j.options.Keep == 0 {
		return nil
	}
	own := j.lineage()
	err := j.lock(Pruning).Hold(ctx, in, func(ctx context.Context) (err error) {
		keep := Keep{Last: j.options.Keep, Schedule: j.options.Schedule, Of: &own}
		result.Removed, result.Freed, err = Prune(ctx, in, keep, j.options.Now(), j.rolledBack()...)
		return err
	})
	if err != nil {
		result.Warnings = append(result.Warnings, "older backups were not all removed: "+err.Error())
	}
	if errors.Is(err, ErrBusy) || errors.Is(err, ErrHeldBack) { // the next backup prunes, or the survey reports it
		return nil
	}
	return err
}

// lock has the same holder after a restart, so a node does not wait for the lock that it left. A copy has another one.
func (j *Job) lock(work Work) Lock {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d/%s", j.options.Source, j.lineage().Origin, j.options.Node))
	return Lock{Holder: fmt.Sprintf("server-%x", sum[:8]), Work: work, Life: min(max(j.period, lockLifeMin), lockLifeMax), Now: j.options.Now}
}

// inRepository opens the repository each time: a folder may be mounted later.
func (j *Job) inRepository(use func(Repository) error) error {
	in, done, err := j.options.Open()
	if err != nil {
		return err
	}
	return errors.Join(use(in), done())
}

// Survey is the function Survey for the job's repository. The status then has what it has found.
func (j *Job) Survey(ctx context.Context, in Repository) ([]Entry, error) {
	began := j.options.Now()
	var entries []Entry
	c, err := listCatalog(ctx, in)
	if err == nil {
		entries, err = c.survey(ctx, in)
	}
	now := j.options.Now()
	broken := Broken(entries)
	past := slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return inFuture(e.Taken, now) })
	j.mu.Lock()
	if err == nil {
		if len(broken) > len(j.broken) {
			j.options.Log.Error("backups cannot be restored", "err", DescribeBroken(broken))
		}
		j.broken = broken
		rest := surveyEvery
		if len(broken) > 0 {
			rest = surveyBrokenEvery
		}
		j.survey.next = now.Add(max(rest, surveyRest*now.Sub(began)))
		for _, g := range j.missedLocked(past) {
			j.options.Lose(g)
		}
		j.survey.seen = c
		j.survey.orphans = orphans(j.lineage(), past)
	}
	if ctx.Err() == nil {
		j.survey.err = err
	}
	j.mu.Unlock()
	if err == nil {
		j.noteLook(ctx, j.look(ctx, in))
	}
	return entries, err
}

func (j *Job) surveyIsDue(c catalog) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	same := slices.Equal(c.names, j.survey.seen.names) && maps.Equal(c.marks, j.survey.seen.marks)
	return !same || !j.options.Now().Before(j.survey.next) || j.survey.err != nil
}

// look finds the newest backup of this store, and the newest that is whole and has no warnings.
func (j *Job) look(ctx context.Context, in Repository) error {
	_, err := j.lookAt(ctx, in)
	return err
}

// lookAt is look, and returns what it has listed.
func (j *Job) lookAt(ctx context.Context, in Repository) (catalog, error) {
	j.looking.Lock()
	defer j.looking.Unlock()
	c, err := listCatalog(ctx, in)
	if err != nil {
		return c, err
	}
	own := j.lineage()
	if own.StoreID != j.readAs {
		j.read = nil
		j.readAs = own.StoreID
	}
	var newest, good Summary
	read := map[string]Summary{}
	manifests := manifestReader{in: in}
	broken := j.noteNames(ctx, in, c.names)
	rolledBack := j.rolledBack()
	for _, name := range slices.Backward(c.names) {
		s, known := j.read[name]
		if !known {
			m, _, err := manifests.load(ctx, name)
			if err != nil {
				return c, err
			}
			if m == nil {
				continue
			}
			s = Summary{m.Name, m.Taken, m.Bytes(), m.Node, m.Warnings, own.made(m)}
		}
		read[name] = s
		if !s.own || inFuture(s.Taken, j.options.Now()) || slices.Contains(rolledBack, name) {
			continue
		}
		if newest.Name == "" {
			newest = s
		}
		if len(s.Warnings) == 0 && !broken[name] {
			good = s
			break
		}
	}
	j.read = read
	j.mu.Lock()
	defer j.mu.Unlock()
	if newest.Name != j.newest.Name {
		j.failed = nil
	}
	j.newest = newest
	j.good = good
	return c, nil
}

// noteNames compares the repository's backups with those that the node remembers, and returns the broken ones.
// The caller holds j.looking.
func (j *Job) noteNames(ctx context.Context, in Repository, names []string) (broken map[string]bool) {
	broken = map[string]bool{}
	j.mu.Lock()
	for _, e := range j.broken {
		broken[e.Name] = true
	}
	known := j.loss
	j.mu.Unlock()
	if j.mayBeRolledBack {
		j.mayBeRolledBack = false
		known.suspectRollback(names, j.options.Ran, j.started)
	}
	known.Rollbacks = j.judgeRollbacks(ctx, in, known.Rollbacks)
	if known.update(names, broken, j.options.Now(), &j.ages) {
		j.options.Log.Error("backups have gone", "err", known.describe())
	}
	j.mu.Lock()
	j.loss = known
	j.mu.Unlock()
	j.remember(known)
	return broken
}

// NoteUnreadable puts into the status that the repository could not be opened, until a look succeeds. A nil Job does nothing.
func (j *Job) NoteUnreadable(ctx context.Context, err error) {
	if j != nil {
		j.noteLook(ctx, fmt.Errorf("the repository cannot be read: %w", err))
	}
}

func (j *Job) noteLook(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil && j.unreadable == nil {
		j.options.Log.Error("the repository of backups cannot be read", "err", err)
	}
	j.unreadable = err
}
