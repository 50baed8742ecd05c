package tsdb

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
	"github.com/varve-db/varve/tsdb/wal"
)

// SettleOptions tune a Settle.
type SettleOptions struct {
	Now func() time.Time
	Log *slog.Logger
	// Relist is set if rows of the directory may be missing: generations that are whole
	// but for theirs are listed again, as unlisted ones would be removed.
	Relist bool
	// Verify is set if rows of partitions may be missing or damaged.
	Verify bool
	// Gone are the ranges in which rows of partitions are.
	Gone []KeyRange
	// Gaps is set if records of the log may be missing.
	Gaps bool
	// Shared is set if a shared log names the store's epochs. Settle then leaves none of its own
	// behind, for which that log's samples would be taken as flushed.
	Shared bool
}

// Settled is what a Settle found.
type Settled struct {
	Lost    []Loss
	Log     []LogLoss
	Tenants []series.TenantID // that have samples
	// Nameless are samples of the log that are gone, as the labels of their series were in
	// missing records.
	Nameless int64
	Flushed  uint64 // the last epoch that was, before Settle
}

// LogLoss are neighbouring records of the log that are gone. Nobody knows what they held.
type LogLoss struct {
	Records uint64 `json:"records"`
	// From and To are when the records around them were written.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Settle prepares a store that was put together from the readable rows of a damaged one:
// afterwards no row is damaged, and none refers to one that is missing. Partitions of
// which something is gone are written anew with what can be read of them.
func Settle(ctx context.Context, store Store, o SettleOptions) (found Settled, err error) {
	if err := removeMonths(ctx, store); err != nil {
		return found, fmt.Errorf("remove months: %w", err)
	}
	if o.Relist {
		if err := relist(ctx, store); err != nil {
			return found, fmt.Errorf("list generations again: %w", err)
		}
	}
	if o.Gaps {
		if found.Log, err = logGaps(ctx, store); err != nil {
			return found, fmt.Errorf("look for gaps in the log: %w", err)
		}
	}
	width, err := WidthIn(ctx, store)
	if err != nil {
		return found, err
	}
	// What is stored was admitted once, and is so again whatever the clock says now.
	db, err := Open(ctx, store, Options{Now: o.Now, Log: o.Log, Width: width, AheadMax: 100 * 365 * 24 * time.Hour})
	if err != nil {
		return found, err
	}
	found.Flushed = db.flushed.Load()
	defer func() {
		if err = errors.Join(err, db.Close()); err == nil && o.Shared {
			err = markFlushed(store, found.Flushed)
		}
	}()
	found.Nameless = db.recovery.nameless.Load()
	s := &settlement{db: db, gone: o.Gone, lost: map[block.ID]*Loss{}}
	if found.Tenants, err = s.tenants(); err != nil {
		return found, err
	}
	if err := s.unlistUnreadable(ctx, o.Verify); err != nil {
		return found, err
	}
	if o.Verify {
		if err := s.settlePartitions(ctx); err != nil {
			return found, err
		}
	}
	if found.Lost, err = s.losses(); err == nil && o.Shared && db.flushed.Load() > found.Flushed {
		_, err = db.Seal(ctx) // Flushed generations name their epochs, and sealed ones do not.
	}
	return found, err
}

// markFlushed leaves the mark of one epoch as the last.
func markFlushed(store Store, epoch uint64) error {
	var batch kv.Batch
	batch.DeleteRange(epochKey(keyspace.FlushedEpochs, epoch+1), []byte{keyspace.FlushedEpochs + 1})
	if epoch > 0 {
		batch.Set(epochKey(keyspace.FlushedEpochs, epoch), nil)
	}
	return store.Apply(&batch, kv.Sync)
}

// settlement writes partitions of a damaged store anew.
type settlement struct {
	db   *DB
	gone []KeyRange
	lost map[block.ID]*Loss // by tenant, resolution and start
}

// logGaps finds records that are missing between others: they are numbered from 1 on in
// each epoch. A commit that failed leaves a gap too, which is rare.
func logGaps(ctx context.Context, store Store) (gaps []LogLoss, err error) {
	last := logPlace{}
	var before time.Time
	rows := block.Rows{Reader: store, Damaged: func([]byte, error) {}}
	err = rows.Walk(ctx, []byte{keyspace.WriteAhead}, func(key, value []byte) ([]byte, error) {
		if len(key) != 17 {
			return nil, nil
		}
		at := logPlace{binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[9:])}
		if at.epoch != last.epoch {
			last = logPlace{epoch: at.epoch}
		}
		h, err := wal.DecodeHeader(value)
		if err != nil {
			return nil, nil
		}
		written := time.UnixMilli(int64(h.Clock >> 16)).UTC()
		if missing := at.sequence - last.sequence - 1; missing > 0 {
			if before.IsZero() {
				before = written
			}
			gaps = append(gaps, LogLoss{missing, before, written})
		}
		last, before = at, written
		return nil, nil
	})
	return gaps, err
}

