package transfer

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// The replicas of a source become one series in three steps:
//
//  1. stretchesOf cuts time wherever a block begins or ends, and ranks the replicas of each stretch.
//  2. readReplicas reads a series from all blocks around a part. A sample has the rank of its replica.
//  3. choose takes the samples of the first rank. Each further rank fills the gaps that are left.
//
// Receivers that share the series of a hash ring look like replicas too, so any replica may lack any time.

const (
	// seam is the least time between samples of two replicas, unless they scrape twice within it. Two scrapes that
	// close together may have their values in the other order than their timestamps, which looks like a counter's reset.
	seam = int64(5 * time.Second / time.Millisecond)
	// margin is how far beyond a part its neighbours' samples are looked at.
	margin = int64(10 * time.Minute / time.Millisecond)
	// denser is the factor by which another replica needs more samples per second to replace the present one.
	denser = 1.01
	// far stands for the distance to a sample that does not exist.
	far = math.MaxInt64 / 4
)

// stretch is a time in which no block of a source begins or ends.
type stretch struct {
	span
	ranked []*block
}

// stretchesOf cuts the blocks of one source's replicas wherever one begins or ends.
func stretchesOf(blocks []*block) (all []stretch) {
	var cuts []int64
	for _, b := range blocks {
		cuts = append(cuts, b.from, b.to)
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	var present *block // of the first replica in the stretch before; nil after a gap
	for i := 1; i < len(cuts); i++ {
		s := stretch{span: span{cuts[i-1], cuts[i]}}
		s.ranked = rank(blocks, s.span, present)
		present = nil
		if len(s.ranked) > 0 {
			present = s.ranked[0]
			all = append(all, s)
		}
	}
	return all
}

// rank returns the blocks that cover a stretch, those of the replica with the most samples per second first.
func rank(blocks []*block, stretch span, present *block) (ranked []*block) {
	density := map[string]float64{}
	for _, b := range blocks {
		if b.from <= stretch.from && b.to >= stretch.to {
			ranked = append(ranked, b)
			density[b.replica] = max(density[b.replica], float64(b.Meta().Stats.NumSamples)/float64(b.to-b.from))
		}
	}
	if present != nil {
		density[present.replica] *= denser
	}
	slices.SortStableFunc(ranked, func(x, y *block) int {
		return cmp.Or(cmp.Compare(density[y.replica], density[x.replica]), cmp.Compare(x.replica, y.replica))
	})
	return ranked
}

// replicaBlock is a block that is read beside others.
type replicaBlock struct {
	*block
	querier storage.Querier
	ranks   []rankedSpan // ascending
	set     storage.SeriesSet
	at      storage.Series // nil at the end of the set
	chosen  []int64        // the times to take of that series
}

type rankedSpan struct {
	span
	rank int
}

// candidateSample is a sample of one replica.
type candidateSample struct {
	t        int64
	interval int64 // to the nearest sample in its block
	rank     int
	from     *replicaBlock
}

// blocksAround returns the blocks of the stretches that touch a window, with their ranks.
func blocksAround(stretches []stretch, window span) (all []*replicaBlock) {
	for _, s := range stretches {
		if s.to <= window.from || s.from >= window.to {
			continue
		}
		for _, b := range s.ranked {
			i := slices.IndexFunc(all, func(r *replicaBlock) bool { return r.block == b })
			if i < 0 {
				i = len(all)
				all = append(all, &replicaBlock{block: b})
			}
			rank := slices.IndexFunc(s.ranked, func(other *block) bool { return other.replica == b.replica })
			all[i].ranks = append(all[i].ranks, rankedSpan{s.span, rank})
		}
	}
	return all
}

// readReplicas reads a part of a source whose blocks are replicas.
func (p *prometheusTSDB) readReplicas(ctx context.Context, stretches []stretch, part Part, to Sink) (err error) {
	window := span{part.from - margin, part.to + margin}
	blocks := blocksAround(stretches, window)
	v := view{external: blocks[0].labels}
	for _, b := range blocks {
		if b.querier, err = blockQuerier(b.Block, window.from, window.to); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.querier.Close()) }()
		v.series = max(v.series, b.Meta().Stats.NumSeries)
		v.watchTwins(ctx, b.querier)
	}
	r := replicaReader{seriesReader: p.newReader(part, to, v)}
	for i, selector := range r.selectors {
		for _, b := range blocks {
			b.set = b.querier.Select(ctx, true, nil, selector...)
			r.advance(b)
		}
		for having := leastSeries(blocks); len(having) > 0; having = leastSeries(blocks) {
			if err := r.join(ctx, i, having); err != nil {
				return err
			}
			for _, b := range having {
				r.advance(b)
			}
		}
	}
	p.spare[part.id()] = r.spare
	return r.pack.flush()
}

