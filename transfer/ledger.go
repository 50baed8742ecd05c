package transfer

import (
	"bufio"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// The bounds of a ledger's memory.
const (
	runEntriesMax = 2 << 20  // of 32 bytes each
	nameBytesMax  = 32 << 20 // Further series are counted, but cannot be an example.
	runReadBytes  = 16 << 10 // for each run
)

// entry is a sample. A run in the file holds its fields in little-endian order.
type entry struct {
	series uint64 // a hash, whose lowest bit is 1 for a histogram
	t      int64
	value  uint64 // a float's bits, or a histogram's hash
	nanos  int32  // see fineTimes
}

const entryBytes = 28

func (e entry) meets(other entry) bool { return e.series|1 == other.series|1 && e.t == other.t }

// compareEntries puts samples that meet side by side, histograms last: the server prefers them.
func compareEntries(x, y entry) int {
	if c := cmp.Compare(x.series|1, y.series|1); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(x.t, y.t), cmp.Compare(x.series, y.series), cmp.Compare(x.value, y.value), cmp.Compare(x.nanos, y.nanos))
}

// ledger sorts any number of samples, in runs that it writes to a temporary file.
type ledger struct {
	runMax    int
	entries   []entry
	file      *os.File // nil before the first run
	runs      int      // of runMax entries each
	err       error    // of the file
	names     map[uint64]series.Labels
	nameBytes int
	fine      fineTimes // of the batch that addRow gets
}

func newLedger() ledger { return ledger{runMax: runEntriesMax, names: map[uint64]series.Labels{}} }

// addRow adds the samples of a row whose times are wanted.
func (l *ledger) addRow(key uint64, b *series.Batch, i int, wanted func(int64) bool) {
	if _, known := l.names[key|1]; !known && l.nameBytes < nameBytesMax {
		const overhead = 48
		l.names[key|1] = slices.Clone(b.Labels(i))
		l.nameBytes += len(b.Labels(i)) + overhead
	}
	row := b.Rows[i]
	for j := row.Samples.Start; j < row.Samples.End; j++ {
		if wanted(b.Timestamps[j]) {
			l.add(entry{key &^ 1, b.Timestamps[j], math.Float64bits(b.Values[j]), l.fine.at(j)})
		}
	}
	for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
		if !wanted(h.Timestamp) {
			continue
		}
		if h.Int != nil {
			h.Float = h.Int.ToFloat(nil)
		}
		l.add(entry{key | 1, h.Timestamp, xxh3.HashString(h.Float.String()), 0})
	}
}

func (l *ledger) add(e entry) {
	if l.entries = append(l.entries, e); len(l.entries) < l.runMax {
		return
	}
	if l.err == nil {
		l.err = l.spill()
	}
	l.entries = l.entries[:0]
}

func (l *ledger) spill() (err error) {
	if l.file == nil {
		if l.file, err = os.CreateTemp("", "varve-import-"); err != nil {
			return err
		}
	}
	slices.SortFunc(l.entries, compareEntries)
	w := bufio.NewWriter(l.file)
	var b [entryBytes]byte
	for _, e := range l.entries {
		binary.LittleEndian.PutUint64(b[:], e.series)
		binary.LittleEndian.PutUint64(b[8:], uint64(e.t))
		binary.LittleEndian.PutUint64(b[16:], e.value)
		binary.LittleEndian.PutUint32(b[24:], uint32(e.nanos))
		if _, err := w.Write(b[:]); err != nil {
			return err
		}
	}
	l.runs++
	return w.Flush()
}

// close removes the file, which nobody needs any more.
func (l *ledger) close() {
	if l.file != nil {
		_ = l.file.Close()
		_ = os.Remove(l.file.Name())
	}
}

// meetings counts the samples that a server drops, because another one has their series and time.
type meetings struct {
	samples, histograms int // all of them
	conflicts           int // those whose value is gone
	contested           int // those at times that have a conflict; a server may have refused them
	example             string
	at                  int64 // the time of the example
}

