package wal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/series"
)

// ErrCorrupt reports a log row that does not decode.
var ErrCorrupt = errors.New("corrupt log record")

// A log record is the value of W | epoch | sequence: rows of one write batch. It is
// self-contained within its epoch: whoever replays all of an epoch's records in
// order of sequence knows the labels of every reference.
//
//	version        u8       1
//	flags          u8       bit 0: the registrations are compressed with s2;
//	                        bit 1: all behind the tenant is compressed, see compress.go;
//	                        bit 2, only with bit 1: in planes, see planes.go;
//	                        bit 3: from another region; bit 4, never with bit 3: not for other regions
//	origin         uvarint  0: the node and incarnation that own the folder; with a needless last byte 0 for series.Filled
//	counter        uvarint  of the origin's batches
//	clock          uvarint  hybrid logical clock: milliseconds << 16 | count
//	tenant         uvarint  with a needless last byte 0 for series.History; older releases read the same number
//	registrations  uvarint number, uvarint bytes, then for each:
//	               varint ref less the last one, labels (length-prefixed)
//	floats         uvarint number, then samples as appendFloatSample writes them
//	histograms     uvarint number, then for each: varint ref less the last one,
//	               varint time less the last one, u8 0: no start, or 1 and
//	               varint time less start, histogram record (length-prefixed)
//	exemplars      uvarint number, then for each: varint ref less the last one,
//	               varint time less the last one, value 8 B little-endian,
//	               labels (length-prefixed)
const (
	recordVersion    = 1
	recordCompressed = 1
	recordPacked     = 2
	recordPlanes     = 4
	sourceShift      = 3 // Bits 3 and 4 are a series.Source.

	registrationCompressMin = 256 // bytes, below which compression is not tried
)

// Header is what precedes a record's contents.
type Header struct {
	Origin  uint64
	Counter uint64
	Clock   uint64
	Tenant  series.TenantID
	Source  series.Source
}

// Encoder appends records; it keeps its buffers between calls.
type Encoder struct {
	registrations []byte
	histogram     []byte
	compressed    []byte
	planes        planes
}

// Append appends the record of batch to dst. Rows whose ref is 0 are left out;
// register lists the rows whose labels it carries.
func (w *Encoder) Append(dst []byte, h Header, batch *series.Batch, refs []index.Ref, register []int) []byte {
	flagsAt := len(dst) + 1
	dst = append(dst, recordVersion, byte(h.Source.Base())<<sourceShift)
	dst = binary.AppendUvarint(dst, h.Origin)
	if h.Source&series.Filled != 0 {
		dst[len(dst)-1] |= 0x80
		dst = append(dst, 0)
	}
	dst = binary.AppendUvarint(dst, h.Counter)
	dst = binary.AppendUvarint(dst, h.Clock)
	dst = binary.AppendUvarint(dst, uint64(h.Tenant))
	if h.Source&series.History != 0 {
		dst[len(dst)-1] |= 0x80
		dst = append(dst, 0)
	}

	var compressed bool
	if dst, compressed = w.appendRegistrations(dst, batch, refs, register); compressed {
		dst[flagsAt] |= recordCompressed
	}
	floats, histograms, exemplars := 0, 0, 0
	for i := range batch.Rows {
		if row := &batch.Rows[i]; refs[i] != 0 {
			floats += row.Samples.Len()
			histograms += row.Histograms.Len()
			exemplars += row.Exemplars.Len()
		}
	}
	dst = binary.AppendUvarint(dst, uint64(floats))
	dst = appendFloatSamples(Grow(dst, floats), batch, refs)
	dst = binary.AppendUvarint(dst, uint64(histograms))
	if histograms > 0 {
		dst = w.appendHistograms(dst, batch, refs)
	}
	dst = binary.AppendUvarint(dst, uint64(exemplars))
	if exemplars > 0 {
		dst = appendExemplarSamples(dst, batch, refs)
	}
	return dst
}

