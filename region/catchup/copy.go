package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/region"
)

// A slice is as wide as keeps its samples between sliceSamplesMin and sliceSamplesMax. A job resumes at a slice.
const (
	sliceFirst, sliceMin             = 15 * 60_000, 60_000 // milliseconds
	sliceSamplesMin, sliceSamplesMax = 2 << 20, 16 << 20
	// failurePauseMax bounds the pause of jobs that keep failing.
	failurePauseMax = time.Minute
)

var (
	// ErrRefused means that a request for a copy cannot work as it is.
	ErrRefused = errors.New("nothing is copied")
	errNotMet  = fmt.Errorf("%w: the regions have only just met", region.ErrUnavailable)
	errChanged = errors.New("the job has changed")
)

// jobKey names a job. A peer and a tenant have one for gaps and one for history. Each stays until the next.
type jobKey struct {
	Peer    string `json:"peer"`
	Tenant  string `json:"tenant"`
	History bool   `json:"history,omitempty"`
}

// job copies samples from a peer.
type job struct {
	jobKey
	Cause string `json:"cause"`
	// Version changes when anybody but the job's worker changes it.
	Version uint64 `json:"version"`
	// After is the log time whose spans have yet to be asked for, and Owed the earliest that the job has had.
	After int64 `json:"after,omitempty"`
	Owed  int64 `json:"owed,omitempty"`
	// Asked is the request for history.
	Asked *History `json:"asked,omitempty"`
	// Spans are left to copy, and Done is the length of those that are copied.
	Spans []span `json:"spans,omitempty"`
	Done  int64  `json:"done"`

	Samples int64 `json:"samples"`
	Refused int64 `json:"refused,omitempty"`
	// Note tells of samples that were refused or are gone. LeftOut are times from before the first contact.
	Note      string    `json:"note,omitempty"`
	LeftOut   *span     `json:"leftOut,omitempty"`
	Began     time.Time `json:"began"`
	Ended     time.Time `json:"ended,omitzero"`
	Cancelled bool      `json:"cancelled,omitempty"`
	// Parted says that the tenant is no longer shared, and that the rest is listed as lost.
	Parted bool `json:"parted,omitempty"`

	width   int64 // of the next slice
	failure setback
}

// setback is the last error of a job, and since when its steps fail. It is zero after one that has worked.
type setback struct {
	text  string
	since time.Time
}

func (j *job) open() bool { return j.After != 0 || len(j.Spans) > 0 }

// change stores a job as edit leaves it. Edit gets a copy, which is empty if there is no such job.
func (t *term) change(key jobKey, edit func(*job) error) error {
	defer hold(t.writing)()
	t.mu.Lock()
	j := t.jobs[key]
	t.mu.Unlock()
	j.jobKey = key
	if err := edit(&j); err != nil {
		return err
	}
	if !j.open() {
		j.Ended = t.o.Now()
	}
	if err := writeRow(t.o.Rows, rowKey(kindJob, key.Peer, key.Tenant, strconv.FormatBool(key.History)), j); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.jobs[key] = j
	t.announceLocked()
	return nil
}

func (t *term) openJobs(peer string) (open []job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range t.jobs {
		if j.Peer == peer && j.open() {
			open = append(open, j)
		}
	}
	return open
}

// work takes one step of each of a peer's jobs in turn, so that none holds up the others.
func (t *term) work(peer string) {
	for rest := pause; t.ctx.Err() == nil; {
		changed := t.changes()
		jobs := t.openJobs(peer)
		if len(jobs) == 0 {
			rest = pause
			sleep.On(t.ctx, changed)
			continue
		}
		advanced := false
		costly := false
		for _, j := range jobs {
			err := t.step(j)
			advanced = advanced || err == nil || errors.Is(err, errChanged)
			costly = costly || errors.Is(err, errIncomplete)
			t.noteFailure(j.jobKey, err)
		}
		if !costly {
			rest = pause
		}
		if !advanced {
			sleep.For(t.ctx, rest)
			rest = min(2*rest, failurePauseMax)
		}
	}
}

func (t *term) noteFailure(key jobKey, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j := t.jobs[key]
	if err != nil && !errors.Is(err, errChanged) {
		j.failure = setback{err.Error(), cmp.Or(j.failure.since, t.o.Now())}
		j.width = max(j.width/2, sliceMin)
	} else {
		j.failure = setback{}
		t.fetched[key.Peer] = t.o.Now()
	}
	t.jobs[key] = j
}

