package query

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query/cache"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// fleet is shards in one process. What is not pushed reads the whole, which has the series of all.
type fleet struct {
	Columnar
	shards    []Columnar
	evaluator *Engine
	by        []string // of the layout
}

// shardOf deals series out by their slots.
func shardOf(ls labels.Labels, shards int, by ...string) int {
	var h placement.Hasher
	h.Reset("default", placement.Layout{By: by})
	return int(h.Labels(ls)) % shards
}

// newFleet gives each shard a database with its share of the world.
func newFleet(t testing.TB, w *world, whole Columnar, shards int, evaluator *Engine) fleet {
	return fleet{Columnar: whole, evaluator: evaluator}.split(t, w, shards)
}

func (f fleet) split(t testing.TB, w *world, shards int) fleet {
	for shard := range shards {
		part := *w
		part.series = slices.DeleteFunc(slices.Clone(w.series), func(s *worldSeries) bool { return shardOf(s.labels, shards, f.by...) != shard })
		f.shards = append(f.shards, part.local(t))
	}
	return f
}

// local loads the world for the time of a test.
func (w *world) local(t testing.TB) Columnar {
	db := w.load(t)
	t.Cleanup(func() { _ = db.Close() })
	return Local(db, series.DefaultTenant)
}

// tableWorld has a series for each label set, with a value every minute from epoch on.
func tableWorld(sets []labels.Labels, steps int, value func(series, step int) float64) *world {
	w := &world{interval: 60_000, from: epoch.UnixMilli(), width: 24 * time.Hour, batches: []afterBatch{thenNothing}}
	w.to = w.from + int64(steps)*w.interval
	for i, ls := range sets {
		s := &worldSeries{labels: ls}
		for step := range steps {
			s.samples = append(s.samples, worldSample{time: w.from + int64(step)*w.interval, value: value(i, step)})
		}
		w.series = append(w.series, s)
	}
	return w
}

func (f fleet) Changes() cache.Changes { return f.Columnar.(Tracked).Changes() }

func (f fleet) Columns(mint, maxt int64) (exec.Querier, error) {
	q, err := f.Columnar.Columns(mint, maxt)
	if err != nil {
		return nil, err
	}
	return fleetQuerier{q, q.(exec.Windowed), f, mint, maxt}, nil
}

type fleetQuerier struct {
	exec.Querier
	exec.Windowed
	fleet      fleet
	mint, maxt int64
}

func (q fleetQuerier) Shards() exec.Shards {
	return exec.Shards{By: q.fleet.by}
}

func (q fleetQuerier) Evaluators(context.Context, int64, int64) (all []Evaluator, _ error) {
	for k, shard := range q.fleet.shards {
		all = append(all, Evaluator{Shard: k + 1, Run: func(ctx context.Context, request []byte, receive func([]byte) error) error {
			view, err := shard.Columns(q.mint, q.maxt)
			if err != nil {
				return err
			}
			defer view.Close()
			return q.fleet.evaluator.Evaluate(ctx, view, request, receive)
		}})
	}
	return all, nil
}

// windowShard is one of three shards of storage with windows. It claims to have none: the coordinator chooses.
type windowShard struct {
	Columnar
	shard int
}

func (s windowShard) Columns(mint, maxt int64) (exec.Querier, error) {
	q, err := s.Columnar.Columns(mint, maxt)
	return windowShardQuerier{q, s.shard}, err
}

type windowShardQuerier struct {
	exec.Querier
	shard int
}

func (windowShardQuerier) Coverage() []plan.Coverage { return nil }

func (q windowShardQuerier) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	set, err := q.Querier.Select(ctx, mint, maxt, ms)
	if err != nil {
		return nil, err
	}
	return someSamples{keepShard(set, q.shard), set}, nil
}

func (q windowShardQuerier) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	set, err := q.Querier.(exec.Windowed).SelectWindows(ctx, read, ms)
	if err != nil {
		return nil, err
	}
	return someWindows{keepShard(set, q.shard), set}, nil
}

type labelled interface {
	Len() int
	Labels(i int) labels.Labels
}

// someSeries are those of a selection at some positions.
type someSeries struct {
	of labelled
	at []int
}

func keepShard(set labelled, shard int) someSeries {
	some := someSeries{of: set}
	for i := range set.Len() {
		if shardOf(set.Labels(i), 3) == shard {
			some.at = append(some.at, i)
		}
	}
	return some
}

func (s someSeries) Len() int { return len(s.at) }

func (s someSeries) Labels(i int) labels.Labels { return s.of.Labels(s.at[i]) }

type someSamples struct {
	someSeries
	set exec.Selection
}

func (s someSamples) Reader() exec.Reader { return someReader[*chunks.Columns]{s.set.Reader(), s.at} }

type someWindows struct {
	someSeries
	set exec.WindowSelection
}

func (s someWindows) Reader() exec.WindowReader {
	return someReader[*window.Windows]{s.set.Reader(), s.at}
}

type someReader[T any] struct {
	of interface {
		Read(ctx context.Context, i int) (T, error)
		Close()
	}
	at []int
}

func (r someReader[T]) Read(ctx context.Context, i int) (T, error) { return r.of.Read(ctx, r.at[i]) }

func (r someReader[T]) Close() { r.of.Close() }
