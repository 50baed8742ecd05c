package read

import (
	"cmp"
	"context"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
)

// rowBlock holds the chunk rows of a block of neighbouring series: the rows of a
// flush lie side by side, so one pass serves them all.
type rowBlock struct {
	loaded   int // number of the block, -1 for none
	rows     [1 << usualBlockBits][]source
	arena    []byte // of the rows' bytes
	places   []place
	ordinals []uint32
	sealed   block.SealedReader
	unkept   block.RowScratch
}

// A block has 1<<usualBlockBits series, or fewer if a flush has denseFlushSamples of each. Usual blocks of such rows
// overflow the processor's cache, and each worker that takes a part of one copies it all.
const (
	usualBlockBits    = 7
	denseBlockBits    = 4
	denseFlushSamples = 256
)

func isDense(f block.Summary) bool {
	return f.Sealed == nil && f.Samples > denseFlushSamples*uint64(f.FirstOrdinal+f.NewSeries)
}

// rowsOf returns the chunks of series i, whose block is loaded.
func (r *ColumnReader) rowsOf(i int) []source { return r.rows[i&(1<<r.set.blockBits-1)] }

// collect finds the chunks of series i, in the order in which they are walked,
// and charges for them.
func (r *ColumnReader) collect(ctx context.Context, i int) error {
	if err := r.findSources(ctx, i); err != nil {
		return err
	}
	return r.charge()
}

// findSources is collect without the charge.
func (r *ColumnReader) findSources(ctx context.Context, i int) error {
	if err := r.collectRows(ctx, i); err != nil {
		return err
	}
	r.warmFrom(i)
	if err := r.collectMemory(&r.set.entries[i]); err != nil {
		return err
	}
	r.sortSources()
	return nil
}

func (r *ColumnReader) sortSources() {
	for k := 1; k < len(r.sources); k++ {
		if r.sources[k-1].MinTime >= r.sources[k].MinTime {
			slices.SortStableFunc(r.sources, func(a, b source) int { return a.Compare(b.Chunk) })
			break
		}
	}
}

// collectRows finds what is stored of series i.
func (r *ColumnReader) collectRows(ctx context.Context, i int) error {
	if err := r.ensureRows(ctx, i); err != nil {
		return err
	}
	r.sources = r.sources[:0]
	err := r.collectSealed(&r.set.entries[i]) // mostly older than the flushes: nothing to sort
	r.sources = append(r.sources, r.rowsOf(i)...)
	return err
}

// ensureRows loads the rows of the block of series i.
func (r *ColumnReader) ensureRows(ctx context.Context, i int) error {
	number := i >> r.set.blockBits
	if number == r.loaded {
		return nil
	}
	r.loaded = -1
	if err := r.loadRows(ctx, number); err != nil {
		return err
	}
	r.loaded = number
	return nil
}

// charge charges what is about to be decoded.
func (r *ColumnReader) charge() error {
	if r.set.budget == nil {
		return nil
	}
	var n int64
	for i := range r.sources {
		if s := &r.sources[i]; s.Data != nil {
			n += int64(len(s.Data))
		} else {
			n += int64(s.Count) * 8
		}
	}
	return r.chargeBytes(n)
}

// chargedShare is which part of what a reader has charged it may owe: readers of one
// query would else hold up each other at each series, for the budget is in memory that
// all write to.
const chargedShare = 64

func (r *ColumnReader) chargeBytes(n int64) error {
	r.bill.owed += n
	if r.set.budget == nil || r.bill.owed <= r.bill.charged/chargedShare {
		return nil
	}
	return r.payBytes()
}

// payBytes charges what is owed.
func (r *ColumnReader) payBytes() error {
	n := r.bill.owed
	r.bill.owed, r.bill.charged = 0, r.bill.charged+n
	return r.set.budget.ChargeBytes(n)
}

// collectSealed adds the floats in sealed generations.
func (r *ColumnReader) collectSealed(e *entry) error {
	r.entries = r.entries[:0]
	for _, row := range e.rows {
		q := r.set.q
		if !q.readers[row.reader].Sealed() || r.set.beginsAfter(int(row.reader)) {
			continue
		}
		c, err := r.cursor(int(row.reader))
		before := len(r.entries)
		if err == nil {
			r.entries, err = c.Entries(r.entries, row.ordinal)
		}
		if err != nil {
			if err = q.tolerate(err, q.readers[row.reader].held.ID, 0); err != nil {
				return err
			}
		}
		position := 0
		for at := before; at < len(r.entries); at++ {
			times := &r.entries[at].Times
			if times.First > r.set.maxt || times.Last < r.set.mint {
				continue
			}
			r.sources = append(r.sources, source{}) // A copy of a literal would wait for the stores of its fields.
			s := &r.sources[len(r.sources)-1]
			s.Chunk = s.WithList(r.set.lists[row.reader], position)
			s.reader = int(row.reader)
			s.sealed = at
			s.Encoding = chunks.EncColumns
			s.Count = times.Len()
			s.MinTime = times.First
			s.MaxTime = times.Last
			position++
		}
	}
	return nil
}

// warmFrom calls warmMemory if series i is the first of its batch.
func (r *ColumnReader) warmFrom(i int) {
	if i%head.WarmMax == 0 && len(r.set.epochs) > 0 && len(r.set.entries) > fewSeries {
		r.warmMemory(r.set.entries[i:min(i+head.WarmMax, len(r.set.entries))])
	}
}

