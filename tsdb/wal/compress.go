package wal

import (
	"fmt"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// The body of a compressed record, all behind its header, is one zstd frame. A body in planes
// (planes.go) is several: one for each plane, and one for what precedes them. Bodies outside
// these bounds stay plain.
const (
	bodyBytesMin = 1 << 10
	bodyBytesMax = 16 << 20
	// planeSizesMax is the most that planes add to a body.
	planeSizesMax = 4 * planeCount
)

// encodersMax bounds the records that are compressed at once. zstd uses its encoders in turn and
// keeps them, so by default even one sender would fill one for each core.
const encodersMax = 8

var (
	compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true),
			zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), encodersMax)),
			zstd.WithEncoderCRC(false), zstd.WithWindowSize(128<<10)) // the store has checksums
	})
	decompressor = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(bodyBytesMax), zstd.WithDecoderConcurrency(1))
	})
)

// Compress compresses, in place, a record that Append made. It returns the record unchanged
// if that saves nothing.
func (w *Encoder) Compress(record []byte) []byte {
	var h Header
	r, err := h.read(record)
	if err != nil || r.Len() < bodyBytesMin || r.Len() > bodyBytesMax-planeSizesMax {
		return record
	}
	z, err := compressor()
	if err != nil {
		return record
	}
	flags := byte(recordPacked)
	if w.planes.split(r.Rest()) {
		flags |= recordPlanes
		w.compressed = z.EncodeAll(w.planes.head, w.compressed[:0])
		for _, plane := range w.planes.values {
			if len(plane) > 0 {
				w.compressed = z.EncodeAll(plane, w.compressed)
			}
		}
	} else {
		w.compressed = z.EncodeAll(r.Rest(), w.compressed[:0])
	}
	if len(w.compressed) >= r.Len() {
		return record
	}
	record[1] |= flags
	return append(record[:r.At()], w.compressed...)
}

// unpack returns the body of a compressed record, in the memory of rec.
func (rec *Record) unpack(packed []byte, flags byte) (body []byte, err error) {
	if rec.body, err = decompress(rec.body, packed); err != nil || flags&recordPlanes == 0 {
		return rec.body, err
	}
	var ok bool
	if rec.joined, ok = joinPlanes(rec.joined[:0], rec.body); !ok {
		return nil, fmt.Errorf("%w: planes of %d bytes do not fit their samples", ErrCorrupt, len(rec.body))
	}
	return rec.joined, nil
}

// decompress returns the body in frame, in the memory of buffer.
func decompress(buffer, frame []byte) ([]byte, error) {
	z, err := decompressor()
	if err != nil {
		return buffer, fmt.Errorf("start zstd: %w", err)
	}
	body, err := z.DecodeAll(frame, buffer[:0])
	if err != nil {
		return buffer, fmt.Errorf("%w: compressed body: %w", ErrCorrupt, err)
	}
	return body, nil
}