func (w *Encoder) appendRegistrations(dst []byte, batch *series.Batch, refs []index.Ref, register []int) ([]byte, bool) {
	block := w.registrations[:0]
	last := index.Ref(0)
	number := 0
	batch.EachLabels(register, func(i int, ls series.Labels) {
		if refs[i] == 0 {
			return
		}
		block = binary.AppendVarint(block, int64(refs[i])-int64(last))
		last = refs[i]
		block = binary.AppendUvarint(block, uint64(len(ls)))
		block = append(block, ls...)
		number++
	})
	w.registrations = block
	dst = binary.AppendUvarint(dst, uint64(number))
	if len(block) < registrationCompressMin {
		dst = binary.AppendUvarint(dst, uint64(len(block)))
		return append(dst, block...), false
	}
	if n := s2.MaxEncodedLen(len(block)); cap(w.compressed) < n {
		w.compressed = make([]byte, n)
	}
	encoded := s2.Encode(w.compressed[:cap(w.compressed)], block)
	dst = binary.AppendUvarint(dst, uint64(len(encoded)))
	return append(dst, encoded...), true
}

// A float sample in a record is
//
//	header  u8      bit 0: the ref is one above the last sample's; bit 1: the
//	                time is the last sample's; bit 2: it has a start; bits 3-7:
//	                value class
//	ref     varint  less the last sample's, if bit 0 is clear
//	time    varint  less the last sample's, if bit 1 is clear
//	start   varint  time less start, if bit 2 is set
//	value   0..8 B  little-endian, by class: 0: the float is +0; 1..8: that many
//	                high bytes of the float, the others are 0; 9..15: an integer
//	                as zigzag of 1..7 bytes; 16: the stale marker
//
// No value depends on an earlier one, so that order does not matter to it.
const (
	sampleNextRef  = 1
	sampleSameTime = 2
	sampleStart    = 4

	classShift   = 3
	classInteger = 8 // plus the number of bytes
	classStale   = 16
)

func appendFloatSamples(dst []byte, batch *series.Batch, refs []index.Ref) []byte {
	lastRef, lastTime := index.Ref(0), int64(0)
	hasStarts := len(batch.Starts) > 0
	for r := range batch.Rows {
		ref := refs[r]
		if ref == 0 {
			continue
		}
		span := batch.Rows[r].Samples
		for i := span.Start; i < span.End; i++ {
			at := len(dst)
			dst = append(dst, 0)
			header := byte(0)
			if ref == lastRef+1 {
				header = sampleNextRef
			} else {
				dst = binary.AppendVarint(dst, int64(ref)-int64(lastRef))
			}
			lastRef = ref
			t := batch.Timestamps[i]
			if t == lastTime {
				header |= sampleSameTime
			} else {
				dst = binary.AppendVarint(dst, t-lastTime)
				lastTime = t
			}
			if hasStarts && batch.Starts[i] != 0 {
				header |= sampleStart
				dst = binary.AppendVarint(dst, t-batch.Starts[i])
			}
			class, raw, width := classify(math.Float64bits(batch.Values[i]))
			dst = binary.LittleEndian.AppendUint64(dst, raw)
			dst = dst[:len(dst)-8+width]
			dst[at] = header | class<<classShift
			if span.End-i >= runSamplesMin && !hasStarts {
				var n int
				dst, n = appendRun(dst, t, batch.Timestamps[i+1:span.End], batch.Values[i+1:span.End])
				i += n
				lastTime = batch.Timestamps[i]
			}
		}
	}
	return dst
}

// classify returns the class of a float and its width bytes, little-endian in raw.
func classify(b uint64) (class byte, raw uint64, width int) {
	if b == 0 {
		return 0, 0, 0
	}
	if b == value.StaleNaN {
		return classStale, 0, 0
	}
	trailing := bits.TrailingZeros64(b) / 8
	width = 8 - trailing
	f := math.Float64frombits(b)
	if i := int64(f); width > 1 && math.Abs(f) < 1<<53 && math.Float64bits(float64(i)) == b {
		u := uint64(i<<1) ^ uint64(i>>63)
		if n := (bits.Len64(u) + 7) / 8; n < width {
			return byte(classInteger + n), u, n
		}
	}
	return byte(width), b >> (8 * trailing), width
}

