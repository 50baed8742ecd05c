package tsdb

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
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
	// Gone are keys near rows that are.
	Gone [][]byte
	// Gaps is set if records of the log may be missing.
	Gaps bool
}

// Settled is what a Settle found.
type Settled struct {
	Lost    []Loss
	Log     []LogLoss
	Tenants []series.TenantID // that have samples
	// Nameless are samples of the log that are gone, as the labels of their series were in
	// missing records.
	Nameless int64
}

// LogLoss are neighbouring records of the log that are gone. Nobody knows what they held.
type LogLoss struct {
	Records uint64 `json:"records"`
	// From and To are when the records around them were written.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Loss is what is gone of a partition.
type Loss struct {
	Tenant  series.TenantID `json:"tenant"`
	From    time.Time       `json:"from"`
	To      time.Time       `json:"to"`
	Samples uint64          `json:"samples"`
	// Whole is set if nothing of some generation is left; nobody knows how much it held.
	Whole bool `json:"whole"`
	// Metrics are those that are known to lack samples, at most lossMetricsMax.
	Metrics []string `json:"metrics"`
}

const lossMetricsMax = 1000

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
	width, err := storedWidth(ctx, store)
	if err != nil {
		return found, err
	}
	// What is stored was admitted once, and is so again whatever the clock says now.
	db, err := Open(ctx, store, Options{Now: o.Now, Log: o.Log, Width: width, AheadMax: 100 * 365 * 24 * time.Hour})
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	found.Nameless = db.recovery.nameless.Load()
	if found.Tenants, err = (&settlement{db}).tenants(); err != nil || !o.Verify {
		return found, err
	}
	found.Lost, err = (&settlement{db}).settlePartitions(ctx, o.Gone)
	return found, err
}

// settlement writes partitions of a damaged store anew.
type settlement struct{ db *DB }

// settlePartitions writes those anew that lack something, and returns what is gone.
func (s *settlement) settlePartitions(ctx context.Context, gone [][]byte) ([]Loss, error) {
	lost, err := s.unlistUnreadable(ctx)
	if err != nil {
		return nil, err
	}
	damaged, err := s.damagedPartitions(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range damaged {
		loss, err := s.rewrite(ctx, p)
		if err != nil {
			return nil, fmt.Errorf("write partition of tenant %d from %s anew: %w", p.Tenant, formatTime(p.Start), err)
		}
		if loss.Samples > 0 || len(loss.Metrics) > 0 {
			lost = append(lost, loss)
		}
	}
	vanished, err := s.vanished(gone, lost)
	return append(lost, vanished...), err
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
	for id := range s.db.SeriesByTenant() {
		all = append(all, id)
	}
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

// storedWidth returns the width of the store's partitions, 0 if it has none yet.
func storedWidth(ctx context.Context, store Store) (time.Duration, error) {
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

// unlistUnreadable takes generations out of the directory whose summaries are gone. Those
// without any row were removed long ago, and are no loss.
func (s *settlement) unlistUnreadable(ctx context.Context) (lost []Loss, err error) {
	var batch kv.Batch
	for _, id := range s.db.readable.Unreadable {
		rows := 0
		err := block.Rows{Reader: s.db.store, Damaged: func([]byte, error) { rows++ }}.Walk(ctx, id.Prefix(), func(key, _ []byte) ([]byte, error) {
			rows++
			return append(id.Prefix(), math.MaxUint8), nil // one is enough
		})
		if err != nil {
			return nil, err
		}
		if rows > 0 {
			loss := s.loss(view.Partition{Tenant: id.Tenant, Start: id.Start})
			loss.Whole = true
			lost = append(lost, loss)
		}
		batch.Delete(id.DirectoryKey())
	}
	s.db.readable.Unreadable = nil
	if len(batch.Ops()) == 0 {
		return nil, nil
	}
	return lost, s.db.store.Apply(&batch, kv.Sync)
}

// vanished returns the partitions near whose rows some are gone, and of which none is left.
func (s *settlement) vanished(gone [][]byte, known []Loss) (lost []Loss, err error) {
	v, err := s.db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.db.current.Release(v)
	told := map[view.Partition]bool{}
	for _, l := range known {
		told[view.Partition{Tenant: l.Tenant, Start: l.From.UnixMilli()}] = true
	}
	for _, key := range gone {
		id, ok := block.IDOf(key)
		p := view.Partition{Tenant: id.Tenant, Start: id.Start}
		if ok && !id.IsMonth() && !told[p] && len(p.Of(v.Generations))+len(p.Of(v.Derived)) == 0 {
			told[p] = true
			loss := s.loss(p)
			loss.Whole = true
			lost = append(lost, loss)
		}
	}
	return lost, nil
}

func (s *settlement) loss(p view.Partition) Loss {
	from := time.UnixMilli(p.Start).UTC()
	return Loss{Tenant: p.Tenant, From: from, To: from.Add(s.db.options.Width), Metrics: []string{}}
}

// damagedPartitions verifies all generations of samples.
func (s *settlement) damagedPartitions(ctx context.Context) (damaged []view.Partition, err error) {
	v, err := s.db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.db.current.Release(v)
	for _, g := range v.Generations {
		if n := len(damaged); n > 0 && damaged[n-1] == g.Partition() {
			continue
		}
		found, err := block.Verify(ctx, s.db.store, g.ID, func(_, _ []byte) {})
		if err != nil {
			return nil, err
		}
		if found.Damaged > 0 {
			damaged = append(damaged, g.Partition())
		}
	}
	return damaged, nil
}

// rewrite stores again what can be read of a partition, and then removes what was there.
func (s *settlement) rewrite(ctx context.Context, p view.Partition) (Loss, error) {
	loss := s.loss(p)
	old := map[block.ID]bool{}
	v, err := s.db.current.Acquire()
	if err != nil {
		return loss, err
	}
	for _, g := range p.Of(v.Generations) {
		old[g.ID] = true
		for _, f := range g.Flushes {
			loss.Samples += f.Samples
		}
	}
	s.db.current.Release(v)
	names, err := s.metricsOf(ctx, p)
	if err != nil {
		return loss, err
	}
	c := copier{db: s.db, Partition: p}
	for _, name := range names {
		whole, err := c.metric(ctx, name)
		if err != nil {
			return loss, err
		}
		if !whole && len(loss.Metrics) < lossMetricsMax {
			loss.Metrics = append(loss.Metrics, name)
		}
	}
	if err := c.store(ctx); err != nil {
		return loss, err
	}
	loss.Samples -= min(loss.Samples, c.samples)
	if err := s.db.Flush(ctx); err != nil {
		return loss, err
	}
	s.db.dropMu.Lock()
	defer s.db.dropMu.Unlock()
	_, err = s.db.dropGenerations(func(g *view.Generation) bool { return old[g.ID] }, func(*kv.Batch) {})
	return loss, err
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
	samples   uint64 // stored, and in the batch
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
		c.samples++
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
