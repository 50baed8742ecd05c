package ha

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

// selectedMax bounds the values of a label by which a round selects series.
const selectedMax = 200

// gap is a series of which a round has claimed samples.
type gap struct {
	interval     int64
	last, filled int64 // of its track
	filler       uint16
	lacking      bool // the elected replica does not send the series

	stored uint64 // the hash of its labels after relabelling
	offers []offer
}

// sample is a float, or the count of a histogram.
type sample struct {
	at     int64
	value  float64
	sender uint16 // the replica that has filled it in, if that is known
}

func (s sample) stale() bool { return value.IsStaleNaN(s.value) }

// offer is a claimed sample.
type offer struct {
	sample
	part    *part
	chosen  bool
	falling bool // It lies in a hole, but within the margin of a sample with which its value is out of order.
}

func (o offer) old() bool { return !watchable(o.at, o.part.arrived.UnixMilli()) }

// eachSample visits the samples and histograms of a row.
func eachSample(b *series.Batch, row series.Row, visit func(sample)) {
	for i := row.Samples.Start; i < row.Samples.End; i++ {
		visit(sample{at: b.Timestamps[i], value: b.Values[i]})
	}
	for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
		visit(sampleOf(h))
	}
}

func sampleOf(h series.Histogram) sample {
	if h.Int != nil {
		return histogramSample(h.Timestamp, float64(h.Int.Count), h.Int.Sum)
	}
	return histogramSample(h.Timestamp, h.Float.Count, h.Float.Sum)
}

func histogramSample(at int64, count, sum float64) sample {
	if value.IsStaleNaN(sum) {
		return sample{at: at, value: sum}
	}
	return sample{at: at, value: count}
}

// gathering is the sieve that takes the claimed samples of a request, and stores nothing.
type gathering struct {
	round *round
	part  *part
}

func (gathering) inspect(*worker, *request, source) bool { return true }

func (g gathering) sift(_ context.Context, w *worker, _ *series.Outcome) error {
	due := map[remotewrite.Stamp]bool{}
	for _, s := range g.part.open[g.part.waiting:] {
		due[s] = true
	}
	b := &w.batch
	var builder labels.ScratchBuilder
	read := map[remotewrite.Stamp]bool{}
	for i, row := range b.Rows {
		one := g.round.gaps[w.hashes[i]]
		if one == nil {
			continue
		}
		eachSample(b, row, func(s sample) { read[remotewrite.Stamp{Series: w.hashes[i], At: s.at}] = true })
		if len(one.offers) == 0 {
			ls, kept := g.round.options.Storage.Stored(b.Labels(i))
			if !kept {
				continue
			}
			decoded, err := ls.Decode(&builder)
			if err != nil {
				return err
			}
			one.stored = decoded.Hash()
			g.round.selection.add(g.round.Tracker, decoded)
		}
		if one.lacking && g.part.example == "" {
			g.part.example = b.Labels(i).String()
		}
		eachSample(b, row, func(s sample) {
			if due[remotewrite.Stamp{Series: w.hashes[i], At: s.at, Stale: s.stale()}] {
				s.sender = g.part.sender.number
				one.offers = append(one.offers, offer{sample: s, part: g.part})
			}
		})
	}
	g.part.due.unread = slices.DeleteFunc(g.part.due.unread, func(s remotewrite.Stamp) bool {
		return read[remotewrite.Stamp{Series: s.Series, At: s.At}]
	})
	b.Rows = b.Rows[:0]
	b.Metadata = b.Metadata[:0]
	return nil
}

// filling is the sieve that stores the chosen samples of a request, and the exemplars of their series.
type filling struct {
	round *round
	part  *part
}

func (filling) inspect(*worker, *request, source) bool { return true }

