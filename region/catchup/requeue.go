package catchup

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/series"
)

// requeuer appends the samples of one shard's queue that some deletions have erased and spare.
type requeuer struct {
	*Service
	tenant string
	asked  []deletion
	parsed []forward.Deletion // of asked
	doubts []span             // of asked

	epoch uint64
	later []forward.Deletion // all that the log has behind epoch
	batch series.Batch
	bytes int
}

// requeue answers opRequeue. The reply has one span for each deletion: the times of samples that may be lost.
func (s *Service) requeue(ctx context.Context, q Question) (reply Reply, err error) {
	r := requeuer{Service: s, tenant: q.Tenants[0], asked: q.Deletions}
	for _, d := range q.Deletions {
		wanted, err := d.parse()
		if err != nil {
			return reply, err
		}
		r.parsed = append(r.parsed, forward.Deletion{Selectors: wanted.Selectors, Min: d.Min, Max: d.Max})
		r.doubts = append(r.doubts, never)
	}
	wants := func(ls series.Labels) bool { return len(selecting(r.parsed, ls)) > 0 }
	reply.Breaks, err = s.o.Queues().Queued(ctx, q.Peer, r.tenant, wants, func(one forward.Queued) error { return r.visit(ctx, one) })
	if err == nil {
		err = r.flush(ctx)
	}
	reply.Spans = r.doubts
	return reply, err
}

// selecting returns the indices of the deletions that select a series.
func selecting(all []forward.Deletion, ls series.Labels) (found []int) {
	fails := func(m *labels.Matcher) bool { return !m.Matches(string(ls.Get(m.Name))) }
	for i, d := range all {
		if slices.ContainsFunc(d.Selectors, func(ms []*labels.Matcher) bool { return !slices.ContainsFunc(ms, fails) }) {
			found = append(found, i)
		}
	}
	return found
}

func (r *requeuer) visit(ctx context.Context, q forward.Queued) (err error) {
	if q.Epoch != r.epoch {
		r.epoch = q.Epoch
		if r.later, err = r.o.Shard.Erased(r.tenant, q.Epoch); err != nil {
			return err
		}
	}
	asked := selecting(r.parsed, q.Labels)
	later := selecting(r.later, q.Labels)
	open := false
	stays := func(at int64) bool {
		takes := func(i int) bool { return r.later[i].Takes(at, q.Logged) }
		if !r.spared(asked, at, q.Logged) || slices.ContainsFunc(later, takes) {
			return false
		}
		if !open {
			open = true
			r.batch.AddEncodedRow(q.Labels)
			r.bytes += len(q.Labels)
		}
		r.bytes += sampleBytes
		return true
	}
	copyRow(&r.batch, q.Batch, q.Row, stays)
	if r.bytes >= frameBytes {
		return r.flush(ctx)
	}
	return nil
}

// spared reports whether one of some deletions covers a sample and spares it. It notes a sample of unknown order.
func (r *requeuer) spared(asked []int, at, logged int64) (spared bool) {
	for _, i := range asked {
		switch d := &r.asked[i]; {
		case at < d.Min || at > d.Max:
		case logged >= d.Here.Spares:
			spared = true
		case logged >= d.Here.Unsure:
			r.doubts[i] = span{min(r.doubts[i].Min, at), max(r.doubts[i].Max, at)}
		}
	}
	return spared
}

// copyRow adds the parts of a row whose times pass to the last row of a batch. Passes may begin that row.
func copyRow(to, from *series.Batch, row *series.Row, passes func(at int64) bool) {
	for i := row.Samples.Start; i < row.Samples.End; i++ {
		if passes(from.Timestamps[i]) {
			to.AddSample(from.Timestamps[i], from.StartOf(i), from.Values[i])
		}
	}
	for _, h := range from.Histograms[row.Histograms.Start:row.Histograms.End] {
		if !passes(h.Timestamp) {
			continue
		}
		if h.Int != nil { // The next record may use their memory.
			h.Int = h.Int.Copy()
		} else {
			h.Float = h.Float.Copy()
		}
		to.AddStoredHistogram(h)
	}
	for i := row.Exemplars.Start; i < row.Exemplars.End; i++ {
		if x := &from.Exemplars[i]; passes(x.Timestamp) {
			to.AddEncodedExemplar(x.Timestamp, x.Value, from.ExemplarLabels(i))
		}
	}
}

func (r *requeuer) flush(ctx context.Context) error {
	if len(r.batch.Rows) == 0 {
		return nil
	}
	times := timesOf(&r.batch)
	outcome, err := r.o.Samples.Append(ctx, r.tenant, &r.batch)
	if slices.ContainsFunc(outcome.Refused.All(), lostByRefusal) {
		for i, d := range r.asked {
			r.doubts[i] = hull(append(within([]span{times}, d.times()), r.doubts[i])...)
		}
	}
	r.batch.Reset()
	r.bytes = 0
	return err
}

func lostByRefusal(r series.Refusal) bool {
	return r.Reason != series.ReasonTooOld && r.Samples+r.Histograms > 0
}

// timesOf returns the hull of a batch's samples.
func timesOf(b *series.Batch) span {
	all := never
	for _, at := range b.Timestamps {
		all = span{min(all.Min, at), max(all.Max, at)}
	}
	for _, h := range b.Histograms {
		all = span{min(all.Min, h.Timestamp), max(all.Max, h.Timestamp)}
	}
	return all
}
