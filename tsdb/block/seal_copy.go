package block

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
)

// Omission names the samples and exemplars that a copy leaves out.
type Omission struct {
	Series   *roaring.Bitmap // ordinals
	Min, Max int64           // milliseconds, both inclusive
	// TableBytes bounds the table of the timestamp columns that were copied; 0: no bound.
	TableBytes int
}

func (o *Omission) selects(ordinal uint32) bool { return o.Series.Contains(ordinal) }

func (o *Omission) takes(x head.Exemplar) bool { return x.Timestamp >= o.Min && x.Timestamp <= o.Max }

// sealCopier is the state of one Copy.
type sealCopier struct {
	Omission
	from *Reader
	to   *SealWriter
	step func(series, samples int) error

	gone    vanished
	removed uint64 // samples and exemplars
	columns copiedNumbers
	// recoded is the ordinal behind the last series whose histograms were encoded again.
	recoded uint32

	sealed  SealedReader
	cell    column.CellCopier
	list    []chunks.Chunk
	samples chunks.Columns
	row     []byte
}

// Copy takes the place of all calls of Add: it writes a sealed generation again, without what o
// names. The writer must have that generation's slices. step is told of the progress, and its
// error ends the copy. Any damage ends it too.
//
//  1. Decode the selected series (survey). That tells which of them vanish, and what the digests lose.
//  2. Copy labels and postings. Ordinals have no gaps, so each series behind a vanished one gets a lower number.
//  3. Copy the bytes of values and histograms under these numbers. Only what stays of a selected
//     series is encoded again, and a column that builds on one of its columns.
//  4. Copy a timestamp column when a series that stays needs all of it (locate). So no timestamp
//     outlasts its last sample.
func (w *SealWriter) Copy(from *Reader, o Omission, step func(series, samples int) error) error {
	old := &from.generation.Flushes[0]
	c := sealCopier{Omission: o, from: from, to: w, step: step, columns: newCopiedNumbers(from, o.TableBytes)}
	c.sealed.TimesBytes = min(w.index.bytesMax, TimesBytesMax) // a copy needs no map of postings
	c.sealed.use(from)
	c.sealed.rows = new(timesRows)
	defer c.sealed.rows.close()
	if err := c.survey(old.Sealed); err != nil {
		return err
	}
	for _, family := range []struct {
		name     byte
		keyBytes int // at least
		copyRow  func(key, value []byte) error
	}{
		{familyLabels, 4, c.copyLabels}, {familyPostings, 4, c.copyPostings}, {familyValues, 6, c.copyCell},
		{familyHistograms, 6, c.copyHistograms}, {familyExemplars, 8, c.copyExemplars},
	} {
		err := kv.Each(from.store, from.key(family.name), from.key(family.name+1), func(key, value []byte) error {
			if len(key) < prefixBytes+1+family.keyBytes {
				return fmt.Errorf("%w: key of %d bytes", ErrCorrupt, len(key))
			}
			series, samples := w.next, w.summary.Samples
			if err := family.copyRow(key[prefixBytes+1:], value); err != nil {
				return err
			}
			return step(int(w.next-series), int(w.summary.Samples-samples))
		})
		if err != nil {
			return err
		}
	}
	if w.next != c.renumber(from.ordinals) || w.summary.Samples+w.summary.Exemplars+c.removed != old.Samples+old.Exemplars {
		return fmt.Errorf("%w: the rows have other numbers of series or samples than the summary", ErrCorrupt)
	}
	return nil
}

// survey finds the series that vanish, and gives the writer the digests and metrics of what stays.
func (c *sealCopier) survey(old *Sealed) error {
	w := c.to
	w.use = slices.Clone(old.Metrics)
	w.digest.sums = map[int64]*[2]uint64{}
	for _, d := range old.Digests {
		w.digest.sums[d.Start] = &d.Sum
	}
	var before digester
	c.gone.set = newOrdinalSet(c.from.ordinals)
	for batch := range Batches(c.Series) {
		err := c.from.uncheckedLabels(batch, func(i int, ls series.Labels) error { return c.surveySeries(batch[i], ls, &before) })
		if err != nil {
			return err
		}
	}
	c.gone.finish()
	return w.digest.subtract(&before)
}

