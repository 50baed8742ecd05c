package catchup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
)

// A copy may add a label, to keep a peer's history apart from this region's. So one sample can lie under
// several label sets. A series without all such labels is its base. A frame takes these steps:
//
//  1. merge decodes the rows that may meet stored samples, and groups them by base. Other rows pass as they are.
//  2. compare reads the stored series of those bases, and marks twins and doubled results in arriving.skip.
//  3. postpone and leaveOutRepeats mark the results that cannot be judged yet, or not at all.
//  4. rebuild copies the rest, adds the label, and applies deletions.
//
// A check for clashes only counts after step 2. A frame of exemplars has no step 3.
//
// Invariants:
//
//   - A merger only reads the store, and changes no time or value.
//   - Equal times and values alone make no twin: the pedigree has to show its way.
//   - What a merger leaves out or labels in doubt is in its findings.

// merger fits the rows of a frame to what this region has, so that a copy doubles nothing. It leaves out:
//
//   - the twin of a sample that is here (twins.go);
//   - a result of a rule for a round of which this region has a result, or may still write one (rounds.go);
//   - a sample that may be such a result, where schedules are unknown (repeats.go);
//   - what was deleted while the peer did not share the tenant (former.go).
type merger struct {
	known   pedigree           // the copies of any region that have added a label in these times
	adds    pedigree           // those whose label this copy adds
	deleted []forward.Deletion // since those; the peer has kept what they select only with the label
	missed  []forward.Deletion // by the peer
	// here and there compare this region and the peer with each of known. Fresh is here for the label that this copy adds.
	kin struct {
		here, there []kinship
		fresh       kinship
	}
	counted []span // the times that the job has fetched before

	rounds map[string]rounds // by metric
	open   openRounds
	now    int64
	doubt  suspicion

	own   []span // the peer's own times; at others, the rules of both regions have had the same input
	mixed []span // those in which it has shared samples too
	slice span
	// held says that the store still has those copies. What it lacks was then written later, and gets no label.
	held  bool
	later extent
	// check is set if nothing is stored (clash.go).
	check    *tally
	distinct pedigree
	// alone has the times in which each store has only its own history.
	alone struct{ here, there []span }

	found findings
}

// findings are what a merger has to tell.
type findings struct {
	twins int64
	// Doubtful twins may be none, relabelled samples may be no history, and erased ones fall under merger.missed.
	doubtful, relabelled, erased extent
	// Repeats were left out, since they may be results of a rule without a known schedule.
	repeats extent
	// Postponed results wait for open rounds.
	postponed extent
	// Results are the copied samples of metrics that rules record, and seams are the holes beside them.
	results, seams extent
}

// extent covers some samples. The zero value has none.
type extent struct {
	times   span
	metrics []string // sorted; more than metricsMax stand for all
}

// metricsMax bounds the names that a gap lists.
const metricsMax = 32

func (e *extent) add(metric string, at int64) {
	if e.metrics == nil {
		e.times = never
	}
	e.times = span{min(e.times.Min, at), max(e.times.Max, at)}
	if i, found := slices.BinarySearch(e.metrics, metric); !found && len(e.metrics) <= metricsMax {
		e.metrics = slices.Insert(slices.Clip(e.metrics), i, metric)
	}
}

// arriving is a row of a frame.
type arriving struct {
	labels labels.Labels
	metric string
	rounds rounds
	added  uint64           // a bit for each of merger.known whose label it has
	times  []int64          // ascending
	values map[int64]uint64 // the bits, by time
	skip   map[int64]bool   // the times that are left out
	tally  tally
}

// newMerger returns one for a copy that adds some labels.
func newMerger(facts pedigree, self, peer holder, slice span, adds pedigree) *merger {
	m := &merger{adds: adds, own: facts.own(peer.name), mixed: facts.mixed(peer.name), slice: slice}
	m.known = facts.labelled(slice).with(adds)
	m.rounds = facts.roundsByMetric()
	m.doubt.untimed = facts.untimed()
	m.doubt.unknown = m.doubt.untimed.times()
	m.doubt.inquiry = newInquiry()
	for _, f := range m.known {
		m.kin.here = append(m.kin.here, facts.kinship(self, f.From))
		m.kin.there = append(m.kin.there, facts.kinship(peer, f.From))
	}
	m.kin.fresh = facts.kinship(self, peer.name, append(facts.passed(self.name, peer.name), minus(m.own, peer.kept)...)...)
	m.distinct = facts.distinct(self, peer.name)
	m.alone.here = minus(self.kept, facts.mixed(self.name))
	m.alone.there = peer.kept
	return m
}

