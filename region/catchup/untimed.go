package catchup

import (
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// In some times the pedigree may lack schedules: a region has run release 0.3.0, has lost a shard, or has had over
// schedulesMax schedules. Any sample of those times may be a rule's result, whatever its name. So a copy
//
//   - lists a gap for each series of which each of the two regions has samples that the other lacks;
//   - warns of all those times, since it compares only the samples of one slice and frame;
//   - withholds each series that names a tenant which the reader may not have, and the reader lists a gap.

// untimed returns the times in which some region's schedules may be unknown, and those in which that holds for several.
func (p pedigree) untimed() (some, several []span) {
	schedules := 0
	for _, f := range p {
		switch f.Kind {
		case factRuns:
			schedules++
		case factTimed: // Its peers of that time may be gone.
			several = append(several, minus([]span{always}, f.Spans)...)
		case factUntimed:
			several = append(several, overlap(some, f.Spans)...)
			some = append(some, f.Spans...)
		}
	}
	if schedules >= schedulesMax {
		several = []span{always}
	}
	return union(slices.Concat(some, several)), union(several)
}

// untimedUntil returns the fact that this region may have results of unknown schedules up to a time.
func (t *term) untimedUntil(end int64) fact {
	return fact{Kind: factUntimed, By: t.o.Link.Name(), Spans: []span{{-timeMax, end}}}
}

// stillUntimed returns such a fact that outlasts the next turn of keepSchedules.
func (t *term) stillUntimed() fact {
	return t.untimedUntil(t.o.Now().Truncate(schedulesEvery).Add(2 * schedulesEvery).UnixMilli())
}

func (t *term) upgraded() bool { return t.o.Cluster == nil || t.o.Cluster.Upgraded() }

// upgradeFacts returns what a pedigree lacks about this region's upgrade from release 0.3.0. Schedules count as
// stored only once all nodes are upgraded, since an older node may lead between two questions.
func (t *term) upgradeFacts(p pedigree, upgraded bool) pedigree {
	own := func(f fact) bool { return f.By == t.o.Link.Name() }
	wasOlder := slices.Contains(p.times(factMixed, own), always) // See untraced.
	switch {
	case !wasOlder || len(p.times(factTimed, own)) > 0:
		return nil
	case !upgraded:
		return pedigree{t.stillUntimed()}
	}
	return pedigree{{Kind: factTimed, By: t.o.Link.Name(), Spans: []span{{t.o.Now().UnixMilli(), timeMax}}}}
}

// untimedWarning is empty unless a job has fetched times in which the schedules of both regions may be unknown.
func (j *job) untimedWarning(p pedigree) string {
	times := j.Plan.Counted
	if _, several := p.untimed(); !j.Plan.Bare {
		times = overlap(times, several)
	}
	if len(times) == 0 {
		return ""
	}
	return fmt.Sprintf("may have doubled results of rules from %s, as some schedules of those times are unknown: "+
		"if a recorded series has two results in one interval, delete those times, and run varve rules backfill", hull(times...))
}

// withholding returns the times of a series that a peer does not get, since a rule may have recorded them from Varve's
// own metrics about another tenant. A region's own history may be from before it stored schedules.
func (t *term) withholding(peer, tenant string, recorded []string) func(labels.Labels) []span {
	facts := t.pedigreeOf(tenant)
	ever := facts.roundsByMetric()
	unknown, _ := facts.untimed()
	unknown = append(unknown, facts.times(factOwn, func(fact) bool { return true })...)
	return func(ls labels.Labels) []span {
		asOwn := func(name string) string {
			if name == series.MetricName {
				return "varve_"
			}
			return ls.Get(name)
		}
		if t.o.Hides == nil || !t.o.Hides(peer, asOwn) {
			return nil
		}
		if metric := ls.Get(series.MetricName); ever[metric] != nil || slices.Contains(recorded, metric) {
			return []span{always}
		}
		return unknown
	}
}

// doubtUntimed takes the times of a series that only the peer has, and those that only this region has.
func (m *merger) doubtUntimed(a *arriving, fresh, onlyHere, stored []int64) {
	untimed := within(m.untimed, a.whole)
	sift := func(times, all []int64) (left []int64, unknown bool) {
		for _, at := range times {
			if covers(untimed, at) {
				i, _ := slices.BinarySearch(all, at)
				unknown = unknown || a.rounds.interval(all, i) == 0
				left = append(left, at)
			}
		}
		return left, unknown
	}
	fresh, theirs := sift(fresh, a.times)
	onlyHere, ours := sift(onlyHere, stored)
	if len(fresh) > 0 && len(onlyHere) > 0 && (theirs || ours) {
		m.found.doubled.add(a.metric, fresh[0])
		m.found.doubled.add(a.metric, fresh[len(fresh)-1])
	}
}

// frameEnd is the last sample of a full frame. The next frame may go on with its series.
type frameEnd struct {
	labels labels.Labels
	at     int64
}

// boundRows narrows arriving.whole of the series that span frames.
func (m *merger) boundRows(frame *series.Batch, rows []*arriving) {
	if a := rows[0]; a != nil && labels.Equal(a.labels, m.found.end.labels) {
		a.whole.Min = m.found.end.at + 1
	}
	size := len(frame.Timestamps) * sampleBytes
	for i := range rows {
		size += len(frame.Labels(i))
	}
	for _, h := range frame.Histograms {
		size += histogramBytes(h)
	}
	if a := rows[len(rows)-1]; a != nil && len(a.times) > 0 && size >= frameBytes {
		a.whole.Max = a.times[len(a.times)-1]
		m.found.end = frameEnd{a.labels, a.whole.Max}
	}
}
