package block

import (
	"fmt"
	"math"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
)

// WindowWriter builds the tables of a generation of windows, which is laid out as a
// sealed one is: Add for each series in the order of CompareSealed, then Finish.
type WindowWriter struct {
	*SealWriter
	encoder *window.Encoder
	cell    *window.CellWriter
	numbers []int64 // that tell shapes apart
}

// NewWindowWriter returns a writer of the generation id, whose partition is width
// milliseconds long and which d describes.
func NewWindowWriter(ingester kv.Ingester, id ID, width int64, d Derived) *WindowWriter {
	w := &WindowWriter{
		SealWriter: NewSealWriter(ingester, id, width, Slices{Start: id.Start, Width: width, Count: 1}, column.Balanced),
		encoder:    window.NewEncoder(column.Balanced),
	}
	w.cell = window.NewCellWriter(w.encoder)
	w.summary.Derived = &d
	return w
}

// Add adds a series with its windows, of which there are some.
func (w *WindowWriter) Add(ls series.Labels, rows *window.Windows) error {
	if w.next == math.MaxUint32 {
		return fmt.Errorf("downsample %s: more than %d series", w.id, w.next)
	}
	name := string(ls.Get(series.MetricName))
	if w.cellEnds(name) {
		if err := w.endCell(); err != nil {
			return err
		}
	}
	ordinal := w.next
	w.next++
	u := w.useOf(ls)
	before := w.cell.Size()
	for from := 0; from < rows.Len(); from += window.RowsMax {
		to := min(from+window.RowsMax, rows.Len())
		err := w.addRows(rows, from, to, func(shape uint32) error { return w.cell.Add(ordinal, shape, rows, from, to) })
		if err != nil {
			return fmt.Errorf("encode series %d: %w", ordinal, err)
		}
	}
	for rest := rows.Histograms; len(rest) > 0; {
		group := rest[:rest.Group()]
		rest = rest[len(group):]
		err := w.addRows(group.Times(), 0, len(group), func(shape uint32) error { return w.cell.AddHistograms(ordinal, shape, group) })
		if err != nil {
			return fmt.Errorf("encode histograms of series %d: %w", ordinal, err)
		}
	}
	u.Series++
	u.Bytes += uint64(w.cell.Size() - before)
	return w.addLabels(ordinal, ls)
}

// addRows finds the shape of rows [from, to), has add add them, and keeps the figures of
// the summary.
func (w *WindowWriter) addRows(rows *window.Windows, from, to int, add func(shape uint32) error) error {
	shape := window.ShapeOf(rows, from, to)
	id, err := w.shapeOf(&shape)
	if err != nil {
		return err
	}
	w.countRows(rows, from, to)
	return add(id)
}

func (w *WindowWriter) countRows(rows *window.Windows, from, to int) {
	w.summary.include(firstTime(rows, from), lastTime(rows, to-1))
	w.summary.Samples += uint64(to - from)
	w.use[len(w.use)-1].Samples += uint64(to - from)
}

// firstTime and lastTime are those of the samples and the stale marker of a row.
func firstTime(w *window.Windows, i int) int64 {
	if w.Count[i] == 0 {
		return w.Stale[i]
	}
	return w.FirstTime[i]
}

func lastTime(w *window.Windows, i int) int64 {
	if w.Stale[i] != 0 || w.Count[i] == 0 {
		return w.Stale[i]
	}
	return w.LastTime[i]
}

// cellEntriesMax bounds the entries of a cell that further series are added to: each
// bucket of native histograms is one.
const cellEntriesMax = 1 << 14

// cellEnds reports whether a series of a metric begins a new cell.
func (w *WindowWriter) cellEnds(name string) bool {
	if w.cell.Len() == 0 {
		return false
	}
	other := w.use[len(w.use)-1].Name != name
	return w.cell.Size() >= cellBytes || w.cell.Len() >= cellEntriesMax || w.next-w.group >= cellSeriesMax || other && w.cell.Size() >= cellBytesMin
}

func (w *WindowWriter) endCell() error {
	if w.cell.Len() > 0 {
		w.row = w.cell.AppendTo(w.row[:0])
		if err := w.values.Set(w.keyOf(familyWindows, w.next-1), w.row); err != nil {
			return err
		}
		w.summary.ChunkBytes += uint64(len(w.row))
	}
	w.group = w.next
	return nil
}

// shapeOf returns the number of a shape, storing it if it is not yet.
func (w *WindowWriter) shapeOf(s *window.Shape) (uint32, error) {
	d := &w.dates
	if d.byHash == nil || len(d.byHash) >= d.hashesMax {
		d.byHash = map[[16]byte]uint32{}
	}
	w.numbers = s.AppendKey(w.numbers[:0])
	hash := column.HashTimes(w.numbers)
	id, known := d.byHash[hash]
	if known {
		return id, nil
	}
	id = d.next
	d.next++
	d.byHash[hash] = id
	w.row = w.encoder.AppendShape(w.row[:0], s)
	d.bytes += uint64(len(w.row))
	return id, w.times.Set(w.keyOf(familyTimes, id), w.row)
}

// Finish completes the tables. The summary's row is not among them.
func (w *WindowWriter) Finish() (Generation, []kv.Table, error) {
	if err := w.endCell(); err != nil {
		return Generation{}, nil, err
	}
	return w.SealWriter.Finish()
}