// count merges the runs.
func (l *ledger) count(ctx context.Context) (m meetings, err error) {
	runs, err := l.openRuns()
	var last entry
	named := false
	repeats, conflicting := 0, false // at the time of last
	for n := 0; err == nil && len(runs) > 0; n++ {
		e := runs[0].at
		if n > 0 && e.meets(last) {
			m.histograms += int(last.series & 1)
			m.samples += int(1 - last.series&1)
			repeats++
			conflicting = conflicting || e != last
			if conflicting {
				m.contested += repeats
				repeats = 0
			}
			if e != last {
				m.conflicts++
				if !named && (m.example == "" || l.names[e.series|1] != nil) {
					m.example, named = l.describe(last, e)
					m.at = e.t
				}
			}
		} else {
			repeats, conflicting = 0, false
		}
		last = e
		err = runs.advance()
		if n%runEntriesMax == 0 && err == nil {
			err = ctx.Err()
		}
	}
	return m, err
}

func (l *ledger) describe(x, y entry) (text string, named bool) {
	name := "a series"
	ls, named := l.names[x.series|1]
	if named {
		name = ls.String()
	}
	if (x.series|y.series)&1 == 1 {
		return fmt.Sprintf("%s has a histogram and another sample at %s", name, timeText(x.t)), named
	}
	if x.value == y.value {
		return fmt.Sprintf("%s has several points within the millisecond at %s", name, timeText(x.t)), named
	}
	first, second := math.Float64frombits(x.value), math.Float64frombits(y.value)
	return fmt.Sprintf("%s has the values %v and %v at %s", name, first, second, timeText(x.t)), named
}

// sorted adds all that is read, and returns the runs.
func (l *ledger) sorted(read reading) (sortedRuns, error) {
	err := read(batchSink(func(b *series.Batch) error {
		for i := range b.Rows {
			l.addRow(xxh3.Hash(b.Labels(i)), b, i, func(int64) bool { return true })
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	return l.openRuns()
}

// openRuns returns a heap of the runs that are not empty, each at its first entry.
func (l *ledger) openRuns() (all sortedRuns, err error) {
	if l.err != nil {
		return nil, fmt.Errorf("sort the samples, to find those that meet in one series and time: %w; "+
			"TMPDIR needs %d bytes a sample", l.err, entryBytes)
	}
	slices.SortFunc(l.entries, compareEntries)
	if len(l.entries) > 0 {
		all = append(all, &sortedRun{rest: l.entries})
	}
	size := int64(l.runMax) * entryBytes
	for i := range int64(l.runs) {
		all = append(all, &sortedRun{in: bufio.NewReaderSize(io.NewSectionReader(l.file, i*size, size), runReadBytes)})
	}
	for _, r := range all {
		if err := r.next(); err != nil {
			return nil, err
		}
	}
	heap.Init(&all)
	return all, nil
}

// sortedRun reads a run from the file, or the last one from memory.
type sortedRun struct {
	at   entry
	rest []entry
	in   *bufio.Reader
	b    [entryBytes]byte
}

// next returns io.EOF at the end.
func (r *sortedRun) next() error {
	if len(r.rest) > 0 {
		r.at = r.rest[0]
		r.rest = r.rest[1:]
		return nil
	}
	if r.in == nil {
		return io.EOF
	}
	_, err := io.ReadFull(r.in, r.b[:])
	r.at = entry{
		series: binary.LittleEndian.Uint64(r.b[:]), t: int64(binary.LittleEndian.Uint64(r.b[8:])),
		value: binary.LittleEndian.Uint64(r.b[16:]), nanos: int32(binary.LittleEndian.Uint32(r.b[24:])),
	}
	return err
}

// sortedRuns implements heap.Interface.
type sortedRuns []*sortedRun

func (s sortedRuns) Len() int           { return len(s) }
func (s sortedRuns) Less(i, j int) bool { return compareEntries(s[i].at, s[j].at) < 0 }
func (s sortedRuns) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }
func (s *sortedRuns) Push(x any)        { *s = append(*s, x.(*sortedRun)) }

func (s *sortedRuns) Pop() any {
	last := (*s)[len(*s)-1]
	*s = (*s)[:len(*s)-1]
	return last
}

// advance drops the least entry, which is that of the first run.
func (s *sortedRuns) advance() error {
	err := (*s)[0].next()
	if errors.Is(err, io.EOF) {
		heap.Pop(s)
		return nil
	}
	heap.Fix(s, 0)
	return err
}
