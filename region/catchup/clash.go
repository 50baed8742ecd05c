package catchup

import (
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// A copy on request first reads the times in which it could mix two series, and stores nothing. It is refused at a
// clash: a series of which each region has samples that the other lacks. Nobody could take those apart again.
// A label also clashes if either region had the series with that label at the same time.

// tally compares a peer's series in one slice with this region's series of equal labels.
type tally struct {
	labels                labels.Labels
	stored, common, fresh int
	// distinct says that both have a sample which the peer also has with this region's label.
	distinct bool
	// namesakes has the times of the peer's series that get or have the copy's label, by the hash of their target.
	namesakes map[uint64][2]span
}

func (t *tally) clashes() bool { return t.distinct || t.fresh > 0 && t.stored > t.common }

// add counts a row. The rows of a series follow each other, and a clash stays.
func (t *tally) add(row tally) {
	if labels.Equal(t.labels, row.labels) {
		t.common += row.common
		t.fresh += row.fresh
		t.distinct = t.distinct || row.distinct
	} else if !t.clashes() {
		row.namesakes = t.namesakes
		*t = row
	}
}

// target returns the labels with which a copy on request stores a row.
func (m *merger) target(a *arriving) labels.Labels {
	if len(m.adds) == 0 || a.added != 0 || a.labels.Has(m.adds[0].Name) {
		return a.labels
	}
	return labels.NewBuilder(a.labels).Set(m.adds[0].Name, m.adds[0].Value).Labels()
}

// countNamesakes finds two series of the peer's own history that the label would make one.
func (m *merger) countNamesakes(a *arriving) {
	target := m.target(a)
	if len(m.adds) == 0 || len(a.rounds) > 0 || target.Get(m.adds[0].Name) != m.adds[0].Value {
		return
	}
	if m.check.namesakes == nil {
		m.check.namesakes = map[uint64][2]span{}
	}
	pair, known := m.check.namesakes[target.Hash()]
	if !known {
		pair = [2]span{never, never}
	}
	times := &pair[target.Len()-a.labels.Len()]
	for _, at := range a.times {
		if a.values[at] != value.StaleNaN && covers(m.alone.there, at) { // A series ends after its successor has begun.
			*times = span{min(times.Min, at), max(times.Max, at)}
		}
	}
	m.check.namesakes[target.Hash()] = pair
	a.tally.distinct = a.tally.distinct || len(within(pair[:1], pair[1])) > 0
}

// countCommon compares a row with the stored series of its target.
func (m *merger) countCommon(a *arriving, it chunkenc.Iterator) {
	a.tally = tally{}
	for kind := it.Seek(m.slice.Min); kind != chunkenc.ValNone && it.AtT() <= m.slice.Max; kind = it.Next() {
		at := it.AtT()
		bits, arrives := a.values[at]
		equal := arrives && bits == valueBits(it, kind)
		if equal || len(m.adds) == 0 || a.labels.Has(m.adds[0].Name) && a.added == 0 || covers(m.alone.here, at) {
			a.tally.stored++ // Other samples with a copy's label have come from the peer.
		}
		if equal {
			a.skip[at] = true
			a.tally.common++
			apart := func(f fact) bool { return !a.labels.Has(f.Name) && covers(f.Spans, at) }
			a.tally.distinct = a.tally.distinct || len(a.rounds)+len(m.adds) == 0 && slices.ContainsFunc(m.distinct, apart)
		}
	}
}

// counted completes the tally of a row. The results of rules never clash.
func (a *arriving) counted() tally {
	t := a.tally
	t.labels = a.labels
	for i, at := range a.times {
		if !a.skip[at] && a.rounds.interval(a.times, i) == 0 {
			t.fresh++
		}
	}
	return t
}

// distinct returns the copies that have labelled a holder's history, cut to the times in which it has nothing else.
func (p pedigree) distinct(h holder, peer string) (all pedigree) {
	for _, f := range p.labelled(always) {
		if f.From == h.name && f.By == peer {
			f.Spans = minus(overlap(f.Spans, h.kept), slices.Concat(p.mixed(h.name), p.adopted(h.name, ""), p.passed(h.name, peer)))
			all = append(all, f)
		}
	}
	return all
}

// contested returns those of a job's times that it has to check first.
func (p *planner) contested(spans []span) []span {
	j := p.job
	if j.Asked == nil || j.Asked.Force || j.Plan.Checked {
		return nil
	}
	if j.Asked.Name != "" {
		return minus(spans, p.facts.times(factCopies, func(f fact) bool {
			return f.By == p.self && f.From == j.Peer && f.Name == j.Asked.Name && f.Value == j.Asked.Value
		}))
	}
	here := append(p.facts.adopted(p.self, j.Peer), p.facts.before(p.self, j.Peer))
	joined := p.facts.times(factCopies, func(f fact) bool { return f.By == p.self && f.From == j.Peer && f.Name == "" })
	return minus(overlap(spans, here), joined)
}

// wayApart says how to keep two histories apart.
func (p *planner) wayApart() string {
	j := p.job
	start := timeText(j.Asked.Start)
	if j.Asked.Name != "" {
		return fmt.Sprintf("run %s --start=%s with a --label whose name no series has", copyCommand(j.Peer, j.Tenant), start)
	}
	if !p.offer.Shared {
		return fmt.Sprintf("run %s --start=%s --label=region=%s", copyCommand(j.Peer, j.Tenant), start, j.Peer)
	}
	return fmt.Sprintf("run %s --start=%s --label=region=%s in the other regions, and follow \"Join two histories\" in the manual",
		copyCommand(p.self, j.Tenant), start, p.self)
}

// checked follows a slice of the check. It refuses the job, or has it planned again after the last slice.
func (j *job) checked(found *tally) {
	switch {
	case found.clashes():
		j.refuse(fmt.Sprintf("there are separate histories of %.300s, and the copy from %s would mix them: %s. "+
			"If equal labels mean the same series, add --force", found.labels, j.Peer, j.Plan.Checking))
	case len(j.Spans) == 0:
		j.Plan = planned{Checked: true}
		j.After = beginning
		j.Done = 0
		j.pace.width = 0
	}
}
