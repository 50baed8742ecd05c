package block

import (
	"bytes"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
)

// tableBytesMax is where a table is ended and the next one begun.
const tableBytesMax = 64 << 20

// chunkTableBytesMin is from where on the chunks of a flush get a table of their
// own, and its summary as well. The chunks and summaries of different flushes
// never interleave, so such tables are never compacted; together with index rows,
// which do, every other flush would have all those before it written again. The
// tables of smaller flushes are better merged.
const chunkTableBytesMin = 16 << 10

// labelTableSeriesMin is from how many series in a generation on the labels of a flush get tables of
// their own. A table with postings and labels spans the labels of all earlier flushes, which the
// store would write again.
const labelTableSeriesMin = 1 << 14

// shortLivedTable is a kv.Table that can trade space for time.
type shortLivedTable interface{ ShortLived() }

// Writer builds the tables of one flush of an epoch: AddFlush for each
// partition in key order, then Tables.
type Writer struct {
	ingester kv.Ingester
	tables   []kv.Table
	open     kv.Table
	key      []byte
	value    []byte
	packed   []byte // of runs
	cutter   cutter
	brief    bool // new tables are short-lived
}

// NewWriter returns a writer of tables for ingester.
func NewWriter(ingester kv.Ingester) *Writer { return &Writer{ingester: ingester} }

// Tables finishes the tables and hands them over.
func (w *Writer) Tables() ([]kv.Table, error) {
	if err := w.Cut(); err != nil {
		return nil, err
	}
	return w.tables, nil
}

// Abandon drops all tables. After a successful Ingest it does nothing.
func (w *Writer) Abandon() {
	if w.open != nil {
		w.open.Abandon()
	}
	for _, t := range w.tables {
		t.Abandon()
	}
}

// Set adds a row. Keys must ascend until the next Cut, and no two tables may overlap.
func (w *Writer) Set(key, value []byte) error {
	if w.open != nil && w.open.Size() > tableBytesMax {
		if err := w.Cut(); err != nil {
			return err
		}
	}
	if w.open == nil {
		table, err := w.ingester.NewTable()
		if err != nil {
			return err
		}
		if t, ok := table.(shortLivedTable); ok && w.brief {
			t.ShortLived()
		}
		w.open = table
	}
	return w.open.Set(key, value)
}

// Cut ends the table that is being built; the next row begins another.
func (w *Writer) Cut() error {
	if w.open == nil {
		return nil
	}
	table := w.open
	w.open = nil
	w.tables = append(w.tables, table)
	return table.Finish()
}

// Member is a series of a flush.
type Member struct {
	Ordinal uint32
	Ref     index.Ref
}

// Flush is what AddFlush writes: the part of an epoch that lies in one window.
type Flush struct {
	ID      ID
	Number  uint32
	Width   int64
	Epoch   *head.Epoch
	Members []Member     // ascending by ordinal; series with samples in the window
	New     []index.Ref  // the members that have no labels in the generation yet, in ordinal order
	First   uint32       // ordinal of New[0]
	Order   *index.Order // has sorted New last
	// Large says that there are many chunks. A seal will soon replace them, so they get a fast compression.
	Large bool
	// Counters are the origins' batches that the epoch holds.
	Counters []CounterRange
}

// AddFlush adds the rows of f and returns its summary; conflicts counts the
// timestamps at which different versions of a sample met.
func (w *Writer) AddFlush(f *Flush) (s Summary, conflicts int, err error) {
	s = Summary{
		Flush: f.Number, Epoch: f.Epoch.ID, Width: f.Width, Shards: 1,
		FirstOrdinal: f.First, NewSeries: uint32(len(f.New)), Counters: f.Counters, MinTime: f.ID.Start + f.Width, MaxTime: f.ID.Start,
	}
	prefix := f.ID.Prefix()
	if f.Large { // A table keeps the compression with which it began.
		if err := w.Cut(); err != nil {
			return s, 0, err
		}
	}
	w.brief = f.Large
	exemplars, conflicts, err := w.addChunks(f, prefix, &s)
	w.brief = false
	if err != nil {
		return s, conflicts, fmt.Errorf("write chunks of %s: %w", f.ID, err)
	}
	// The table may be large only because it holds many small partitions.
	apart := w.open != nil && w.open.Size() > chunkTableBytesMin && s.ChunkBytes > chunkTableBytesMin/4
	if apart {
		if err := w.Cut(); err != nil {
			return s, conflicts, err
		}
	}
	if s.MinTime > s.MaxTime { // nothing lies in the window
		s.MinTime, s.MaxTime = f.ID.Start, f.ID.Start
	}
	w.key = keyspace.AppendUint32(append(append(w.key[:0], prefix...), familySummary), f.Number)
	w.value = s.append(w.value[:0], f.ID.Start)
	if err := w.Set(w.key, w.value); err != nil {
		return s, conflicts, err
	}
	if apart {
		if err := w.Cut(); err != nil {
			return s, conflicts, err
		}
	}
	if err := w.addIndex(f, prefix); err != nil {
		return s, conflicts, fmt.Errorf("write index of %s: %w", f.ID, err)
	}
	return s, conflicts, w.addExemplars(f, prefix, exemplars)
}