func (f filling) sift(_ context.Context, w *worker, _ *series.Outcome) error {
	b, kept := &w.batch, 0
	b.Source |= series.Filled
	for i, row := range b.Rows {
		g := f.round.gaps[w.hashes[i]]
		if g == nil || !slices.ContainsFunc(g.offers, func(o offer) bool { return o.chosen }) {
			continue
		}
		row = keepSamples(b, row, func(s sample) bool {
			k, _ := slices.BinarySearchFunc(g.offers, s.at, func(o offer, at int64) int { return cmp.Compare(o.at, at) })
			for ; k < len(g.offers) && g.offers[k].at == s.at; k++ {
				if g.offers[k].chosen && g.offers[k].part == f.part {
					return true
				}
			}
			return false
		})
		if !isEmpty(row) {
			b.Rows[kept] = row
			kept++
		}
	}
	b.Rows = b.Rows[:kept]
	return nil
}

// selection has the values that the series of a round have for some labels. A label with too many has nil.
type selection map[string]map[string]bool

func (s selection) add(t *Tracker, ls labels.Labels) {
	if len(s) == 0 {
		for _, name := range append([]string{series.MetricName, "job", "instance"}, t.options.PairLabels...) {
			s[name] = map[string]bool{}
		}
	}
	for name, values := range s {
		if text := ls.Get(name); values != nil && !values[text] {
			values[strings.Clone(text)] = true
		}
		if len(values) > selectedMax {
			s[name] = nil
		}
	}
}

// matchers select all series that were added, and perhaps others.
func (s selection) matchers() ([]*labels.Matcher, error) {
	var all []*labels.Matcher
	for _, name := range slices.Sorted(maps.Keys(s)) {
		values := slices.Sorted(maps.Keys(s[name]))
		if len(values) == 1 {
			all = append(all, labels.MustNewMatcher(labels.MatchEqual, name, values[0]))
		} else if len(values) > 1 {
			for i := range values {
				values[i] = regexp.QuoteMeta(values[i])
			}
			m, err := labels.NewMatcher(labels.MatchRegexp, name, strings.Join(values, "|"))
			if err != nil {
				return nil, err
			}
			all = append(all, m)
		}
	}
	if !slices.ContainsFunc(all, func(m *labels.Matcher) bool { return !m.Matches("") }) {
		all = append(all, labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, ""))
	}
	return all, nil
}

// span returns the time in which stored samples bear on the offers.
func (g *gap) span() (from, to int64) {
	around := max(2*g.interval, marginMillis)
	from, to = g.offers[0].at-around, g.offers[len(g.offers)-1].at+around
	if slices.ContainsFunc(g.offers, offer.stale) {
		from -= lookbackMillis
	}
	return from, to
}

// choose reads the stored series, and marks the offers that lie in their holes.
func (r *round) choose(ctx context.Context, id series.TenantID) error {
	byStored := map[uint64][]*gap{} // Relabelling may give several series the same labels.
	from, to := int64(math.MaxInt64), int64(math.MinInt64)
	for _, g := range r.gaps {
		if len(g.offers) > 0 {
			slices.SortStableFunc(g.offers, func(a, b offer) int { return cmp.Compare(a.at, b.at) })
			byStored[g.stored] = append(byStored[g.stored], g)
			first, last := g.span()
			from = min(from, first)
			to = max(to, last)
		}
	}
	if len(byStored) == 0 {
		return nil
	}
	matchers, err := r.selection.matchers()
	if err != nil {
		return err
	}
	return r.options.Storage.Read(ctx, id, func(all storage.Queryable) error {
		for _, g := range r.gaps {
			g.choose(nil)
		}
		q, err := all.Querier(from, to)
		if err != nil {
			return err
		}
		defer func() { _ = q.Close() }() // it was only read
		return chooseAmong(q.Select(ctx, false, nil, matchers...), byStored)
	})
}

