package forward

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"
)

// check corrects the verdict of a response by what its request had.
func (r *round) check(items []item, o outcome) outcome {
	if o.verdict == taken && o.status == http.StatusAccepted && items[0].series.replica != 0 && o.written == [kinds]uint64{} {
		o.verdict = standby
		return o
	}
	if !o.confirmed || o.repeats() || o.verdict == tooLarge {
		return o
	}
	all := r.count(items)
	// Some receivers count histograms as samples.
	written := min(min(o.written[kindFloat], math.MaxUint32)+min(o.written[kindHistogram], math.MaxUint32), samplesOf(all))
	floats := min(max(o.written[kindFloat], written-min(written, all[kindHistogram])), all[kindFloat])
	o.written = [kinds]uint64{floats, written - floats, min(o.written[kindExemplar], all[kindExemplar])}
	switch {
	case written == samplesOf(all) && (written > 0 || o.verdict == taken): // At most exemplars are missing.
		o = outcome{status: o.status, written: o.written, confirmed: true}
	case o.verdict == taken:
		o.verdict = refused
		o.err = fmt.Errorf("the receiver responded %d, but wrote only %d of %d samples", o.status, written, samplesOf(all))
	}
	return o
}

// samplesOf leaves out the exemplars.
func samplesOf(n [kinds]uint64) uint64 { return n[kindFloat] + n[kindHistogram] }

// isNeeded reports whether a destination that does not get an item lacks a sample.
func isNeeded(it item) bool { return it.order != rewritten && it.kind != kindExemplar }

// countTaken counts a request that the receiver has accepted. It returns false if a gap cannot be stored.
func (l *lane) countTaken(q *request, o *outcome) bool {
	counts := &l.sender.state.counts
	counts.bytes.Add(uint64(len(q.body)))
	all := l.sender.round.count(q.items)
	if o.verdict == standby {
		since, unelected := l.sender.countStandby(q.items[0].series, all, o.confirmed)
		return !unelected || l.storeGap(Gap{From: since, To: l.sender.round.time, Found: l.sender.now(), Cause: causeUnelected})
	}
	l.sender.noteStored(q.items[0].series, o.status)
	if o.confirmed {
		counts.failed[kindExemplar].Add(all[kindExemplar] - o.written[kindExemplar])
		all[kindExemplar] = o.written[kindExemplar]
	}
	counts.sent.add(all)
	return true
}

// countRefused counts a request that is given up, and stores its gap. It returns false if that fails.
func (l *lane) countRefused(q *request, o *outcome) bool {
	counts := &l.sender.state.counts
	counts.bytes.Add(uint64(len(q.body)))
	if o.verdict == tooLarge {
		o.written = [kinds]uint64{}
	}
	needed := slices.DeleteFunc(slices.Clone(q.items), func(it item) bool { return it.order == rewritten })
	withFills := l.sender.round.count(needed)
	if o.verdict == disordered && !o.aged {
		// A restart of a pair's elected replica causes late fills. A destination that takes no late samples
		// keeps that replica's hole, as it would without Varve.
		needed = slices.DeleteFunc(needed, func(it item) bool { return it.filled })
	}
	failed := l.sender.round.count(needed)
	for k, all := range l.sender.round.count(q.items) {
		missing := all - min(all, o.written[k])
		failed[k] = min(failed[k], missing)
		fills := min(withFills[k], missing) - failed[k]
		counts.dropped[k][droppedAsFill].Add(fills)
		counts.dropped[k][droppedAsRewritten].Add(missing - failed[k] - fills)
	}
	counts.sent.add(o.written)
	counts.failed.add(failed)
	lost := samplesOf(failed)
	if lost == 0 && l.sender.peer() == "" {
		return true
	}
	if o.err != nil && l.sender.state.refuse(o.err, l.sender.now()) {
		l.sender.events.Warn("destination refused samples for good", "samples", lost, "error", o.err)
	}
	if l.sender.peer() != "" { // A region accounts for its refusals, and would answer a gap with a copy.
		return true
	}
	cause := o.cause()
	switch {
	case q.stored || o.status == 0:
		cause = causeRepeat
		counts.unconfirmed.Add(lost)
	case lost > 1 && !o.confirmed && (o.keeps || o.verdict == disordered) && (q.items[0].order == inOrder || !o.overtaken):
		cause += ", and may have kept a part of them"
		counts.unconfirmed.Add(lost - 1)
	}
	return l.lose(needed, lost, cause)
}