// concerns reports whether a row has to be compared with the store.
func (m *merger) concerns(ls series.Labels) bool {
	allRows := m.mayHaveCopies() || m.check != nil
	return allRows || m.mayBeResult(string(ls.Get(series.MetricName))) || len(selecting(m.missed, ls)) > 0
}

// mayHaveCopies reports whether samples of the slice may be here already, by a copy with a label or by an
// earlier fetch of this job.
func (m *merger) mayHaveCopies() bool { return len(m.known)+len(m.counted) > 0 }

// mayBeResult reports whether the rules of two regions may have written a metric.
func (m *merger) mayBeResult(metric string) bool {
	if m.rounds[metric] != nil {
		return true
	}
	// A restore can lose schedules, and release 0.3.0 stores none. Any metric may then be a rule's.
	severalUntimed := len(m.doubt.untimed) > 1 || m.doubt.untimed[allRegions] != nil
	return severalUntimed && m.lacksSchedules()
}

func (m *merger) lacksSchedules() bool {
	return !m.doubt.forced && len(within(m.doubt.unknown, m.slice)) > 0
}

// split returns a series without the labels of copies, and which of them it has.
func (m *merger) split(ls labels.Labels) (base labels.Labels, added uint64) {
	b := labels.NewBuilder(ls)
	for i, f := range m.known {
		if ls.Get(f.Name) == f.Value {
			b.Del(f.Name)
			added |= 1 << i
		}
	}
	return b.Labels(), added
}

// merge returns what to append of a frame.
func (m *merger) merge(ctx context.Context, from Stored, tenant string, frame *series.Batch) (*series.Batch, error) {
	rows := make([]*arriving, len(frame.Rows))
	byBase := map[string][]*arriving{}
	var bases []labels.Labels
	var scratch labels.ScratchBuilder
	for i, row := range frame.Rows {
		if !m.concerns(frame.Labels(i)) {
			continue
		}
		ls, err := frame.Labels(i).Decode(&scratch)
		if err != nil {
			return nil, err
		}
		base, added := m.split(ls)
		a := &arriving{labels: ls, added: added, values: map[int64]uint64{}, skip: map[int64]bool{}}
		a.metric = ls.Get(series.MetricName)
		a.rounds = m.rounds[a.metric]
		for n := row.Samples.Start; n < row.Samples.End; n++ {
			a.values[frame.Timestamps[n]] = math.Float64bits(frame.Values[n])
		}
		for _, h := range frame.Histograms[row.Histograms.Start:row.Histograms.End] {
			a.values[h.Timestamp] = histogramBits(h)
		}
		for n := row.Exemplars.Start; n < row.Exemplars.End; n++ {
			a.values[frame.Exemplars[n].Timestamp] = exemplarBits(frame.Exemplars[n].Value, frame.ExemplarLabels(n))
		}
		a.times = slices.Sorted(maps.Keys(a.values))
		rows[i] = a
		key := base.String()
		byBase[key] = append(byBase[key], a)
		bases = append(bases, base)
	}
	if len(bases) == 0 {
		return frame, nil
	}
	selector, err := selectorOf(bases)
	if err != nil {
		return nil, err
	}
	if len(frame.Exemplars) > 0 { // They follow the samples of a slice, in frames of their own.
		err = from.Extras(ctx, tenant, func(stored api.Source) error { return m.compareExemplars(ctx, stored, selector, byBase) })
		return m.rebuild(frame, rows), err
	}
	err = from.Read(ctx, tenant, func(ctx context.Context, stored storage.Queryable, budget *query.Budget) error {
		return m.compare(ctx, query.Limited(stored, budget), selector, byBase)
	})
	if err != nil {
		return nil, err
	}
	if m.check == nil {
		for _, a := range rows {
			m.postpone(a)
		}
		if err := m.leaveOutRepeats(ctx, from, tenant, frame, rows); err != nil {
			return nil, err
		}
		return m.rebuild(frame, rows), nil
	}
	for _, a := range rows {
		m.countNamesakes(a)
		m.check.add(a.counted())
	}
	return new(series.Batch), nil
}

// histogramBits stands for the value of a histogram.
func histogramBits(h series.Histogram) uint64 {
	if h.Int != nil {
		return math.Float64bits(h.Int.Sum) + h.Int.Count
	}
	return math.Float64bits(h.Float.Sum) + uint64(h.Float.Count)
}

