package zeros

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/series"
)

// head stores floats in Prometheus's head, which refuses a zero that is not at the end of its series.
type head struct{ *tsdb.Head }

func newHead(t *testing.T, zeros bool) head {
	o := tsdb.DefaultHeadOptions()
	o.ChunkDirRoot = t.TempDir()
	o.EnableSTAsZeroSample = zeros
	h, err := tsdb.NewHead(nil, nil, nil, nil, o, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	return head{h}
}

func (h head) Append(ctx context.Context, _ series.TenantID, b *series.Batch) (none series.Outcome, err error) {
	to := h.AppenderV2(ctx)
	for i := range b.Rows {
		ls, err := b.Labels(i).Decode(new(labels.ScratchBuilder))
		if err != nil {
			return none, err
		}
		if _, err := to.Append(0, ls, b.StartOf(i), b.Timestamps[i], b.Values[i], nil, nil, storage.AOptions{}); err != nil {
			return none, err
		}
	}
	return none, to.Commit()
}

func (h head) Querier(mint, maxt int64) (storage.Querier, error) {
	return tsdb.NewBlockQuerier(h.Head, mint, maxt)
}

func (h head) samples(t *testing.T) (all []string) {
	q, err := h.Querier(0, math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	for set := q.Select(t.Context(), true, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", "c")); set.Next(); {
		for it := set.At().Iterator(nil); it.Next() != chunkenc.ValNone; {
			at, v := it.At()
			all = append(all, fmt.Sprint(set.At().Labels(), at, v))
		}
	}
	return all
}

func TestZerosAsPrometheus(t *testing.T) {
	const rounds, counters = 100, 5
	for _, cacheBytes := range []int64{0, 1 << 20} {
		r := rand.New(rand.NewPCG(1, 1))
		ours, theirs := newHead(t, false), newHead(t, true)
		read := func(_ context.Context, _ series.TenantID, f func(storage.Queryable) error) error { return f(ours) }
		w := New(ours, read, cacheBytes, slog.New(slog.DiscardHandler))
		var starts [counters]int64
		for round := range int64(rounds) {
			var b series.Batch
			at := 1e9 + round*1000
			for _, i := range r.Perm(counters) {
				starts[i] = []int64{starts[i], 0, at, at + 1, at - 999, at - 1000, at - 1001, at - 2*ageMax}[r.IntN(8)]
				b.AddSeries(labels.FromStrings("__name__", "c", "i", fmt.Sprint(i)))
				b.AddSample(at, starts[i], 5)
			}
			for _, to := range []Appender{w, theirs} {
				if _, err := to.Append(t.Context(), 0, &b); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got, want := ours.samples(t), theirs.samples(t); !slices.Equal(got, want) || len(got) <= rounds*counters {
			t.Errorf("got %q\nwant %q", got, want)
		}
	}
}
