package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/series"
)

// Source is where samples come from.
type Source interface {
	// Name says what is read, in the state of an import as to a reader.
	Name() string
	// Parts lists what there is, in an order that stays.
	Parts(ctx context.Context) ([]Part, error)
	// Read reads a part into a sink.
	Read(ctx context.Context, p Part, to Sink) error
	Close() error
}

// Skipper is a Source that leaves out data without a loss.
type Skipper interface {
	// Skipped describes that data.
	Skipped() []string
}

// Warner is a Source that may have to warn of what it has read.
type Warner interface {
	Warnings() []string
}

// Part is a piece of a source that is either done or not.
type Part struct {
	Name string
	Size int64 // in a unit of the source; it weighs parts against each other

	index    int           // of what the source has
	from, to int64         // times in milliseconds, both included, or offsets, half-open
	day      bool          // from and to are times within a day
	once     bool          // it cannot be read again
	done     *atomic.Int64 // how much of Size has been read; nil if nobody asks
	fine     *fineTimes    // gets those of each batch before the sink gets the batch; nil if nobody asks
	key      string        // its id, if the other fields do not give that
	group    string        // Parts of a group follow each other, and share no series with other groups.
}

// advance says that n of about total things in the part have been read.
func (p Part) advance(n, total uint64) {
	if p.done != nil {
		p.done.Store(int64(float64(p.Size) * float64(min(n, total)) / float64(max(total, 1))))
	}
}

// id names a part in a state. One that covers other times, or has grown, is another.
func (p Part) id() string {
	if p.key != "" {
		return p.key
	}
	return fmt.Sprintf("%s [%d, %d] %d", p.Name, p.from, p.to, p.Size)
}

// Sink takes what a source reads.
type Sink interface {
	// Batch takes what b holds; b may be reused afterwards.
	Batch(b *series.Batch) error
	// Lost takes note of something that cannot be sent.
	Lost(l Loss)
}

// batchSink is a Sink that ignores losses.
type batchSink func(*series.Batch) error

func (s batchSink) Batch(b *series.Batch) error { return s(b) }
func (batchSink) Lost(Loss)                     {}

// Loss is something that was left out, as often as n.
type Loss struct {
	Reason  string
	N       int
	Example string // the first of the reason
	When    string `json:",omitempty"` // ranges of time, where they are known: "a..b, c..d"
	// Damaged is the block or the file of a Prometheus that cannot be read, if that is the reason.
	Damaged string `json:",omitempty"`
}

func damageIn(name, example string) Loss {
	return Loss{Reason: "damaged " + name, N: 1, Example: example, Damaged: name}
}

// Options tune an import. The zero value works.
type Options struct {
	// Connections is how many requests are under way together; default 2.
	Connections int
	// State is the file in which is kept which parts are done, so that another
	// import of the same source goes on from there; empty: none. A part of which
	// something was lost is not done.
	State string
	// Progress gets a line that rewrites itself; nil for none.
	Progress io.Writer
	// Gap has the server list the times that are left as a gap.
	Gap bool
	// Fit reports as lost what does not fit the server's retention.size. It may wait for the server's compaction.
	Fit bool
	// Pace pauses while the server frees disk space, and stops the import before that disk is full.
	Pace bool
	// KeepGreatest accepts the loss of conflicting values, so their parts are done.
	KeepGreatest bool
	// Warn learns that the server has not followed Gap, why values may conflict, and what Fit has found. It may be nil.
	Warn func(text string)
}

func (o Options) withDefaults() Options {
	if o.Connections <= 0 {
		o.Connections = 2
	}
	return o
}

// request is a remote write request and what it holds.
type request struct {
	body                           []byte
	samples, histograms, exemplars int
	series                         []requestRow
	done                           *sync.WaitGroup
	labels                         []series.Labels // of the rows
	hours                          hours           // nil without Options.Fit
}

// requestRow is the hash of a series, and how many samples, histograms and exemplars it has in a row.
type requestRow struct {
	key uint64
	n   int
}

// run is an import under way.
type run struct {
	target     *Target
	queue      chan request
	cancel     context.CancelCauseFunc
	ctx        context.Context
	part       sync.WaitGroup // the requests of the part at hand
	counts     *counts
	progress   *progress
	duplicates *duplicates
	announcer  *announcer
	fit        *fit
	pacer      *pacer
	byDays     bool // The part at hand lies within a day.

	keepGreatest bool
}

// Import reads all of from and sends it. The report says what came of it, also
// with an error; without one something may still have been refused.
func Import(ctx context.Context, from Source, to *Target, o Options) (Report, error) {
	o = o.withDefaults()
	began := time.Now()
	c := newCounts(from.Name(), to.URL)
	err := runImport(ctx, from, to, o, c)
	report := c.report()
	if cause := conflictCause(from); cause != "" && report.Conflicts() > 0 && o.Warn != nil {
		o.Warn(cause)
	}
	report.Took = time.Since(began)
	if cause := context.Cause(ctx); err != nil && cause != nil && errors.Is(err, context.Canceled) {
		err = cause
	}
	return report, err
}

