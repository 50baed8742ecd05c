package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

const (
	// sliver bounds the time by which blocks of the same hours differ, because each begins with its first scrape.
	sliver = int64(time.Minute / time.Millisecond)
	// evidenceEnough is how many windows with a change decide a metric's type.
	evidenceEnough = 100_000
	// surprisesMax bounds each list of metrics in the report.
	surprisesMax = 1000
)

// coarsePieces returns the times that are read from the downsampled blocks of one source, and reports the other such blocks.
func (p *prometheusTSDB) coarsePieces(source []*block) (all []piece) {
	mint, maxt := p.filter.bounds()
	needed, alone := map[*block]bool{}, map[*block]span{}
	for _, s := range stretchesOf(source) {
		blocks := slices.DeleteFunc(slices.Clone(s.ranked), func(b *block) bool { return slices.ContainsFunc(s.ranked, b.isMadeOf) })
		slices.SortStableFunc(blocks, func(x, y *block) int { return cmp.Compare(x.resolution, y.resolution) })
		last := blocks[len(blocks)-1]
		outside := s.to <= mint || s.from > maxt
		if last.resolution == 0 || outside {
			continue
		}
		// Blocks of the same hours begin a scrape apart. Such a sliver counts only if a window ends in it.
		if s.to-s.from < sliver && !last.endsWindowIn(s.span) {
			continue
		}
		all = append(all, piece{span: s.span, block: last, others: blocks[:len(blocks)-1], source: source})
		for _, b := range blocks {
			needed[b] = true
			if blocks[0].resolution > 0 {
				alone[b] = span{cmp.Or(alone[b].from, max(s.from, mint)), min(s.to-1, maxt) + 1}
			}
		}
	}
	p.reportUnread(source, needed, alone)
	if !p.options.Downsampled {
		return nil
	}
	return all
}

// reportUnread says why downsampled blocks are not read. Needed ones may have series that finer blocks lack.
// Alone has the times for which a block has no raw one beside it.
func (p *prometheusTSDB) reportUnread(source []*block, needed map[*block]bool, alone map[*block]span) {
	mint, maxt := p.filter.bounds()
	for _, b := range source {
		isRead := b.resolution == 0 || needed[b] && p.options.Downsampled
		outside := b.to <= mint || b.from > maxt
		switch times, isAlone := alone[b]; {
		case isRead, outside:
		case isAlone:
			text := fmt.Sprintf("the block is downsampled, and --downsampled imports it: raw blocks of %s lack samples between %s and %s",
				b.labels, timeText(times.from), timeText(times.to))
			p.damaged = append(p.damaged, Loss{Reason: "downsampled " + b.name, N: 1, Example: text})
		case needed[b]:
			p.skipped = append(p.skipped, "block "+b.name+" is downsampled; --downsampled adds series that the raw blocks of its time lack")
		default:
			p.skipped = append(p.skipped, "block "+b.name+" is downsampled, and finer blocks have its times")
		}
	}
}

// isMadeOf reports whether a finer block has the samples of b, in the time that they share.
// The block of another receiver, or a backfilled one, may have other series.
func (b *block) isMadeOf(finer *block) bool {
	shared := func(id ulid.ULID) bool { return slices.Contains(b.meta.Compaction.Sources, id) }
	return finer.resolution < b.resolution && slices.ContainsFunc(finer.meta.Compaction.Sources, shared)
}

func (b *block) endsWindowIn(s span) bool {
	return s.to == b.to || s.from/b.resolution != s.to/b.resolution
}

// resolutions says which times of each source come at which resolution.
func (p *prometheusTSDB) resolutions() (lines []string) {
	type period struct {
		span
		what string
	}
	var all []*period
	latest := map[string]*period{}
	mint, maxt := p.filter.bounds()
	for _, piece := range p.pieces {
		what := "raw samples of " + piece.block.labels.String()
		if width := piece.block.resolution; width > 0 {
			what = fmt.Sprintf("%s windows of %s", model.Duration(time.Duration(width)*time.Millisecond), piece.block.labels)
			if len(piece.others) > 0 && piece.others[0].resolution < width {
				what += ", for series that finer blocks lack"
			}
		}
		times := span{max(piece.from, mint), min(piece.to-1, maxt) + 1}
		switch last := latest[what]; {
		case times.from >= times.to:
		case last != nil && times.from < last.to+sliver:
			last.to = max(last.to, times.to)
		default:
			latest[what] = &period{times, what}
			all = append(all, latest[what])
		}
	}
	for _, one := range all {
		lines = append(lines, fmt.Sprintf("%s to %s: %s", timeText(one.from), timeText(one.to), one.what))
	}
	return lines
}

// Notes implements Noter.
func (p *prometheusTSDB) Notes() (lines []string) {
	if p.options.Downsampled || p.options.DryRun {
		lines = p.resolutions()
	}
	var widest int64
	for _, piece := range p.pieces {
		widest = max(widest, piece.block.resolution)
	}
	if width := model.Duration(time.Duration(widest) * time.Millisecond); width > 0 {
		lines = append(lines, fmt.Sprintf("a window became one sample, and a selector looks back only 5m by default: "+
			"over %[1]s windows use last_over_time(m[%[2]s]), and rate(m[%[3]s]) or longer", width, 2*width, 4*width),
			"windows of *_total, histograms and summaries became counters, and others means, unless a flag or their values say otherwise")
	}
	for _, choice := range slices.Sorted(maps.Keys(p.surprises)) {
		names := slices.Sorted(maps.Keys(p.surprises[choice]))
		if len(names) == surprisesMax {
			names = append(names, "and perhaps more")
		}
		lines = append(lines, choice+": "+strings.Join(names, " "))
	}
	if p.remote != nil {
		lines = append(lines, p.scratchNote())
	}
	return lines
}

