package relabel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// changing is a Relabeler in front of a database.
type changing struct {
	*Relabeler
	t                  *testing.T
	db                 *tsdb.DB
	now                time.Time
	tenant             series.TenantID
	reads              int
	readErr, appendErr error
}

func newChanging(t *testing.T) *changing {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return noon.Add(4 * time.Hour) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	c := &changing{t: t, db: db, now: noon}
	c.Relabeler = New(c, Rules{}, Options{
		Lookback: 5 * time.Minute, Now: func() time.Time { return c.now }, Log: slog.New(slog.DiscardHandler),
		Read: func(_ context.Context, id series.TenantID, f func(storage.Queryable) error) error {
			c.reads++
			return errors.Join(c.readErr, f(db.Queryable(id)))
		},
	})
	return c
}

func (c *changing) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	if c.appendErr != nil {
		return series.Outcome{}, c.appendErr
	}
	return c.db.Append(ctx, id, b)
}

func (c *changing) rename(from, to string) {
	c.SetRules(mustParse(c.t, fmt.Sprintf("- {source_labels: [__name__], regex: %s, target_label: __name__, replacement: %s}", from, to)))
}

func (c *changing) send(second int, names ...string) {
	at := noon.Add(time.Duration(second) * time.Second)
	if at.After(c.now) {
		c.now = at
	}
	var b series.Batch
	defer b.Reset()
	known := c.db.Recognize(c.tenant)
	b.Recognize(known)
	for _, name := range names {
		b.AddSeries(labels.FromStrings(series.MetricName, name, "instance", "h"))
		b.AddSample(at.UnixMilli(), 0, 1)
	}
	known.Rest()
	if out, err := c.Relabeler.Append(c.t.Context(), c.tenant, &b); !errors.Is(err, c.appendErr) || err == nil && out.Samples != len(names) {
		c.t.Errorf("at %d s: %+v, %v", second, out, err)
	}
}

// samples returns the names and seconds of the stored series. A stale marker has an x.
func (c *changing) samples() string {
	q, err := c.db.Querier(c.tenant, math.MinInt64, math.MaxInt64)
	if err != nil {
		c.t.Fatal(err)
	}
	defer q.Close()
	var words []string
	for set := q.Select(c.t.Context(), true, nil, labels.MustNewMatcher(labels.MatchNotEqual, "instance", "")); set.Next(); {
		words = append(words, set.At().Labels().Get(series.MetricName))
		for it := set.At().Iterator(nil); it.Next() != chunkenc.ValNone; {
			at, v := it.At()
			words = append(words, fmt.Sprint(at/1000-noon.Unix(), map[bool]string{true: "x"}[value.IsStaleNaN(v)]))
		}
	}
	return strings.Join(words, " ")
}

// In each case the series a has a sample, and then a rule renames it to b.
func TestAChangeOfTheRulesEndsTheOldSeries(t *testing.T) {
	for name, one := range map[string]struct {
		run   func(*changing)
		want  string
		reads int
	}{
		"renamed":          {func(c *changing) { c.send(10, "a", "k"); c.send(20, "a", "k") }, "a 0 10x b 10 20 k 10 20", 1},
		"changed twice":    {func(c *changing) { c.rename("a", "c"); c.send(10, "a") }, "a 0 10x c 10", 1},
		"changed back":     {func(c *changing) { c.send(10, "a"); c.SetRules(Rules{}); c.send(20, "a") }, "a 0 10x 20 b 10 20x", 2},
		"an older sample":  {func(c *changing) { c.send(-10, "a"); c.send(10, "a") }, "a 0 10x b -10 10", 1},
		"a backlog":        {func(c *changing) { c.now = noon.Add(time.Hour); c.send(10, "a") }, "a 0 10x b 10", 1},
		"after a lookback": {func(c *changing) { c.send(301, "a") }, "a 0 b 301", 0},
		"two tenants":      {func(c *changing) { c.tenant++; c.send(5, "a"); c.tenant--; c.send(10, "a") }, "a 0 10x b 10", 2},
		"dropped, beside a new series": {func(c *changing) {
			c.SetRules(mustParse(c.t, "- {action: drop}"))
			c.send(10, "a", "new")
		}, "a 0 10x", 1},
		"another series goes on with the labels": {func(c *changing) {
			c.send(10, "a")
			c.SetRules(Rules{})
			c.send(15, "b")
			c.send(20, "a")
		}, "a 0 10x 20 b 10 15", 2},
		"a failed read": {func(c *changing) {
			c.readErr = errors.New("a shard is away")
			c.send(10, "a")
			c.send(11, "a")
			c.readErr = nil
			c.send(20, "a")
		}, "a 0 20x b 10 11 20", 2},
		"a dropped flood is too slow to read": {func(c *changing) {
			c.SetRules(mustParse(c.t, "- {action: drop}"))
			c.readErr = context.DeadlineExceeded
			for i := range 10 {
				c.send(10+10*i, "a")
			}
		}, "a 0", timeoutsMax},
		"a failed write": {func(c *changing) {
			c.appendErr = errors.New("overloaded")
			c.send(10, "a")
			c.appendErr = nil
			c.send(10, "a")
		}, "a 0 10x b 10", 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := newChanging(t)
			c.send(0, "a")
			c.rename("a", "b")
			one.run(c)
			if got := c.samples(); got != one.want || c.reads != one.reads {
				t.Errorf("%q after %d reads, want %q after %d", got, c.reads, one.want, one.reads)
			}
		})
	}
}

func TestAChangeIsForgotten(t *testing.T) {
	c := newChanging(t)
	c.rename("a", "b")
	c.SetRules(Rules{})
	during := c.HasRules()
	c.send(int(backlogMax.Seconds())+1, "a")
	if !during || c.HasRules() {
		t.Errorf("batches may change: %v at first, %v at last", during, c.HasRules())
	}
}
