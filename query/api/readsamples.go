package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/query"
)

// The fields of a prompb.ReadResponse, from the outside in.
const (
	tagResult      = 1<<3 | wireBytes
	tagSeries      = 1<<3 | wireBytes
	tagLabel       = 1<<3 | wireBytes
	tagSample      = 2<<3 | wireBytes
	tagHistogram   = 4<<3 | wireBytes
	tagSampleValue = 1<<3 | wireFixed64
	tagSampleTime  = 2<<3 | wireVarint
)

var (
	errSamplesMax = errors.New("too many samples")
	errSnappyMax  = errors.New("the response exceeds the 4 GiB of a snappy block: ask for streamed chunks")
)

// readSamples answers a remote read with one message.
func (a *API) readSamples(ctx context.Context, c *call, budget *query.Budget, request *prompb.ReadRequest, lacks *missing) error {
	external := externalLabels(a.options.ExternalLabels())
	reader := sampleReader{
		from: query.Limited(c.from.Queryable, budget), lacks: lacks, external: external.forRead(),
		left: a.options.ReadSamplesMax, body: snappyBlock{hold: budget.Hold},
	}
	for _, q := range request.Queries {
		matchers, err := readMatchers(q.Matchers)
		if err != nil {
			return badData(err)
		}
		switch err := reader.addResult(ctx, q, external.given(matchers)); {
		case errors.Is(err, errSamplesMax):
			return badData(fmt.Errorf("exceeded sample limit (%d)", a.options.ReadSamplesMax))
		case errors.Is(err, errSnappyMax):
			return badData(err)
		case err != nil:
			return ofStorage(err)
		}
	}
	c.atEnd(budget.Keep())
	c.http.SetContentType("application/x-protobuf")
	c.http.Response.Header.Set("Content-Encoding", "snappy")
	return a.sendRead(c, &reader.body, lacks, func() bool { return reader.left == a.options.ReadSamplesMax })
}

// sampleReader writes the results of an unstreamed remote read as prompb would.
type sampleReader struct {
	from     storage.Queryable
	lacks    *missing
	external []prompb.Label
	left     int // samples that may still be read
	body     snappyBlock

	plain      []byte // series that body lacks
	histograms []byte // of one series; they follow its floats
	labels     []prompb.Label
	iterator   chunkenc.Iterator
}

// addResult adds the result of one query to the body.
func (r *sampleReader) addResult(ctx context.Context, q *prompb.Query, selector givenSelector) error {
	r.lacks.call.client().Selected(selector.matchers)
	querier, err := r.from.Querier(q.StartTimestampMs, q.EndTimestampMs)
	if err != nil {
		return err
	}
	defer func() { _ = querier.Close() }() // It was only read.
	first, before := len(r.body.pieces), r.body.size
	set := givenSet{querier.Select(ctx, false, readHints(q), selector.matchers...), selector}
	for set.Next() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.addSeries(set.At()); err != nil {
			return err
		}
	}
	if err := set.Err(); err != nil {
		return err
	}
	if err := r.flush(); err != nil {
		return err
	}
	if err := r.body.insert(first, binary.AppendUvarint([]byte{tagResult}, r.body.size-before)); err != nil {
		return err
	}
	return r.lacks.selectedRead(ctx, fixedWarnings(set.Warnings()), q, selector.matchers)
}

func (r *sampleReader) addSeries(s storage.Series) (err error) {
	r.plain = append(r.plain, tagSeries, 0)
	from := len(r.plain)
	r.labels = readLabels(r.labels, s.Labels(), r.external)
	for i := range r.labels {
		if r.plain, err = appendMessage(r.plain, tagLabel, &r.labels[i]); err != nil {
			return err
		}
	}
	r.iterator = s.Iterator(r.iterator)
	r.histograms = r.histograms[:0]
	if err := r.addSamples(r.iterator); err != nil {
		return err
	}
	r.plain = putLength(append(r.plain, r.histograms...), from)
	if len(r.plain) < blockBytes {
		return nil
	}
	return r.flush()
}

func (r *sampleReader) addSamples(it chunkenc.Iterator) (err error) {
	runs, _ := it.(floatRuns)
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		if r.left == 0 {
			return errSamplesMax
		}
		r.left--
		switch kind {
		case chunkenc.ValFloat:
			t, v := it.At()
			r.plain = appendReadSamples(r.plain, []int64{t}, []float64{v})
			if runs != nil && r.left > 0 {
				times, values := runs.NextFloats(r.left)
				r.left -= len(times)
				r.plain = appendReadSamples(r.plain, times, values)
			}
		case chunkenc.ValHistogram:
			h := prompb.FromIntHistogram(it.AtHistogram(nil))
			r.histograms, err = appendMessage(r.histograms, tagHistogram, &h)
		case chunkenc.ValFloatHistogram:
			h := prompb.FromFloatHistogram(it.AtFloatHistogram(nil))
			r.histograms, err = appendMessage(r.histograms, tagHistogram, &h)
		default:
			err = fmt.Errorf("unrecognized value type: %s", kind)
		}
		if err != nil {
			return err
		}
	}
	return it.Err()
}

func (r *sampleReader) flush() error {
	err := r.body.insert(len(r.body.pieces), r.plain)
	r.plain = r.plain[:0]
	return err
}

// appendReadSamples appends floats as fields of a prompb.TimeSeries, which leaves out zeros.
func appendReadSamples(dst []byte, times []int64, values []float64) []byte {
	for i, t := range times {
		dst = append(dst, tagSample, 0)
		from := len(dst)
		if values[i] != 0 {
			dst = binary.LittleEndian.AppendUint64(append(dst, tagSampleValue), math.Float64bits(values[i]))
		}
		if t != 0 {
			dst = binary.AppendUvarint(append(dst, tagSampleTime), uint64(t))
		}
		dst[from-1] = byte(len(dst) - from)
	}
	return dst
}

// snappyBlock is compressed piece by piece, so that its plain bytes are never all in memory. A block
// is its plain size, then literals and copies. A copy counts back from its own place, so those of
// several blocks may follow each other.
type snappyBlock struct {
	hold    func(bytes int64) error // charges memory
	pieces  [][]byte
	size    uint64 // of the plain bytes
	packed  int    // bytes of the pieces
	scratch []byte
}

// insert makes plain the piece with the number at.
func (b *snappyBlock) insert(at int, plain []byte) error {
	b.size += uint64(len(plain))
	if b.size > math.MaxUint32 || s2.MaxEncodedLen(len(plain)) < 0 {
		return errSnappyMax
	}
	b.scratch = s2.EncodeSnappy(b.scratch[:cap(b.scratch)], plain)
	_, header := binary.Uvarint(b.scratch)
	piece := b.scratch[header:]
	b.packed += len(piece)
	b.pieces = slices.Insert(b.pieces, at, slices.Clone(piece))
	return b.hold(int64(len(piece)))
}

// next implements source.
func (b *snappyBlock) next(dst []byte) ([]byte, bool, error) {
	dst = slices.Grow(binary.AppendUvarint(dst, b.size), b.packed)
	for _, piece := range b.pieces {
		dst = append(dst, piece...)
	}
	b.pieces = nil
	return dst, true, nil
}
