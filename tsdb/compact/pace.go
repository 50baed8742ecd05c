package compact

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
)

// Steps of a seal at which it looks around: whether it has to end, whether
// queries should go first, whether its progress should be logged. One is a few
// milliseconds of work.
const (
	sealStepSamples = 1 << 16
	sealStepSeries  = 64   // what a series costs besides, in samples
	sortStepSamples = 2048 // what a sorter does between two calls, in samples
	sealLogEvery    = 10 * time.Second
)

// pauseMin is the shortest pause for queries. A call of Env.Pause that takes less has not paused.
const pauseMin = time.Millisecond

// Progress is how far the running seal is; there is at most one. Its fields
// are read while the seal goes on.
type Progress struct {
	Running                 atomic.Bool
	Started                 atomic.Int64 // milliseconds since 1970
	Series, SeriesAll       atomic.Uint64
	Samples, SamplesAll     atomic.Uint64
	WaitedTotal, WaitsTotal atomic.Int64 // nanoseconds, and how often, of all seals
}

// begin starts the count of a seal. Series and samples are counted once for each
// input that has them.
func (p *Progress) begin(now time.Time, series, samples uint64) {
	p.Series.Store(0)
	p.Samples.Store(0)
	p.SeriesAll.Store(series)
	p.SamplesAll.Store(samples)
	p.Started.Store(now.UnixMilli())
	p.Running.Store(true)
}

// End sets all to 0.
func (p *Progress) End() {
	p.Running.Store(false)
	for _, n := range []*atomic.Uint64{&p.Series, &p.Samples, &p.SeriesAll, &p.SamplesAll} {
		n.Store(0)
	}
	p.Started.Store(0)
}

// Env is what the jobs that rewrite partitions share.
type Env struct {
	Store kv.Reader
	Log   *slog.Logger
	Now   func() time.Time
	// Budget is the memory of one job, and the disk for what exceeds it.
	Budget spill.Budget
	// Pause may pause for queries; nil: there is nothing to wait for.
	Pause func(ctx context.Context) error
	// Ended returns an error once all jobs have to end.
	Ended func() error
	// Incomplete is told of each input of which rows were left out.
	Incomplete func()
	// Repair, if set, is told of a damaged input instead. Then no rows are left out: the job fails.
	Repair func(id block.ID, err error)

	// Wanted is how many seals were asked for and have not ended: nothing pauses then.
	Wanted  atomic.Int64
	Sealing Progress // of the seal that runs
}

// Pace lets a job yield and end.
type Pace struct {
	// Obsolete, if set, returns an error once the job's result would be of no use.
	Obsolete func() error

	env             *Env
	started, logged time.Time
	Waited          time.Duration
	work            uint64 // since the last step, in samples
	background      bool
}

// NewPace returns the pace of a job that starts; one in the background lets queries go first.
func NewPace(e *Env, started time.Time, background bool) Pace {
	return Pace{env: e, started: started, logged: started, background: background}
}

// Done counts what was done of a series, and reports whether it is time to step.
func (p *Pace) Done(samples uint64) bool {
	if p.work += samples + sealStepSeries; p.work < sealStepSamples {
		return false
	}
	p.work = 0
	return true
}

// Step counts work as Done does. When it is time, it lets the job end or yield.
func (p *Pace) Step(ctx context.Context, samples uint64) error {
	if !p.Done(samples) {
		return nil
	}
	if err := p.GoOn(ctx); err != nil {
		return err
	}
	return p.Yield(ctx, p.env.Now())
}

// Bound gives one of so many writers its part of the job's memory, and has it keep the pace.
func (p *Pace) Bound(ctx context.Context, w *block.SealWriter, writers int) {
	w.Within(p.env.Budget.Part(writerShare*writers), p.sortStep(ctx))
}

func (p *Pace) sortStep(ctx context.Context) func() error {
	return func() error { return p.Step(ctx, sortStepSamples) }
}

// Tells reports whether it is time to log how far the job is.
func (p *Pace) Tells(now time.Time) bool {
	if now.Sub(p.logged) < sealLogEvery {
		return false
	}
	p.logged = now
	return true
}

// GoOn notes progress, and returns an error when the job has to end.
func (p *Pace) GoOn(ctx context.Context) error {
	health.Progress(ctx)
	if err := p.env.Ended(); err != nil {
		return err
	}
	if p.Obsolete != nil {
		if err := p.Obsolete(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Yield lets queries go first, if this job was not asked for and nobody waits
// for it. It has waited at most as long as it has worked, but for one pause.
func (p *Pace) Yield(ctx context.Context, now time.Time) error {
	e := p.env
	if e.Pause == nil || !p.background || e.Wanted.Load() > 0 || p.Waited > now.Sub(p.started)-p.Waited {
		return nil
	}
	if err := e.Pause(ctx); err != nil {
		return err
	}
	waited := e.Now().Sub(now)
	if waited < pauseMin {
		return nil
	}
	p.Waited += waited
	e.Sealing.WaitedTotal.Add(int64(waited))
	e.Sealing.WaitsTotal.Add(1)
	return p.GoOn(ctx)
}