func (w *Encoder) appendHistograms(dst []byte, batch *series.Batch, refs []index.Ref) []byte {
	lastRef, lastTime := index.Ref(0), int64(0)
	for r := range batch.Rows {
		if refs[r] == 0 {
			continue
		}
		span := batch.Rows[r].Histograms
		for _, h := range batch.Histograms[span.Start:span.End] {
			dst = binary.AppendVarint(dst, int64(refs[r])-int64(lastRef))
			dst = binary.AppendVarint(dst, h.Timestamp-lastTime)
			if h.Start == 0 {
				dst = append(dst, 0)
			} else {
				dst = binary.AppendVarint(append(dst, 1), h.Timestamp-h.Start)
			}
			w.histogram = chunks.AppendRecord(w.histogram[:0], &h)
			dst = binary.AppendUvarint(dst, uint64(len(w.histogram)))
			dst = append(dst, w.histogram...)
			lastRef, lastTime = refs[r], h.Timestamp
		}
	}
	return dst
}

func appendExemplarSamples(dst []byte, batch *series.Batch, refs []index.Ref) []byte {
	lastRef, lastTime := index.Ref(0), int64(0)
	for r := range batch.Rows {
		if refs[r] == 0 {
			continue
		}
		span := batch.Rows[r].Exemplars
		for i := span.Start; i < span.End; i++ {
			x := &batch.Exemplars[i]
			dst = binary.AppendVarint(dst, int64(refs[r])-int64(lastRef))
			dst = binary.AppendVarint(dst, x.Timestamp-lastTime)
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(x.Value))
			ls := batch.ExemplarLabels(i)
			dst = binary.AppendUvarint(dst, uint64(len(ls)))
			dst = append(dst, ls...)
			lastRef, lastTime = refs[r], x.Timestamp
		}
	}
	return dst
}

// Record is a decoded log record. Its batch has rows without labels; Refs are
// the rows' references in the log's epoch.
type Record struct {
	Header
	Registrations []Registration
	Refs          []index.Ref
	Batch         series.Batch
	plain         []byte // registrations, not compressed
	body          []byte // of a compressed record
	joined        []byte // of one in planes
	unchecked     bool   // see DecodeUnchecked
}

// Registration tells the labels of a reference.
type Registration struct {
	Ref    index.Ref
	Labels series.Labels
	// Aside is set if the labels have a name twice, as they were written before that was
	// refused. The series is left out: under one of the two it could be another series.
	Aside bool
}

// reader reads a record's fields.
type reader struct{ fields.Reader }

// ref reads a reference relative to last.
func (r *reader) ref(last index.Ref) index.Ref {
	ref := int64(last) + r.Varint()
	if ref <= 0 || ref > math.MaxUint32 {
		r.Fail()
		return 1
	}
	return index.Ref(ref)
}

// DecodeHeader reads the header of a record. With an error it returns what it could read.
func DecodeHeader(src []byte) (h Header, err error) {
	_, err = h.read(src)
	return h, err
}

// read reads the header of a record and returns a reader of what follows.
func (h *Header) read(src []byte) (*reader, error) {
	if len(src) < 2 || src[0] != recordVersion || series.Source(src[1]>>sourceShift) > series.FromLocal ||
		src[1]&(recordPacked|recordPlanes) == recordPlanes {
		return nil, fmt.Errorf("%w: %d bytes of an unknown version", ErrCorrupt, len(src))
	}
	r := &reader{fields.New(src)}
	r.Take(2)
	h.Source = series.Source(src[1] >> sourceShift)
	originAt := r.At()
	h.Origin = r.Uvarint()
	originEnd := r.At()
	h.Counter, h.Clock = r.Uvarint(), r.Uvarint()
	tenantAt := r.At()
	h.Tenant = series.TenantID(r.Uvarint())
	if r.Bad() {
		return nil, fmt.Errorf("%w: %d bytes end within the header", ErrCorrupt, len(src))
	}
	if last := r.At() - 1; last > tenantAt && src[last] == 0 {
		h.Source |= series.History
	}
	if last := originEnd - 1; last > originAt && src[last] == 0 {
		h.Source |= series.Filled
	}
	return r, nil
}

