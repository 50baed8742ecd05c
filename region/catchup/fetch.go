package catchup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/shard/route"
)

// fetched is what a slice has brought.
type fetched struct {
	samples, refused int64
	note             string
	lost, gone       bool // Samples within the retention were refused, or the peer has only windows.
	found            findings
	withheld         extent
	check            tally
}

// fetcher copies one slice of a job.
type fetcher struct {
	term   *term
	job    job
	slice  span
	digest string
	spared bool // It fetches what a deletion has spared, which is no history.
	told   preface
	open   openRounds
	queued bool // The queues have delivered what the peer had when it began to read.
	frame  series.Batch
	got    fetched

	inquiry   *inquiry
	brought   families
	described map[string][]series.Metadata // by this region
}

func (t *term) fetch(j job, slice span, selectors []string) (got fetched, err error) {
	if err := t.o.Flows.Receives(j.Peer, j.Tenant); err != nil {
		return got, err
	}
	f := fetcher{term: t, job: j, slice: slice, spared: selectors != nil, brought: families{}, inquiry: newInquiry()}
	if f.digest, err = t.Digest(t.ctx, j.Peer, j.Tenant); err != nil {
		return got, err
	}
	if _, f.open, err = t.askRulers(t.ctx, j.Tenant); err != nil {
		return got, err
	}
	q := readRequest{Span: slice, Selectors: selectors, Facts: t.pedigreeOf(j.Tenant), Extras: j.Plan.Checking == ""}
	for {
		err := f.read(q, f.take)
		if err != nil && !errors.Is(err, errCrowded) {
			return f.got, err
		}
		if failure := f.inquiry.settle(f.read, f.take); failure != nil || err == nil {
			return f.got, failure
		}
		f.job.Plan.Counted = []span{slice}
	}
}

func (f *fetcher) read(q readRequest, each func(frame []byte) error) error {
	q.Tenant = f.job.Tenant
	q.Digest = f.digest
	body, err := json.Marshal(q)
	if err != nil {
		return err
	}
	return f.term.o.Link.Stream(f.term.ctx, f.job.Peer, region.Request{Route: routeRead, Body: body}, each)
}

func (f *fetcher) take(frame []byte) error {
	peer := f.job.Peer
	f.term.mu.Lock()
	f.term.fetched[peer] = f.term.o.Now()
	f.term.mu.Unlock()
	if len(frame) > 0 && frame[0] == framePreface {
		f.told = preface{}
		if err := json.Unmarshal(frame[1:], &f.told); err != nil {
			return err
		}
		f.got.withheld = extent{f.told.WithheldTimes, f.told.Withheld}
		return f.term.learn(f.job.Tenant, f.told.Facts...)
	}
	if len(frame) > 0 && frame[0] == frameGone {
		f.got.gone = true
		f.got.note = fmt.Sprintf("%s has only downsampled windows of %s, which are not copied", peer, frame[1:])
		return nil
	}
	if len(frame) > 0 && frame[0] == frameMetadata {
		return f.describe(frame[1:])
	}
	outcome, err := f.store(frame)
	f.got.samples += int64(outcome.Samples + outcome.Histograms)
	f.term.copied.WithLabelValues(peer).Add(float64(outcome.Samples + outcome.Histograms))
	for _, r := range outcome.Refused.All() {
		f.got.lost = f.got.lost || lostByRefusal(r)
		f.got.refused += int64(r.Samples + r.Histograms)
		f.got.note = fmt.Sprintf("samples of %s were refused: %s", f.slice, outcome.Refused)
	}
	if err == nil && f.inquiry.crowded() {
		return errCrowded
	}
	return err
}

// store appends a frame's samples, unless a deletion has come since they were asked for.
func (f *fetcher) store(frame []byte) (outcome series.Outcome, err error) {
	if !f.queued && len(f.merger().adds) > 0 {
		if err := f.awaitQueues(); err != nil {
			return outcome, err
		}
	}
	for try := 1; ; try++ {
		if err := unpack(&f.frame, frame); err != nil {
			return outcome, err
		}
		if _, err := f.term.leading(f.term.ctx); err != nil {
			return outcome, err
		}
		done, err := f.term.admit(f.job.Peer, f.job.Tenant, f.digest)
		if err != nil {
			return outcome, err
		}
		f.term.noteTaken(byCopy, f.job.Tenant)
		outcome, err = f.appendFrame()
		done()
		if err == nil || errors.Is(err, errIncomplete) || try == appendTries || !sleep.For(f.term.ctx, time.Duration(try)*pause/10) {
			return outcome, err
		}
	}
}

