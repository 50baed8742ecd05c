package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// A server confirms samples that its retention.size drops soon afterwards. So an import
//
//  1. counts the confirmed samples by hour (fithours.go),
//  2. asks between its requests what the size has dropped, because a later write may reopen those days and hide the drop,
//  3. waits at its end until the server has compacted and downsampled enough to know what fits,
//  4. and reports as lost what is dropped, or due to be.
//
// It never judges by uncompacted bytes. If the server cannot tell, the report says that.

const (
	// fitEvery is the least time between two questions. fitRest keeps slow answers from slowing the import.
	fitEvery, fitRest = time.Second, 10
	fitQuestionMax    = 10 * time.Second
	// fitTries in a row bridge an election or a restart.
	fitTries = 10
	// The wait for compaction ends after fitStallMax without progress, or else after fitWaitMax.
	fitStallMax, fitWaitMax = 5 * time.Minute, 30 * time.Minute
	// An import whose samples are all younger than fitWaitsFrom is like a live sender, and does not wait.
	fitWaitsFrom = 2 * time.Hour

	reasonDropped = "dropped_for_size"
	reasonDue     = "does_not_fit"
)

// sizeOutlook is the reply of /api/v1/import/fit.
type sizeOutlook struct {
	Limit                    string // empty: none
	DroppedBefore, DueBefore int64
	Grace                    bool   // What is due waits for retention.grace.
	Compacting               int    // DueBefore may still change unless this is 0.
	Unknown                  string // why DueBefore is not known
}

func noOutlook() sizeOutlook {
	return sizeOutlook{DroppedBefore: gap.Earliest, DueBefore: gap.Earliest}
}

// cut returns the millisecond before which nothing stays.
func (o sizeOutlook) cut() int64 { return max(o.DroppedBefore, o.DueBefore) }

// fit follows whether an import fits the server's retention.size. A nil fit does nothing.
// The goroutine that reads calls its methods.
type fit struct {
	to     *Target
	counts *counts
	state  *state

	first, last sizeOutlook
	answered    bool
	next        time.Time // of the next question
	kept        hours     // as of the last question
	dropped     hours
	drop        sizeOutlook // the furthest drop that has taken imported samples
}

// newFit also makes a resumed import start over if the server has dropped what an earlier run has sent.
func newFit(ctx context.Context, to *Target, c *counts, s *state) *fit {
	f := &fit{to: to, counts: c, state: s, last: noOutlook(), kept: hours{}, dropped: hours{}}
	_ = f.look(ctx, true) // The last question reports a failure.
	f.first, f.drop = f.last, noOutlook()
	if s.hasSentBefore(f.last.DroppedBefore) {
		s.startOver()
	}
	return f
}

func (f *fit) unlimited() bool { return f.answered && f.last.Limit == "" }

// watch takes step 2 before a request, and returns the hours of that request.
func (f *fit) watch(ctx context.Context, b *series.Batch) hours {
	if f == nil {
		return nil
	}
	if !f.unlimited() && !time.Now().Before(f.next) {
		_ = f.look(ctx, false) // The last question reports a failure.
	}
	return hoursOf(b)
}

// noteConfirmed takes over what the server has confirmed. It comes before the state is saved.
func (f *fit) noteConfirmed() {
	if f == nil {
		return
	}
	for hour, n := range f.counts.takeHours() {
		f.kept.add(hour, n)
		if !f.state.hasSentBefore(hour) {
			f.state.Oldest = &hour
		}
	}
}

// look asks the server once. Only with due does the server measure its partitions.
func (f *fit) look(ctx context.Context, due bool) error {
	f.noteConfirmed() // What is confirmed after the question may have reopened its day.
	began := time.Now()
	o, err := f.ask(ctx, due)
	f.next = time.Now().Add(max(fitEvery, fitRest*time.Since(began)))
	if err != nil {
		return err
	}
	if o.Limit != "" && f.state.hasSentBefore(o.DroppedBefore) && o.DroppedBefore > f.drop.DroppedBefore {
		f.drop = o
	}
	f.last, f.answered = o, true
	for hour, n := range f.kept.before(min(o.DroppedBefore, f.drop.DroppedBefore)) {
		f.dropped.add(hour, n)
		delete(f.kept, hour)
	}
	return nil
}

func (f *fit) ask(ctx context.Context, due bool) (sizeOutlook, error) {
	ctx, cancel := context.WithTimeout(ctx, fitQuestionMax)
	defer cancel()
	o := noOutlook()
	err := f.to.ask(ctx, fmt.Sprint("import/fit?due=", due), nil, &o)
	return o, err
}