// tenants returns those that have samples.
func (s *settlement) tenants() (all []series.TenantID, err error) {
	v, err := s.db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.db.current.Release(v)
	for _, g := range v.All() {
		all = append(all, g.ID.Tenant)
	}
	all = slices.AppendSeq(all, maps.Keys(s.db.SeriesByTenant()))
	slices.Sort(all)
	return slices.Compact(all), nil
}

// relist puts generations into the directory that have a summary.
func relist(ctx context.Context, store Store) error {
	ids, err := block.Rows{Reader: store, Damaged: func([]byte, error) {}}.IDs(ctx)
	if err != nil {
		return err
	}
	var batch kv.Batch
	for _, id := range ids {
		if block.CheckListed(store, id.DirectoryKey()) == nil {
			batch.Set(id.DirectoryKey(), nil)
		}
	}
	if len(batch.Ops()) == 0 {
		return nil
	}
	return store.Apply(&batch, kv.Sync)
}

// WidthIn returns the width of the store's partitions, 0 if it has none yet.
func WidthIn(ctx context.Context, store Store) (time.Duration, error) {
	value, err := store.Get(widthKey)
	if err == nil && len(value) == 8 {
		return time.Duration(binary.BigEndian.Uint64(value)) * time.Millisecond, nil
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) && !unreadable(err) {
		return 0, err
	}
	listed, err := block.List(ctx, store, func([]byte, error) {})
	if err != nil || len(listed.Readable) == 0 {
		return 0, err
	}
	return time.Duration(listed.Readable[0].Flushes[0].Width) * time.Millisecond, nil
}

// rewrite stores again what can be read of a partition, and then removes what was there.
func (s *settlement) rewrite(ctx context.Context, p view.Partition) error {
	var loss Loss
	old := map[block.ID]bool{}
	had := map[string]uint64{} // samples of the largest metrics, at least
	v, err := s.db.current.Acquire()
	if err != nil {
		return err
	}
	for _, g := range p.Of(v.Generations) {
		old[g.ID] = true
		for _, f := range g.Flushes {
			loss.Samples += f.Samples
			loss.Exemplars += f.Exemplars
			if f.Sealed != nil {
				for _, m := range f.Sealed.Metrics {
					had[m.Name] = max(had[m.Name], m.Samples)
				}
			}
		}
	}
	s.db.current.Release(v)
	names, err := s.metricsOf(ctx, p)
	if err != nil {
		return err
	}
	c := copier{db: s.db, Partition: p}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(names, maps.Keys(had))))) {
		c.read = 0
		whole, err := c.metric(ctx, name)
		if err != nil {
			return err
		}
		if (!whole || c.read < had[name]) && name != "" && len(loss.Metrics) < lossMetricsMax {
			loss.Metrics = append(loss.Metrics, name)
		}
	}
	if err := c.store(ctx); err != nil {
		return err
	}
	loss.Samples -= min(loss.Samples, c.samples)
	loss.Exemplars -= min(loss.Exemplars, c.exemplars)
	if loss.Samples+loss.Exemplars > 0 { // A metric whose index was damaged may be whole.
		l := s.lose(block.ID{Tenant: p.Tenant, Start: p.Start})
		l.Samples, l.Exemplars, l.Metrics = loss.Samples, loss.Exemplars, append(l.Metrics, loss.Metrics...)
	}
	if err := s.db.Flush(ctx); err != nil {
		return err
	}
	s.db.dropMu.Lock()
	defer s.db.dropMu.Unlock()
	_, err = s.db.dropGenerations(func(g *view.Generation) bool { return old[g.ID] }, func(*kv.Batch) {})
	return err
}