// Decode reads a record and keeps nothing of src. Its own memory is reused: the
// registrations' labels are valid until the next call. An error says what cannot be
// accepted; the record has all the rest then.
func (rec *Record) Decode(src []byte) error {
	rec.unchecked = false
	return rec.decode(src)
}

// DecodeUnchecked is Decode, but takes the labels of all registrations as they are. A caller
// that finds a Fault in them calls Decode.
func (rec *Record) DecodeUnchecked(src []byte) error {
	rec.unchecked = true
	return rec.decode(src)
}

func (rec *Record) decode(src []byte) error {
	rec.Batch.Reset()
	rec.Registrations, rec.Refs = rec.Registrations[:0], rec.Refs[:0]
	r, err := rec.read(src)
	if err != nil {
		return err
	}
	if src[1]&recordPacked != 0 {
		body, err := rec.unpack(r.Rest(), src[1])
		if err != nil {
			return err
		}
		r.Reader = fields.New(body)
	}
	number := r.Uvarint()
	block := r.Take(r.Uvarint())
	if !r.Bad() {
		err = rec.readRegistrations(block, number, src[1]&recordCompressed != 0)
	}
	rec.decodeFloats(r)
	err = errors.Join(err, rec.decodeHistograms(r), rec.decodeExemplars(r))
	if r.Bad() || r.Len() > 0 { // nobody knows which samples were read rightly
		rec.Batch.Reset()
		rec.Refs = rec.Refs[:0]
		err = errors.Join(err, fmt.Errorf("%w: of %d bytes, ends at %d", ErrCorrupt, len(src), r.At()))
	}
	return err
}

// readRegistrations decodes the registrations, which may be compressed.
func (rec *Record) readRegistrations(block []byte, number uint64, compressed bool) error {
	if !compressed {
		rec.plain = append(rec.plain[:0], block...)
		return rec.decodeRegistrations(rec.plain, number)
	}
	if said, _ := binary.Uvarint(block); said > uint64(cap(rec.plain)) { // s2 would allocate
		n, ok := decompressedBytes(block)
		if !ok || n > registrationBytesMax {
			return fmt.Errorf("%w: compressed registrations", ErrCorrupt)
		}
		rec.plain = make([]byte, n, n+n/8)
	}
	plain, err := s2.Decode(rec.plain[:cap(rec.plain)], block)
	if err != nil {
		return fmt.Errorf("%w: registrations: %w", ErrCorrupt, err)
	}
	return rec.decodeRegistrations(plain, number)
}

// registrationBytesMax bounds what a record's registrations may decompress to.
const registrationBytesMax = 1 << 30

// decompressedBytes returns what an s2 block decompresses to, and whether its head
// says so too: s2 allocates what the head says before it reads on. After the head
// come literals and copies of what stands before; the low bits of a tag tell which.
func decompressedBytes(block []byte) (n uint64, ok bool) {
	b := fields.New(block)
	said := b.Uvarint()
	for b.Len() > 0 {
		tag := b.Byte()
		length := uint64(tag >> 2)
		switch tag & 3 {
		case 0: // a literal; from 60 on, the length follows in 1 to 4 bytes
			if length >= 60 {
				length = b.Low(int(length - 59))
			}
			length++
			b.Take(length)
		case 1: // a copy with 11 bits of offset; 0 is the last offset again
			length &= 7
			if far := tag>>5 | b.Byte(); far == 0 && length > 4 { // the length follows in 1 to 3 bytes
				length = [...]uint64{4, 1 << 8, 1 << 16}[length-5] + b.Low(int(length-4))
			}
			length += 4
		case 2:
			length++
			b.Take(2)
		case 3:
			length++
			b.Take(4)
		}
		n += length
	}
	return n, n == said && !b.Bad()
}

