package intake

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/varve-db/varve/internal/memory"
)

// startBytes is how far a text is looked ahead into.
const startBytes = 4 << 10

// layersMax is how many compressions are undone, one inside of the other: a client
// may compress what was a compressed file.
const layersMax = 2

// ErrForeign means that the bytes are those of another kind of file.
var ErrForeign = errors.New("this is no text")

// foreign are the first bytes of files that are sent by mistake. No text begins so.
var foreign = []struct{ start, what string }{
	{"PK\x03\x04", "a ZIP archive or a workbook (.xlsx): unpack it, or save it as text"},
	{"\xfd7zXZ\x00", "compressed with xz: unpack it, or use gzip or zstd"},
	{"BZh91AY&SY", "compressed with bzip2: unpack it, or use gzip or zstd"},
	{"7z\xbc\xaf\x27\x1c", "a 7z archive: unpack it"},
	{"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "a workbook (.xls): save it as text"},
}

// Text is a text in UTF-8 whose lines end in a line feed.
type Text struct {
	src      *bufio.Reader
	ends     lineEnds
	giveBack []func()
	grows    bool
}

// Open looks at the first bytes of r and returns the text that it holds. The caller
// closes it, which leaves r open.
func (o *Opener) Open(r io.Reader) (*Text, error) { return o.OpenCharged(r, nil) }

// OpenCharged is Open for the body of a request: see UnpackCharged.
func (o *Opener) OpenCharged(r io.Reader, account *memory.Account) (*Text, error) {
	t := &Text{}
	if err := o.open(t, r, account); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (o *Opener) open(t *Text, r io.Reader, account *memory.Account) error {
	t.src = o.lookAhead(t, r)
	for layers := 0; ; layers++ {
		start, err := t.src.Peek(10)
		if err != nil && err != io.EOF {
			return err
		}
		from, packed := compressionOf(start)
		if !packed {
			return o.decode(t, start)
		}
		if layers == layersMax {
			return fmt.Errorf("%w: it is compressed more than %d times", ErrForeign, layersMax)
		}
		in, giveBack, err := o.UnpackCharged(from, t.src, account)
		if err != nil {
			return err
		}
		t.giveBack = append(t.giveBack, giveBack)
		t.src, t.grows = o.lookAhead(t, in), true
	}
}

// lookAhead returns a reader that can look at what follows, until t is closed.
func (o *Opener) lookAhead(t *Text, r io.Reader) *bufio.Reader {
	b, ok := o.starts.Get().(*bufio.Reader)
	if !ok {
		b = bufio.NewReaderSize(nil, startBytes)
	}
	b.Reset(r)
	t.giveBack = append(t.giveBack, func() {
		b.Reset(nil)
		o.starts.Put(b)
	})
	return b
}

// compressionOf recognizes a compression by its first bytes: none of them begins a
// text.
func compressionOf(start []byte) (Compression, bool) {
	switch {
	case bytes.HasPrefix(start, []byte("\x1f\x8b\x08")):
		return Gzip, true
	case bytes.HasPrefix(start, []byte("\x28\xb5\x2f\xfd")):
		return Zstd, true
	case len(start) >= 4 && start[0]&0xf0 == 0x50 && string(start[1:4]) == "\x2a\x4d\x18": // a frame to skip
		return Zstd, true
	case bytes.HasPrefix(start, []byte("\xff\x06\x00\x00sNaPpY")):
		return SnappyFrames, true
	}
	return 0, false
}

// The byte-order marks.
const (
	markUTF8    = "\xef\xbb\xbf"
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
)

// decode makes t UTF-8 without a mark.
func (o *Opener) decode(t *Text, start []byte) error {
	for _, f := range foreign {
		if bytes.HasPrefix(start, []byte(f.start)) {
			return fmt.Errorf("%w: it is %s", ErrForeign, f.what)
		}
	}
	order, wide := unicode.LittleEndian, len(start) >= 2
	switch {
	case !wide:
	case string(start[:2]) == markUTF16LE, start[0] != 0 && start[1] == 0: // no text has a zero byte
	case string(start[:2]) == markUTF16BE, start[0] == 0 && start[1] != 0:
		order = unicode.BigEndian
	default:
		wide = false
	}
	if wide {
		decoder := unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder()
		t.src, t.grows = o.lookAhead(t, transform.NewReader(t.src, decoder)), true
	}
	for { // some programs add another one
		mark, err := t.src.Peek(len(markUTF8))
		if err != nil && err != io.EOF {
			return err
		}
		if string(mark) != markUTF8 {
			break
		}
		if _, err := t.src.Discard(len(markUTF8)); err != nil {
			return err
		}
	}
	first, err := t.src.Peek(1)
	t.ends.comment = err == nil && first[0] == '#'
	return nil
}

// Grows reports whether the text may be longer than what it was opened from.
func (t *Text) Grows() bool { return t.grows }

// Read implements io.Reader.
func (t *Text) Read(p []byte) (int, error) { return t.ends.read(t.src, p) }

// Close gives back what the text was read with.
func (t *Text) Close() {
	for _, giveBack := range t.giveBack {
		giveBack()
	}
	t.giveBack, t.src = nil, nil
}

// fileBytesMax bounds a file that is read as a whole.
const fileBytesMax = 64 << 20

// separators takes away what chats and wikis add to the end of a line: Unicode's
// separators of lines and paragraphs, which YAML takes for a line more.
var separators = strings.NewReplacer("\u2028\n", "\n", "\u2029\n", "\n", "\u0085\n", "\n")

// Whole returns the text that a file of settings holds. Every carriage return in it
// is the end of a line or a part of one.
func Whole(content []byte) ([]byte, error) { return WholeWithin(content, fileBytesMax) }

// WholeWithin is Whole for a text that may unpack to bytesMax.
func WholeWithin(content []byte, bytesMax int) ([]byte, error) {
	var o Opener
	t, err := o.Open(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	defer t.Close()
	text, err := io.ReadAll(io.LimitReader(t, int64(bytesMax)+1))
	if err != nil {
		return nil, err
	}
	if len(text) > bytesMax {
		return nil, fmt.Errorf("the file has more than %.4g MiB", float64(bytesMax)/(1<<20))
	}
	out := text[:0]
	for i, c := range text {
		switch {
		case c != '\r':
			out = append(out, c)
		case i+1 == len(text) || text[i+1] != '\r' && text[i+1] != '\n':
			out = append(out, '\n')
		}
	}
	return []byte(separators.Replace(string(out))), nil
}