// metricsOf returns the names of a partition's metrics, and the empty one for series that
// have none.
func (s *settlement) metricsOf(ctx context.Context, p view.Partition) ([]string, error) {
	q, err := s.db.Querier(p.Tenant, p.Start, p.Start+s.db.options.Width.Milliseconds()-1)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	names, _, err := q.LabelValues(ctx, labels.MetricName, nil)
	if !slices.Contains(names, "") {
		names = append(names, "")
	}
	return names, err
}

// copiedSamples is how many samples are stored at a time, and flushedSamples how many are
// in memory at most.
const (
	copiedSamples  = 50_000
	flushedSamples = 20_000_000
)

// copier stores samples of a partition again.
type copier struct {
	db *DB
	view.Partition
	batch     series.Batch
	read      uint64 // samples of the present metric
	samples   uint64 // stored
	exemplars uint64
	unflushed int
}

// metric copies the series of a metric, and reports whether none of its rows was damaged.
func (c *copier) metric(ctx context.Context, name string) (whole bool, err error) {
	from, to := c.Start, c.Start+c.db.options.Width.Milliseconds()-1
	q, err := c.db.Querier(c.Tenant, from, to)
	if err != nil {
		return false, err
	}
	defer q.Close()
	matcher := labels.MustNewMatcher(labels.MatchEqual, labels.MetricName, name)
	set := q.Select(ctx, true, nil, matcher)
	var it chunkenc.Iterator
	for set.Next() {
		s := set.At()
		if reason, detail := c.batch.AddSeries(s.Labels()); reason != "" {
			return false, errors.New(detail)
		}
		it = s.Iterator(it)
		if err := c.add(it); err != nil {
			return false, err
		}
		if len(c.batch.Timestamps)+len(c.batch.Histograms) >= copiedSamples {
			if err := c.store(ctx); err != nil {
				return false, err
			}
		}
	}
	if err := set.Err(); err != nil {
		return false, err
	}
	exemplarsOf, err := c.db.ExemplarQueryable(c.Tenant).ExemplarQuerier(ctx)
	if err != nil {
		return false, err
	}
	exemplars, err := exemplarsOf.Select(from, to, []*labels.Matcher{matcher})
	if err != nil {
		return false, err
	}
	for _, x := range exemplars {
		if reason, detail := c.batch.AddSeries(x.SeriesLabels); reason != "" {
			return false, errors.New(detail)
		}
		for _, one := range x.Exemplars {
			c.batch.AddEncodedExemplar(one.Ts, one.Value, series.AppendLabels(nil, one.Labels))
		}
	}
	return len(q.Warnings()) == 0, nil
}

// add adds the samples of a series to the batch.
func (c *copier) add(it chunkenc.Iterator) error {
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		c.read++
		switch kind {
		case chunkenc.ValFloat:
			t, v := it.At()
			c.batch.AddSample(t, it.AtST(), v)
		case chunkenc.ValHistogram:
			t, h := it.AtHistogram(&histogram.Histogram{})
			c.batch.AddHistogram(series.Histogram{Timestamp: t, Start: it.AtST(), Int: h})
		case chunkenc.ValFloatHistogram:
			t, h := it.AtFloatHistogram(&histogram.FloatHistogram{})
			c.batch.AddHistogram(series.Histogram{Timestamp: t, Start: it.AtST(), Float: h})
		}
	}
	return it.Err()
}

// store appends the batch.
func (c *copier) store(ctx context.Context) error {
	if len(c.batch.Rows) == 0 {
		return nil
	}
	c.unflushed += len(c.batch.Timestamps) + len(c.batch.Histograms)
	outcome, err := c.db.Append(ctx, c.Tenant, &c.batch)
	c.samples += uint64(outcome.Samples + outcome.Histograms)
	c.exemplars += uint64(outcome.Exemplars)
	if err == nil && !outcome.Refused.Empty() {
		c.db.log.Warn("samples of a damaged partition are not accepted again", "refused", outcome.Refused.String())
	}
	c.batch.Reset()
	if err == nil && c.unflushed >= flushedSamples {
		c.unflushed = 0
		err = c.db.Flush(ctx)
	}
	return err
}
