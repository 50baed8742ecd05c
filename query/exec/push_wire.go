package exec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/bits"
	"slices"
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
//	series      flags u8; how many bytes the origin shares with the one before; text: its other bytes
//	listed      no further series follows
//	row         how many series before it have no row; floats; number of histograms;
//	            for each its step, and text: its record as in package chunks, empty for the one before
//	note        see push_notes.go
//	end         samples, decoded, windows, rows, peak, busy nanoseconds; number of steps; samples of each
//	needs rows  in place of all else
//
// Each float is XORed with the one before, the first with Absent. A byte 1nnnnnnn stands for n+1 zeros.
// A byte 00lllttt says that l leading and t trailing bytes are zero; the others follow, lowest first.
const (
	recordSeries = iota + 1
	recordListed
	recordRow
	recordNote
	recordEnd
	recordNeedsRows
)

// The flags of a series.
const (
	seriesDropName = 1 << iota
	seriesNameless // its labels are its origin without name, type and unit
)

// frameBytes is from which size on a frame is sent.
const frameBytes = 64 << 10

const (
	repeatFlag = 0x80
	repeatMax  = 128
)

var errCorruptFrame = errors.New("an evaluator sent a corrupt frame")

// frameWriter writes an evaluator's records.
type frameWriter struct {
	send    func(frame []byte) error
	frame   []byte
	origin  string // of the series before
	nextRow int
	record  []byte // scratch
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
	if len(encoded(s.Labels)) != len(text) {
		flags |= seriesNameless
	}
	shared := 0
	for shared < min(len(text), len(w.origin)) && text[shared] == w.origin[shared] {
		shared++
	}
	w.frame = append(w.frame, recordSeries, flags)
	w.number(int64(shared))
	w.text(text[shared:])
	w.origin = text
	return w.flushFull()
}

func (w *frameWriter) listed() { w.frame = append(w.frame, recordListed) }

func (w *frameWriter) row(i int, row *Row) error {
	w.frame = append(w.frame, recordRow)
	w.number(int64(i - w.nextRow))
	w.nextRow = i + 1
	w.frame = appendFloats(w.frame, row.Floats)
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
		w.number(int64(step))
		w.number(int64(len(w.record)))
		w.frame = append(w.frame, w.record...)
	}
	return w.flushFull()
}

func appendFloats(dst []byte, values []float64) []byte {
	at := len(dst)
	dst = slices.Grow(dst, 9*len(values))[:at+9*len(values)]
	before, repeats := uint64(absentBits), 0
	for _, v := range values {
		diff := math.Float64bits(v) ^ before
		before ^= diff
		switch {
		case diff != 0:
			leading, trailing := bits.LeadingZeros64(diff)/8, bits.TrailingZeros64(diff)/8
			dst[at] = byte(leading<<3 | trailing)
			binary.LittleEndian.PutUint64(dst[at+1:], diff>>(8*trailing))
			at += 9 - leading - trailing
			repeats = 0
		case repeats%repeatMax == 0:
			dst[at] = repeatFlag
			at++
			repeats++
		default:
			dst[at-1]++
			repeats++
		}
	}
	return dst[:at]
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
	next  func() ([]byte, error)
	width int // floats of a row

	frame   fields.Reader
	origin  []byte
	maker   labelMaker
	due     int  // the series whose row is next, if pending
	pending bool // the floats of that row are next in frame
	ended   bool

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
		if r.frame.Bad() || !wellFormed(text) {
			return r.corrupt()
		}
		s := Series{Labels: decoded(text), DropName: flags&seriesDropName != 0}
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
	*row = Row{Floats: w.Floats(r.width)}
	readFloats(&r.frame, row.Floats)
	var h *histogram.FloatHistogram
	for range r.frame.Count(2) {
		step, record := r.frame.Uvarint(), r.text()
		if len(record) > 0 {
			_, h, _ = chunks.DecodeHistogram(record) // nil after an error
		}
		if h == nil || step >= uint64(r.width) {
			return false, r.corrupt()
		}
		row.Set(int(step), 0, h)
	}
	if r.frame.Bad() {
		return false, r.corrupt()
	}
	return true, nil
}

func readFloats(from *fields.Reader, dst []float64) {
	value := uint64(absentBits)
	for at := 0; at < len(dst) && !from.Bad(); {
		// This loop reads most values without the reader, whose position would go through memory.
		rest, used := from.Rest(), 0
		for ; at < len(dst) && used+9 <= len(rest); at++ {
			head := uint(rest[used])
			zeros := head>>3 + head&7
			if zeros >= 8 {
				break
			}
			value ^= binary.LittleEndian.Uint64(rest[used+1:]) << (8 * zeros & 63) >> (head & 0x38)
			dst[at] = math.Float64frombits(value)
			used += 9 - int(zeros)
		}
		from.Take(uint64(used))
		if at == len(dst) {
			return
		}
		head := int(from.Byte())
		leading, trailing := head>>3, head&7
		switch {
		case head >= repeatFlag && head-repeatFlag < len(dst)-at:
			for range head - repeatFlag + 1 {
				dst[at] = math.Float64frombits(value)
				at++
			}
		case leading+trailing < 8:
			value ^= from.Low(8-leading-trailing) << (8 * trailing)
			dst[at] = math.Float64frombits(value)
			at++
		default:
			from.Fail()
		}
	}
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
