package catchup

import (
	"cmp"
	"context"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/region/samples"
)

// A sample that a peer has acknowledged before a round of recordings is in that round, or the results are a gap.
//
//  1. The round waits for a flush of each peer (await.go, flush.go).
//  2. If the wait runs out, the first shard's leader stores a doubt as a quiet gap. Only then does the round read.
//  3. That leader compares each stored batch with the doubts, before the peer may forget the batch. A doubt becomes
//     a lost gap if its rounds may have missed the batch. A break of the queue has the same effect.
//  4. A flush that began after the last of these rounds was due removes the doubt.

// doubtAhead is how many milliseconds a stored doubt reaches beyond its rounds, so that few rounds write its row.
const doubtAhead = 5000

// doubtsApart bounds how often rounds change the list of gaps.
const doubtsApart = 250 * time.Millisecond

// doubt stands for rounds that have run without a flush of a peer.
type doubt struct {
	// Gap has the results. See doubtSource for its Source.
	Gap   gap.Gap `json:"gap"`
	Reads span    `json:"reads"`

	due   time.Time // No round was due later.
	noted gap.Gap   // what the Keeper has
}

// lossOfDoubt returns the lost gap of a doubt. That gap is also the gap of the recordings in the peer's cut.
func (s *Service) lossOfDoubt(d *doubt) gap.Gap {
	f := d.source().flow
	cut := cmp.Or(s.listedCut(f), new(lagOf(f)))
	return gap.Gap{
		Tenant: f.tenant, Cause: gap.Recording, Source: cut.Key(), Opened: cut.Opened, Names: d.Gap.Names, Min: d.Gap.Min, Max: d.Gap.Max,
		Text:  "recorded values may be wrong, as rules ran before region " + f.peer + " had delivered its samples",
		Marks: gap.Marks{Input: gap.Cut},
	}
}

// lockDoubts takes judging, and adds the doubts that only the store knows.
func (t *term) lockDoubts(ctx context.Context) error {
	if !sleep.Lock(ctx, t.lookout.judging) {
		return ctx.Err()
	}
	all := t.o.Gaps.Board().List().All()
	for i := range all {
		if g := &all[i]; g.Cause == gap.Recording && g.Quiet && t.lookout.doubts[g.ID] == nil {
			t.lookout.doubts[g.ID] = &doubt{Gap: *g, Reads: span{gap.Earliest, g.Max}, due: t.o.Now(), noted: *g}
		}
	}
	return nil
}

// doubtBatch has the doubts of rounds that share one write. term.mu guards all while the batch is open.
type doubtBatch struct {
	all  []doubt
	done chan struct{}
	err  error
}

// storeDoubts takes step 2. The first round of a batch waits briefly for others, and writes for all.
func (t *term) storeDoubts(ctx context.Context, all []doubt, due time.Time) error {
	t.mu.Lock()
	first := t.lookout.doubting == nil
	if first {
		t.lookout.doubting = &doubtBatch{done: make(chan struct{})}
	}
	b := t.lookout.doubting
	for _, d := range all {
		d.due = due
		b.all = append(b.all, d)
	}
	t.mu.Unlock()
	if first {
		sleep.For(ctx, doubtsApart)
		b.err = t.writeDoubts(ctx, b)
		close(b.done)
	}
	if !sleep.On(ctx, b.done) {
		return ctx.Err()
	}
	return b.err
}

