package chunks

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// layoutAt is where the layout begins in Prometheus's chunks of histograms:
// behind the number of samples and the flags.
const layoutAt = 3

// layoutCopiesMax bounds how many spans and custom bounds the samples of a chunk
// repeat, as each histogram that is read has its own. It is for chunks of more
// than chunkSamplesMax samples, which come from elsewhere.
const layoutCopiesMax = 1 << 20

var (
	errLayoutCut     = errors.New("the layout of the buckets is cut short")
	errLayoutOverlap = errors.New("the layout has spans that overlap")
)

// OpenPrometheus returns a chunk in one of Prometheus's encodings, wherever its
// bytes come from. Prometheus's own reader believes the layout of a histogram: a
// few bytes can make it ask for more memory than there is. Nothing that Prometheus
// writes is refused.
func OpenPrometheus(e chunkenc.Encoding, data []byte) (chunkenc.Chunk, error) {
	c, err := chunkenc.FromData(e, data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if len(data) <= layoutAt {
		return nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(data))
	}
	bucketBits := 1
	switch e {
	case chunkenc.EncHistogram, chunkenc.EncHistogramST:
	case chunkenc.EncFloatHistogram, chunkenc.EncFloatHistogramST:
		bucketBits = 64
	default:
		return c, nil
	}
	if err := checkLayout(data[layoutAt:], bucketBits, c.NumSamples()); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return c, nil
}

// checkLayout reads the layout with which data begins: zero threshold, schema,
// positive and negative spans, custom bounds. The first sample follows it, with at
// least bucketBits for each bucket.
func checkLayout(data []byte, bucketBits, samples int) error {
	b := bitReader{data: data}
	if b.take(8) == thresholdInBits {
		b.take(64) // the zero threshold is no power of two
	}
	schema := int32(b.signed())
	spans, buckets, overlap := 0, 0, false
	for range 2 {
		n := b.unsigned()
		for i := uint64(0); i < n && !b.bad; i++ {
			buckets += int(uint32(b.unsigned()))
			overlap = int32(b.signed()) < 0 && i > 0 || overlap
			spans++
		}
	}
	bounds := 0
	if histogram.IsCustomBucketsSchema(schema) {
		n := b.unsigned()
		for ; uint64(bounds) < n && !b.bad; bounds++ {
			if b.unsigned() == 0 {
				b.take(64) // the bound is no multiple of 0.001
			}
		}
	}
	switch left := len(data)*8 - b.at; {
	case b.bad:
		return errLayoutCut
	case buckets > left/bucketBits:
		return fmt.Errorf("the layout has %d buckets, %d bytes follow", buckets, left/8)
	case samples > chunkSamplesMax && (spans+bounds)*samples > layoutCopiesMax:
		return fmt.Errorf("%d samples repeat %d spans and %d custom bounds", samples, spans, bounds)
	case overlap && schema > histogram.ExponentialSchemaMax:
		return errLayoutOverlap // reducing its resolution would panic
	}
	return nil
}

// bitReader reads bits as package chunkenc writes them, the highest first.
type bitReader struct {
	data []byte
	at   int  // bits read
	bad  bool // more was asked for than there is
}

// take reads n bits, at most 64.
func (b *bitReader) take(n int) (v uint64) {
	if n > len(b.data)*8-b.at {
		b.bad = true
		return 0
	}
	i := b.at / 8
	if n <= 56 && i+8 <= len(b.data) {
		v = binary.BigEndian.Uint64(b.data[i:]) << (b.at % 8) >> (64 - n)
		b.at += n
		return v
	}
	for n > 0 {
		used := b.at % 8
		k := min(n, 8-used)
		v = v<<k | uint64(b.data[b.at/8]<<used>>(8-k))
		b.at += k
		n -= k
	}
	return v
}

// varbitWidths are the bits of a number by the count of ones before it.
var varbitWidths = [9]int{0, 3, 6, 9, 12, 18, 25, 56, 64}

// number reads a number and its width.
func (b *bitReader) number() (v uint64, width int) {
	ones := 0
	i := b.at / 8
	if i+2 <= len(b.data) {
		ones = min(bits.LeadingZeros16(^(binary.BigEndian.Uint16(b.data[i:]) << (b.at % 8))), 8)
		b.at += min(ones+1, 8)
	} else {
		for ones < 8 && b.take(1) == 1 {
			ones++
		}
	}
	width = varbitWidths[ones]
	return b.take(width), width
}

func (b *bitReader) unsigned() uint64 {
	v, _ := b.number()
	return v
}

// signed reads a number from 1-2^(width-1) to 2^(width-1).
func (b *bitReader) signed() int64 {
	v, width := b.number()
	if width > 0 && width < 64 && v > 1<<(width-1) {
		v -= 1 << width
	}
	return int64(v)
}