func chooseAmong(set storage.SeriesSet, byStored map[uint64][]*gap) error {
	var it chunkenc.Iterator
	var stored []sample
	for set.Next() {
		one := set.At()
		for _, g := range byStored[one.Labels().Hash()] {
			from, to := g.span()
			it = one.Iterator(it)
			stored = appendStored(stored[:0], it, from, to)
			if err := it.Err(); err != nil {
				return err
			}
			g.choose(stored)
		}
	}
	// A read that lacks a shard or a damaged block would show holes where there are none.
	return errors.Join(append(set.Warnings().AsErrors(), set.Err())...)
}

// appendStored appends the samples of a series between two times. The caller checks the iterator's error.
func appendStored(stored []sample, it chunkenc.Iterator, from, to int64) []sample {
	for kind := it.Seek(from); kind != chunkenc.ValNone && it.AtT() <= to; kind = it.Next() {
		if kind == chunkenc.ValFloat {
			at, v := it.At()
			stored = append(stored, sample{at: at, value: v})
		} else {
			at, h := it.AtFloatHistogram(nil)
			stored = append(stored, histogramSample(at, h.Count, h.Sum))
		}
	}
	return stored
}

// choose marks the offers that fill holes between stored samples. Both are in order.
func (g *gap) choose(stored []sample) {
	var before *sample
	for i := range g.offers {
		o := &g.offers[i]
		for ; len(stored) > 0 && stored[0].at <= o.at; stored = stored[1:] {
			if before = &stored[0]; before.at == g.filled {
				before.sender = g.filler
			}
		}
		var after *sample
		if len(stored) > 0 {
			after = &stored[0]
		}
		inHole := fills(before, o.sample, after, g.interval)
		o.falling = inHole && !inOrder(before, o.sample, after)
		if o.chosen = inHole && !o.falling; o.chosen {
			before = &o.sample
		}
	}
}

// fills reports whether s belongs between two stored samples, each of which may be nil.
func fills(before *sample, s sample, after *sample, interval int64) bool {
	if after != nil {
		inHole := before == nil || isHole(after.at-before.at, interval)
		if !inHole || !farBefore(after.at-s.at, interval) {
			return false
		}
	}
	if s.stale() {
		return before != nil && !before.stale() && before.at < s.at
	}
	return before == nil || farAfter(s.at-before.at, interval)
}

// inOrder reports whether the values within the margin of another replica's sample are in order. A counter would
// otherwise seem to reset.
func inOrder(before *sample, s sample, after *sample) bool {
	if s.stale() {
		return true
	}
	next := after == nil || after.at-s.at >= marginMillis || s.value <= after.value
	if before == nil || s.at-before.at >= marginMillis {
		return next
	}
	return next && (before.sender == s.sender && !before.stale() || before.value <= s.value)
}

// countFalling counts the samples that only their values have kept out of holes.
func (r *round) countFalling() {
	for _, g := range r.gaps {
		for _, o := range g.offers {
			if o.falling {
				r.metrics.unfilled.Inc()
			}
		}
	}
}

// trailing returns the newest chosen sample that lies after the elected replica's last sample of its series.
func (r *round) trailing() (newest int64) {
	for _, g := range r.gaps {
		for _, o := range g.offers {
			if o.chosen && o.at > g.last && !o.old() {
				newest = max(newest, o.at)
			}
		}
	}
	return newest
}

// noteChosen enters the chosen samples in the tracks, before they are stored: a write that fails may take effect.
// It gives up the old ones.
func (r *round) noteChosen() {
	all := r.pair.tracks
	all.mu.Lock()
	defer all.mu.Unlock()
	for hash, g := range r.gaps {
		k := all.series.find(hash)
		for i := range g.offers {
			o := &g.offers[i]
			switch s := (remotewrite.Stamp{Series: hash, At: o.at}); {
			case !o.chosen:
			case o.old():
				o.chosen = false
				o.part.due.old = append(o.part.due.old, s)
			default:
				o.part.due.chosen = append(o.part.due.chosen, s)
			}
			if o.chosen && o.at > k.filled {
				k.filled = o.at
				k.filler = o.sender
			}
		}
	}
}
