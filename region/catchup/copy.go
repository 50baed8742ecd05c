package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/gap"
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

	errOpenRounds = errors.New("results of the peer's rules wait until this region's rules have ended their rounds of those times")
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

	Plan planned `json:"plan,omitzero"`

	pace pace
}

// pace is how a job has fared in this term.
type pace struct {
	width   int64 // of the next slice
	failure setback
}

// storeLoss tells of a store that was restored, emptied or given up. Times are Unix milliseconds.
type storeLoss struct {
	// Contact is when the regions last had each other's samples, and Found when the loss was noticed.
	Contact int64 `json:"contact"`
	Found   int64 `json:"found"`
	// Unsure says that the peer may lack samples of any time, and that no other gap tells of it.
	Unsure bool `json:"unsure,omitempty"`
}

// planned is what a job has to do with history.
type planned struct {
	// Loss is set if this region has lost a store, and not only the peer a queue.
	Loss storeLoss `json:"loss,omitzero"`
	// Noted says that the pedigree has the job. It gets Brings when the job ends.
	Noted  bool   `json:"noted,omitempty"`
	Brings []span `json:"brings,omitempty"`
	// Refusal says why the job has not begun, and Twins counts the samples that were here with other labels.
	Refusal string `json:"refusal,omitempty"`
	Twins   int64  `json:"twins,omitempty"`
	// Checking is set while the job looks for a clash, and says what to do about one. Checked says that there was none.
	Checking string `json:"checking,omitempty"`
	Checked  bool   `json:"checked,omitempty"`
	// Salvage says that the job only looks for samples of a lost queue. That queue's gap stands for all that it lacks.
	Salvage bool `json:"salvage,omitempty"`
	// Extras says that some slices came with exemplars and metadata, and Bare that some came without.
	Extras bool `json:"extras,omitempty"`
	Bare   bool `json:"bare,omitempty"`
	// Counted are the times that the job has fetched. A second fetch leaves out the samples that are here.
	Counted []span `json:"counted,omitempty"`
	// Doubted are the peer's gaps of recordings, if only its queue was lost. They count where the job copies results.
	Doubted []gap.Gap `json:"doubted,omitempty"`
}

// setback is the last error of a job, and since when its steps fail. It is zero after one that has worked.
type setback struct {
	text  string
	since time.Time
}

func (j *job) open() bool { return j.After != 0 || len(j.Spans) > 0 }

// refills reports whether answers have to warn while the job is open.
func (j *job) refills() bool { return !j.History && !j.Plan.Salvage }

// refuse ends a job. The reason is empty if the operator has cancelled it.
func (j *job) refuse(why string) {
	j.After = 0
	j.Spans = nil
	j.Cancelled = true
	j.Plan.Noted = true
	j.Plan.Refusal = why
}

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
			if errors.Is(err, region.ErrWithheld) && j.History {
				err = t.giveUp(j, err)
			}
			advanced = advanced || err == nil || errors.Is(err, errChanged)
			costly = costly || errors.Is(err, errIncomplete) || errors.Is(err, errOpenRounds)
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

func (t *term) giveUp(j job, why error) error {
	return t.change(j.jobKey, func(now *job) error {
		if now.Version != j.Version {
			return errChanged
		}
		now.refuse(why.Error())
		return nil
	})
}

