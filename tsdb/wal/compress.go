package wal

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// The body of a compressed record, all behind its header, is one zstd frame. Bodies outside
// these bounds stay plain.
const (
	bodyBytesMin = 1 << 10
	bodyBytesMax = 16 << 20
)

var (
	compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true),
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
	if err != nil || r.Len() < bodyBytesMin || r.Len() > bodyBytesMax {
		return record
	}
	z, err := compressor()
	if err != nil {
		return record
	}
	if w.compressed = z.EncodeAll(record[r.At():], w.compressed[:0]); len(w.compressed) >= r.Len() {
		return record
	}
	record[1] |= recordPacked
	return append(record[:r.At()], w.compressed...)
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