// leastSeries returns the blocks that stand at the first series.
func leastSeries(blocks []*replicaBlock) (having []*replicaBlock) {
	for _, b := range blocks {
		if b.at == nil {
			continue
		}
		order := -1
		if len(having) > 0 {
			order = labels.Compare(b.at.Labels(), having[0].at.Labels())
		}
		if order < 0 {
			having = having[:0]
		}
		if order <= 0 {
			having = append(having, b)
		}
	}
	return having
}

// replicaReader reads one part from several blocks.
type replicaReader struct {
	*seriesReader
	all, kept []candidateSample
	spare     int // samples of the part that were not chosen
}

// advance goes to a block's next series.
func (r *replicaReader) advance(b *replicaBlock) {
	if b.set.Next() {
		b.at = b.set.At()
		return
	}
	b.at = nil
	r.ended(b.name, b.set)
}

// join packs the series at which the blocks stand, which a selector has found.
func (r *replicaReader) join(ctx context.Context, selector int, having []*replicaBlock) error {
	ls, wanted := r.begin(selector, having[0].at.Labels())
	if !wanted {
		return ctx.Err()
	}
	r.all = r.all[:0]
	for _, b := range having {
		r.it = b.at.Iterator(r.it) // Its error shows when it is packed.
		r.all = appendCandidates(r.all, b, r.it)
		b.chosen = b.chosen[:0]
	}
	r.kept = choose(r.kept[:0], r.all)
	for _, c := range r.all {
		if c.t >= r.part.from && c.t <= r.part.to {
			r.spare++
		}
	}
	for _, c := range r.kept {
		if c.t >= r.part.from && c.t <= r.part.to {
			c.from.chosen = append(c.from.chosen, c.t)
			r.spare--
		}
	}
	for _, b := range having {
		r.it = b.at.Iterator(r.it)
		if err := r.samples(ctx, b.name, ls, &chosenSamples{r.it, b.chosen}); err != nil {
			return err
		}
	}
	return nil
}

func appendCandidates(all []candidateSample, b *replicaBlock, it chunkenc.Iterator) []candidateSample {
	first := len(all)
	ranks := b.ranks
	for it.Next() != chunkenc.ValNone {
		c := candidateSample{t: it.AtT(), interval: far, from: b}
		for len(ranks) > 1 && c.t >= ranks[0].to {
			ranks = ranks[1:]
		}
		c.rank = ranks[0].rank
		if len(all) > first {
			before := &all[len(all)-1]
			c.interval = c.t - before.t
			before.interval = min(before.interval, c.interval)
		}
		all = append(all, c)
	}
	return all
}

// choose appends the samples that make one series to kept, ascending in time. It sorts all.
func choose(kept, all []candidateSample) []candidateSample {
	slices.SortFunc(all, func(x, y candidateSample) int { return cmp.Or(cmp.Compare(x.rank, y.rank), cmp.Compare(x.t, y.t)) })
	for len(all) > 0 {
		rank := all[0].rank
		better := len(kept) // the samples of better ranks
		for next := 0; len(all) > 0 && all[0].rank == rank; all = all[1:] {
			c := all[0]
			for next < better && kept[next].t < c.t {
				next++
			}
			if len(kept) > better && c.crowds(kept[len(kept)-1]) || !c.fills(kept[:next], kept[next:better]) {
				continue
			}
			kept = append(kept, c)
		}
		if better > 0 && len(kept) > better {
			slices.SortFunc(kept, func(x, y candidateSample) int { return cmp.Compare(x.t, y.t) })
		}
	}
	return kept
}

// crowds reports whether c follows a sample of another replica too closely.
func (c candidateSample) crowds(before candidateSample) bool {
	return before.from.replica != c.from.replica && c.t-before.t < max(min(seam, c.interval/2), 1)
}

// fills reports whether c lies where the samples before and after it miss a scrape.
func (c candidateSample) fills(before, after []candidateSample) bool {
	interval := c.interval
	since, until := int64(far), int64(far)
	if len(before) > 0 {
		since = c.t - before[len(before)-1].t
		interval = min(interval, before[len(before)-1].interval)
	}
	if len(after) > 0 {
		until = after[0].t - c.t
		interval = min(interval, after[0].interval)
	}
	if interval == far { // No replica has two samples.
		interval = 2 * seam
	}
	return since+until > interval+interval/2 && min(since, until) >= max(interval/2, min(seam, c.interval/2), 1)
}

// chosenSamples is an iterator of which Next passes over all but some times.
type chosenSamples struct {
	chunkenc.Iterator
	times []int64 // ascending
}

func (c *chosenSamples) Next() chunkenc.ValueType {
	for {
		kind := c.Iterator.Next()
		if kind == chunkenc.ValNone {
			return kind
		}
		if len(c.times) > 0 && c.times[0] == c.AtT() {
			c.times = c.times[1:]
			return kind
		}
	}
}