// selectorOf selects some series, and few others, by the labels that all of them have.
func selectorOf(all []labels.Labels) (selector []*labels.Matcher, err error) {
	all[0].Range(func(l labels.Label) {
		values := map[string]bool{}
		for _, ls := range all {
			values[regexp.QuoteMeta(ls.Get(l.Name))] = true
		}
		if !values[""] {
			m, failure := labels.NewMatcher(labels.MatchRegexp, l.Name, strings.Join(slices.Sorted(maps.Keys(values)), "|"))
			selector = append(selector, m)
			err = errors.Join(err, failure)
		}
	})
	return selector, err
}

// compare marks the samples that are left out.
func (m *merger) compare(ctx context.Context, stored storage.Queryable, selector []*labels.Matcher, byBase map[string][]*arriving) error {
	margin := 2 * longestInterval(m.rounds) // This region's result of the same round may lie outside the slice.
	querier, err := stored.Querier(m.slice.Min-margin, m.slice.Max+margin)
	if err != nil {
		return err
	}
	defer func() { _ = querier.Close() }() // It was only read.
	set := querier.Select(ctx, false, nil, selector...)
	var it chunkenc.Iterator
	for set.Next() {
		ls := set.At().Labels()
		base, added := m.split(ls)
		for _, a := range byBase[base.String()] {
			it = set.At().Iterator(it)
			// A copy only adds labels. So one of two twins has all the labels of the other.
			both := added & a.added
			nested := both == added || both == a.added
			if m.mayHaveCopies() && nested {
				m.markTwins(a, ls, added, it)
			}
			if m.check != nil && labels.Equal(ls, m.target(a)) && it.Err() == nil {
				it = set.At().Iterator(it)
				m.countCommon(a, it)
			}
			// Both regions may have run the rule that writes this series, each at its own times.
			if added == a.added && len(a.rounds) > 0 && it.Err() == nil {
				it = set.At().Iterator(it)
				m.markResults(a, it)
			}
			if err := it.Err(); err != nil {
				return err
			}
		}
	}
	for warning := range set.Warnings() {
		if len(m.known) > 0 || m.check != nil || len(m.rounds) > 0 { // A twin, a clash or a result may be hidden.
			return fmt.Errorf("%w: %s", errIncomplete, warning)
		}
	}
	return set.Err()
}

// labelAt returns the copy whose label a sample gets, or nil.
func (m *merger) labelAt(a *arriving, at int64) *fact {
	if m.held {
		return nil
	}
	return m.askedAt(a, at)
}

// askedAt is labelAt without regard to held.
func (m *merger) askedAt(a *arriving, at int64) *fact {
	if !covers(m.own, at) && len(a.rounds) > 0 {
		// The rules of both regions had the same input, so this result is no history of the peer's own.
		return nil
	}
	for i := range m.adds {
		f := &m.adds[i]
		unlabelled := a.added == 0 && !a.labels.Has(f.Name) // A label of an earlier copy or of the sender stays.
		if unlabelled && covers(f.Spans, at) {
			return f
		}
	}
	return nil
}

// markTwins compares a row with a stored series that has more, fewer or the same labels of copies.
func (m *merger) markTwins(a *arriving, stored labels.Labels, added uint64, it chunkenc.Iterator) {
	for kind := it.Seek(m.slice.Min); kind != chunkenc.ValNone && it.AtT() <= m.slice.Max; kind = it.Next() {
		at := it.AtT()
		if value, arrives := a.values[at]; arrives && !a.skip[at] && valueBits(it, kind) == value {
			m.markTwin(a, stored, added, at)
		}
	}
}

// markTwin is for a time at which both have the same value.
func (m *merger) markTwin(a *arriving, stored labels.Labels, added uint64, at int64) {
	sameSeries := added == a.added
	if f := m.labelAt(a, at); f != nil {
		sameSeries = stored.Get(f.Name) == f.Value
	}
	if sameSeries {
		// Samples are a set, so storing this one again doubles nothing. But a job that fetches a time again,
		// for its postponed results, must not count the sample twice.
		a.skip[at] = a.skip[at] || covers(m.counted, at)
		return
	}
	if k := m.kinshipAt(a, added, at); covers(k.possible, at) {
		a.skip[at] = true
		if !covers(m.counted, at) {
			m.found.twins++
		}
		if covers(k.doubtful, at) {
			m.found.doubtful.add(a.metric, at)
		}
	}
}