// coarseReader reads one part from downsampled blocks.
type coarseReader struct {
	*seriesReader
	source     []*block
	queriers   map[*block]storage.ChunkQuerier
	aggregates aggregates
	one, kept  []coarseSample
	taken      map[int64]bool // the windows of kept
}

// readCoarse reads each series from the finest blocks that have it, unless those are raw.
func (p *prometheusTSDB) readCoarse(ctx context.Context, piece piece, part Part, to Sink) (err error) {
	blocks, err := p.load(ctx, piece.blocksFor(part.from, part.to), to)
	if len(blocks) == 0 {
		return err
	}
	r := coarseReader{source: piece.source, queriers: map[*block]storage.ChunkQuerier{}, taken: map[int64]bool{}}
	v := view{external: piece.block.labels}
	for _, b := range blocks {
		if r.queriers[b], err = tsdb.NewBlockChunkQuerier(b.beside(blocks), b.from, b.to); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.queriers[b].Close()) }()
		v.series = max(v.series, b.meta.Stats.NumSeries)
		v.watchTwins(ctx, r.queriers[b])
	}
	r.seriesReader = p.newReader(part, to, v)
	return mergeSeries(ctx, r.seriesReader, blocks, func(b *block, selector []*labels.Matcher) setOf[storage.ChunkSeries] {
		hints := &storage.SelectHints{Start: part.from - b.resolution, End: part.to + b.resolution, DisableTrimming: true}
		return r.queriers[b].Select(ctx, true, hints, selector...)
	}, r.join)
}

// join takes each window from the first replica that has it.
func (r *coarseReader) join(ctx context.Context, ls labels.Labels, copies []copyOf[storage.ChunkSeries]) error {
	finest := slices.MinFunc(copies, func(x, y copyOf[storage.ChunkSeries]) int { return cmp.Compare(x.resolution, y.resolution) }).block
	width := finest.resolution
	if width == 0 {
		return nil
	}
	kind := r.typeOf(ctx, finest, ls.Get(model.MetricNameLabel))
	r.kept = r.kept[:0]
	clear(r.taken)
	for _, c := range copies {
		if c.resolution != width {
			continue
		}
		if err := r.decode(c, kind); err != nil {
			r.damage(c.name, fmt.Errorf("%s: %w", ls, err))
		}
		for _, s := range r.one {
			switch {
			case s.t < r.part.from, s.t > r.part.to, s.estimated && r.meetsFiner(s.t, width):
			case r.taken[s.t/width]:
				r.spare++
			default:
				r.kept = append(r.kept, s)
			}
		}
		for i := 0; len(copies) > 1 && i < len(r.one); i++ {
			r.taken[r.one[i].t/width] = true
		}
	}
	slices.SortFunc(r.kept, func(x, y coarseSample) int { return cmp.Compare(x.t, y.t) })
	return r.packKept(ls)
}

func (r *coarseReader) packKept(ls labels.Labels) (err error) {
	if reason, detail := r.pack.begin(ls); reason != "" {
		r.pack.to.Lost(Loss{Reason: string(reason), N: len(r.kept), Example: ls.String() + ": " + detail})
		return nil
	}
	for _, s := range r.kept {
		if s.h != nil {
			err = r.pack.histogram(s.t, 0, nil, s.h)
		} else {
			err = r.pack.float(s.t, 0, s.v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// meetsFiner reports whether a finer block begins or ends inside the window of t. That block may have the true time of a reset.
func (r *coarseReader) meetsFiner(t, width int64) bool {
	inside := func(edge int64) bool { return edge/width == t/width && mod(edge, width) > 0 }
	return slices.ContainsFunc(r.source, func(b *block) bool { return b.resolution < width && (inside(b.from) || inside(b.to)) })
}

// decode puts the samples of a copy into r.one. It goes on behind a chunk that it cannot decode.
func (r *coarseReader) decode(c copyOf[storage.ChunkSeries], kind metricType) (failed error) {
	r.one = r.one[:0]
	r.aggregates.width = c.resolution
	it := c.series.Iterator(nil)
	for it.Next() {
		failed = cmp.Or(failed, r.decodeChunk(it.At().Chunk, kind))
	}
	return cmp.Or(failed, it.Err())
}

func (r *coarseReader) decodeChunk(c chunkenc.Chunk, kind metricType) (err error) {
	if chunk, is := c.(aggregateChunk); !is { // Thanos has left raw chunks in some downsampled blocks.
		r.one, err = appendDecoded(r.one, c)
	} else if err = r.aggregates.decode(chunk.data); err == nil {
		r.one, err = r.aggregates.appendSamples(r.one, kind)
	}
	return err
}

// weigh passes over damage, which join reports.
func (r *coarseReader) weigh(ctx context.Context, b *block, name string) (e evidence) {
	r.aggregates.width = b.resolution
	hints := &storage.SelectHints{Start: b.from, End: b.to, DisableTrimming: true}
	set := r.queriers[b].Select(ctx, false, hints, &labels.Matcher{Type: labels.MatchEqual, Name: model.MetricNameLabel, Value: name})
	for e.rises+e.resets+e.sways < evidenceEnough && ctx.Err() == nil && set.Next() {
		for it := set.At().Iterator(nil); it.Next(); {
			if chunk, is := it.At().Chunk.(aggregateChunk); is && r.aggregates.decode(chunk.data) == nil {
				e.add(&r.aggregates)
			}
		}
	}
	return e
}

func (p *prometheusTSDB) noteSurprise(name, choice string) {
	if choice == "" {
		return
	}
	if p.surprises[choice] == nil {
		p.surprises[choice] = map[string]bool{}
	}
	if len(p.surprises[choice]) < surprisesMax {
		p.surprises[choice][name] = true
	}
}