func (t *term) noteFailure(key jobKey, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j := t.jobs[key]
	if err != nil && !errors.Is(err, errChanged) {
		j.pace.failure = setback{err.Error(), cmp.Or(j.pace.failure.since, t.o.Now())}
		j.pace.width = max(j.pace.width/2, sliceMin)
	} else {
		j.pace.failure = setback{}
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
	if j.pace.width == 0 {
		j.pace.width = sliceFirst
	}
	slice := span{j.Spans[0].Min, min(j.Spans[0].Max, j.Spans[0].Min+j.pace.width-1)}
	got, failure := t.fetch(j, slice, nil)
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
		now.count(slice, got)
		if again := got.found.postponed; again.metrics != nil { // These times only shrink, so the job ends.
			now.Spans = append(now.Spans, again.times)
			if again.times == slice {
				failure = errOpenRounds
				return t.lose(now.losses(slice, got)...)
			}
			now.Done -= length([]span{again.times})
		}
		now.advance(slice, j.pace.width, got)
		if now.Plan.Checking != "" {
			now.checked(&got.check)
			return nil
		}
		ended = !now.open()
		j = *now
		if ended {
			if err := t.learn(j.Tenant, fact{Kind: factCopied, By: t.o.Link.Name(), From: j.Peer, Spans: j.Plan.Brings}); err != nil {
				return err
			}
		}
		return t.lose(j.losses(slice, got)...)
	})
	if ended && err == nil {
		t.o.Log.Info("samples copied from another region",
			"peer", j.Peer, "tenant", j.Tenant, "cause", j.Cause, "samples", j.Samples, "refused", j.Refused)
	}
	return errors.Join(failure, err)
}

// count adds the samples of a slice to the report.
func (j *job) count(slice span, got fetched) {
	j.Samples += got.samples
	j.Plan.Twins += got.found.twins
	if len(minus([]span{slice}, j.Plan.Counted)) > 0 {
		j.Refused += got.refused
	}
	j.Refused = max(j.Refused, got.refused)
	if j.Plan.Checking == "" {
		j.Plan.Counted = union(append(slices.Clip(j.Plan.Counted), slice))
	}
}

// advance ends a slice that was cut at a width.
func (j *job) advance(slice span, width int64, got fetched) {
	j.Done += length([]span{slice})
	j.Plan.Extras = true
	if got.refused > 0 || got.gone || got.withheld.metrics != nil {
		j.Plan.Brings = minus(j.Plan.Brings, []span{slice})
	}
	if got.found.erased.metrics != nil && j.History {
		j.Note = fmt.Sprintf("it left out samples that were deleted while %s did not share the tenant: --force copies them", j.Peer)
	}
	if got.withheld.metrics != nil && !j.Plan.Salvage {
		j.Note = "it left out series that name a tenant which this region may not have: varve gaps lists their metrics"
	}
	if got.found.repeats.metrics != nil && j.History {
		j.Note = "it left out samples that may repeat a rule's results: varve gaps lists their metrics"
	}
	if got.note != "" {
		j.Note = got.note
	}
	switch n := got.samples + got.refused; {
	case n > sliceSamplesMax:
		j.pace.width = max(width/2, sliceMin)
	case n < sliceSamplesMin && length([]span{slice}) == width:
		j.pace.width = min(2*width, timeMax)
	default:
		j.pace.width = width
	}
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
	// Force also copies series that clash, samples that may repeat results, and samples whose deletion the peer has missed.
	Force bool `json:"force,omitempty"`
}

func (h *History) bounds(history span) span {
	switch {
	case h.End != 0:
		return span{h.Start, h.End}
	case h.Name != "":
		return span{max(h.Start, history.Min), history.Max}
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
		case j.open() && *j.Asked == History{j.Asked.Start, h.End, h.Name, h.Value, h.Force} && j.Asked.Start <= h.Start:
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
	if err != nil || h.Name == "" {
		return err
	}
	return t.awaitPlan(ctx, jobKey{peer, tenant, true})
}

// awaitPlan returns the refusal of a job, if that comes soon.
func (t *term) awaitPlan(ctx context.Context, key jobKey) error {
	ctx, cancel := context.WithTimeout(ctx, 2*pause)
	defer cancel()
	for {
		t.mu.Lock()
		j := t.jobs[key]
		changed := t.changed
		t.mu.Unlock()
		if j.Plan.Refusal != "" {
			return fmt.Errorf("%w: %s", ErrRefused, j.Plan.Refusal)
		}
		if j.After == 0 || !sleep.On(ctx, changed) {
			return nil
		}
	}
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
			j.refuse("")
			j.Version = s.o.Random()
			return nil
		})
		if !errors.Is(err, ErrRefused) {
			break
		}
	}
	return err
}