// decodeRegistrations leaves out the series whose labels cannot be accepted.
func (rec *Record) decodeRegistrations(block []byte, number uint64) (err error) {
	b := reader{fields.New(block)}
	last, found := index.Ref(0), uint64(0)
	for ; b.Len() > 0; found++ {
		last = b.ref(last)
		ls := series.Labels(b.Take(b.Uvarint()))
		if b.Bad() {
			break
		}
		if rec.unchecked {
			rec.Registrations = append(rec.Registrations, Registration{Ref: last, Labels: ls})
			continue
		}
		switch reason, detail := ls.Fault(); reason {
		case "":
			rec.Registrations = append(rec.Registrations, Registration{Ref: last, Labels: ls})
		case series.ReasonDuplicateLabel:
			rec.Registrations = append(rec.Registrations, Registration{Ref: last, Aside: true})
		default:
			err = cmp.Or(err, fmt.Errorf("%w: registration %d, reference %d: %s", ErrCorrupt, found, last, detail))
		}
	}
	if b.Bad() || found != number {
		err = errors.Join(err, fmt.Errorf("%w: %d of %d registrations", ErrCorrupt, found, number))
	}
	return err
}

// firstOfEach returns the labels of an exemplar without those whose name the one before
// has too: see Registration.
func firstOfEach(ls series.Labels) series.Labels {
	var distinct series.Labels // once there is one to leave out
	var previous []byte
	for rest := ls; len(rest) > 0; {
		name, _, after, ok := rest.CutPair()
		if !ok {
			return ls
		}
		switch {
		case len(name) > 0 && bytes.Equal(name, previous):
			if distinct == nil {
				distinct = append(make(series.Labels, 0, len(ls)), ls[:len(ls)-len(rest)]...)
			}
		case distinct != nil:
			distinct = append(distinct, rest[:len(rest)-len(after)]...)
		}
		previous, rest = name, after
	}
	if distinct != nil {
		return distinct
	}
	return ls
}

// row makes sure that the batch's last row is for ref.
func (rec *Record) row(ref index.Ref) {
	if n := len(rec.Refs); n == 0 || rec.Refs[n-1] != ref {
		at, h, x := len(rec.Batch.Timestamps), len(rec.Batch.Histograms), len(rec.Batch.Exemplars)
		rec.Batch.Rows = append(rec.Batch.Rows, series.Row{
			Samples: series.Span{Start: at, End: at}, Histograms: series.Span{Start: h, End: h}, Exemplars: series.Span{Start: x, End: x},
		})
		rec.Refs = append(rec.Refs, ref)
	}
}

// decodeHistograms leaves out those that cannot be accepted.
func (rec *Record) decodeHistograms(r *reader) (fault error) {
	lastRef, lastTime := index.Ref(0), int64(0)
	for range r.Count(1) {
		lastRef = r.ref(lastRef)
		lastTime += r.Varint()
		h := series.Histogram{Timestamp: lastTime}
		if r.Uvarint() != 0 {
			h.Start = lastTime - r.Varint()
		}
		blob := r.Take(r.Uvarint())
		if r.Bad() {
			break // the caller reports it
		}
		var err error
		if h.Int, h.Float, err = chunks.DecodeHistogram(blob); err != nil {
			fault = cmp.Or(fault, fmt.Errorf("%w: %w", ErrCorrupt, err))
			continue
		}
		rec.row(lastRef)
		rec.Batch.AddStoredHistogram(h)
	}
	return fault
}

// decodeExemplars leaves out those that cannot be accepted.
func (rec *Record) decodeExemplars(r *reader) (fault error) {
	lastRef, lastTime := index.Ref(0), int64(0)
	for range r.Count(1) {
		lastRef = r.ref(lastRef)
		lastTime += r.Varint()
		value := r.Take(8)
		ls := series.Labels(r.Take(r.Uvarint()))
		if r.Bad() {
			break // the caller reports it
		}
		ls = firstOfEach(ls)
		if err := ls.Check(); err != nil {
			fault = cmp.Or(fault, fmt.Errorf("%w: %w", ErrCorrupt, err))
			continue
		}
		rec.row(lastRef)
		rec.Batch.AddEncodedExemplar(lastTime, math.Float64frombits(binary.LittleEndian.Uint64(value)), ls)
	}
	return fault
}