func runImport(ctx context.Context, from Source, to *Target, o Options, c *counts) error {
	parts, err := from.Parts(ctx)
	if err != nil {
		return fmt.Errorf("list what %s has: %w", from.Name(), err)
	}
	s, err := loadState(o.State, from.Name(), to.URL)
	if err != nil {
		return err
	}
	var fits *fit
	if o.Fit {
		fits = newFit(ctx, to, c, s)
	}
	var announces *announcer
	if o.Gap && asFile(from) != nil {
		announces = scanFile(ctx, from, parts, s, o.Progress)
		announces.to = to
	} else if o.Gap {
		announces = newAnnouncer(from, parts, s, to)
	}
	if relabelled, is := from.(*Relabelled); is && announces != nil {
		announces.reads = relabelled.recorders.labelNames()
		defer func() { relabelled.recorders.listing = announces.listing }()
	}
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := &run{
		target: to, queue: make(chan request, o.Connections), ctx: inner, cancel: cancel, counts: c,
		progress: newProgress(o.Progress, time.Now, parts, c), duplicates: newDuplicates(), announcer: announces,
		keepGreatest: o.KeepGreatest, fit: fits,
	}
	if o.Pace {
		r.pacer = newPacer(r)
	}
	defer r.duplicates.ledger.close()
	var senders sync.WaitGroup
	for range o.Connections {
		senders.Go(r.send)
	}
	stop := r.progress.start()
	err = r.read(from, parts, s)
	close(r.queue)
	senders.Wait()
	stop()
	err = cmp.Or(context.Cause(inner), err)
	if warning := r.announcer.close(ctx, err != nil); warning != "" && o.Warn != nil {
		o.Warn(warning)
	}
	return cmp.Or(err, r.fit.close(ctx, err != nil, o))
}

// read reads the parts that are not done yet, one after the other.
func (r *run) read(from Source, parts []Part, s *state) error {
	var unsettled []string // parts that are done unless their samples conflict
	for i, p := range parts {
		r.progress.at(i)
		r.announcer.reached(i)
		if s.isDone(p.id()) {
			r.counts.skip()
			continue
		}
		r.byDays = p.day
		p.done = &r.progress.within
		lostBefore := r.counts.report().LostTotal()
		watched := r.duplicates.begin(from, parts[i:])
		p.fine = watched.fine
		err := from.Read(r.ctx, p, r)
		r.part.Wait()
		if cause := context.Cause(r.ctx); cause != nil {
			return cause
		}
		if err != nil {
			return fmt.Errorf("read %s of %s: %w", p.Name, from.Name(), err)
		}
		r.counts.finish()
		r.fit.noteConfirmed()
		if r.counts.report().LostTotal() > lostBefore {
			continue // an import that goes on from here must tell it too
		}
		if p.once || watched.suspects != nowhere {
			unsettled = append(unsettled, p.id())
		} else if err := s.finish(p.id()); err != nil {
			return err
		}
	}
	r.progress.at(len(parts))
	r.announcer.reached(len(parts))
	return r.settle(unsettled, s)
}

// settle takes the samples that met out of the counts.
func (r *run) settle(unsettled []string, s *state) error {
	involved := r.duplicates.involved()
	if len(involved) == 0 {
		return nil
	}
	m, err := r.duplicates.settle(r.ctx)
	if err != nil {
		return fmt.Errorf("all samples were sent, but the counts may be too high: %w", err)
	}
	r.counts.met(m)
	s.Done = append(s.Done, unsettled...)
	if m.conflicts > 0 && !r.keepGreatest {
		for _, w := range involved {
			s.reopen(w.id())
		}
	}
	return s.save()
}

// Batch implements Sink.
func (r *run) Batch(b *series.Batch) error {
	if len(b.Rows) == 0 && len(b.Metadata) == 0 {
		return nil
	}
	r.announcer.open(r.ctx, b)
	if err := r.pacer.admit(r.ctx, b, r.byDays); err != nil {
		r.cancel(err) // A source must not take it for damage.
		return err
	}
	q := requestOf(b)
	q.done = &r.part
	q.hours = r.fit.watch(r.ctx, b)
	r.duplicates.watch(b)
	r.part.Add(1)
	select {
	case r.queue <- q:
		return nil
	case <-r.ctx.Done():
		r.part.Done()
		return context.Cause(r.ctx)
	}
}

// Lost implements Sink.
func (r *run) Lost(l Loss) { r.counts.lose(l) }

// send sends what is queued until the queue is closed. After a failure that is
// final it only empties the queue.
func (r *run) send() {
	for q := range r.queue {
		if r.ctx.Err() == nil {
			if err := r.target.write(r.ctx, q, r.counts); err != nil {
				r.cancel(err)
			}
		}
		q.done.Done()
	}
}