// cause is that of a gap. It does not quote the receiver, so gaps of one kind can be joined.
func (o *outcome) cause() string {
	switch {
	case o.status/100 == 2:
		return fmt.Sprintf("the destination responded %d, but did not write them", o.status)
	case o.aged:
		return "the destination refused samples as too old or too new"
	case o.verdict == disordered:
		return "the destination refused samples as out of order or duplicate"
	}
	return fmt.Sprintf("the destination responded %d %s", o.status, cmp.Or(http.StatusText(o.status), "to them"))
}

// dropOld takes the items beyond sample_age_limit out of a request, and stores their gap. It returns false if that fails.
func (l *lane) dropOld(q *request) bool {
	limit := time.Duration(l.sender.config.QueueConfig.SampleAgeLimit)
	if limit <= 0 {
		return true
	}
	oldest := l.sender.now() - limit.Milliseconds()
	var lost []item
	q.items = slices.DeleteFunc(q.items, func(it item) bool {
		if it.time >= oldest {
			return false
		}
		l.sender.state.counts.dropped[it.kind][droppedAsOld].Add(1)
		if isNeeded(it) {
			lost = append(lost, it)
		}
		return true
	})
	return len(lost) == 0 || l.lose(lost, uint64(len(lost)), causeAge)
}

// lose stores the gap of some items, of which the destination lacks up to count.
func (l *lane) lose(items []item, count uint64, cause string) bool {
	return l.storeGap(l.gapOf(items, count, cause))
}

func (l *lane) gapOf(items []item, count uint64, cause string) Gap {
	g := Gap{Found: l.sender.now(), Cause: cause, Samples: count, From: math.MaxInt64, Oldest: math.MaxInt64, Newest: math.MinInt64}
	record := uint32(0)
	for i := range items {
		it := &items[i]
		g.Oldest = min(g.Oldest, it.time)
		g.Newest = max(g.Newest, it.time)
		if i == 0 || it.record != record {
			record = it.record
			at := l.sender.round.loggedAt(record)
			g.From = min(g.From, at)
			g.To = max(g.To, at)
		}
	}
	return g
}

// storeGap stores a gap before the lane goes on: once the receiver has later samples, a repeated round cannot find it again.
// If that fails, it ends the round.
func (l *lane) storeGap(g Gap) bool {
	l.rowMu.Lock()
	defer l.rowMu.Unlock()
	fresh, wider := l.sender.row.addLoss(g)
	if fresh {
		l.sender.tellGap()
	}
	if !wider {
		l.sender.touch()
		return true
	}
	return l.storeRow()
}

// infer counts some items as inferred, and stores their times. It returns false if that fails.
func (l *lane) infer(items []item) bool {
	n := l.sender.round.count(items)
	l.sender.state.counts.inferred.add(n)
	if samplesOf(n) == 0 {
		return true
	}
	g := l.gapOf(items, samplesOf(n), causeInferred)
	l.sender.events.Warn("the destination seems to have samples that it has not confirmed",
		"samples", g.Samples, "written_from", timeText(g.From), "written_to", timeText(g.To))
	l.rowMu.Lock()
	defer l.rowMu.Unlock()
	if last := l.sender.row.Inferred; g.Found-last.Found < inferredApart.Milliseconds() {
		g = g.join(last)
	}
	l.sender.row.Inferred = g
	return l.storeRow()
}

// storeRow needs rowMu.
func (l *lane) storeRow() bool {
	err := l.sender.store()
	if err != nil {
		l.abort(err)
	}
	return err == nil
}
