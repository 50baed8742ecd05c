package exec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/schema"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/fields"
)

// An evaluator sends records, whole ones in each frame: series and notes, listed, rows and notes, end.
// Each starts with its kind. Numbers are uvarints, and a text is its length and its bytes.
//
//	series      flags u8; how many bytes the origin shares with the one before; text: its other bytes;
//	            with seriesRelabeled, text: its labels
//	listed      no further series follows
//	row         how many series before it have no row; floats; number of histograms;
//	            for each its step, and text: its record as in package chunks, empty for the one before
//	note        see push_notes.go
//	end         samples, decoded, windows, rows, peak, busy nanoseconds; number of steps; samples of each
//	needs rows  in place of all else
//
// Only a Part that combines has seriesRelabeled, and these records in place of all else:
//
//	lacks label
//	not combined
//	stepwise    the number of the join
//
// push_floats.go describes the floats.
const (
	recordSeries = iota + 1
	recordListed
	recordRow
	recordNote
	recordEnd
	recordNeedsRows
	recordLacksLabel
	recordNotCombined
	recordStepwise
)

// The flags of a series.
const (
	seriesDropName  = 1 << iota
	seriesNameless  // its labels are its origin without name, type and unit
	seriesRelabeled // its labels follow
)

// frameBytes is from which size on a frame is sent.
const frameBytes = 64 << 10

var errCorruptFrame = errors.New("an evaluator sent a corrupt frame")

// frameWriter writes an evaluator's records.
type frameWriter struct {
	send    func(frame []byte) error
	layout  rowLayout
	frame   []byte
	origin  string // of the series before
	nextRow int
	record  []byte // scratch

	relabels bool // labels may differ from their origin in any way
	begun    bool // the series are being written
}

func (w *frameWriter) number(n int64) { w.frame = binary.AppendUvarint(w.frame, uint64(n)) }

func (w *frameWriter) text(s string) {
	w.number(int64(len(s)))
	w.frame = append(w.frame, s...)
}

func (w *frameWriter) series(origin labels.Labels, s Series) error {
	text, flags := encoded(origin), byte(0)
	if s.DropName {
		flags |= seriesDropName
	}
	switch {
	case encoded(s.Labels) == text:
	case w.relabels && !labels.Equal(s.Labels, origin.DropReserved(schema.IsMetadataLabel)):
		flags |= seriesRelabeled
	default:
		flags |= seriesNameless
	}
	shared := 0
	for shared < min(len(text), len(w.origin)) && text[shared] == w.origin[shared] {
		shared++
	}
	w.frame = append(w.frame, recordSeries, flags)
	w.number(int64(shared))
	w.text(text[shared:])
	if flags&seriesRelabeled != 0 {
		w.text(encoded(s.Labels))
	}
	w.origin = text
	return w.flushFull()
}

func (w *frameWriter) listed() { w.frame = append(w.frame, recordListed) }

func (w *frameWriter) row(i int, row *Row) error {
	w.frame = append(w.frame, recordRow)
	w.number(int64(i - w.nextRow))
	w.nextRow = i + 1
	w.frame = w.layout.append(w.frame, row)
	count := int64(0)
	for _, h := range row.Histograms {
		if h != nil {
			count++
		}
	}
	w.number(count)
	var before *histogram.FloatHistogram
	for step, h := range row.Histograms {
		if h == nil {
			continue
		}
		w.record = w.record[:0]
		if h != before {
			w.record = chunks.AppendFloatHistogram(w.record, h)
		}
		before = h
		w.number(int64(row.First + step))
		w.number(int64(len(w.record)))
		w.frame = append(w.frame, w.record...)
	}
	return w.flushFull()
}

func (w *frameWriter) end(did Progress, perStep []int64) {
	w.frame = append(w.frame, recordEnd)
	for _, n := range []int64{did.Samples, did.Decoded, did.Windows, did.Rows, did.Peak, int64(did.Busy), int64(len(perStep))} {
		w.number(n)
	}
	for _, n := range perStep {
		w.number(n)
	}
}

func (w *frameWriter) needsRows() { w.frame = append(w.frame[:0], recordNeedsRows) }

// notCombined tells the coordinator which attempt may get past err.
func (w *frameWriter) notCombined(err error) {
	switch join, stepwise := errors.AsType[stepwiseError](err); {
	case stepwise:
		w.frame = append(w.frame, recordStepwise)
		w.number(int64(join))
	case errors.Is(err, errLacksLabel):
		w.frame = append(w.frame, recordLacksLabel)
	default:
		w.frame = append(w.frame, recordNotCombined)
	}
}

func (w *frameWriter) flushFull() error {
	if len(w.frame) < frameBytes {
		return nil
	}
	return w.flush()
}

func (w *frameWriter) flush() error {
	if len(w.frame) == 0 {
		return nil
	}
	frame := w.frame
	w.frame = w.frame[:0]
	return w.send(frame)
}

// frameReader reads one evaluator's records: list, then row for each series in order, then finish.
type frameReader struct {
	next   func() ([]byte, error)
	layout rowLayout

	frame   fields.Reader
	origin  []byte
	maker   labelMaker
	due     int  // the series whose row is next, if pending
	pending bool // the floats of that row are next in frame
	ended   bool
	points  []chosenPoint // scratch

	notes   annotations.Annotations
	did     Progress
	perStep []int64
}

