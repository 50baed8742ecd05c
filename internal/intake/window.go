package intake

import (
	"bufio"
	"fmt"
	"io"
	"math"

	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/internal/memory"
)

// keptWindowBytesMax bounds the window of a decoder that is kept for reuse.
const keptWindowBytesMax = 8 << 20

// chargedWindowBytesMin is the window from which a stream takes more than its connection does.
const chargedWindowBytesMin = 256 << 10

// zstdStream is a resettable of zstd. A few bytes of a frame's header make the decoder allocate a
// window, so the stream follows the frames and charges each window before the decoder sees it.
type zstdStream struct {
	*zstd.Decoder
	opener *Opener
	frames frames
	window int64 // the largest that the decoder has had

	account *memory.Account // nil charges nothing
	held    int64
}

func newZstdStream(o *Opener) (*zstdStream, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(o.windowMax()))
	z := &zstdStream{Decoder: d, opener: o}
	z.frames = frames{src: bufio.NewReader(nil), begin: z.charge}
	return z, err
}

// Reset gives back the charge of the last stream.
func (z *zstdStream) Reset(r io.Reader) error {
	z.opener.windowBytes.Add(-z.held)
	z.account.Give(z.held)
	z.held = 0
	z.account = nil
	z.frames.src.Reset(r)
	z.frames = frames{src: z.frames.src, begin: z.frames.begin}
	return z.Decoder.Reset(&z.frames)
}

// charge does not wait. A stream lasts as long as its client likes, so the windows of one Opener get
// half of the memory at most.
func (z *zstdStream) charge(window uint64) error {
	if window > z.opener.windowMax() {
		return nil // the decoder refuses it
	}
	z.window = max(z.window, int64(window))
	more := z.window + min(z.window, 1<<20) - z.held // with room for a block
	if z.account == nil || more == 0 || z.window < chargedWindowBytesMin {
		return nil
	}
	err := memory.ErrBusy
	if all := z.opener.windowBytes.Add(more); all == z.held+more || all <= z.account.Use().Limit()/2 {
		err = z.account.Overdraw(more)
	}
	if err != nil {
		z.opener.windowBytes.Add(-more)
		return fmt.Errorf("its window has %d bytes: %w", window, err)
	}
	z.held += more
	return nil
}

// frames passes a stream of zstd on, and calls begin before the header of each frame.
type frames struct {
	src      *bufio.Reader
	begin    func(window uint64) error
	left     int64 // of the header or block at hand
	inFrame  bool
	checksum bool // the frame ends with one
}

func (f *frames) Read(p []byte) (int, error) {
	if f.left == 0 {
		if err := f.next(); err != nil {
			return 0, err
		}
	}
	n, err := f.src.Read(p[:min(int64(len(p)), f.left)])
	f.left -= int64(n)
	return n, err
}

// next measures the next header or block (RFC 8878, section 3.1). It leaves what is malformed to the decoder.
func (f *frames) next() error {
	const blockHeaderBytes, checksumBytes, repeatedByte = 3, 4, 1
	size := zstd.HeaderMaxSize
	if f.inFrame {
		size = blockHeaderBytes
	}
	start, err := f.src.Peek(size)
	if err != nil && err != io.EOF {
		return err
	}
	var h zstd.Header
	switch {
	case f.inFrame && len(start) == blockHeaderBytes:
		header := int64(start[0]) | int64(start[1])<<8 | int64(start[2])<<16
		f.left = blockHeaderBytes + header>>3
		if header>>1&3 == repeatedByte {
			f.left = blockHeaderBytes + 1
		}
		f.inFrame = header&1 == 0
		if !f.inFrame && f.checksum {
			f.left += checksumBytes
		}
	case f.inFrame || h.Decode(start) != nil:
		f.left = math.MaxInt64
	case h.Skippable:
		f.left = int64(h.HeaderSize) + int64(h.SkippableSize)
	default:
		if h.SingleSegment {
			h.WindowSize = h.FrameContentSize
		}
		if err := f.begin(h.WindowSize); err != nil {
			return err
		}
		f.left = int64(h.HeaderSize)
		f.inFrame = true
		f.checksum = h.HasCheckSum
	}
	return nil
}
