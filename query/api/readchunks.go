package api

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/query"
)

// readChunks streams chunks. Each query's set is opened before the first byte, so
// that what is wrong with a request is an error and not a broken stream.
func (a *API) readChunks(ctx context.Context, c *call, budget *query.Budget, request *prompb.ReadRequest, lacks *missing) error {
	external := externalLabels(a.options.ExternalLabels())
	// A client that writes the samples back wants them as they are stored.
	stored := c.params.get("stored") == "1"
	if stored {
		external = nil
		c.http.Response.Header.Set("X-Varve-Stored", "1")
	}
	stream := &frames{
		external: external.forRead(), bytesMax: a.options.ReadFrameBytes, chunks: chunker{starts: stored},
		ended: c.goesOnYielding(ctx), sums: crc32.MakeTable(crc32.Castagnoli),
	}
	for _, q := range request.Queries {
		matchers, err := readMatchers(q.Matchers)
		if err != nil {
			return badData(err)
		}
		selector := external.given(matchers)
		c.client().Selected(selector.matchers)
		querier, err := query.Limited(c.from.Queryable, budget).Querier(q.StartTimestampMs, q.EndTimestampMs)
		if err != nil {
			return ofStorage(err)
		}
		c.atEnd(func() { _ = querier.Close() })
		set := givenSet{querier.Select(ctx, true, readHints(q), selector.matchers...), selector}
		if err := lacks.selectedRead(ctx, set, q, selector.matchers); err != nil {
			return ofStorage(err)
		}
		stream.sets = append(stream.sets, set)
	}
	c.http.SetContentType("application/x-streamed-protobuf; proto=prometheus.ChunkedReadResponse")
	return a.sendRead(c, stream, lacks, func() bool { return !stream.wrote })
}

// frames is the source of a streamed remote read. A frame is
//
//	length of the message  uvarint
//	CRC-32 (Castagnoli)    4 bytes, big-endian
//	message                a ChunkedReadResponse with chunks of one series
//
// and a series takes as many frames as its chunks need.
type frames struct {
	sets     []storage.SeriesSet
	external []prompb.Label
	bytesMax int
	ended    func() error
	sums     *crc32.Table

	at     int // the set being read
	labels []prompb.Label
	chunks chunker
	frame  []prompb.Chunk
	wrote  bool // a frame
}

// next implements source: it appends frames until they make a block, because each block costs system calls.
func (f *frames) next(dst []byte) (_ []byte, done bool, err error) {
	const roundsMax = 512 // bounds the time of a block whose series have no samples
	if err := f.ended(); err != nil {
		return dst, false, err
	}
	limit := min(len(dst)+blockBytes, wholeBytesMax)
	for round := 0; round < roundsMax && f.at < len(f.sets) && len(dst) <= limit; round++ {
		if f.chunks.more() {
			dst, err = f.write(dst)
		} else {
			err = f.nextSeries()
		}
		if err != nil {
			return dst, false, err
		}
	}
	return dst, f.at == len(f.sets), nil
}

// nextSeries goes on to the next series, or to the next set.
func (f *frames) nextSeries() error {
	set := f.sets[f.at]
	if !set.Next() {
		f.at++
		return set.Err()
	}
	s := set.At()
	f.labels = readLabels(f.labels, s.Labels(), f.external)
	return f.chunks.reset(s)
}

// gather takes chunks of the series until a frame is full.
func (f *frames) gather() error {
	left := f.bytesMax
	for _, l := range f.labels {
		left -= l.Size()
	}
	f.frame = f.frame[:0]
	f.chunks.data = f.chunks.data[:0]
	for f.chunks.more() && (left > 0 || len(f.frame) == 0) {
		chunk, err := f.chunks.nextChunk()
		if err != nil {
			return err
		}
		left -= chunk.Size()
		f.frame = append(f.frame, chunk)
	}
	return nil
}

// write appends the next frame of the series.
func (f *frames) write(dst []byte) ([]byte, error) {
	if err := f.gather(); err != nil {
		return dst, err
	}
	f.wrote = true
	message := prompb.ChunkedReadResponse{
		ChunkedSeries: []*prompb.ChunkedSeries{{Labels: f.labels, Chunks: f.frame}},
		QueryIndex:    int64(f.at),
	}
	size := message.Size()
	dst = binary.AppendUvarint(dst, uint64(size))
	sumAt := len(dst)
	dst = append(dst, make([]byte, 4+size)...)
	if _, err := message.MarshalToSizedBuffer(dst[sumAt+4:]); err != nil {
		return dst, fmt.Errorf("encode frame: %w", err)
	}
	binary.BigEndian.PutUint32(dst[sumAt:], crc32.Checksum(dst[sumAt+4:], f.sums))
	return dst, nil
}