// covers reports whether a time lies in the flush's window.
func (f *Flush) covers(t int64) bool { return t >= f.ID.Start && t < f.ID.Start+f.Width }

// addChunks writes the chunk rows. It returns the members with exemplars, whose keys come later.
func (w *Writer) addChunks(f *Flush, prefix []byte, s *Summary) (exemplars []Member, conflicts int, err error) {
	for i, m := range f.Members {
		if i%head.WarmMax == 0 {
			f.warm(f.Members[i:min(i+head.WarmMax, len(f.Members))])
		}
		list, all, n, err := w.cutter.cut(f, m.Ref)
		if err != nil {
			return exemplars, conflicts, err
		}
		conflicts += n
		if len(list) > 0 {
			w.value = w.value[:0]
			for _, c := range list {
				w.value = chunks.AppendChunk(w.value, f.ID.Start, c)
				s.Samples += uint64(c.Count)
				s.MinTime, s.MaxTime = min(s.MinTime, c.MinTime), max(s.MaxTime, c.MaxTime)
			}
			w.key = keyspace.AppendUint32(append(append(w.key[:0], prefix...), familyChunks), f.Number)
			w.key = keyspace.AppendUint32(w.key, m.Ordinal)
			if err := w.Set(w.key, w.value); err != nil {
				return exemplars, conflicts, err
			}
			s.ChunkBytes += uint64(len(w.value))
		}
		before := s.Exemplars
		for _, x := range all {
			if f.covers(x.Timestamp) {
				s.Exemplars++
				s.MinTime, s.MaxTime = min(s.MinTime, x.Timestamp), max(s.MaxTime, x.Timestamp)
			}
		}
		if s.Exemplars > before {
			exemplars = append(exemplars, m)
		}
	}
	return exemplars, conflicts, nil
}

// warm loads the chunks of some members side by side. In the order of labels, they lie far apart.
func (f *Flush) warm(members []Member) {
	var refs [head.WarmMax]index.Ref
	for i, m := range members {
		refs[i] = m.Ref
	}
	f.Epoch.Warm(refs[:len(members)], head.Span{Min: f.ID.Start, Max: f.ID.Start + f.Width})
}

// addExemplars writes the exemplar rows of some members.
func (w *Writer) addExemplars(f *Flush, prefix []byte, members []Member) error {
	var inside []head.Exemplar
	for _, m := range members {
		inside = f.Epoch.Exemplars(m.Ref, f.ID.Start, f.ID.Start+f.Width-1, inside[:0])
		w.key = keyspace.AppendUint32(append(append(w.key[:0], prefix...), familyExemplars), f.Number)
		w.key = keyspace.AppendUint32(w.key, m.Ordinal)
		w.value = appendExemplars(w.value[:0], f.ID.Start, inside)
		if err := w.Set(w.key, w.value); err != nil {
			return err
		}
	}
	return nil
}

// addIndex writes the postings and the labels of the new series.
func (w *Writer) addIndex(f *Flush, prefix []byte) error {
	err := f.Order.EachPair(func(pair series.Labels, positions []uint32) (err error) {
		name, value, _, ok := pair.CutPair()
		if !ok {
			return fmt.Errorf("label pair %x: %w", pair, ErrCorrupt)
		}
		w.key = append(append(w.key[:0], prefix...), familyPostings)
		w.key = keyspace.AppendString(keyspace.AppendString(w.key, name), value)
		w.key = keyspace.AppendUint32(w.key, f.Number)
		if w.value, err = w.appendPostings(w.value[:0], f.First, positions); err != nil {
			return err
		}
		return w.Set(w.key, w.value)
	})
	if err != nil {
		return err
	}
	if len(f.New) == 0 || int(f.First)+len(f.New) < labelTableSeriesMin {
		return w.addLabels(f, prefix)
	}
	if err := w.Cut(); err != nil {
		return err
	}
	// The next seal replaces these rows, and zstd on them would take a third of the flush.
	w.brief = true
	defer func() { w.brief = false }()
	if err := w.addLabels(f, prefix); err != nil {
		return err
	}
	return w.Cut()
}

func (w *Writer) addLabels(f *Flush, prefix []byte) error {
	return f.Order.EachLabels(func(position uint32, ls series.Labels) error {
		w.key = keyspace.AppendUint32(append(append(w.key[:0], prefix...), familyLabels), f.First+position)
		return w.Set(w.key, ls)
	})
}

// appendPostings appends the row of the ordinals first+positions[i]. It may change positions.
func (w *Writer) appendPostings(dst []byte, first uint32, positions []uint32) ([]byte, error) {
	set := runs{packed: w.packed[:0]}
	for i := 0; i < len(positions) && set.count <= postingsRunsMax; i++ {
		set.add(first + positions[i])
	}
	w.packed = set.packed
	if set.count <= postingsRunsMax {
		return set.append(dst)
	}
	for i := range positions {
		positions[i] += first
	}
	bitmap := roaring.BitmapOf(positions...)
	bitmap.RunOptimize()
	row := bytes.NewBuffer(append(dst, postingsRoaring))
	_, err := bitmap.WriteTo(row)
	return row.Bytes(), err
}
