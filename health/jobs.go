package health

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// failingMin is the time over which all attempts of a job must fail. Two attempts a minute apart are enough.
	failingMin = 50 * time.Second
	// roundJobsMax bounds the failed jobs of a round. Further ones appear when these succeed.
	roundJobsMax  = 20
	errorRunesMax = 400
	watchEvery    = time.Minute
)

// Jobs remembers which background jobs of a node fail or stall. A job finds Jobs in its context, and its
// failure ends with that context: so neither a stop nor the end of a leader's term leaves a failure.
type Jobs struct {
	// Excused reports whether an error is no fault of the job. It may be nil.
	Excused func(error) bool

	mu      sync.Mutex
	failed  map[string]*FailedJob // by name
	running []*Attempt            // Each has a goroutine.
}

// FailedJob is a job whose attempts have all failed since a time.
type FailedJob struct {
	Name, Error string
	Since       time.Time

	last   time.Time
	ended  func() error // Err of the last attempt's context
	round  string
	recent bool // The present round has failed too.
}

type jobsKey struct{}

// Context returns a context whose jobs report to j, which may be nil.
func (j *Jobs) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, jobsKey{}, j)
}

// JobsOf returns the Jobs of a context, or nil.
func JobsOf(ctx context.Context) *Jobs {
	j, _ := ctx.Value(jobsKey{}).(*Jobs)
	return j
}

// Failing returns the jobs that keep failing, sorted by name.
func (j *Jobs) Failing() (all []FailedJob) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.failed {
		if f.ended() == nil && f.last.Sub(f.Since) >= failingMin {
			all = append(all, *f)
		}
	}
	slices.SortFunc(all, func(a, b FailedJob) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// note records the result of a job. Outside a round, round is empty.
func (a *Attempt) note(name, round string, err error) {
	j := a.jobs
	if j == nil || a.ended() != nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if err == nil || j.Excused != nil && j.Excused(err) {
		delete(j.failed, name)
		return
	}
	maps.DeleteFunc(j.failed, func(_ string, f *FailedJob) bool { return f.ended() != nil })
	f := j.failed[name]
	if f == nil {
		if j.fullLocked(round) {
			return
		}
		if j.failed == nil {
			j.failed = map[string]*FailedJob{}
		}
		f = &FailedJob{Name: name, Since: time.Now(), round: round}
		j.failed[name] = f
	}
	f.Error = strings.ReplaceAll(fmt.Sprintf("%.*s", errorRunesMax, err.Error()), "\n", "; ")
	f.last = time.Now()
	f.ended = a.ended
	f.recent = true
}

func (j *Jobs) fullLocked(round string) bool {
	count := 0
	for _, f := range j.failed {
		if f.round == round {
			count++
		}
	}
	return round != "" && count >= roundJobsMax
}

// BeginRound begins one attempt for jobs that come and go, such as those of collections. End forgets the jobs of
// earlier rounds with this name, unless they have failed under the returned context too.
func BeginRound(ctx context.Context, name string, p Patience) (_ context.Context, end func()) {
	ctx, a := BeginJob(ctx, name, p)
	j := a.jobs
	if j == nil {
		return ctx, a.End
	}
	return ctx, func() {
		a.End()
		j.mu.Lock()
		defer j.mu.Unlock()
		for job, f := range j.failed {
			if f.round != name {
				continue
			}
			if !f.recent {
				delete(j.failed, job)
			}
			f.recent = false
		}
	}
}

// FailInRound records the failure of a job in the round of ctx.
func FailInRound(ctx context.Context, name string, err error) {
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok {
		a.note(name, a.name, err)
	}
}

// LastError is for frequent work that lacks the context of its job, or has many goroutines. A step
// that succeeds reads no clock and allocates nothing.
type LastError struct {
	err atomic.Pointer[error]
	// New steps count in running[turn]. Watch changes the turn once the other counter is zero.
	// So a step that hangs stops the turns, however many other steps end.
	running [2]atomic.Int32
	turn    atomic.Int32
}

// Step is a piece of the work of a LastError.
type Step struct {
	work *LastError
	turn int32
}

// Begin begins a step. The caller must call End once.
func (l *LastError) Begin() Step {
	s := Step{l, l.turn.Load()}
	l.running[s.turn].Add(1)
	return s
}

// Fail records a failure, and returns s.
func (s Step) Fail(err error) Step {
	s.work.err.Store(&err)
	return s
}

// End ends the step.
func (s Step) End() { s.work.running[s.turn].Add(-1) }

// Watch treats each minute as an attempt of a job, which has failed if a step has. It passes over the first
// failed minute, because one short fault may touch two minutes. The job stalls while a step does not end.
// Stop waits for the end of the watch.
func (l *LastError) Watch(ctx context.Context, name string) (stop func()) {
	ctx, steps := BeginJob(ctx, name, Brief)
	failed := false
	stopPolling := PollJob(ctx, name, func() error {
		if next := 1 - l.turn.Load(); l.running[next].Load() == 0 {
			l.turn.Store(next)
			Progress(ctx)
		}
		err, again := *cmp.Or(l.err.Swap(nil), new(error)), failed
		failed = err != nil
		if !again {
			return nil
		}
		return err
	})
	return func() {
		stopPolling()
		steps.End()
	}
}

// PollJob calls check each minute, as an attempt of a job. Stop waits for its end.
func PollJob(ctx context.Context, name string, check func() error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(watchEvery):
				_ = RunJob(ctx, name, Brief, func(context.Context) error { return check() }) // Jobs has the error.
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}
