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

// Jobs remembers which background jobs of a node fail. A job finds Jobs in its context, and its
// failure ends with that context: so neither a stop nor the end of a leader's term leaves a failure.
type Jobs struct {
	// Excused reports whether an error is no fault of the job. It may be nil.
	Excused func(error) bool

	mu     sync.Mutex
	failed map[string]*FailedJob // by name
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

// jobScope is what a context has under jobScopeKey.
type jobScope struct {
	jobs  *Jobs
	round string
}

type jobScopeKey struct{}

// Context returns a context whose jobs report to j.
func (j *Jobs) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, jobScopeKey{}, jobScope{jobs: j})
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

// NoteJob records how an attempt of a job has ended. A step that skips work because that work has
// failed is no success. Outside a round the name is a constant. Without Jobs in ctx nothing happens.
func NoteJob(ctx context.Context, name string, err error) {
	scope, _ := ctx.Value(jobScopeKey{}).(jobScope)
	j := scope.jobs
	if j == nil || ctx.Err() != nil {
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
		if j.fullLocked(scope.round) {
			return
		}
		if j.failed == nil {
			j.failed = map[string]*FailedJob{}
		}
		f = &FailedJob{Name: name, Since: time.Now(), round: scope.round}
		j.failed[name] = f
	}
	f.Error = strings.ReplaceAll(fmt.Sprintf("%.*s", errorRunesMax, err.Error()), "\n", "; ")
	f.last = time.Now()
	f.ended = ctx.Err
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

// BeginRound is for jobs that come and go, such as those of collections. End forgets the jobs of
// earlier rounds with this name, unless they have failed under the returned context too.
func BeginRound(ctx context.Context, name string) (_ context.Context, end func()) {
	scope, _ := ctx.Value(jobScopeKey{}).(jobScope)
	j := scope.jobs
	if j == nil {
		return ctx, func() {}
	}
	return context.WithValue(ctx, jobScopeKey{}, jobScope{j, name}), func() {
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

// LastError is for frequent work that lacks the context of its job, or has many goroutines. Success costs nothing.
type LastError struct{ err atomic.Pointer[error] }

// Set records a failure.
func (l *LastError) Set(err error) { l.err.Store(&err) }

// Watch treats each minute as an attempt of a job, which has failed if Set was called. It passes over the first
// failed minute, because one short fault may touch two minutes. Stop waits for its end.
func (l *LastError) Watch(ctx context.Context, name string) (stop func()) {
	failed := false
	return PollJob(ctx, name, func() error {
		err, again := *cmp.Or(l.err.Swap(nil), new(error)), failed
		failed = err != nil
		if !again {
			return nil
		}
		return err
	})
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
				NoteJob(ctx, name, check())
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}
