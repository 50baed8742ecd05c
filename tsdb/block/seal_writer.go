package block

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
)

// Sizes of the rows that a seal writes.
const (
	cellBytes     = 8 << 10 // at which the cells of a group of series are ended
	cellBytesMin  = 2 << 10 // below which a group goes on over the end of a metric
	cellSeriesMax = 128     // of one cell; a group has more if its series lie in different slices
	labelsPerRow  = 32
	stepRows      = 128 // of postings, between two steps
)

// SealWriter builds the tables of a sealed generation: Add for each series in
// the order of CompareSealed, then Finish.
type SealWriter struct {
	id     ID
	prefix []byte
	slices Slices

	sealFamilies

	encoder *column.Encoder
	runs    *chunks.HistogramEncoder
	cells   []*column.CellWriter // a slice each, for the group of series being built
	members [slicesMax]int       // series in each of them
	group   uint32               // first ordinal of the group
	next    uint32               // ordinal of the next series
	dates   timeColumns
	index   sealIndex
	set     labelRow
	digest  digester
	use     []MetricUse
	summary Summary
	key     []byte
	row     []byte
}

// sealFamilies is a writer for each family of rows: keys ascend in each.
type sealFamilies struct{ values, times, labels, postings, histograms, exemplars *Writer }

// NewSealWriter returns a writer of the generation id, whose window is width
// milliseconds long and whose columns are encoded at level.
func NewSealWriter(ingester kv.Ingester, id ID, width int64, s Slices, level column.Level) *SealWriter {
	return NewSealWriterWith(ingester, id, width, s, column.NewEncoder(level))
}

// NewSealWriterWith is NewSealWriter with the encoder of an earlier writer. A new encoder costs
// more than the columns of a small partition.
func NewSealWriterWith(ingester kv.Ingester, id ID, width int64, s Slices, encoder *column.Encoder) *SealWriter {
	w := &SealWriter{
		id: id, prefix: id.Prefix(), slices: s,
		sealFamilies: sealFamilies{
			values: NewWriter(ingester), times: NewWriter(ingester), labels: NewWriter(ingester),
			postings: NewWriter(ingester), histograms: NewWriter(ingester), exemplars: NewWriter(ingester),
		},
		encoder: encoder, index: sealIndex{byPair: map[string]*pairRuns{}},
		summary: Summary{Width: width, Shards: 1, MinTime: math.MaxInt64, MaxTime: math.MinInt64},
	}
	w.Within(spill.Budget{}, func() error { return nil })
	w.runs = chunks.NewHistogramEncoder(w.encoder)
	for range s.Count {
		w.cells = append(w.cells, column.NewCellWriter(w.encoder))
	}
	return w
}

// Within bounds the memory of the writer, before the first series. Of the budget, the map of postings
// gets half, their sorter and the hashes of timestamps a fifth each, and recent timestamps a tenth.
// While the writer sorts and writes postings, it calls step often. An error of step ends the work.
func (w *SealWriter) Within(b spill.Budget, step func() error) {
	w.index.bytesMax = b.Part(2).AtMost(math.MaxInt)
	w.index.sorter = b.Part(5).NewSorter(step)
	w.index.step = step
	w.dates.hashesMax = b.Part(5).AtMost(timeHashesBytesMax) / timeHashBytes
	w.dates.heldMax = b.Part(10).AtMost(recentBytesMax)
}

// Covers says which of the origins' batches the generation holds.
func (w *SealWriter) Covers(counters []CounterRange) { w.summary.Counters = MergeCounters(counters) }

func (w *SealWriter) writers() []*Writer {
	return []*Writer{w.histograms, w.postings, w.labels, w.times, w.values, w.exemplars}
}

// Abandon drops all tables and temporary files. After a successful Ingest it does nothing.
func (w *SealWriter) Abandon() {
	w.index.sorter.Close()
	for _, f := range w.writers() {
		f.Abandon()
	}
}

// keyOf builds the key of a row.
func (w *SealWriter) keyOf(family byte, parts ...uint32) []byte {
	w.key = append(append(w.key[:0], w.prefix...), family)
	for _, p := range parts {
		w.key = keyspace.AppendUint32(w.key, p)
	}
	return w.key
}

// Add adds a series with its samples, and exemplars in order of time.
func (w *SealWriter) Add(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar) error {
	if err := w.AddSamples(ls, c, exemplars, nil); err != nil {
		return err
	}
	return w.addLabels(w.next-1, ls)
}

