package health

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// Patience is how long an attempt of a job may show no progress. After that time the job has stalled.
type Patience time.Duration

const (
	// Brief is for steps that last seconds.
	Brief = Patience(5 * time.Minute)
	// Long is for steps that grow with the data, or that wait for such a step.
	Long = Patience(time.Hour)
	// awaiting applies during Await. It has an end, because the awaited node may fail to report its own stall.
	awaiting = Patience(24 * time.Hour)
)

// Attempt is one run of a job. Only an Attempt can report a failure, so no job reports failures
// and hides a hang. An Attempt outlasts its context: a step that ignores the end of a term blocks the next term.
type Attempt struct {
	jobs     *Jobs // nil: nobody listens
	name     string
	patience Patience
	ended    func() error // Err of the context
	began    time.Time
	moved    atomic.Int64 // nanoseconds from began to the last progress
	awaits   atomic.Int32
}

// StalledJob is a job with an attempt that has shown no progress since a time.
type StalledJob struct {
	Name  string
	Since time.Time
}

type attemptKey struct{}

// RunJob runs step as an attempt of a job, and records and returns its error.
func RunJob(ctx context.Context, name string, p Patience, step func(context.Context) error) error {
	ctx, a := BeginJob(ctx, name, p)
	defer a.End()
	err := step(ctx)
	a.Note(err)
	return err
}

// BeginJob is RunJob for a step whose result is not its error. The caller must call End. The name is a constant.
// Without Jobs in ctx nothing is recorded.
func BeginJob(ctx context.Context, name string, p Patience) (context.Context, *Attempt) {
	a := &Attempt{jobs: JobsOf(ctx), name: name, patience: p, ended: ctx.Err, began: time.Now()}
	if j := a.jobs; j != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.running = append(j.running, a)
	}
	return context.WithValue(ctx, attemptKey{}, a), a
}

// Note records a success or a failure. A step that skips work because that work has failed is no success.
func (a *Attempt) Note(err error) { a.note(a.name, "", err) }

// End ends the attempt. Without a Note, the job's last result stays.
func (a *Attempt) End() {
	if j := a.jobs; j != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.running = slices.DeleteFunc(j.running, func(other *Attempt) bool { return other == a })
	}
}

// Progress says that the attempt of ctx, if there is one, has done a part of its work.
func Progress(ctx context.Context) {
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok {
		a.moved.Store(int64(time.Since(a.began)))
	}
}

// Await says that the attempt of ctx waits until done for work that reports by itself, such as a job of another node.
func Await(ctx context.Context) (done func()) {
	a, ok := ctx.Value(attemptKey{}).(*Attempt)
	if !ok {
		return func() {}
	}
	a.awaits.Add(1)
	return func() {
		Progress(ctx)
		a.awaits.Add(-1)
	}
}

// Stalled returns the jobs that have stalled, in the order in which their attempts began.
func (j *Jobs) Stalled() (all []StalledJob) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, a := range j.running {
		patience := a.patience
		if a.awaits.Load() > 0 {
			patience = awaiting
		}
		if since := a.began.Add(time.Duration(a.moved.Load())); time.Since(since) >= time.Duration(patience) {
			all = append(all, StalledJob{a.name, since})
		}
	}
	return all
}