// kind returns that of the next record which is no note.
func (r *frameReader) kind() (byte, error) {
	for !r.frame.Bad() {
		if r.frame.Len() == 0 {
			frame, err := r.next()
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			if err != nil {
				return 0, err
			}
			r.frame = fields.New(frame)
		}
		switch kind := r.frame.Byte(); kind {
		case recordNote:
			r.readNote()
		case recordNeedsRows:
			return 0, errNeedsRows
		case recordLacksLabel:
			return 0, errLacksLabel
		case recordNotCombined:
			return 0, ErrNotCombined
		case recordStepwise:
			return 0, stepwiseError(r.frame.Uvarint())
		default:
			return kind, nil
		}
	}
	return 0, r.corrupt()
}

func (r *frameReader) corrupt() error {
	return fmt.Errorf("%w at byte %d", errCorruptFrame, r.frame.At())
}

func (r *frameReader) text() []byte { return r.frame.Take(r.frame.Uvarint()) }

// list reads the series.
func (r *frameReader) list(add func(origin labels.Labels, s Series) error) error {
	for {
		kind, err := r.kind()
		if err != nil || kind == recordListed {
			return err
		}
		flags, shared := r.frame.Byte(), r.frame.Uvarint()
		if kind != recordSeries || shared > uint64(len(r.origin)) {
			return r.corrupt()
		}
		r.origin = append(r.origin[:shared], r.text()...)
		text := r.maker.keep(r.origin)
		own := text
		if flags&seriesRelabeled != 0 {
			own = r.maker.keep(r.text())
		}
		labelsIntact := wellFormed(text) && (own == text || wellFormed(own))
		if r.frame.Bad() || !labelsIntact {
			return r.corrupt()
		}
		s := Series{Labels: decoded(own), DropName: flags&seriesDropName != 0}
		if flags&seriesNameless != 0 {
			s.Labels = s.Labels.DropReserved(schema.IsMetadataLabel)
		}
		if err := add(decoded(text), s); err != nil {
			return err
		}
	}
}

// wellFormed reports whether text is pairs of a name, which is not empty, and a value.
func wellFormed(text string) bool {
	at, name := 0, true
	for ; at < len(text); name = !name {
		if text[at] == longString && at+4 > len(text) {
			return false
		}
		from, to := stringAt(text, at)
		if name && from == to {
			return false
		}
		at = to
	}
	return name && at == len(text)
}

// advance reads on to the next row, or to the end.
func (r *frameReader) advance() error {
	if r.pending || r.ended {
		return nil
	}
	kind, err := r.kind()
	switch {
	case err != nil:
		return err
	case kind == recordRow:
		r.due += int(min(r.frame.Uvarint(), math.MaxInt32))
		r.pending = true
	case kind == recordEnd:
		r.readEnd()
	default:
		r.frame.Fail()
	}
	if r.frame.Bad() {
		return r.corrupt()
	}
	return nil
}

func (r *frameReader) readEnd() {
	r.ended = true
	for _, n := range []*int64{&r.did.Samples, &r.did.Decoded, &r.did.Windows, &r.did.Rows, &r.did.Peak} {
		*n = int64(r.frame.Uvarint())
	}
	r.did.Busy = time.Duration(r.frame.Uvarint())
	r.perStep = make([]int64, r.frame.Count(1))
	for step := range r.perStep {
		r.perStep[step] = int64(r.frame.Uvarint())
	}
}

// row reads the row of series i into the worker's memory, if it has one.
func (r *frameReader) row(i int, w *Worker, row *Row) (found bool, err error) {
	if err := r.advance(); err != nil || !r.pending || r.due != i {
		return false, err
	}
	r.pending = false
	r.due++
	*row = r.layout.read(&r.frame, w)
	if err := r.readHistograms(w, row); err != nil {
		return false, err
	}
	return len(row.Floats) > 0, nil
}

// readHistograms adds its histograms to a row, whose stretch they may widen.
func (r *frameReader) readHistograms(w *Worker, row *Row) error {
	r.points = r.points[:0]
	own := row.stretch()
	var h *histogram.FloatHistogram
	for range r.frame.Count(2) {
		step, record := r.frame.Uvarint(), r.text()
		if len(record) > 0 {
			_, h, _ = chunks.DecodeHistogram(record) // nil after an error
		}
		if h == nil || step >= uint64(r.layout.steps) || !r.layout.takesHistogram(row, int(step)) {
			return r.corrupt()
		}
		r.points = append(r.points, chosenPoint{histogram: h, step: int32(step)})
		own = own.hull(stretch{int(step), int(step) + 1})
	}
	if r.frame.Bad() {
		return r.corrupt()
	}
	if floats := *row; own != floats.stretch() {
		*row = w.Stretch(own.from, own.to)
		if len(floats.Floats) > 0 {
			row.put(&floats)
		}
	}
	for _, p := range r.points {
		row.Set(int(p.step), 0, p.histogram)
	}
	return nil
}

// finish waits for the end of the reply. The transport may still report an error, or that samples are damaged.
func (r *frameReader) finish() error {
	if err := r.advance(); err != nil {
		return err
	}
	if !r.ended {
		return r.corrupt()
	}
	_, err := r.next()
	if errors.Is(err, io.EOF) {
		return nil
	}
	return cmp.Or(err, r.corrupt())
}

// takeNotes returns the annotations that were read since the last call.
func (r *frameReader) takeNotes() annotations.Annotations {
	notes := r.notes
	r.notes = nil
	return notes
}