// AddSamples is the part of Add that numbers the series and writes its samples: see seal_lanes.go.
// Encoded may be nil.
func (w *SealWriter) AddSamples(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar, encoded *Encoded) error {
	if w.next == math.MaxUint32 {
		return fmt.Errorf("seal %s: more than %d series", w.id, w.next)
	}
	if w.groupEnds(ls) {
		if err := w.endGroup(); err != nil {
			return err
		}
	}
	ordinal := w.next
	w.next++
	before := w.groupSize()
	if err := w.addFloats(ordinal, ls, c, encoded); err != nil {
		return err
	}
	size, err := w.addHistograms(ordinal, ls, c.Histograms)
	if err != nil {
		return err
	}
	w.digest.add(ls, c)
	w.count(ls, c, size+w.groupSize()-before)
	return w.addExemplars(ordinal, exemplars)
}

func (w *SealWriter) addExemplars(ordinal uint32, exemplars []head.Exemplar) error {
	if len(exemplars) == 0 {
		return nil
	}
	for _, x := range exemplars {
		w.summary.include(x.Timestamp, x.Timestamp)
	}
	w.summary.Exemplars += uint64(len(exemplars))
	w.row = appendExemplars(w.row[:0], w.id.Start, exemplars)
	return w.exemplars.Set(w.keyOf(familyExemplars, 0, ordinal), w.row)
}

// include widens the summary's range of time.
func (s *Summary) include(first, last int64) {
	s.MinTime = min(s.MinTime, first)
	s.MaxTime = max(s.MaxTime, last)
}

// count keeps the figures of the summary.
func (w *SealWriter) count(ls series.Labels, c *chunks.Columns, size int) {
	s := &w.summary
	s.Samples += uint64(c.Len())
	if n := len(c.Times); n > 0 {
		s.include(c.Times[0], c.Times[n-1])
	}
	if n := len(c.Histograms); n > 0 {
		s.include(c.Histograms[0].Time, c.Histograms[n-1].Time)
	}
	u := w.useOf(ls)
	u.Series++
	u.Samples += uint64(c.Len())
	u.Bytes += uint64(max(size, 0))
}

// useOf returns the figures of the metric of the series that is being added.
func (w *SealWriter) useOf(ls series.Labels) *MetricUse {
	name := ls.Get(series.MetricName)
	if n := len(w.use); n == 0 || w.use[n-1].Name != string(name) {
		if n >= 4*metricsKept {
			w.trimUse()
		}
		w.use = append(w.use, MetricUse{Name: string(name)})
	}
	return &w.use[len(w.use)-1]
}

// trimUse keeps the figures of the largest metrics.
func (w *SealWriter) trimUse() {
	slices.SortFunc(w.use, func(a, b MetricUse) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) })
	w.use = w.use[:min(len(w.use), metricsKept)]
}

// groupEnds reports whether the series ls begins a new group of cells.
func (w *SealWriter) groupEnds(ls series.Labels) bool {
	if w.next == w.group {
		return false
	}
	largest := 0
	for _, cell := range w.cells {
		largest = max(largest, cell.Size())
	}
	if largest >= cellBytes || slices.Max(w.members[:len(w.cells)]) >= cellSeriesMax || int(w.next-w.group) >= cellSeriesMax*len(w.cells) {
		return true
	}
	other := w.use[len(w.use)-1].Name != string(ls.Get(series.MetricName))
	return other && largest >= cellBytesMin
}

func (w *SealWriter) groupSize() (n int) {
	for _, cell := range w.cells {
		n += cell.Size()
	}
	return n
}

// endGroup writes the cells of the group.
func (w *SealWriter) endGroup() error {
	for slice, cell := range w.cells {
		if err := w.writeCell(cell, w.next-1, uint16(slice)); err != nil {
			return err
		}
	}
	w.group, w.members = w.next, [slicesMax]int{}
	return nil
}

// writeCell writes a cell, unless it is empty, and resets it. Last is the last ordinal of its group.
func (w *SealWriter) writeCell(cell *column.CellWriter, last uint32, slice uint16) error {
	if cell.Len() == 0 {
		return nil
	}
	w.row = cell.AppendTo(w.row[:0])
	w.summary.ChunkBytes += uint64(len(w.row))
	cell.Reset()
	return w.values.Set(keyspace.AppendUint16(w.keyOf(familyValues, last), slice), w.row)
}