// kinshipAt goes by the label in which a row differs from a stored series, and by the side that lacks it.
func (m *merger) kinshipAt(a *arriving, added uint64, at int64) kinship {
	if added == a.added { // They differ only in the label that this copy is about to add.
		return m.kin.fresh
	}
	side := m.kin.here
	if added > a.added { // The sets are nested, so the greater number has more labels.
		side = m.kin.there
	}
	for i := range m.known {
		differs := (added^a.added)&(1<<i) != 0
		if differs && covers(m.known[i].Spans, at) && covers(side[i].possible, at) {
			return side[i]
		}
	}
	return kinship{}
}

func valueBits(it chunkenc.Iterator, kind chunkenc.ValueType) uint64 {
	if kind == chunkenc.ValFloat {
		_, v := it.At()
		return math.Float64bits(v)
	}
	_, h := it.AtFloatHistogram(nil)
	return histogramBits(series.Histogram{Float: h})
}

// markResults leaves out the peer's results for rounds of which this region has its own. Both together would
// double a sum over time. It also notes the holes where one region's schedule takes over from the other's.
func (m *merger) markResults(a *arriving, it chunkenc.Iterator) {
	var stored, onlyHere, fresh []int64 // The last two have no stale markers.
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		stored = append(stored, it.AtT())
		if _, there := a.values[it.AtT()]; !there && valueBits(it, kind) != promvalue.StaleNaN {
			onlyHere = append(onlyHere, it.AtT())
		}
	}
	a.rounds.doubles(a.times, stored, m.now, func(at int64) {
		if m.labelAt(a, at) == nil { // With a label it goes into another series.
			a.skip[at] = true
		}
	})
	for _, at := range a.times {
		switch _, here := slices.BinarySearch(stored, at); {
		case here || a.skip[at] || m.labelAt(a, at) != nil: // It adds nothing to this series.
		case a.values[at] == promvalue.StaleNaN:
			// The peer has removed its group. That marker is on no schedule, and must not end a rule that goes on here.
			a.skip[at] = a.rounds.goesOn(onlyHere, at, m.now)
		default:
			fresh = append(fresh, at)
		}
	}
	a.rounds.seams(a.times, fresh, stored, func(at int64) { m.found.seams.add(a.metric, at) })
}

// rebuild returns the samples of a frame that are stored. Rows has nil for those that were not compared.
func (m *merger) rebuild(frame *series.Batch, rows []*arriving) *series.Batch {
	out := new(series.Batch)
	for i, a := range rows {
		var label *fact
		var deleted []int
		open := false // out has a row for ls
		ls := frame.Labels(i)
		missed := selecting(m.missed, ls)
		copyRow(out, frame, &frame.Rows[i], func(at int64) bool {
			if a != nil && m.askedAt(a, at) != label { // A label covers only some times, so a row may become several.
				label = m.askedAt(a, at)
				open = false
				ls, deleted = m.relabel(a, label)
			}
			if a != nil && a.skip[at] {
				return false
			}
			// A deletion has selected the series by the copy's label. The peer has it without, and so has kept it.
			if slices.ContainsFunc(deleted, func(n int) bool { return m.deleted[n].Takes(at, 0) }) {
				return false
			}
			// The peer did not share the tenant during a deletion. A copy must not undo that deletion.
			if slices.ContainsFunc(missed, func(n int) bool { return m.missed[n].Takes(at, 0) }) {
				m.found.erased.add(a.metric, at)
				return false
			}
			if label != nil && m.held {
				m.later.add(a.metric, at)
			} else if label != nil && covers(m.mixed, at) {
				m.found.relabelled.add(a.metric, at)
			}
			if a != nil && a.rounds != nil {
				m.found.results.add(a.metric, at)
			}
			if !open {
				open = true
				out.AddEncodedRow(ls)
			}
			return true
		})
	}
	return out
}

// relabel returns a series with a label, which may be nil, and the deletions that select it only so.
func (m *merger) relabel(a *arriving, label *fact) (ls series.Labels, deleted []int) {
	ls = series.AppendLabels(nil, a.labels)
	if label == nil {
		return ls, nil
	}
	plain := selecting(m.deleted, ls)
	with := series.AppendLabels(nil, labels.NewBuilder(a.labels).Set(label.Name, label.Value).Labels())
	if !m.held {
		ls = with
	}
	return ls, slices.DeleteFunc(selecting(m.deleted, with), func(n int) bool { return slices.Contains(plain, n) })
}