func (t *term) writeDoubts(ctx context.Context, b *doubtBatch) error {
	err := t.lockDoubts(ctx)
	t.mu.Lock()
	t.lookout.doubting = nil
	t.mu.Unlock()
	if err != nil {
		return err
	}
	defer t.lookout.judging.Unlock()
	var grown []*doubt
	for _, d := range b.all {
		switch f := d.source().flow; {
		case !t.sends(f):
			continue
		case t.o.Flows.Declines(f.peer, f.tenant):
			d.Gap.Source += sourceDeclined
		case !t.agreed(f):
			d.Gap.Source += sourceUnagreed
		}
		grown = append(grown, t.joinDoubt(d))
	}
	for _, d := range grown {
		g := d.Gap
		g.Max = min(max(g.Max, d.Reads.Max), gap.Open-2*doubtAhead)
		if len(g.Names) == len(d.noted.Names) && d.noted.Min <= g.Min && g.Max <= d.noted.Max {
			continue
		}
		from := d.source()
		g.Max += doubtAhead
		g.Quiet = true
		// A peer seldom sends series with the label of another region, or of a tenant that it has declined.
		g.Latent = from.other != "" || from.declined
		g.Text = "recorded values may be wrong, as region " + from.peer + " has not confirmed that it had delivered its samples"
		t.o.Gaps.Lose(g)
		d.noted = g
	}
	if err := t.o.Gaps.Sync(ctx); err != nil {
		return err
	}
	return t.stillLeads() // So any later term finds the rows.
}

// joinDoubt returns the doubt that now covers a further round. The caller holds judging.
func (t *term) joinDoubt(next doubt) *doubt {
	for _, d := range t.lookout.doubts {
		if d.Gap.Source == next.Gap.Source && d.Gap.Tenant == next.Gap.Tenant {
			d.Gap.Widen(&next.Gap)
			d.Reads = hull(d.Reads, next.Reads)
			d.due = latest(d.due, next.due)
			return d
		}
	}
	next.Gap.Cause = gap.Recording
	next.Gap.Marks.Input = gap.Cut
	next.Gap.Opened = t.o.Now()
	t.lookout.doubts[gap.LostID(next.Gap.Key(), next.Gap.Opened)] = &next
	return &next
}

// endDoubts removes the doubts that judge ends. It first stores the gaps of the late ones.
func (t *term) endDoubts(ctx context.Context, judge func(d *doubt, from doubtSource) (ends, late bool)) error {
	if err := t.lockDoubts(ctx); err != nil {
		return err
	}
	defer t.lookout.judging.Unlock()
	for id, d := range t.lookout.doubts {
		ends, late := judge(d, d.source())
		if !ends {
			continue
		}
		if late {
			t.o.Gaps.Lose(t.lossOfDoubt(d))
		}
		if err := t.o.Gaps.Sync(ctx); err != nil {
			return err
		}
		d.noted = gap.Gap{} // A removal that fails may still be applied.
		if err := t.o.Gaps.Narrow(ctx, id, nil); err != nil {
			return err
		}
		delete(t.lookout.doubts, id)
	}
	return nil
}

// Stored takes step 3 for a batch from a peer's queue.
func (s *Service) Stored(ctx context.Context, b samples.Delivery) error {
	t, err := s.leading(ctx)
	if err != nil {
		return err
	}
	return t.endDoubts(ctx, func(d *doubt, from doubtSource) (ends, late bool) {
		read := from.flow == flow{b.Peer, b.Tenant} && b.Min <= d.Reads.Max && d.Reads.Min <= b.Max
		return read && !b.After.After(d.due) && (from.other == "" || b.Names(from.other)), true
	})
}

// loseDoubts takes step 3 for samples that no queue will bring.
func (t *term) loseDoubts(broken flow) error {
	return t.endDoubts(t.ctx, func(_ *doubt, from doubtSource) (ends, late bool) { return from.flow == broken, true })
}

// settleDoubts takes step 4. A peer that has ceased to share a tenant will not deliver what the rounds have missed.
func (t *term) settleDoubts() error {
	return t.endDoubts(t.ctx, func(d *doubt, from doubtSource) (ends, late bool) {
		owed := !from.unagreed
		if t.parted(from.peer, from.tenant) && (owed || !t.sends(from.flow)) {
			return true, owed && from.other == ""
		}
		t.wantFlush(from.peer, d.due)
		return t.arrived(from.flow, d.due), false
	})
}