// addFloats adds the series's floats to the cells of their slices.
func (w *SealWriter) addFloats(ordinal uint32, ls series.Labels, c *chunks.Columns, encoded *Encoded) error {
	if len(c.Times) == 0 {
		return nil
	}
	if isSlow(c.Times) {
		w.encoder.SetSlow(true)
		defer w.encoder.SetSlow(false)
	}
	target, bucket := targetOf(ls)
	for from := 0; from < len(c.Times); {
		slice, end := w.sliceAt(c.Times, from)
		w.members[slice]++
		for ; from < end; from += min(column.SamplesMax, end-from) {
			to := min(end, from+column.SamplesMax)
			at, err := w.timeSlice(target, slice, c.Times[from:to])
			if err != nil {
				return err
			}
			entry := column.Entry{Series: ordinal, Times: at, Values: c.Values[from:to], Bucket: bucket, Encoded: encoded.next()}
			if len(c.Starts) > 0 && slices.ContainsFunc(c.Starts[from:to], func(s int64) bool { return s != 0 }) {
				entry.Timestamps, entry.Starts = c.Times[from:to], c.Starts[from:to]
			}
			if err := w.cells[slice].Add(entry); err != nil {
				return fmt.Errorf("encode series %d: %w", ordinal, err)
			}
		}
	}
	return nil
}

// isSlow reports whether the timestamps lie three minutes or more apart, on average.
func isSlow(times []int64) bool {
	const slowMillis = 3 * 60_000
	last := len(times) - 1
	return last > 0 && times[last]-times[0] >= int64(last)*slowMillis
}

// sliceAt returns the slice of times[from], and where its timestamps end.
func (w *SealWriter) sliceAt(times []int64, from int) (slice, end int) {
	slice = w.slices.of(times[from])
	if slice >= w.slices.Count-1 {
		return slice, len(times)
	}
	n, _ := slices.BinarySearch(times[from:], w.slices.end(slice))
	return slice, from + n
}

// addHistograms writes the series's histograms, slice by slice.
func (w *SealWriter) addHistograms(ordinal uint32, ls series.Labels, samples []chunks.Sample) (size int, err error) {
	for len(samples) > 0 {
		slice := w.slices.of(samples[0].Time)
		n := len(samples)
		if slice < w.slices.Count-1 {
			n, _ = slices.BinarySearchFunc(samples, w.slices.end(slice), func(s chunks.Sample, t int64) int { return cmp.Compare(s.Time, t) })
		}
		target, _ := targetOf(ls)
		list, err := w.encodeHistograms(target, slice, samples[:n])
		if err != nil {
			return size, fmt.Errorf("encode histograms of series %d: %w", ordinal, err)
		}
		w.row = w.row[:0]
		for _, c := range list {
			w.row = chunks.AppendChunk(w.row, w.id.Start, c)
		}
		key := keyspace.AppendUint16(w.keyOf(familyHistograms, ordinal), uint16(slice))
		if err := w.histograms.Set(key, w.row); err != nil {
			return size, err
		}
		size += len(w.row)
		samples = samples[n:]
	}
	w.summary.ChunkBytes += uint64(size)
	return size, nil
}

// encodeHistograms returns the chunks of a row of histograms: runs in columns,
// with the timestamps where those of floats are, or what is smaller.
func (w *SealWriter) encodeHistograms(target uint64, slice int, samples []chunks.Sample) ([]chunks.Chunk, error) {
	list, err := chunks.Encode(nil, samples)
	if err != nil {
		return nil, err
	}
	return w.runs.Replace(list, func(times []int64) (column.Slice, error) { return w.timeSlice(target, slice, times) })
}

// addLabels adds the label set to the row being built and to the index.
func (w *SealWriter) addLabels(ordinal uint32, ls series.Labels) error {
	if err := w.AddPostings(ordinal, ls); err != nil {
		return err
	}
	return w.AddLabelSet(ordinal, ls)
}

// AddPostings is the part of Add that indexes the labels. Only this part calls the step of Within.
func (w *SealWriter) AddPostings(ordinal uint32, ls series.Labels) error {
	return w.index.addSeries(ordinal, ls)
}

// AddLabelSet is the part of Add that stores the labels.
func (w *SealWriter) AddLabelSet(ordinal uint32, ls series.Labels) error {
	w.set.add(ls)
	if w.set.count == labelsPerRow {
		return w.endLabels(ordinal)
	}
	return nil
}

// endLabels writes the row of labels that ends with the series last.
func (w *SealWriter) endLabels(last uint32) error {
	if w.set.count == 0 {
		return nil
	}
	to := w.labels // w.key belongs to AddSamples
	to.key = keyspace.AppendUint32(append(append(to.key[:0], w.prefix...), familyLabels), last)
	err := to.Set(to.key, w.set.row)
	w.set.reset()
	return err
}