// warmMemory prepares collectMemory for the next series.
func (r *ColumnReader) warmMemory(entries []entry) {
	var refs [head.WarmMax]index.Ref
	for i := range entries {
		refs[i] = entries[i].ref
	}
	for _, epoch := range r.set.epochs {
		epoch.Warm(refs[:len(entries)], head.Span{Min: r.set.mint, Max: r.set.maxt})
	}
}

// collectMemory adds what the epochs of the view hold.
func (r *ColumnReader) collectMemory(e *entry) error {
	if e.ref == 0 {
		return nil
	}
	r.head.Reset()
	number := r.set.lists[len(r.set.lists)-1]
	for _, epoch := range r.set.epochs {
		var err error
		r.chunks, err = epoch.AppendChunks(e.ref, head.Span{Min: r.set.mint, Max: r.set.maxt}, number, &r.head, r.chunks[:0])
		if err != nil {
			return err
		}
		for _, c := range r.chunks {
			r.sources = append(r.sources, source{Chunk: c, reader: -1, sealed: -1})
		}
		number += head.ListsPerEpoch
	}
	return nil
}

// loadRows reads the chunk rows of a block of series.
func (r *ColumnReader) loadRows(ctx context.Context, number int) error {
	from := number << r.set.blockBits
	entries := r.set.entries[from:min(from+1<<r.set.blockBits, len(r.set.entries))]
	for i := range entries {
		r.rows[i] = r.rows[i][:0]
	}
	r.arena = r.arena[:0]
	for reader := range r.set.q.readers {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.loadReader(reader, entries); err != nil {
			return err
		}
	}
	return nil
}

func (r *ColumnReader) loadReader(reader int, entries []entry) error {
	if r.set.beginsAfter(reader) {
		return nil
	}
	g := &r.set.q.readers[reader]
	if g.Sealed() {
		if c, err := r.cursor(reader); err != nil {
			return r.set.q.tolerate(err, g.held.ID, 0)
		} else if !c.HasHistograms() {
			return nil
		}
	}
	r.placesOf(reader, entries)
	if len(r.places) == 0 {
		return nil
	}
	if g.Sealed() {
		wanted := block.Range{Min: r.set.mint, Max: r.set.maxt, Charge: func(int64) error { return nil }}
		from := rowOrigin{reader: reader, list: r.set.lists[reader] + 1, start: g.held.ID.Start}
		err := r.sealed.Histograms(g.Reader, r.ordinals, wanted, func(i int, row []byte) error { return r.addRow(i, row, &from) })
		return r.set.q.tolerate(err, g.held.ID, 0)
	}
	for k, f := range g.flushes {
		if f.MinTime > r.set.maxt || f.MaxTime < r.set.mint {
			continue
		}
		g.held.RowsRead.Add(uint64(len(r.ordinals)))
		from := rowOrigin{reader: reader, list: r.set.lists[reader] + k, flush: int64(f.Flush), start: g.held.ID.Start}
		add := func(i int, row []byte) error { return r.addRow(i, row, &from) }
		var err error
		if len(r.set.entries) <= fewSeries {
			err = g.FewChunks(f.Flush, r.ordinals, add)
		} else {
			err = g.ManyChunks(f.Flush, r.ordinals, &r.unkept, add)
		}
		if err := r.set.q.tolerate(err, g.held.ID, int64(f.Flush)); err != nil {
			return err
		}
	}
	return nil
}

// placesOf sets places and ordinals to what the block's series have in a reader.
func (r *ColumnReader) placesOf(reader int, entries []entry) {
	r.places, r.ordinals = r.places[:0], r.ordinals[:0]
	ascending := true
	for i := range entries {
		for _, row := range entries[i].rows {
			if int(row.reader) == reader {
				ascending = ascending && (len(r.places) == 0 || r.places[len(r.places)-1].ordinal < row.ordinal)
				r.places = append(r.places, place{row.ordinal, i})
			}
		}
	}
	if !ascending {
		slices.SortFunc(r.places, func(a, b place) int { return cmp.Compare(a.ordinal, b.ordinal) })
	}
	for _, p := range r.places {
		r.ordinals = append(r.ordinals, p.ordinal)
	}
}

// rowOrigin is where rows of chunks come from.
type rowOrigin struct {
	reader, list int
	flush, start int64
}

// addRow adds the chunks of a row to those of the series at places[i].
func (r *ColumnReader) addRow(i int, row []byte, from *rowOrigin) (err error) {
	at := len(r.arena)
	r.arena = append(slices.Grow(r.arena, len(row)+chunks.FloatBytesMax), row...) // decoders load beyond the end
	to := &r.rows[r.places[i].entry]
	for rest, position := r.arena[at:], 0; len(rest) > 0; position++ {
		n := len(*to)
		grown := slices.Grow(*to, 1)[:n+1]
		s := &grown[n]
		s.reader, s.flush, s.sealed = from.reader, from.flush, -1
		if rest, err = s.Cut(rest, from.start, from.list, position); err != nil {
			return err
		}
		*to = grown
	}
	return nil
}

// cursor returns the cursor over a sealed generation.
func (r *ColumnReader) cursor(reader int) (*block.SealedCursor, error) {
	if c := r.cursors[reader]; c != nil {
		return c, nil
	}
	c, err := r.set.q.readers[reader].NewSealedCursor(r.set.mint, r.set.maxt, &r.scratch)
	if err != nil {
		return nil, err
	}
	r.cursors[reader] = c
	return c, nil
}