// surveySeries adds all samples of a selected series to before, and those that stay to the writer's digests.
func (c *sealCopier) surveySeries(ordinal uint32, ls series.Labels, before *digester) error {
	if err := c.load(ordinal); err != nil {
		return err
	}
	before.add(ls, &c.samples)
	removed := uint64(c.samples.Remove(c.Min, c.Max))
	c.removed += removed
	c.to.digest.add(ls, &c.samples)
	stays := c.samples.Len() > 0
	err := c.from.Exemplars(0, []uint32{ordinal}, math.MinInt64, math.MaxInt64, func(_ int, list []head.Exemplar) {
		left := slices.DeleteFunc(list, c.takes)
		c.removed += uint64(len(list) - len(left))
		stays = stays || len(left) > 0
	})
	if err != nil {
		return err
	}
	if !stays {
		c.gone.set.addRange(uint64(ordinal), uint64(ordinal)+1)
	}
	c.discount(ls.Get(series.MetricName), removed, stays)
	return c.step(0, 0)
}

// load decodes a series into c.samples.
func (c *sealCopier) load(ordinal uint32) error {
	all := Range{Min: math.MinInt64, Max: math.MaxInt64, Charge: func(int64) error { return nil }}
	c.list = c.list[:0]
	err := c.sealed.Floats(c.from, []uint32{ordinal}, all, func(_ int, floats chunks.Chunk) {
		c.list = append(c.list, floats.WithList(0, len(c.list)))
	})
	if err != nil {
		return err
	}
	err = c.sealed.Histograms(c.from, []uint32{ordinal}, all, func(_ int, row []byte) (err error) {
		c.list, err = chunks.DecodeList(c.list, slices.Clone(row), c.to.id.Start, 1)
		return err
	})
	if err != nil {
		return err
	}
	return c.samples.Load(c.list)
}

// discount takes samples of one series off the figures of its metric. The name goes with the last series.
func (c *sealCopier) discount(metric []byte, samples uint64, stays bool) {
	i := slices.IndexFunc(c.to.use, func(u MetricUse) bool { return u.Name == string(metric) })
	if i < 0 {
		return
	}
	u := &c.to.use[i]
	u.Bytes -= uint64(float64(u.Bytes) * float64(samples) / float64(max(u.Samples, 1)))
	u.Samples -= samples
	if !stays {
		u.Series--
	}
	if u.Series == 0 {
		c.to.use = slices.Delete(c.to.use, i, i+1)
	}
}

// subtract takes samples off that were added. Two hours without samples have no digest.
func (d *digester) subtract(other *digester) error {
	d.sum = nil
	for start, taken := range other.sums {
		sum := d.sums[start]
		if sum == nil {
			return fmt.Errorf("%w: samples from %d on have no digest", ErrCorrupt, start)
		}
		var borrow uint64
		sum[0], borrow = bits.Sub64(sum[0], taken[0], 0)
		sum[1], _ = bits.Sub64(sum[1], taken[1], borrow)
		if *sum == [2]uint64{} {
			delete(d.sums, start)
		}
	}
	return nil
}

// renumber returns how many series stay below an ordinal. That is its new number, if it stays too.
func (c *sealCopier) renumber(ordinal uint32) uint32 {
	return ordinal - c.gone.below(ordinal)
}

func (c *sealCopier) copyLabels(key, row []byte) (err error) {
	w := c.to
	first := binary.BigEndian.Uint32(key) + 1 - uint32(countLabels(row))
	if c.renumber(first) != w.next {
		return fmt.Errorf("%w: labels before series %d are missing", ErrCorrupt, first)
	}
	c.row, err = eachLabels(row, c.row[:0], func(i int, ls series.Labels) error {
		if c.gone.has(first + uint32(i)) {
			return nil
		}
		w.next++
		return w.AddLabelSet(w.next-1, ls)
	})
	return err
}

func (c *sealCopier) copyPostings(key, row []byte) error {
	w := c.to
	set := postingsRow{runs: runs{packed: c.row[:0]}}
	err := eachRun(row, c.from.ordinals, func(first, end uint64) bool {
		if run := (ordinalRun{c.renumber(uint32(first)), c.renumber(uint32(end))}); run.first < run.end {
			set.addRun(uint64(run.first), uint64(run.end))
		}
		return true
	})
	if err != nil || set.runs.count == 0 {
		return err
	}
	c.row = set.runs.packed
	if w.row, err = set.finish(w.row[:0]); err != nil {
		return err
	}
	w.key = append(w.keyOf(familyPostings), key...)
	return w.postings.Set(w.key, w.row)
}

func (c *sealCopier) copyExemplars(key, row []byte) error {
	ordinal := binary.BigEndian.Uint32(key[4:])
	list, err := decodeExemplars(nil, row, c.to.id.Start, math.MinInt64, math.MaxInt64)
	if err != nil {
		return err
	}
	if c.selects(ordinal) {
		list = slices.DeleteFunc(list, c.takes)
	}
	return c.to.addExemplars(c.renumber(ordinal), list)
}