// Finish completes the tables. The summary's row is not among them: writing it
// is what makes the generation readable.
func (w *SealWriter) Finish() (Generation, []kv.Table, error) {
	if err := w.endGroup(); err != nil {
		return Generation{}, nil, err
	}
	if err := w.endLabels(w.next - 1); err != nil {
		return Generation{}, nil, err
	}
	w.dates.byHash, w.dates.recent = nil, nil // the largest row of postings takes their memory
	if err := w.addIndex(); err != nil {
		return Generation{}, nil, err
	}
	s := w.summary
	s.NewSeries = w.next
	if s.MinTime > s.MaxTime {
		s.MinTime, s.MaxTime = w.id.Start, w.id.Start
	}
	w.trimUse()
	s.ChunkBytes += w.dates.bytes
	s.Sealed = &Sealed{
		Slices: w.slices, Columns: w.dates.next, Digests: w.digest.list(), Metrics: slices.Clone(w.use),
	}
	var tables []kv.Table
	for _, f := range w.writers() {
		finished, err := f.Tables()
		if err != nil {
			return Generation{}, nil, err
		}
		tables = append(tables, finished...)
	}
	return Generation{ID: w.id, Flushes: []Summary{s}}, tables, nil
}

// addIndex writes the postings.
func (w *SealWriter) addIndex() error {
	rows := 0
	return w.index.eachRow(func(key, row []byte) error {
		rows++
		if rows%stepRows == 0 {
			if err := w.index.step(); err != nil {
				return err
			}
		}
		w.key = keyspace.AppendUint32(append(w.keyOf(familyPostings), key...), 0)
		return w.postings.Set(w.key, row)
	})
}

// AddSummary adds to batch the row that makes the generation readable.
func (g Generation) AddSummary(batch *kv.Batch) {
	batch.Set(g.ID.DirectoryKey(), g.directoryValue())
	for _, s := range g.Flushes {
		key := keyspace.AppendUint32(append(g.ID.Prefix(), familySummary), s.Flush)
		batch.Set(key, s.append(nil, g.ID.Start))
	}
}

// timeColumns finds timestamps that are stored already.
type timeColumns struct {
	next   uint32
	bytes  uint64
	byHash map[[16]byte]uint32
	// recent holds the column that the last series of a target had in a slice:
	// the next one mostly has the same or a part of it.
	recent map[targetSlice]timeColumn
	held   int // bytes of recent

	hashesMax, heldMax int
}

type targetSlice struct {
	target uint64
	slice  int
}

type timeColumn struct {
	id    uint32
	times []int64
}

// Budgets of the dictionary of timestamp columns; when one is spent the
// dictionary is emptied, and columns may be stored twice.
const (
	timeHashesBytesMax = 40 << 20
	timeHashBytes      = 40 // an entry of byHash
	recentBytesMax     = 48 << 20
	recentBytes        = 96 // an entry of recent, without its timestamps
)

// timeSlice returns where the timestamps are stored, storing them if they are
// not yet.
func (w *SealWriter) timeSlice(target uint64, slice int, times []int64) (column.Slice, error) {
	d := &w.dates
	if d.recent == nil || d.held >= d.heldMax {
		d.recent, d.held = map[targetSlice]timeColumn{}, 0
	}
	length := uint32(len(times))
	place := targetSlice{target, slice}
	if recent, ok := d.recent[place]; ok {
		if offset, ok := column.FindSlice(recent.times, times); ok {
			return column.Slice{Column: recent.id, Offset: uint32(offset), Length: length}, nil
		}
	}
	id, err := w.storeTimes(times, nil)
	if err != nil {
		return column.Slice{}, err
	}
	if recent, known := d.recent[place]; len(times) >= len(recent.times) {
		if !known {
			d.held += recentBytes
		}
		d.held += 8 * (len(times) - len(recent.times))
		d.recent[place] = timeColumn{id, append(recent.times[:0], times...)}
	}
	return column.Slice{Column: id, Length: length}, nil
}

// storeTimes returns the number of the column that has exactly these timestamps. It stores the
// column if it is new. Row is its encoding, or nil.
func (w *SealWriter) storeTimes(times []int64, row []byte) (uint32, error) {
	d := &w.dates
	if d.byHash == nil || len(d.byHash) >= d.hashesMax {
		d.byHash = map[[16]byte]uint32{}
	}
	hash := column.HashTimes(times)
	if id, known := d.byHash[hash]; known {
		return id, nil
	}
	if row == nil {
		w.row = w.encoder.AppendTimes(w.row[:0], times)
		row = w.row
	}
	id := d.next
	d.next++
	d.byHash[hash] = id
	d.bytes += uint64(len(row))
	return id, w.times.Set(w.keyOf(familyTimes, id), row)
}

// targetOf hashes the labels that tell from where a series was scraped. It also reports whether
// the series is a bucket of a histogram.
func targetOf(ls series.Labels) (target uint64, bucket bool) {
	var instance, job []byte
	for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
		switch string(name) {
		case "instance":
			instance = value
		case "job":
			job = value
		case "le":
			bucket = true
		}
		if len(name) > 0 && name[0] > 'l' { // names ascend
			break
		}
	}
	return xxh3.HashSeed(instance, xxh3.Hash(job)), bucket
}
