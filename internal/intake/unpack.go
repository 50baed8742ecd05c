package intake

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zlib"

	"github.com/varve-db/varve/internal/memory"
)

// Compression is a format of compressed streams.
type Compression int

// The formats that Unpack undoes.
const (
	Gzip Compression = iota
	Zstd
	SnappyFrames
	Deflate      // in zlib's wrapping, as HTTP and gRPC mean it
	compressions // how many there are
)

// String is the format's name.
func (c Compression) String() string {
	return [compressions]string{Gzip: "gzip", Zstd: "zstd", SnappyFrames: "snappy", Deflate: "deflate"}[c]
}

// windowBytesMax bounds what one zstd stream takes; the strongest usual level
// asks for 8 MiB.
const windowBytesMax = 32 << 20

// Opener opens texts and compressed streams, and keeps what that needs for
// reuse. The zero value is ready.
type Opener struct {
	// WindowBytesMax bounds the memory of a zstd stream; default 32 MiB.
	WindowBytesMax uint64

	unpackers   [compressions]sync.Pool // of resettable
	starts      sync.Pool               // of *bufio.Reader
	windowBytes atomic.Int64            // charged for the open streams
}

func (o *Opener) windowMax() uint64 {
	if o.WindowBytesMax == 0 {
		return windowBytesMax
	}
	return o.WindowBytesMax
}

// resettable is a decompressor that can be used for one stream after another.
type resettable interface {
	io.Reader
	Reset(io.Reader) error
}

// snappyStream is a resettable of snappy's framing format.
type snappyStream struct{ *snappy.Reader }

func (s snappyStream) Reset(r io.Reader) error {
	s.Reader.Reset(r)
	return nil
}

// zlibStream is a resettable of deflate.
type zlibStream struct{ io.Reader }

func (z *zlibStream) Reset(r io.Reader) (err error) {
	z.Reader, err = zlib.NewReader(r)
	return err
}

// unpacker names the compression in the errors of a decompressor.
type unpacker struct {
	resettable
	from Compression
}

func (u unpacker) Read(p []byte) (int, error) {
	n, err := u.resettable.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("unpack %s: %w", u.from, err)
	}
	return n, err
}

// Unpack returns r without its compression. The caller hands back what it has
// read from by calling the function.
func (o *Opener) Unpack(c Compression, r io.Reader) (io.Reader, func(), error) {
	return o.UnpackCharged(c, r, nil)
}

// UnpackCharged is Unpack that charges the window of zstd to account. Reading fails with an error of
// package memory if there is no room for it.
func (o *Opener) UnpackCharged(c Compression, r io.Reader, account *memory.Account) (io.Reader, func(), error) {
	u, ok := o.unpackers[c].Get().(resettable)
	if !ok {
		var err error
		if u, err = o.newUnpacker(c); err != nil {
			return nil, nil, fmt.Errorf("set up %s: %w", c, err)
		}
	}
	z, windowed := u.(*zstdStream)
	giveBack := func() {
		// A reader that is kept must not keep the stream.
		err := u.Reset(bytes.NewReader(nil))
		if (err == nil || errors.Is(err, io.EOF)) && (!windowed || z.window <= keptWindowBytesMax) {
			o.unpackers[c].Put(u)
		}
	}
	if err := u.Reset(r); err != nil {
		giveBack()
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, nil, fmt.Errorf("unpack %s: %w", c, err)
	}
	if windowed {
		z.account = account
	}
	return unpacker{u, c}, giveBack, nil
}

func (o *Opener) newUnpacker(c Compression) (resettable, error) {
	switch c {
	case Gzip:
		return new(gzip.Reader), nil
	case SnappyFrames:
		return snappyStream{snappy.NewReader(nil)}, nil
	case Deflate:
		return new(zlibStream), nil
	}
	return newZstdStream(o)
}