// await takes step 3. Its error says why the import cannot know what fits.
func (f *fit) await(ctx context.Context, progress io.Writer) error {
	isHistory := f.state.hasSentBefore(hourOf(time.Now().Add(-fitWaitsFrom).UnixMilli()))
	if progress != nil {
		defer fmt.Fprint(progress, "\r\x1b[K")
	}
	var stalled time.Duration
	for waited, failures := time.Duration(0), 0; ; waited += fitEvery {
		before := f.last.Compacting
		err := f.look(ctx, true)
		if stalled += fitEvery; f.last.Compacting != before {
			stalled = 0
		}
		if err == nil {
			failures = 0
		}
		// A proxy may pass only writes. Another try would not help, and a live sender needs no answer.
		blocked := errors.As(err, new(closedError)) || hasStatus(err, http.StatusNotFound)
		switch {
		case f.unlimited(), blocked && !isHistory:
			return nil
		case blocked:
			return err
		case err != nil:
			if failures++; failures == fitTries {
				return err
			}
		case f.last.Unknown != "" && isHistory:
			return errors.New(f.last.Unknown)
		case f.last.Compacting == 0, !isHistory:
			return nil
		case stalled >= fitStallMax, waited >= fitWaitMax:
			return fmt.Errorf("the server has not compacted the samples within %s", waited.Round(time.Minute))
		}
		if progress != nil {
			fmt.Fprintf(progress, "\r\x1b[Kall samples are sent; waiting to see whether they fit retention.size (%s)", waited)
		}
		if err := f.to.pause(ctx, fitEvery); err != nil {
			return err
		}
	}
}

// close takes steps 3 and 4. An import that has failed does not wait.
func (f *fit) close(ctx context.Context, failed bool, o Options) error {
	f.noteConfirmed()
	if f == nil || f.state.Oldest == nil {
		return nil
	}
	var doubt error
	if failed {
		_ = f.look(ctx, false) // The report says that the import is incomplete.
	} else {
		doubt = f.await(ctx, o.Progress)
	}
	if failed || doubt != nil || f.last.Compacting > 0 {
		f.last.DueBefore = gap.Earliest
	}
	if warning := f.warning(doubt); warning != "" && o.Warn != nil {
		o.Warn(warning)
	}
	if f.last.DueBefore > f.last.DroppedBefore && f.state.hasSentBefore(f.last.DueBefore) {
		f.lose(reasonDue, f.kept.before(f.last.DueBefore), dueText(f.last))
	}
	if f.drop.Limit == "" {
		return nil
	}
	f.lose(reasonDropped, f.dropped, droppedText(f.drop)+": raise it, and import again")
	f.counts.unconfirm(f.dropped)
	f.state.startOver()
	return f.state.save()
}

// lose reports a loss. The samples of an earlier run are not counted, so those count as one.
func (f *fit) lose(reason string, lost hours, text string) {
	n := lost.total()
	if f.counts.report().Skipped > 0 {
		n = max(n, 1)
		text += ". The count leaves out the parts that were done before"
	}
	f.counts.lose(Loss{Reason: reason, N: n, Example: text})
}

// warning tells of a doubt, or of older history that has made way for the import.
func (f *fit) warning(doubt error) string {
	const fits = "the imported samples fit, but older history does not: "
	advanced := f.first.Limit != "" && f.last.cut() > f.first.cut()
	switch {
	case doubt != nil:
		return fmt.Sprintf("it is not known whether the import fits retention.size: %v. Run varve status before you delete the source", doubt)
	case !advanced, f.state.hasSentBefore(f.last.cut()):
		return ""
	case f.last.DueBefore > f.last.DroppedBefore:
		return fits + dueText(f.last)
	}
	return fits + droppedText(f.last)
}

func droppedText(o sizeOutlook) string {
	return fmt.Sprintf("retention.size=%s has dropped the samples of all series before %s", o.Limit, gap.TimeText(o.DroppedBefore))
}

func dueText(o sizeOutlook) string {
	text := fmt.Sprintf("retention.size=%s will drop the samples of all series before %s", o.Limit, gap.TimeText(o.DueBefore))
	if o.Grace {
		return text + " when retention.grace ends: raise retention.size before then to keep them"
	}
	return text + " within a minute: raise it, and import those days again"
}
