package compact

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
)

// A wave is neighbouring series that are decoded and encoded side by side. Lanes take the part of
// the budget that a deletion has for its counts.
const (
	waveShare       = 64
	waveBytesMax    = 32 << 20
	waveSampleBytes = 96 // decoded, joined and encoded
	waveSeriesMax   = 256
	encodersShare   = 32
	encoderBytes    = 256 << 10
	// encoderSamplesMin is how many samples are worth another goroutine.
	encoderSamplesMin = 2048
)

// lanes write one block while the merge reads the next. One goroutine stores the block's labels,
// and one its samples, with helpers that encode. The merge's own goroutine adds the postings, so
// only that one touches the Pace. Each lane gets all series in order, so the rows do not depend
// on the number of cores.
type lanes struct {
	writer  *block.SealWriter
	running sync.WaitGroup

	// The merge changes these only while no lane runs.
	first   uint32 // ordinal of series[0]
	series  []laneSeries
	labels  labelList // of series
	samples blockSamples

	labelsErr error

	// These belong to the lane of samples.
	samplesErr  error
	conflicts   int
	encoders    []*column.Encoder
	wave        [waveSeriesMax]waveSeries
	waveSamples int // at most, unless one series has more
}

// laneSeries is a series of the result.
type laneSeries struct {
	entry   int // in the block
	samples int
	floats  bool // it has nothing else, so samples tells its memory
}

type waveSeries struct {
	columns chunks.Columns
	encoded block.Encoded
	err     error
	largest int // samples that its memory has held
}

func newLanes(w *block.SealWriter, cores int, b spill.Budget) *lanes {
	l := &lanes{writer: w, waveSamples: b.Part(waveShare).AtMost(waveBytesMax) / waveSampleBytes}
	for range max(b.Part(encodersShare).AtMost((cores-1)*encoderBytes)/encoderBytes, 1) {
		l.encoders = append(l.encoders, w.NewEncoder())
	}
	return l
}

// handOver is writeBlock on several cores. It returns before the block is written.
func (s *Merge) handOver(ctx context.Context, from, to int) error {
	if err := s.awaitLanes(); err != nil {
		return err
	}
	l := s.lanes
	l.samples, s.samples = s.samples, l.samples
	l.list(&s.gathered.labels, from, to)
	l.running.Go(func() { l.labelsErr = l.writeLabels() })
	l.running.Go(func() { l.samplesErr = l.writeSamples() })
	for i, x := range l.series {
		if err := s.Writer.AddPostings(l.first+uint32(i), l.labels.at(i)); err != nil {
			return err
		}
		if err := s.advance(ctx, 0, x.samples); err != nil {
			return err
		}
	}
	return s.advance(ctx, s.gathered.starts[to]-s.gathered.starts[from], 0)
}

// awaitLanes waits until all blocks are written that were handed over.
func (s *Merge) awaitLanes() error {
	if s.lanes == nil {
		return nil
	}
	s.lanes.running.Wait()
	s.Conflicts = s.lanes.conflicts
	return cmp.Or(s.lanes.labelsErr, s.lanes.samplesErr)
}

// list notes those of the gathered series [from, to) of which something was read.
func (l *lanes) list(gathered *labelList, from, to int) {
	l.first += uint32(len(l.series))
	l.series = l.series[:0]
	l.labels.reset()
	for i := range to - from {
		if len(l.samples.loaded[i])+len(l.samples.exemplars[i]) == 0 {
			continue
		}
		x := laneSeries{entry: i, floats: true}
		for _, c := range l.samples.loaded[i] {
			x.samples += c.Count
			x.floats = x.floats && (c.Encoding == chunks.EncFloat || c.Encoding == chunks.EncColumns)
		}
		l.series = append(l.series, x)
		l.labels.append(gathered.at(from + i))
	}
}

func (l *lanes) writeLabels() (err error) {
	defer Guard(&err)
	for i := range l.series {
		if err := l.writer.AddLabelSet(l.first+uint32(i), l.labels.at(i)); err != nil {
			return err
		}
	}
	return nil
}

func (l *lanes) writeSamples() (err error) {
	defer Guard(&err)
	for from := 0; from < len(l.series); {
		n, samples := l.planWave(l.series[from:])
		l.encodeWave(from, n, min(len(l.encoders), n, 1+samples/encoderSamplesMin))
		for i, x := range l.series[from : from+n] {
			w, exemplars := &l.wave[i], l.samples.exemplars[x.entry]
			if w.err != nil {
				return w.err
			}
			l.conflicts += w.columns.Conflicts
			head.SortExemplars(exemplars)
			if err := l.writer.AddSamples(l.labels.at(from+i), &w.columns, exemplars, &w.encoded); err != nil {
				return err
			}
			l.samples.forget(x.entry)
		}
		from += n
	}
	return nil
}

// planWave returns how many of the series make the next wave, and their samples. Only the first
// may have histograms, or more samples than a wave.
func (l *lanes) planWave(series []laneSeries) (n, samples int) {
	for _, x := range series[:min(len(series), waveSeriesMax)] {
		if n > 0 && (!x.floats || samples+x.samples > l.waveSamples) {
			break
		}
		samples += x.samples
		n++
	}
	// Each place keeps the memory of its largest series, so together they could outgrow a wave.
	kept := 0
	for i := 1; i < waveSeriesMax; i++ {
		w := &l.wave[i]
		kept += w.largest
		if kept > 2*l.waveSamples {
			*w = waveSeries{}
		}
	}
	return n, samples
}

// encodeWave fills the wave with n series, on so many goroutines.
func (l *lanes) encodeWave(from, n, workers int) {
	var taken atomic.Int32
	work := func(e *column.Encoder) {
		for i := int(taken.Add(1)) - 1; i < n; i = int(taken.Add(1)) - 1 {
			l.wave[i].err = l.encode(&l.wave[i], e, from+i)
		}
	}
	var helpers sync.WaitGroup
	for _, e := range l.encoders[1:workers] {
		helpers.Go(func() { work(e) })
	}
	work(l.encoders[0])
	helpers.Wait()
}

func (l *lanes) encode(w *waveSeries, e *column.Encoder, i int) (err error) {
	defer Guard(&err)
	x := l.series[i]
	w.largest = max(w.largest, x.samples)
	if err := w.columns.Load(l.samples.loaded[x.entry]); err != nil {
		return err
	}
	l.writer.Encode(&w.encoded, e, l.labels.at(i), &w.columns)
	return nil
}
