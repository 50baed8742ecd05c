package tail

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/series"
)

const (
	// TimesMax bounds Tail.Times.
	TimesMax = 16
	// readWait bounds how long a write waits for the storage's answer.
	readWait = 30 * time.Second
)

// Tail is the end of a series, without its stale markers.
type Tail struct {
	// Times are those of the last samples, in order. The other fields describe the last sample.
	Times     []int64
	Start     int64
	Value     float64
	Histogram *histogram.FloatHistogram // nil for a float
}

// Newest returns the time of the last sample, or the lowest time if there is none.
func (t Tail) Newest() int64 {
	if len(t.Times) == 0 {
		return math.MinInt64
	}
	return t.Times[len(t.Times)-1]
}

// Reader calls f with a tenant's stored samples. It may call f again.
type Reader func(ctx context.Context, id series.TenantID, f func(storage.Queryable) error) error

// Tails returns the tails of the wanted series within [from, to], by their encoded labels.
func (read Reader) Tails(ctx context.Context, id series.TenantID, wanted []series.Labels, from, to int64) (map[string]Tail, error) {
	tails := make(map[string]Tail, len(wanted))
	for _, ls := range wanted {
		tails[string(ls)] = Tail{}
	}
	err := read.Visit(ctx, id, Selection{wanted, from, to}, func(key string, it chunkenc.Iterator) error {
		tails[key] = readTail(it)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return tails, nil
}

// Selection names series, and the times [From, To].
type Selection struct {
	Series   []series.Labels
	From, To int64
}

// Visitor gets the encoded labels and the samples of a series. It may get a series again.
type Visitor func(key string, samples chunkenc.Iterator) error

// Visit calls visit for the wanted series that are stored.
func (read Reader) Visit(ctx context.Context, id series.TenantID, wanted Selection, visit Visitor) error {
	keys := make(map[string]bool, len(wanted.Series))
	selectors := map[string][]*labels.Matcher{} // by metric: the labels that all its wanted series share
	for _, ls := range wanted.Series {
		keys[string(ls)] = true
		metric := string(ls.Get(series.MetricName))
		shared, found := selectors[metric]
		if !found {
			shared = matchers(ls)
		}
		selectors[metric] = slices.DeleteFunc(shared, func(m *labels.Matcher) bool { return string(ls.Get(m.Name)) != m.Value })
	}
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	err := read(ctx, id, func(samples storage.Queryable) error {
		q, err := samples.Querier(wanted.From, wanted.To)
		if err != nil {
			return err
		}
		defer func() { _ = q.Close() }() // It has only read.
		for _, ms := range selectors {
			if err := visitSet(keys, q.Select(ctx, false, nil, ms...), visit); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the last stored samples: %w", err)
	}
	return nil
}

func matchers(ls series.Labels) (all []*labels.Matcher) {
	for name, text, rest, ok := ls.CutPair(); ok; name, text, rest, ok = rest.CutPair() {
		all = append(all, labels.MustNewMatcher(labels.MatchEqual, string(name), string(text)))
	}
	return all
}

// visitSet visits those series of a set that keys names.
func visitSet(keys map[string]bool, set storage.SeriesSet, visit Visitor) error {
	var key []byte
	var it chunkenc.Iterator
	for set.Next() {
		key = series.AppendLabels(key[:0], set.At().Labels())
		if !keys[string(key)] {
			continue
		}
		it = set.At().Iterator(it)
		if err := visit(string(key), it); err != nil {
			return err
		}
		if err := it.Err(); err != nil {
			return err
		}
	}
	return set.Err()
}

func readTail(it chunkenc.Iterator) (t Tail) {
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		next := Tail{Times: t.Times, Start: it.AtST()}
		if kind == chunkenc.ValFloat {
			_, next.Value = it.At()
		} else {
			_, next.Histogram = it.AtFloatHistogram(nil)
		}
		if value.IsStaleNaN(next.Value) || next.Histogram != nil && value.IsStaleNaN(next.Histogram.Sum) {
			continue
		}
		if len(next.Times) == TimesMax {
			next.Times = slices.Delete(next.Times, 0, 1)
		}
		next.Times = append(next.Times, it.AtT())
		t = next
	}
	if t.Histogram != nil {
		t.Histogram = t.Histogram.Copy() // It may share memory with the iterator.
	}
	return t
}
