package relabel

import (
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

	"github.com/varve-db/varve/series"
)

// selectedMax bounds the series of one selection, and so the length of its expressions.
const selectedMax = 2000

// newest is the last stored sample of a series.
type newest struct {
	at    int64
	alive bool // There is such a sample, and it is no stale marker.
}

// readNewest returns an entry for the labels of each ending.
func (r *Relabeler) readNewest(ctx context.Context, tenant series.TenantID, all []ending) (map[string]*newest, error) {
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	found, from := make(map[string]*newest, len(all)), int64(math.MaxInt64)
	for _, e := range all {
		found[string(e.labels)] = new(newest)
		from = min(from, e.first-r.options.Lookback.Milliseconds())
	}
	return found, r.options.Read(ctx, tenant, func(samples storage.Queryable) error {
		q, err := samples.Querier(from, r.options.Now().Add(backlogMax).UnixMilli())
		if err != nil {
			return err
		}
		defer func() { _ = q.Close() }() // it was only read
		for some := range slices.Chunk(all, selectedMax) {
			matchers, err := selector(some)
			if err != nil {
				return err
			}
			if err := noteNewest(q.Select(ctx, false, nil, matchers...), found); err != nil {
				return err
			}
		}
		return nil
	})
}

// selector matches these series and perhaps others, by the labels that all of them have.
func selector(all []ending) (matchers []*labels.Matcher, _ error) {
	for name, _, rest, ok := all[0].labels.CutPair(); ok; name, _, rest, ok = rest.CutPair() {
		label, values := string(name), map[string]bool{}
		for _, e := range all {
			values[regexp.QuoteMeta(string(e.labels.Get(label)))] = true
		}
		if values[""] {
			continue
		}
		m, err := labels.NewMatcher(labels.MatchRegexp, label, strings.Join(slices.Sorted(maps.Keys(values)), "|"))
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, m)
	}
	return matchers, nil
}

func noteNewest(set storage.SeriesSet, wanted map[string]*newest) error {
	var key []byte
	var it chunkenc.Iterator
	for set.Next() {
		key = series.AppendLabels(key[:0], set.At().Labels())
		one := wanted[string(key)]
		if one == nil {
			continue
		}
		it = set.At().Iterator(it)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			if kind == chunkenc.ValFloat {
				at, v := it.At()
				*one = newest{at, !value.IsStaleNaN(v)}
			} else {
				at, h := it.AtFloatHistogram(nil)
				*one = newest{at, !value.IsStaleNaN(h.Sum)}
			}
		}
		if err := it.Err(); err != nil {
			return err
		}
	}
	return errors.Join(append(set.Warnings().AsErrors(), set.Err())...)
}
