package spread

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/series"
)

// usageFrameBytes is the size at which a frame of usage takes no further series.
const usageFrameBytes = 64 << 10

// used is what one series takes in one shard.
type used struct {
	metric string
	labels labels.Labels
	series.Usage
}

// compare is the order of a database's walk.
func (u *used) compare(other *used) int {
	return cmp.Or(cmp.Compare(u.metric, other.metric), labels.Compare(u.labels, other.labels))
}

func appendUsed(dst []byte, ls labels.Labels, u series.Usage) []byte {
	dst = appendInts(appendLabels(dst, ls), []int64{u.Samples, u.First, u.Last})
	return binary.AppendUvarint(binary.AppendUvarint(dst, math.Float64bits(u.SampleBytes)), math.Float64bits(u.DiskBytes))
}

func (d *decoder) used() *used {
	ls := d.labels()
	n := d.ints(nil, 3)
	return &used{ls.Get(series.MetricName), ls, series.Usage{
		Samples: n[0], First: n[1], Last: n[2],
		SampleBytes: math.Float64frombits(d.Uvarint()), DiskBytes: math.Float64frombits(d.Uvarint()),
	}}
}

// usageStream is series in the order of used.compare, until an error.
type usageStream = iter.Seq2[*used, error]

var errEnough = errors.New("the reader has stopped")

// streamOf turns a function that calls visit for each series into a stream.
func streamOf(walk func(visit func(*used) error) error) usageStream {
	return func(yield func(*used, error) bool) {
		err := walk(func(u *used) error {
			if !yield(u, nil) {
				return errEnough
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(nil, err)
		}
	}
}

// mergeUsage visits each series of the streams once, with all its versions. It starts the streams in
// their order, so two requests never wait for each other's slots.
func mergeUsage(streams []usageStream, visit func(versions []*used) error) error {
	heads := make([]*used, len(streams))
	nexts := make([]func() (*used, error, bool), len(streams))
	for i, stream := range streams {
		next, stop := iter.Pull2(stream)
		defer stop()
		nexts[i] = next
		var err error
		if heads[i], err, _ = next(); err != nil {
			return err
		}
	}
	var versions []*used
	for {
		var least *used
		for _, u := range heads {
			if u != nil && (least == nil || u.compare(least) < 0) {
				least = u
			}
		}
		if least == nil {
			return nil
		}
		versions = versions[:0]
		for i, u := range heads {
			if u == nil || u != least && u.compare(least) != 0 {
				continue
			}
			versions = append(versions, u)
			var err error
			if heads[i], err, _ = nexts[i](); err != nil {
				return err
			}
		}
		if err := visit(versions); err != nil {
			return err
		}
	}
}

// answerUsage serves methodUsage. Each frame has the texts of warnings, and then series.
func answerUsage(ctx context.Context, v *View, body []byte, send func([]byte) error) error {
	a, err := decodeQuestion(v, body)
	if err != nil {
		return err
	}
	ctx, _, leave, err := v.node.options.Pulls.AdmitStream(ctx)
	if err != nil {
		return err
	}
	defer leave()
	var streams []usageStream
	for _, s := range v.shares(a.Slots, a.Times) {
		keep := v.keep(s)
		streams = append(streams, streamOf(func(visit func(*used) error) error {
			warnings, err := v.from.Usage.Usage(ctx, a.Times.Min, s.maxt, a.selectors, func(ls labels.Labels, u series.Usage) error {
				if keep != nil && !keep(ls) {
					return nil
				}
				ls = ls.Copy()
				return visit(&used{ls.Get(series.MetricName), ls, u})
			})
			a.warnings = append(a.warnings, textsOf(warnings)...)
			return err
		}))
	}
	frame := appendTexts(nil, nil)
	err = mergeUsage(streams, func(versions []*used) (err error) {
		if frame = appendUsed(frame, versions[0].labels, versions[0].Usage); len(frame) >= usageFrameBytes {
			err = send(frame)
			frame = appendTexts(frame[:0], nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	return send(append(appendTexts(nil, a.warnings), frame[1:]...))
}

// Usage implements usage.Source. The bytes of a series in two shards add up, and its samples count once.
func (s *Source) Usage(ctx context.Context, mint, maxt int64, ms [][]*labels.Matcher, visit usage.Visitor) (
	annotations.Annotations, error,
) {
	v, t := s.views, times{mint, maxt}
	handles, err := v.present(t, v.selected(nil, ms...))
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(question{Times: t, Selectors: encodeSelectors(ms)})
	if err != nil {
		return nil, err
	}
	streams := make([]usageStream, len(handles))
	for i, h := range handles {
		streams[i] = streamOf(func(visit func(*used) error) error {
			return v.Call(ctx, h.Shard, methodUsage, body, func(frame []byte) (err error) {
				d := newDecoder(frame)
				v.damaged(h, d.texts())
				for d.Len() > 0 && err == nil {
					if u := d.used(); !d.Bad() {
						err = visit(u)
					}
				}
				return cmp.Or(err, d.err())
			})
		})
	}
	counter := sampleCounter{from: v.querier(nil, t)}
	defer counter.close()
	err = mergeUsage(streams, func(versions []*used) (err error) {
		slices.SortFunc(versions, func(a, b *used) int { return cmp.Compare(a.First, b.First) })
		all, overlap := versions[0].Usage, false
		for _, u := range versions[1:] {
			overlap = overlap || u.First <= all.Last
			all.Last = max(all.Last, u.Last)
			all.Samples += u.Samples
			all.SampleBytes += u.SampleBytes
			all.DiskBytes += u.DiskBytes
		}
		if overlap {
			if all.Samples, err = counter.count(ctx, versions[0]); err != nil {
				return err
			}
		}
		return visit(versions[0].labels, all)
	})
	return v.Warnings(), err
}

// sampleCounter counts the samples of series, one metric after the other.
type sampleCounter struct {
	from   *Querier
	metric string
	set    exec.Selection
	reader exec.Reader
}

func (c *sampleCounter) count(ctx context.Context, u *used) (_ int64, err error) {
	if c.reader == nil || c.metric != u.metric {
		c.close()
		// A walk holds one metric at a time, and is not limited by the bytes that it reads.
		ms := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, series.MetricName, u.metric)}
		if c.set, err = c.from.Select(series.WithBudget(ctx, nil), c.from.mint, c.from.maxt, ms); err != nil {
			return 0, err
		}
		c.metric = u.metric
		c.reader = c.set.Reader()
	}
	i, found := merge.Find(c.set, u.labels)
	if !found {
		return 0, nil
	}
	samples, err := c.reader.Read(ctx, i)
	if err != nil {
		return 0, err
	}
	return int64(samples.Len()), nil
}

func (c *sampleCounter) close() {
	if c.reader != nil {
		c.reader.Close()
		c.reader = nil
	}
}