func (f *fetcher) appendFrame() (outcome series.Outcome, err error) {
	defer hold(f.term.history.merging)()
	ctx := f.term.ctx
	m := f.merger()
	exemplars := len(f.frame.Exemplars) > 0
	ordered := !exemplars && m.check == nil && m.mayHaveResults(&f.frame)
	if ordered { // See order.go.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callMax)
		defer cancel()
		if _, f.open, err = f.term.askRulers(ctx, f.job.Tenant); err != nil {
			return outcome, err
		}
		m = f.merger()
	}
	if exemplars && m.held {
		m.held = f.term.holdsExtras(&f.job)
	}
	batch, err := m.merge(ctx, f.term.o.Samples, f.job.Tenant, &f.frame)
	if err == nil && !exemplars && m.later.metrics != nil { // It brings what a queue should have brought.
		err = f.term.noteMixed(flow{f.job.Peer, f.job.Tenant}, []span{m.later.times})
	}
	if doubts := f.job.doubts(m.found); err == nil && m.check == nil && !reflect.DeepEqual(doubts, f.job.doubts(f.got.found)) {
		err = f.term.lose(doubts...)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return outcome, err
	}
	for _, b := range []*series.Batch{batch, &m.doubt.waiting} {
		for i := range b.Rows {
			f.brought.add(string(b.Labels(i).Get(series.MetricName)))
		}
	}
	if len(batch.Rows) > 0 {
		outcome, err = f.term.o.Samples.Append(ctx, f.job.Tenant, batch)
	}
	if err != nil && ordered {
		f.term.history.failed = f.term.o.Now()
	}
	if err == nil && !exemplars {
		f.got.found = m.found
		f.inquiry.keep(&m.doubt.waiting)
	}
	return outcome, err
}

// merger has a refill add the label with which this region had copied the peer's own history.
func (f *fetcher) merger() *merger {
	j := &f.job
	facts := f.term.pedigreeOf(j.Tenant)
	peer := holder{j.Peer, f.told.Kept}
	var adds pedigree
	if j.Asked != nil && j.Asked.Name != "" {
		adds = pedigree{j.copying(f.term.o.Link.Name(), []span{f.slice})}
	}
	m := newMerger(facts, f.term.holder(j.Tenant), peer, f.slice, adds)
	m.open = f.open
	m.now = f.term.o.Now().UnixMilli()
	m.counted = within(j.Plan.Counted, f.slice)
	m.found = f.got.found
	m.doubt.inquiry = f.inquiry
	m.doubt.forced = j.Asked != nil && j.Asked.Force
	if j.Plan.Checking != "" {
		m.check = &f.got.check
	}
	if !m.doubt.forced {
		m.missed = f.term.missedBy(j.Peer, j.Tenant, f.told.Born)
	}
	if j.Asked != nil || f.spared {
		return m
	}
	m.held = f.term.holdsCopy(j)
	for _, one := range m.known {
		one.Spans = within(overlap(one.Spans, peer.kept), f.slice)
		if one.By == f.term.o.Link.Name() && one.From == j.Peer && len(one.Spans) > 0 {
			m.adds = append(m.adds, one)
		}
	}
	if len(m.adds) > 0 {
		m.deleted = f.term.filters(func(d *deletion) bool { return d.Tenant == j.Tenant && d.Asked.UnixMilli() > m.adds[0].At })
	}
	return m
}

// holdsCopy reports whether the last copy of history from a job's peer had ended before the job's samples went missing.
func (t *term) holdsCopy(j *job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, is := t.jobs[jobKey{j.Peer, j.Tenant, true}]
	return is && !last.open() && !last.Cancelled && (j.Plan.Loss.Contact == 0 || last.Ended.UnixMilli() < j.Owed)
}

// holdsExtras reports whether that copy has brought exemplars too.
func (t *term) holdsExtras(j *job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.jobs[jobKey{j.Peer, j.Tenant, true}].Plan
	return last.Extras && !last.Bare
}

// awaitQueues keeps a label from a sample that a queue is about to bring without it. A refill waits for no absent region.
func (f *fetcher) awaitQueues() error {
	ctx, cancel := context.WithTimeout(f.term.ctx, callMax)
	defer cancel()
	began := f.term.o.Now()
	for _, peer := range f.term.o.Link.Peers() {
		for !f.term.parted(peer, f.job.Tenant) && (f.job.History || f.term.o.Link.Reaches(peer)) {
			ahead, _ := f.term.o.Link.Ahead(peer)
			if p, ok := f.term.o.Delivered(peer, f.job.Tenant); ok && p.Through >= began.Add(ahead).UnixMilli() {
				break
			}
			if !sleep.For(ctx, pause/10) {
				return fmt.Errorf("a copy with a label waits until %s has delivered its queue", peer)
			}
		}
	}
	f.queued = true
	return nil
}

// unpack makes batch the rows of a frame.
func unpack(batch *series.Batch, frame []byte) error {
	if len(frame) == 0 || frame[0] != frameRows {
		return errors.New("a frame of samples is of an unknown kind")
	}
	if size, err := s2.DecodedLen(frame[1:]); err != nil || size > frameBytesMax {
		return errors.New("a frame of samples is damaged or too large")
	}
	rows, err := s2.Decode(nil, frame[1:])
	if err != nil {
		return fmt.Errorf("a frame of samples: %w", err)
	}
	batch.Reset()
	return route.DecodeRows(batch, rows)
}