func (t *term) step(j job) error {
	if err := t.o.Sharing.Shares(j.Peer, j.Tenant); err != nil {
		return err
	}
	if j.After != 0 {
		return t.plan(j)
	}
	if j.width == 0 {
		j.width = sliceFirst
	}
	slice := span{j.Spans[0].Min, min(j.Spans[0].Max, j.Spans[0].Min+j.width-1)}
	got, failure := t.fetch(j, slice)
	if failure != nil && !errors.Is(failure, errIncomplete) {
		return failure
	}
	ended := false
	err := t.change(j.jobKey, func(now *job) error {
		if now.Version != j.Version && (now.History || now.Cancelled || len(now.Spans) == 0) {
			return errChanged
		}
		now.Spans = append(without(now.Spans[:1], slice), now.Spans[1:]...)
		if failure != nil { // The rest goes first.
			now.Spans = append(now.Spans, slice)
			return nil
		}
		now.advance(slice, j.width, got)
		ended = !now.open()
		j = *now
		return t.lose(j.losses(slice, got)...)
	})
	if ended && err == nil {
		t.o.Log.Info("samples copied from another region",
			"peer", j.Peer, "tenant", j.Tenant, "cause", j.Cause, "samples", j.Samples, "refused", j.Refused)
	}
	return errors.Join(failure, err)
}

// advance counts a slice that was cut at a width.
func (j *job) advance(slice span, width int64, got fetched) {
	j.Done += length([]span{slice})
	j.Samples += got.samples
	j.Refused += got.refused
	if got.note != "" {
		j.Note = got.note
	}
	switch n := got.samples + got.refused; {
	case n > sliceSamplesMax:
		j.width = max(width/2, sliceMin)
	case n < sliceSamplesMin && length([]span{slice}) == width:
		j.width = min(2*width, timeMax)
	default:
		j.width = width
	}
}

// plan asks the peer for the times of a job's samples.
func (t *term) plan(j job) error {
	reply, err := callPeer[spansReply](t.ctx, t.o.Link, j.Peer, routeSpans, spansRequest{Tenant: j.Tenant, After: j.After})
	if err != nil {
		return err
	}
	spans := union(reply.Spans)
	history := hull(reply.History)
	return t.change(j.jobKey, func(now *job) error {
		if now.Version != j.Version {
			return errChanged
		}
		if a := now.Asked; a != nil {
			spans = within(spans, a.bounds(history))
		} else if old := within(spans, history); len(old) > 0 {
			now.LeftOut = new(hull(old...))
			spans = without(spans, history)
			g := now.loss("history", *now.LeftOut, "left out the times that it had before the first contact", adviceCopy(j.Peer))
			if err := t.lose(g); err != nil {
				return err
			}
		}
		now.After = 0
		now.Spans = union(slices.Concat(now.Spans, spans))
		return nil
	})
}

// History is a request for a peer's older samples.
type History struct {
	// Start and End are Unix milliseconds. An End of 0 is the present, or with a label the first contact:
	// later samples have arrived without the label.
	Start int64 `json:"start"`
	End   int64 `json:"end,omitempty"`
	// A label of this Name and Value is added to the series that lack it.
	Name  string `json:"name,omitempty"`
	Value string `json:"value,omitempty"`
}

func (h *History) bounds(history span) span {
	switch {
	case h.End != 0:
		return span{h.Start, h.End}
	case h.Name != "":
		return span{h.Start, history.Max}
	}
	return span{h.Start, timeMax}
}

// Copy begins to copy a tenant's history from a peer, unless the same copy runs. This node has to lead the first shard.
func (s *Service) Copy(ctx context.Context, peer, tenant string, h History) error {
	t, err := s.leading(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(s.o.Link.Peers(), peer) {
		return fmt.Errorf("%w: region.peers does not name %q", ErrRefused, peer)
	}
	if err := s.o.Sharing.Shares(peer, tenant); err != nil {
		return fmt.Errorf("%w: %s", ErrRefused, err.Error())
	}
	err = t.change(jobKey{peer, tenant, true}, func(j *job) error {
		switch {
		case j.open() && j.Asked.Name == h.Name && j.Asked.Value == h.Value && j.Asked.End == h.End && j.Asked.Start <= h.Start:
			return errChanged
		case j.open():
			return fmt.Errorf("%w: another copy from %s is under way: wait for it, or cancel it", ErrRefused, peer)
		}
		*j = job{jobKey: j.jobKey, Cause: causeAsked, Version: s.o.Random(), After: beginning, Asked: &h, Began: s.o.Now()}
		return nil
	})
	if errors.Is(err, errChanged) {
		return nil
	}
	return err
}

// Cancel ends a tenant's copy of history from a peer. If none runs, it gives up the open gap.
func (s *Service) Cancel(ctx context.Context, peer, tenant string) error {
	t, err := s.leading(ctx)
	if err != nil {
		return err
	}
	for _, history := range []bool{true, false} {
		err = t.change(jobKey{peer, tenant, history}, func(j *job) error {
			if !j.open() {
				return fmt.Errorf("%w from %q at present", ErrRefused, peer)
			}
			if err := t.loseRest(j); err != nil {
				return err
			}
			j.After = 0
			j.Spans = nil
			j.Cancelled = true
			j.Version = s.o.Random()
			return nil
		})
		if !errors.Is(err, ErrRefused) {
			break
		}
	}
	return err
}
